package replication

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
)

// A replica discards the records that its primary lacks. That is correct after a failover, and
// after a power failure in which the primary lost records that it had not synced. But if the same
// primary returns without data that it had synced, the replica may have the last copy. It then
// keeps its data and does not sync until an operator has chosen between the two histories. It does
// the same if any primary lacks data that the whole shard had synced (settled.go).

// ErrPrimaryLostData is the LinkStatus.Err of a replica that does not sync because it has data that
// its primary has lost.
var ErrPrimaryLostData = errors.New("replication: the primary has lost data that this replica has")

// errBehind rejects a replica that is ahead of this node while this node is a replica too. The
// extra records have not diverged, and may be about to arrive.
var errBehind = errors.New("this node is a replica, and has not reached the end of your log yet")

// behindPoll is how often a session checks whether errBehind still applies.
const behindPoll = 20 * time.Millisecond

// forkCause is the reason why the primary's log does not continue like the replica's.
type forkCause byte

const (
	forkPromotion forkCause = iota + 1 // also if the logs have not diverged
	forkRestart
	forkLogRepair
	forkUpstream // the primary is itself a replica, and has discarded records for its own primary
)

// fork is the end of the history that a replica shares with its primary.
type fork struct {
	at    engine.Offset
	cause forkCause
}

// findFork compares the primary's position with the replica's. relays is the primary's result of
// Manager.relays.
func findFork(primary, replica position, relays bool) fork {
	f := fork{wal.CommonPoint(primary.terms, primary.end, replica.terms, replica.end), forkPromotion}
	i := slices.IndexFunc(primary.terms, func(t wal.Term) bool { return t.Start == f.at })
	switch {
	case relays:
		f.cause = forkUpstream
	case i >= 0 && engine.BeganWithLogRepair(primary.terms[i]):
		f.cause = forkLogRepair
	case i >= 0 && !promotedSince(primary.terms, f.at):
		f.cause = forkRestart
	}
	return f
}

// promotedSince reports whether another node has taken over the log at or after an offset.
func promotedSince(terms []wal.Term, off engine.Offset) bool {
	return slices.ContainsFunc(terms, func(t wal.Term) bool {
		return t.Start >= off && !engine.BeganWithRestart(t) && !engine.BeganWithLogRepair(t)
	})
}

// relays reports whether this node has discarded records to accept the history of its current
// primary. A node that started empty accepts any history, so that proves nothing. Nor does a store
// that is a follower: so is the store of a primary that waits for its lease.
func (m *Manager) relays() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.link != nil && m.link.accepted.Load() && m.discarded.Load()
}

// checkDecision returns ErrPrimaryLostData if carrying out the primary's decision could destroy the
// last copy of synced data.
func (c *linkConn) checkDecision(mode mode, f fork) error {
	l, loss := c.l, ""
	switch {
	case c.resync != nil:
		loss = c.describeResyncLoss(f)
	case mode == modePartial || !hasData(c.store):
	case c.lacksLostData(f) && (l.m.o.SamePrimary != nil || l.samePrimary()):
		// In a cluster, a change of primary is not an operator's request to replace the data.
		loss = fmt.Sprintf("its log lacks offsets %d to %d", f.at, c.store.End())
	case c.lacksSettledData(f):
		loss = fmt.Sprintf("its log lacks records after offset %d that all members of the shard had synced", f.at)
	case !l.samePrimary() && !c.sameWriter(f):
	default:
		// With any other cause, this node may only have missed a failover.
		if loss = c.describeLoss(f); loss != "" && (f.cause == forkRestart || f.cause == forkLogRepair) {
			c.saveLoss(f.at)
		}
	}
	if loss != "" {
		return fmt.Errorf("%w: %s; keeping the data, see cairn cluster status", ErrPrimaryLostData, loss)
	}
	if f.at < c.store.End() && hasData(c.store) {
		l.m.discarded.Store(true)
	}
	return nil
}

// lacksSettledData reports whether the primary's history diverges before the settled offset.
func (c *linkConn) lacksSettledData(f fork) bool {
	return f.at > 0 && f.at < c.l.m.loadSettled(c.store)
}

// clearRefusal stops reporting an earlier refusal while the sync that follows it is running.
func (l *link) clearRefusal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(l.lastErr, ErrPrimaryLostData) {
		l.lastErr = nil
	}
}

// sameWriter reports whether one member of this node's shard wrote both histories since the fork.
// The shard's epoch also changes if that member is elected again, which is no failover.
func (c *linkConn) sameWriter(f fork) bool {
	_, member := c.l.m.shard()
	return member && f.cause == forkRestart && f.at > 0 && !promotedSince(c.store.Log().Terms(), f.at)
}

// describeLoss returns the evidence that the primary has lost synced data, or "" if there is none.
func (c *linkConn) describeLoss(f fork) string {
	// An address may move to another node in a failover, so it does not prove a restart.
	restarted := f.cause == forkRestart || c.l.m.o.SamePrimary != nil
	switch {
	case f.at >= c.store.End() || f.cause == forkUpstream:
		return ""
	case f.at == 0:
		return "its data directory was emptied or replaced"
	case f.cause == forkLogRepair:
		return fmt.Sprintf("its log was repaired, and lacks offsets %d to %d", f.at, c.store.End())
	case restarted && (c.l.m.primarySynced.Load() > f.at || syncedBeyond(c.store.Log(), f.at)):
		return fmt.Sprintf("its log lacks synced records after offset %d", f.at)
	}
	return ""
}

// syncedBeyond reports whether the records after off show that their writer had synced its log
// beyond off.
func syncedBeyond(log *wal.Log, off engine.Offset) bool {
	cur, err := log.Read(max(off, log.Start()))
	if err != nil {
		return false
	}
	defer cur.Close()
	for {
		if rec, err := cur.Next(); err != nil || rec.Synced > off {
			return err == nil
		}
	}
}

func hasData(s *engine.Store) bool {
	_, bytes := s.CopySize(nil)
	return bytes > 0
}

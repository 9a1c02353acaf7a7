package topology

import (
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// This file keeps the evidence from which package policy decides whether a replica's copy is recent
// enough for an election.

// Tracking is the part of a Record that concerns the lag of replicas.
type Tracking struct {
	// Reported is unset if an older release has written or forwarded the record.
	Reported bool
	// Tracks is set if the node, as a primary, acknowledges writes without its replicas, and
	// removes those that lack old writes from the in-sync set. The next fields are zero without it.
	Tracks bool
	// MinOffset is the offset that a replica needs to be elected after the record's Epoch. Its log
	// must continue MinLogEpoch or a later one, because an earlier history may have other writes
	// there.
	MinOffset, MinLogEpoch uint64
	// Final is set if the node has shut down, and MinOffset covers all writes that it acknowledged.
	Final bool
}

// Validity returns the age of the oldest write that an election may lose, or 0 if it is unlimited.
func (s Settings) Validity() time.Duration {
	if s.ValidityFactor == 0 {
		return 0
	}
	return s.NodeTimeout*time.Duration(s.ValidityFactor) + s.PingPeriod
}

// UpdateTracked determines whether every member of this node's shard has Tracking.Tracks, and
// reports whether nodes.conf changed. Any of them may become the primary while this node is down.
func (t *Table) UpdateTracked() bool {
	s, was := t.ShardOf(t.self), t.tracked
	if s == nil {
		return false
	}
	t.tracked = !slices.ContainsFunc(s.Members, func(id slotmap.NodeID) bool {
		if !t.hasGossip(id) {
			return !was
		}
		return !t.peers[id].Tracks
	})
	return t.tracked != was
}

// hasGossip reports whether a node's record comes from one of its processes, not from nodes.conf.
func (t *Table) hasGossip(id slotmap.NodeID) bool {
	p := t.peers[id]
	return p != nil && p.Version != 0
}

// InContact reports whether a node is alive, and has been heard from since this node started.
func (t *Table) InContact(id slotmap.NodeID) bool { return t.alive(id) && t.hasGossip(id) }

// minOffset is the Tracking.MinOffset of one epoch. A later primary may have another history.
// nodes.conf keeps it, because a restarted primary's record replaces its final one, possibly while
// an election is waiting for a candidate.
type minOffset struct{ epoch, offset, logEpoch uint64 }

// SetMinOffset raises the Tracking.MinOffset of an epoch in which this node is the primary. It
// never exceeds the argument of SetOffset.
func (t *Table) SetMinOffset(at, off uint64) {
	if me := t.me(); !me.Final && me.Epoch == at {
		t.minOffset = minOffset{at, min(max(off, me.MinOffset), me.Offset), me.MinLogEpoch}
		if off > 0 {
			t.minOffset.logEpoch = at
		}
		t.syncMinOffset()
	}
}

// SetFinalOffset records the offset that covers all writes of this node, which is shutting down.
// wroteIn is the epoch of the last write that this process has accepted, or 0.
func (t *Table) SetFinalOffset(off, wroteIn uint64) {
	me := t.me()
	t.minOffset, me.Final = minOffset{me.Epoch, off, max(wroteIn, me.MinLogEpoch)}, true
	t.syncMinOffset()
	t.touch()
}

// FinalState describes the last term that this node has ended with a graceful shutdown. It shows
// the next process which stopped replicas lack no write, unless a later term has any.
type FinalState struct {
	// Term is the replication ID, and Offset covers all writes up to the end of the term.
	Term   string
	Offset uint64
	// Replicas have acknowledged Offset.
	Replicas []slotmap.NodeID
}

// FinalState returns the argument of SetFinalState, which nodes.conf keeps.
func (t *Table) FinalState() FinalState { return t.final }

// SetFinalState records the end of this primary's term.
func (t *Table) SetFinalState(f FinalState) { t.final = f }

// syncMinOffset updates this node's record.
func (t *Table) syncMinOffset() {
	me, m := t.me(), minOffset{}
	if me.Tracks && !me.Lost && me.Epoch == t.minOffset.epoch {
		m = t.minOffset
	}
	if m.offset != me.MinOffset || m.logEpoch != me.MinLogEpoch {
		me.MinOffset, me.MinLogEpoch = m.offset, m.logEpoch
		t.touch()
	}
}

// Currency reports whether this node's copy is recent enough for an election.
func (t *Table) Currency(st replication.Status, now int64) policy.Currency {
	s := t.ShardOf(t.self)
	if s == nil || s.Primary == t.self {
		return policy.Current
	}
	e := policy.Evidence{
		Excluded: !s.Eligible(t.self), LogEpoch: t.logEpoch, Offset: st.Offset, Expired: t.expired(s, st.Link, now),
		StoppedFirst: t.awaitedRevision != 0 && t.set.ValidityFactor > 0,
		Witnessed:    t.hasGossip(s.Primary), Recorded: s.Strict && s.Revision >= t.awaitedRevision,
	}
	// The final offset of a former primary counts too, in case its successor never served.
	for _, id := range s.Members {
		if p := t.peers[id]; p != nil && p.Shard == s.ID && p.Epoch == s.Epoch {
			e.MinLogEpoch, e.MinOffset = max(e.MinLogEpoch, p.MinLogEpoch), max(e.MinOffset, p.MinOffset)
		}
	}
	return e.Currency()
}

// MarkStopped records whether this node, which is shutting down, may miss writes that its primary
// or its successor will be unable to report.
func (t *Table) MarkStopped(st replication.Status, now int64) {
	s := t.ShardOf(t.self)
	if s == nil || !t.tracked {
		return
	}
	p := t.peers[s.Primary]
	ended := p == nil || p.Final && s.Strict || !p.Final && !t.alive(s.Primary)
	switch {
	case !ended || t.Currency(st, now) != policy.Current:
		t.awaitedRevision = s.Revision + 1
	case s.Strict: // the set is final until the primary restarts and changes it
		t.awaitedRevision = s.Revision
	default:
		t.awaitedRevision = 0
	}
}

// MarkOutdated records that the node has shut down without saving its latest table, which may have
// included MarkStopped. The revision is unknown, so no in-sync set confirms its copy.
func (s *Saved) MarkOutdated() {
	if s != nil && s.tracked {
		s.awaitedRevision = math.MaxUint64
	}
}

// ClearStopped records that this node has caught up, and reports whether nodes.conf changed.
func (t *Table) ClearStopped() bool {
	was := t.awaitedRevision
	t.awaitedRevision = 0
	return was != 0
}

// ExcludesOnlyForLag reports whether a replica outside the in-sync set merely lacks asynchronous
// writes. Otherwise replication-acks or a key-by-key migration may depend on its exclusion.
func (t *Table) ExcludesOnlyForLag() bool {
	return t.tracked && len(t.migrating)+len(t.importing) == 0
}

// allCopiesCompete reports whether the primary has lost its data and all replicas are candidates.
// No better copy can appear then, however old theirs are.
func (t *Table) allCopiesCompete(s *epoch.Shard) bool {
	return t.alive(s.Primary) && t.peers[s.Primary].Lost && !slices.ContainsFunc(s.Members, func(id slotmap.NodeID) bool {
		return !t.InContact(id) || id != s.Primary && t.peers[id].NoFailover
	})
}

// MayAdmitAll reports whether this primary, if it is empty, may dissolve the in-sync set, because
// the writes that the excluded replicas lack exist nowhere else.
func (t *Table) MayAdmitAll() bool {
	s := t.ShardOf(t.self)
	return s != nil && s.Primary == t.self && s.Strict && t.me().Tracks && len(t.Marks()) == 0 && t.allCopiesCompete(s)
}

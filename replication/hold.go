package replication

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// A primary holds the log that a replica has yet to receive. The log that accumulates during a full
// sync is limited only by disk space, because with any fixed limit a large enough store could never
// be synced. For the same reason, Settings.MaxHeld does not count the lag that a sync has caused.

const (
	// syncGrace multiplies repl-timeout for a replica that disconnects to install a sync, or before
	// it has caught up.
	syncGrace = 10
	// farBehind is the least amount of old log for which a replica counts as catching up.
	farBehind = 64 << 20
)

// holdLog replaces the session's hold with one at from.
func (s *session) holdLog(from engine.Offset) error {
	purpose := engine.ForReplica
	if s.hello.copyOnly {
		purpose = engine.ForRepair
	}
	hold, err := s.store.HoldLog(from, purpose, func() { s.revoked.Store(true) })
	if err != nil {
		return err
	}
	if s.hold != nil {
		s.hold.Release()
	}
	s.hold = hold
	return nil
}

// watchHold advances the session's hold, and ends a sync whose hold has been revoked. It is
// separate from ping, which blocks if the replica does not read.
func (s *session) watchHold(ctx context.Context) error {
	for wake.Sleep(ctx, min(heartbeat, s.m.settings.Load().PingPeriod)) == nil {
		s.store.NoteReplication()
		switch {
		case s.online():
			s.moveHold()
		case s.revoked.Load():
			unblock := time.AfterFunc(heartbeat, func() { _ = s.conn.Close() })
			_ = s.w.write(frameError, 0, []byte(errPrimaryFull.Error()))
			unblock.Stop()
			return errPrimaryFull
		}
	}
	return nil
}

// moveHold advances the hold to the acknowledged offset, and releases it at MaxHeld.
func (s *session) moveHold() {
	s.hold.Move(s.m.acks.of(s)[Written])
	at := s.hold.Offset()
	s.syncLag.Store(min(s.syncLag.Load(), s.store.Log().Written()-at))
	if s.exceedsMaxHeld() {
		s.hold.Release()
		s.released = true
	} else if s.released || s.hold.Err() != nil {
		s.released = s.holdLog(at) != nil // the replica may have recovered before its log was dropped
	}
}

func (s *session) exceedsMaxHeld() bool {
	limit, lag := s.m.settings.Load().MaxHeld, s.store.Log().Written()-s.hold.Offset()
	return limit > 0 && lag-min(lag, s.syncLag.Load()) > limit
}

// gracePeriod returns how long the hold outlives the session. The time to install a store grows
// with its size, as does the time to send it.
func (s *session) gracePeriod() time.Duration {
	timeout := s.m.timeout()
	if !s.hello.copyOnly && (s.sentAll || s.online() && s.hold.Offset()+farBehind < s.initialEnd) {
		return max(timeout, syncGrace*min(timeout, time.Hour), time.Since(s.since))
	}
	return timeout
}

// retained holds the log for a replica that is temporarily disconnected.
type retained struct {
	hold    *engine.LogHold
	timer   *time.Timer
	syncLag uint64 // for the replica's next session
}

// retain keeps a session's hold until its replica resumes, the grace period ends or disk space runs
// short. After repl-timeout, MaxHeld applies too. The caller holds mu.
func (m *Manager) retain(s *session) {
	if s.hold == nil {
		return
	}
	id := s.hello.nodeID
	if s.hello.copyOnly { // the link needs its own hold if the repair has failed
		id += " " + copyPort
	}
	if old := m.retained[id]; old != nil {
		m.release(id, old)
	}
	ended, grace := time.Now(), s.gracePeriod()
	expired := func() bool {
		away := time.Since(ended)
		return away >= grace || away >= m.timeout() && s.exceedsMaxHeld() || m.streamsTo(id)
	}
	if m.closed || m.replacing || s.hold.Err() != nil || expired() {
		s.hold.Release()
		return
	}
	r := &retained{hold: s.hold, syncLag: s.syncLag.Load()}
	m.retained[id] = r
	r.timer = time.AfterFunc(heartbeat, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		switch {
		case m.retained[id] != r:
		case expired():
			m.release(id, r)
		default:
			r.timer.Reset(heartbeat)
		}
	})
}

// streamsTo reports whether a replica is online, and thus has a hold. The caller holds mu.
func (m *Manager) streamsTo(id string) bool {
	for s := range m.sessions {
		if s.hello.nodeID == id && s.online() && s.ctx.Err() == nil {
			return true
		}
	}
	return false
}

// resumed releases the hold of a replica's previous session.
func (m *Manager) resumed(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.retained[id]; r != nil {
		m.release(id, r)
	}
}

// release undoes retain. The caller holds mu.
func (m *Manager) release(id string, r *retained) {
	r.timer.Stop()
	r.hold.Release()
	delete(m.retained, id)
}

// DiscardCopies stops holding log for the replicas that have disconnected, and removes the files of
// unfinished syncs and repairs. It is for a node that has left its shard.
func (m *Manager) DiscardCopies() error {
	m.roleMu.Lock()
	defer m.roleMu.Unlock()
	m.mu.Lock()
	for id, r := range m.retained {
		m.release(id, r)
	}
	inUse := m.link != nil || m.replacing || m.closed
	m.mu.Unlock()
	if inUse {
		return errors.New("the node is replicating or shutting down")
	}
	m.stopDiscarding()
	return errors.Join(engine.DiscardIncoming(m.o.Dir, m.o.FS), m.Store().DiscardResync())
}

package replication

import (
	"context"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// tail guards the end of the log, which a primary may turn out to lack.
type tail struct {
	mu   sync.Mutex
	hold *engine.LogHold // see HoldTail
	// releasedTerm is the log's last term at the call of ReleaseCopy, or empty.
	releasedTerm string
}

// HoldTail keeps the log after the settled offset, in which a rollback finds its keys, until
// ReleaseTail is called, the keys are saved or the disk is nearly full. It is idempotent.
func (m *Manager) HoldTail() {
	store, t := m.Store(), &m.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hold != nil {
		return
	}
	if from, _ := m.readSettled(store); from > 0 {
		t.hold, _ = store.HoldLog(max(from, store.Log().Start()), engine.ForReplica, nil) // or else at the next call
	}
}

// ReleaseTail undoes HoldTail.
func (m *Manager) ReleaseTail() {
	t := &m.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hold != nil {
		t.hold.Release()
		t.hold = nil
	}
}

// ReleaseCopy records that this replica has confirmed that its shard has all of its data, so that
// it saves nothing when it joins another shard. undo must be called if it stays.
func (m *Manager) ReleaseCopy() (undo func()) {
	set := func(term string) {
		m.tail.mu.Lock()
		defer m.tail.mu.Unlock()
		m.tail.releasedTerm = term
	}
	set(lastTerm(m.Store()))
	return func() { set("") }
}

func (m *Manager) isReleased(store *engine.Store) bool {
	m.tail.mu.Lock()
	defer m.tail.mu.Unlock()
	return m.tail.releasedTerm == lastTerm(store)
}

func lastTerm(store *engine.Store) string {
	if terms := store.Log().Terms(); len(terms) > 0 {
		return terms[len(terms)-1].ID
	}
	return ""
}

// beforeDiscard calls Options.BeforeDiscard if carrying out the primary's decision discards writes.
// Every log rewind, slot repair and full sync starts with such a decision.
func (c *linkConn) beforeDiscard(ctx context.Context, f fork) error {
	m := c.l.m
	if c.resync == nil { // otherwise the log is already gone
		if err := m.beforeLogDiscard(ctx, f.at); err != nil {
			return err
		}
	}
	if from := c.discardsFrom(f); m.o.BeforeDiscard != nil && from < c.store.End() {
		if err := m.o.BeforeDiscard(ctx, c.store, from); err != nil {
			return err
		}
	}
	m.ReleaseTail() // the sync may need the disk space
	return nil
}

func (m *Manager) beforeLogDiscard(ctx context.Context, common engine.Offset) error {
	if m.o.BeforeLogDiscard == nil {
		return nil
	}
	return m.o.BeforeLogDiscard(ctx, common)
}

// discardsFrom returns the offset from which the log may have the only copy of a write.
func (c *linkConn) discardsFrom(f fork) engine.Offset {
	m := c.l.m
	shard, member := m.shard()
	switch changedShards := f.at == 0 && shard != "" && !member; {
	case !changedShards:
		return f.at
	case m.isReleased(c.store) || !hasKeys(c.store):
		return c.store.End()
	}
	// The node was moved while it was down, so its former shard is known to have only this much.
	settled, _ := m.readSettled(c.store)
	return settled
}

func hasKeys(store *engine.Store) bool {
	for slot := range uint16(keys.Slots) {
		if store.SlotCounts(slot).Keys > 0 {
			return true
		}
	}
	return false
}

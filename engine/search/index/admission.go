package index

import (
	"context"
	"time"
)

// congestion is an immutable set of indexes whose writers must wait.
type congestion struct {
	router router
	size   int
	ended  chan struct{} // closed once all of their queues are short
}

// isBehind reports whether an index's queue exceeds its limit divided by divisor.
func (f *follower) isBehind(ix *index, divisor int) bool {
	const initialCost = 50 * time.Microsecond
	if ix.queue.len() == 0 || !ix.retired.IsZero() {
		return false
	}
	cost, limit := ix.cost, time.Duration(f.m.maxBacklog.Load())
	if cost == 0 {
		cost = initialCost
	}
	return limit > 0 && cost*time.Duration(divisor*ix.queue.len()) > limit || 2*divisor*f.queued > f.m.share(queueShare)
}

func (f *follower) checkBacklog(ix *index) {
	if f.isBehind(ix, 1) {
		f.congested[ix] = true
	}
}

// updateCongestion publishes the congested indexes. Writes resume when each of their backlogs has
// shrunk to half of the limit.
func (f *follower) updateCongestion() {
	old, behind := f.m.congestion.Load(), false
	for ix := range f.congested {
		if behind = f.isBehind(ix, 2); behind {
			break
		}
	}
	switch {
	case !behind:
		if clear(f.congested); old != nil {
			f.m.congestion.Store(nil)
			close(old.ended)
		}
	case old == nil || old.size != len(f.congested):
		c := &congestion{size: len(f.congested), ended: make(chan struct{})}
		if old != nil {
			c.ended = old.ended
		}
		for ix := range f.congested {
			c.router.add(ix)
		}
		f.m.congestion.Store(c)
	}
}

// TryAdmit reports whether a write to a key of a logical database may proceed. It returns false
// while the backlog of an index that covers the key is too long. In that case, call Admit and try
// again.
func (m *Manager) TryAdmit(db int, key []byte) bool {
	c := m.congestion.Load()
	if c == nil {
		return true
	}
	admitted := true
	c.router.match(key, func(ix *index) { admitted = admitted && ix.name.db != db })
	return admitted
}

// Congested reports whether TryAdmit rejects any key.
func (m *Manager) Congested() bool { return m.congestion.Load() != nil }

// Admit waits until the currently congested indexes have reduced their backlogs. The caller must
// hold no lock of the store.
func (m *Manager) Admit(ctx context.Context) error {
	c := m.congestion.Load()
	if c == nil {
		return nil
	}
	select {
	case <-c.ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// CatchUp waits until no query would have to wait for the writes that precede the call. It waits
// for stale slots, but not for a backfill.
func (m *Manager) CatchUp(ctx context.Context) error {
	target := m.store.Published()
	return m.await(ctx, func() bool {
		if m.catalog.isEmpty() {
			return true
		}
		if m.indexes == nil || m.position < target {
			return false
		}
		for _, ix := range m.indexes {
			if ix.retired.IsZero() && (!ix.passed(target) || !ix.stale.IsEmpty()) {
				return false
			}
		}
		return true
	})
}

package migrate

import (
	"context"
	"errors"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// A shard's primary drops the data of slots that were migrated away. This is either the primary
// that migrated them or, if it failed first, its successor (sweep). Only slots that the Raft group
// lists as pending drop (Cluster.PendingDrop) are dropped, because other data in slots owned by
// another shard may be the only copy. The drop is reported to the Raft group only after it has
// reached the replicas. Otherwise a replica promoted without it would keep the data permanently.

// drop asynchronously removes the data of migrated slots, and then their leaving markers.
func (m *Manager) drop(set *slotmap.Set) {
	m.update(func() { union(&m.mu.dropping, set) })
	m.wg.Go(func() {
		defer m.update(func() { minus(&m.mu.dropping, set) })
		term, cancel := m.term()
		defer cancel()
		if wake.Sleep(term, dropDelay) == nil {
			m.dropNow(term, set)
		}
		if m.ctx.Err() != nil {
			return // the leaving marker stays on disk
		}
		if err := m.setLeaving(set, false); err != nil {
			m.log.Warn("slot migration: failed to clear the leaving marker of migrated slots", "err", err)
		}
	})
}

// dropNow drops the slots in set that are pending drop. It returns when the Raft group has recorded
// the drop, or when this node's term as primary has ended. In the latter case, its successor
// repeats the drop.
func (m *Manager) dropNow(term context.Context, set *slotmap.Set) {
	confirmed, err := m.o.Cluster.ConfirmedDrop(term)
	if err != nil {
		if term.Err() == nil { // sweep retries
			m.log.Warn("slot migration: failed to confirm that slots were migrated; keeping their data", "slots", rangesText(set), "err", err)
		}
		return
	}
	set = slotmap.Intersect(set, confirmed)
	// All groups are dropped before any is reported, because a report waits for the replicas.
	all, last := new(slotmap.Set), engine.Offset(0)
	for _, group := range split(set, groupSlots) {
		dropped, end, err := m.dropGroup(term, group)
		if err != nil {
			m.log.Warn("slot migration: failed to drop the data of migrated slots", "slots", rangesText(group), "err", err)
			break
		}
		union(all, dropped)
		last = max(last, end)
	}
	for _, group := range split(all, groupSlots) {
		m.reportDropped(term, group, last)
	}
}

// dropGroup checks which slots are pending drop and drops them. The slots are suspended throughout,
// so no new data is lost if they are granted back concurrently.
func (m *Manager) dropGroup(term context.Context, group *slotmap.Set) (dropped *slotmap.Set, end engine.Offset, err error) {
	defer m.o.Cluster.Suspend(group)()
	store := m.o.Store()
	drainCommands(store, group)
	if dropped = slotmap.Intersect(group, m.o.Cluster.PendingDrop()); dropped.Len() == 0 {
		return dropped, 0, nil
	}
	if err := context.Cause(term); err != nil {
		return nil, 0, err
	}
	end, err = store.DropSlots(slotsOf(dropped))
	return dropped, end, err
}

// reportDropped reports a drop to the Raft group once the log is safe up to end.
func (m *Manager) reportDropped(term context.Context, dropped *slotmap.Set, end engine.Offset) {
	m.o.OnStep("export:dropped")
	everySlot := slotmap.SetOf([]slotmap.Range{{First: 0, Last: slotmap.Slots - 1}})
	for logged := ""; ; {
		try, cancel := context.WithTimeout(term, linkTimeout)
		err := m.waitSafe(try, end, replicaCheckTimeout)
		// A dead replica must not prevent the removal of a drained shard.
		if err == nil || errors.Is(err, ErrReplicaStalled) && m.o.Cluster.Owned(everySlot).Len() == 0 {
			err = m.o.Cluster.Dropped(try, dropped)
		}
		cancel()
		if err == nil || term.Err() != nil {
			return
		}
		// A drained node that is removed and reset remains a primary, but has no Raft group.
		if slotmap.Intersect(dropped, m.o.Cluster.PendingDrop()).Len() == 0 {
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			m.log.Warn("slot migration: failed to report dropped slots to the Raft group; retrying", "slots", rangesText(dropped), "err", err)
		}
		if wake.Sleep(term, retryInterval) != nil {
			return
		}
	}
}

// sweep drops the slots that a previous primary migrated away but did not drop. It reports whether
// any slots are pending drop.
func (m *Manager) sweep() (pending bool) {
	left := m.o.Cluster.PendingDrop()
	if pending = left.Len() > 0; !pending || !m.o.Cluster.Serving() {
		return pending
	}
	m.update(func() { minus(left, m.busySlots()) })
	for _, slot := range m.o.Store().Importing() {
		left.Del(slot)
	}
	if left.Len() > 0 {
		m.notice("slot migration: dropping the data of slots that were migrated before this node became primary", "slots", rangesText(left))
		m.drop(left)
	}
	return pending
}

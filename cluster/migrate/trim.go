package migrate

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

// Stray keys are those that a primary holds in a slot of another shard, for example after an
// abandoned key-by-key migration. They may be the only copy, so only an operator deletes them.

// checkNoStrayKeys returns an error if an import of the slots would overwrite keys.
func checkNoStrayKeys(store *engine.Store, set *slotmap.Set) error {
	for _, slot := range slotsOf(set) {
		if n := store.SlotCounts(slot).Keys; n > 0 {
			return fmt.Errorf("it already has keys in slot %[1]d (%[2]d), which may exist nowhere else; return them to their owner with "+
				"\"redis-cli --cluster fix --cluster-search-multiple-owners\", or delete them with CLUSTER TRIMSLOTS %[1]d %[1]d on the target", slot, n)
		}
	}
	return nil
}

// Trim deletes this shard's data in the slots, and returns the number of keys deleted. It deletes
// nothing if one of them is part of a migration, or if check fails. No command for the slots runs
// between check and the deletion.
func (m *Manager) Trim(set *slotmap.Set, check func() error) (deleted int64, err error) {
	store := m.o.Store()
	err = m.exclusively(store, set, check, func() error {
		var used []uint16
		each(set, func(slot uint16) {
			if n := store.SlotCounts(slot).Keys; n > 0 {
				used, deleted = append(used, slot), deleted+n
			}
		})
		if deleted == 0 {
			return nil
		}
		if _, err := store.DropSlots(used); err != nil {
			return err
		}
		m.notice("deleted the keys in slots of other shards", "slots", rangesText(set), "keys", deleted)
		return store.Log().Sync()
	})
	if err != nil {
		return 0, err
	}
	return deleted, nil
}

// FlushSlot is like Trim for one slot of store, but does not wait for the log. It also drops a slot
// that seems empty, because its counters may be corrupt.
func (m *Manager) FlushSlot(store *engine.Store, slot uint16, check func() error) error {
	set := new(slotmap.Set)
	set.Add(slot)
	return m.exclusively(store, set, check, func() error {
		if m.o.Busy() {
			return Rejection("A MIGRATE command is running")
		}
		_, err := store.FlushSlot(slot)
		return err
	})
}

// exclusively calls check and then change, while no command or migration uses the slots.
func (m *Manager) exclusively(store *engine.Store, set *slotmap.Set, check, change func() error) (err error) {
	term, cancel := m.term()
	defer cancel()
	if !m.o.Cluster.Serving() {
		return Rejection("This node is not serving as a primary")
	}
	m.update(func() {
		busy := m.busySlots()
		for _, slot := range store.Importing() {
			busy.Add(slot)
		}
		if slot, ok := common(busy, set); ok {
			err = Rejection(fmt.Sprintf("Slot %d is part of a migration", slot))
			return
		}
		union(&m.mu.dropping, set)
	})
	if err != nil {
		return err
	}
	defer m.update(func() { minus(&m.mu.dropping, set) })
	defer m.o.Cluster.Suspend(set)()
	drainCommands(store, set)
	if err := check(); err != nil {
		return err
	}
	if err := context.Cause(term); err != nil {
		return err
	}
	return change()
}

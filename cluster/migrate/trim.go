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
	term, cancel := m.term()
	defer cancel()
	if !m.o.Cluster.Serving() {
		return 0, Rejection("This node is not serving as a primary")
	}
	store := m.o.Store()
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
		return 0, err
	}
	defer m.update(func() { minus(&m.mu.dropping, set) })
	defer m.o.Cluster.Suspend(set)()
	drainCommands(store, set)
	if err := check(); err != nil {
		return 0, err
	}
	if err := context.Cause(term); err != nil {
		return 0, err
	}
	var used []uint16
	each(set, func(slot uint16) {
		if n := store.SlotCounts(slot).Keys; n > 0 {
			used, deleted = append(used, slot), deleted+n
		}
	})
	if deleted == 0 {
		return 0, nil
	}
	if _, err := store.DropSlots(used); err != nil {
		return 0, err
	}
	m.notice("deleted the keys in slots of other shards", "slots", rangesText(set), "keys", deleted)
	return deleted, store.Log().Sync()
}

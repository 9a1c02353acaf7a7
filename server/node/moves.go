package node

import (
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Package cluster/migrate implements slot migration (CLUSTER MIGRATESLOTS). This file connects it
// to the node.

// startMoves starts the manager that exports and imports slots and cleans up after migrations of a
// previous process.
func (n *Node) startMoves(onStep func(string)) {
	n.Moves = migrate.New(migrate.Options{
		Self: n.Cluster.View().Self().ID, Cluster: searchMoves{checkedMoves{n.Cluster.Migrations(), n}, n.Search},
		Store: n.CurrentStore, PrimaryTerm: n.Replication.PrimaryTerm,
		WaitSafe: n.waitShardSynced, Busy: n.Migrations.InFlight.Any, Bandwidth: n.Config.SlotMigrationMaxBandwidth, Logger: n.Logger,
		AwaitIndexes: n.Search.CatchUp, OnStep: onStep,
	})
	n.Cluster.HandleMoves(n.Moves.Serve)
}

// MayMigrate fails if a replica has another version of one of the slots. A migration would delete
// that version, which may be the correct one.
func (n *Node) MayMigrate(set *slotmap.Set) error {
	different := n.Healer.DifferentSlots()
	if ranges := slotmap.Intersect(&different.Set, set).Ranges(); len(ranges) > 0 {
		return cluster.Rejection(fmt.Sprintf("Slot %d differs between this node and a replica. "+
			"First choose the copy to keep, and run CAIRN.SCRUB REPAIR on the other node", ranges[0].First))
	}
	return nil
}

// checkedMoves applies MayMigrate at the start of a migration, and to each of its groups.
type checkedMoves struct {
	migrate.Cluster
	node *Node
}

func (m checkedMoves) MoveTarget(set *slotmap.Set, to slotmap.NodeID) (slotmap.NodeID, error) {
	if err := m.node.MayMigrate(set); err != nil {
		return "", err
	}
	return m.Cluster.MoveTarget(set, to)
}

// Importing reports whether any of the slots is being imported. Imported data becomes visible only
// when it is complete. The caller must hold the slots' locks.
func (n *Node) Importing(slots []uint16) bool {
	return n.Moves != nil && slices.ContainsFunc(slots, n.Store.IsImporting)
}

// Moving reports whether a slot is part of a migration.
func (n *Node) Moving(slot uint16) bool { return n.Moves != nil && n.Moves.Moving(slot) }

// KeysServed counts a slot's keys in a logical database, excluding keys left behind by a completed
// migration.
func (n *Node) KeysServed(slot uint16, db int) int64 {
	if n.View().HasPendingDrop(slot) {
		return 0
	}
	return n.Store.SlotDBCounts(slot, n.Store.DB(db)).Keys
}

// PendingDropFilter returns a function that reports whether a key belongs to a slot that has
// migrated away and has not been dropped yet.
func (n *Node) PendingDropFilter() func(name []byte) bool {
	left := n.View().PendingDrop()
	return func(name []byte) bool { return left != nil && left.Has(keys.Slot(name)) }
}

// PendingDropCounts returns the totals, in a physical database, of the slots that have migrated
// away and have not been dropped yet.
func (n *Node) PendingDropCounts(db uint8) (sum engine.Counts) {
	left := n.View().PendingDrop()
	if left == nil {
		return sum
	}
	for _, r := range left.Ranges() {
		for slot := int(r.First); slot <= int(r.Last); slot++ {
			c := n.Store.SlotDBCounts(uint16(slot), db)
			sum.Keys, sum.Expires, sum.Bytes = sum.Keys+c.Keys, sum.Expires+c.Expires, sum.Bytes+c.Bytes
		}
	}
	return sum
}

// KeysInSlot returns up to limit live keys of a slot in a logical database. It uses no cursor if
// the caller holds the slot's lock, or for databases that are not migrated key by key.
func (n *Node) KeysInSlot(slot uint16, db int, limit int64, locked bool) ([][]byte, error) {
	if locked || db != 0 || !n.migratingOut(slot) || n.View().HasPendingDrop(slot) {
		return n.Store.DBKeysInSlot(slot, n.Store.DB(db), int(min(limit, n.KeysServed(slot, db))))
	}
	return n.Migrations.Cursors.Keys(n.Store, slot, limit)
}

// migratingOut reports whether this node owns the slot and is migrating it to another node.
func (n *Node) migratingOut(slot uint16) bool {
	view := n.View()
	return view.Migrating(slot) != nil && view.Owns(slot)
}

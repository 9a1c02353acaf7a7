package topology

import "github.com/cairndb/cairn/cluster/slotmap"

// Side is a node's role in a slot migration.
type Side uint8

// The sides of a migration. ThirdParty is a primary that is not involved.
const (
	NoSide Side = iota // the slot is not marked as the SETSLOT protocol requires
	NewOwner
	OldOwner
	ThirdParty
)

// SideOf returns this node's side in the assignment of a slot to a node.
func (t *Table) SideOf(slot uint16, to slotmap.NodeID) Side {
	owner := t.owners.Owner(slot)
	switch {
	case owner == "" || owner == to || t.peers[to] == nil || t.isReplica(to) || t.isReplica(t.self):
		return NoSide
	case to == t.self && t.importing[slot] == owner:
		return NewOwner
	case owner == t.self && t.migrating[slot] == to:
		return OldOwner
	case to != t.self && owner != t.self && t.importing[slot] == "":
		return ThirdParty
	}
	return NoSide
}

// PendingDrop returns the shard's slots that are pending drop. As a precaution it excludes slots
// marked IMPORTING, although no slot should be both.
func (t *Table) PendingDrop() *slotmap.Set {
	left := new(slotmap.Set)
	if s := t.ShardOf(t.self); s != nil && s.PendingDrop != nil {
		*left = *s.PendingDrop
		for slot := range t.importing {
			left.Del(slot)
		}
	}
	return left
}

// MayGrant validates SETSLOT NODE and reports whether a grant must be requested.
func (t *Table) MayGrant(slot uint16, to slotmap.NodeID, keys int64) (needsGrant bool, err error) {
	owner, from := t.owners.Owner(slot), t.importing[slot]
	switch {
	case t.peers[to] == nil:
		return false, Reject("Unknown node %s", to)
	case t.isReplica(to):
		return false, errNotMaster
	case owner == t.self && to != t.self && keys != 0:
		return false, Reject("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot)
	case to == t.self && owner != to && owner != "" && from != "" && from != owner:
		// The slot has moved to a third shard, which may have accepted new keys.
		return false, Reject("Slot %d is imported from %s, but belongs to %s now", slot, from, owner)
	}
	return owner != to && (owner == t.self || to == t.self || owner == "" || from != ""), nil
}

// Assigned reports whether SETSLOT NODE has nothing left to do on this primary, because the slot
// belongs to the node and has no marks.
func (t *Table) Assigned(slot uint16, to slotmap.NodeID) bool {
	return t.owners.Owner(slot) == to && !t.isMarked(slot) && !t.isReplica(t.self)
}

func (t *Table) isMarked(slot uint16) bool { return t.migrating[slot] != "" || t.importing[slot] != "" }

// MigratingSlots returns the slots that are marked MIGRATING.
func (t *Table) MigratingSlots() *slotmap.Set { return markedSlots(t.marked(false)) }

// ImportingSlots returns the slots that are marked IMPORTING.
func (t *Table) ImportingSlots() *slotmap.Set { return markedSlots(t.marked(true)) }

func markedSlots(marks map[uint16]slotmap.NodeID) *slotmap.Set {
	set := new(slotmap.Set)
	for slot := range marks {
		set.Add(slot)
	}
	return set
}

// Leaving returns the slots that this node may have migrated away, or whose data it has yet to
// drop.
func (t *Table) Leaving() *slotmap.Set {
	set := t.leaving
	return &set
}

// SetLeaving replaces the result of Leaving.
func (t *Table) SetLeaving(set *slotmap.Set) { t.leaving = *set }

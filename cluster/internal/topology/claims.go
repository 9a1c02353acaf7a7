package topology

import "github.com/cairndb/cairn/cluster/slotmap"

const slots = slotmap.Slots

// The following methods implement the table changes of the CLUSTER subcommands. The caller must
// call Recompute afterwards. Error texts match Redis's, without "ERR ".

// AddSlots claims unassigned slots.
func (t *Table) AddSlots(set *slotmap.Set) error {
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			if t.owners.Owner(uint16(s)) != "" {
				return Reject("Slot %d is already busy", s)
			}
		}
	}
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			delete(t.importing, uint16(s))
			t.claim(uint16(s))
		}
	}
	t.setOwn(set, nil)
	return nil
}

// claim updates the slot's override, if there is one, so that it only hides the other node's claim.
// This gives this node's claim time to win.
func (t *Table) claim(slot uint16) {
	if e, ok := t.local[slot]; ok {
		e.owner = ""
		t.local[slot] = e
	}
}

// setOwn adds slots to and removes slots from this node's claims.
func (t *Table) setOwn(add, del *slotmap.Set) {
	me := t.me()
	own := slotmap.SetOf(me.Slots)
	for i := range own {
		if add != nil {
			own[i] |= add[i]
		}
		if del != nil {
			own[i] &^= del[i]
		}
	}
	me.Slots = own.Ranges()
	t.touch()
}

// DelSlots gives up this node's claims on the slots, and temporarily ignores those of other nodes.
func (t *Table) DelSlots(set *slotmap.Set, now int64) error {
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			slot := uint16(s)
			switch owner := t.owners.Owner(slot); owner {
			case "":
				return Reject("Slot %d is already unassigned", s)
			case t.self:
			default:
				t.hide(slot, now)
			}
		}
	}
	t.setOwn(nil, set)
	return nil
}

// Claimable returns the slots in set that no other live node owns.
func (t *Table) Claimable(set *slotmap.Set) *slotmap.Set {
	left := *set
	for _, r := range set.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			if p := t.peers[t.owners.Owner(uint16(s))]; p != nil && p.ID != t.self && !p.failed {
				left.Del(uint16(s))
			}
		}
	}
	return &left
}

// hide temporarily treats the slot as unassigned on this node, as if its owner's claim had not
// arrived.
func (t *Table) hide(slot uint16, now int64) {
	t.local[slot] = override{epoch: t.owners.Epoch(slot), until: now + overrideMillis}
}

// FlushSlots gives up all of this node's slots.
func (t *Table) FlushSlots() { t.setOwn(nil, slotmap.SetOf(t.me().Slots)) }

// Migrate marks one of this node's slots as MIGRATING.
func (t *Table) Migrate(slot uint16, to slotmap.NodeID) error {
	if t.owners.Owner(slot) != t.self {
		return Reject("I'm not the owner of hash slot %d", slot)
	}
	if err := t.checkMigrationPeer(to); err != nil {
		return err
	}
	t.migrating[slot] = to
	return nil
}

// checkMigrationPeer returns an error if a node cannot be the source or target of a slot migration.
func (t *Table) checkMigrationPeer(id slotmap.NodeID) error {
	switch {
	case t.peers[id] == nil:
		return Reject("I don't know about node %s", id)
	case t.isReplica(id):
		return errNotMaster
	}
	return nil
}

// Import marks a slot as IMPORTING.
func (t *Table) Import(slot uint16, from slotmap.NodeID) error {
	if t.owners.Owner(slot) == t.self {
		return Reject("I'm already the owner of hash slot %d", slot)
	}
	if err := t.checkMigrationPeer(from); err != nil {
		return err
	}
	if t.PendingDrop().Has(slot) {
		return ErrPendingDrop
	}
	if t.retiring {
		return errRetiring
	}
	// A slot that is already open may have keys here, so its migration must be able to finish.
	if err := t.me().Storage.CheckImport(); err != nil && t.importing[slot] == "" {
		return err
	}
	t.importing[slot] = from
	return nil
}

// Stable clears both marks of a slot.
func (t *Table) Stable(slot uint16) {
	delete(t.migrating, slot)
	delete(t.importing, slot)
}

// Assign assigns a slot to a node. The assignment is a local override until that node's own claim
// arrives. When this node completes an import, it takes a new epoch so that its claim wins
// everywhere.
func (t *Table) Assign(slot uint16, to slotmap.NodeID, keys int64, now int64) error {
	if t.peers[to] == nil {
		return Reject("Unknown node %s", to)
	}
	if t.isReplica(to) {
		return errNotMaster
	}
	owner := t.owners.Owner(slot)
	if owner == t.self && to != t.self && keys != 0 {
		return Reject("Can't assign hashslot %d to a different node while I still hold keys for this hash slot.", slot)
	}
	if keys == 0 {
		delete(t.migrating, slot)
	}
	one := slotmap.SetOf([]slotmap.Range{{First: slot, Last: slot}})
	if to != t.self {
		if owner != to {
			t.local[slot] = override{owner: to, epoch: t.owners.Epoch(slot)}
		}
		t.setOwn(nil, one)
		return nil
	}
	if owner != "" && owner != t.self {
		t.hide(slot, now)
	}
	if t.importing[slot] != "" {
		delete(t.importing, slot)
		t.Bump()
	}
	t.setOwn(one, nil)
	return nil
}

// Bump gives this node the greatest config epoch, unless its epoch is already the greatest (Redis
// clusterBumpConfigEpochWithoutConsensus).
func (t *Table) Bump() bool {
	if e := t.me().Epoch; e != 0 && e == t.maxEpoch() {
		return false
	}
	t.bumpEpoch()
	return true
}

// SetEpoch sets a new node's config epoch.
func (t *Table) SetEpoch(epoch uint64) error {
	switch me := t.me(); {
	case len(t.peers) > 1:
		return Reject("The user can assign a config epoch only when the node does not know any other node.")
	case me.Epoch != 0:
		return Reject("Node config epoch is already non-zero")
	default:
		me.Epoch = epoch
		t.currentEpoch = max(t.currentEpoch, epoch)
		t.touch()
		return nil
	}
}

package searchnet

import (
	"slices"
	"sync"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
)

// slotChanges records when the contents of each slot were last replaced as a whole. Comparing slot
// owners would not detect a replacement, because a slot may leave and return while a cursor is
// open.
type slotChanges struct {
	mu    sync.Mutex
	clock uint64
	last  map[uint16]uint64
}

// SlotsChanged records that slots were dropped or imported; see engine.Store.OnSlotsChange.
func (s *Service) SlotsChanged(slots []uint16) {
	c := &s.changes
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		c.last = map[uint16]uint64{}
	}
	c.clock++
	for _, slot := range slots {
		c.last[slot] = c.clock
	}
}

func (c *slotChanges) now() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock
}

// since reports whether any of the slots has changed since then, a value that the method now
// returned earlier.
func (c *slotChanges) since(then uint64, slots *slotmap.Set) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.clock == then {
		return false
	}
	for slot, at := range c.last {
		if at > then && slots.Has(slot) {
			return true
		}
	}
	return false
}

// claim is the set of slots for which this node returns results in one request. The node determines
// the set before it reads, and confirms it afterwards.
type claim struct {
	slots *slotmap.Set // nil in standalone mode
	// migrating lists, by target, the slots whose keys are being moved one by one.
	migrating map[slotmap.NodeID][]uint16
	// counted lists the keys of those slots in the query's snapshot. Once listed is set, keys that
	// move later do not matter, because the snapshot has them.
	counted [][]byte
	listed  bool

	view               *cluster.View
	clock              uint64
	replica, importing bool
}

// claimSlots returns the requested slots that this node currently serves, or errNotServed.
func (s *Service) claimSlots(store *engine.Store, r *request) (*claim, error) {
	if s.o.Cluster == nil {
		return &claim{}, nil
	}
	c := &claim{clock: s.changes.now(), importing: r.Importing}
	l := s.currentLayout() // after the clock, so that a change in between is noticed
	c.view, c.replica = l.view, l.view.Self().Primary != ""
	switch {
	case c.replica && !(r.Replica && l.view.Synced() && s.o.Host.ReplicaIsFresh() && !l.view.PrimaryMayMigrate()):
		return nil, errNotServed
	case !c.replica && !s.o.Cluster.Serving():
		return nil, errNotServed
	}
	c.slots = slotmap.Intersect(r.Slots.set(), &l.local)
	if r.Importing {
		c.slots = filter(r.Slots.set(), func(slot uint16) bool { return l.local.Has(slot) || l.view.Importing(slot) })
		if isReturningKeys(store, l.view, slotmap.Without(r.Slots.set(), c.slots)) {
			return nil, errNotServed
		}
	}
	// Another node may already accept writes for a suspended slot.
	if _, some := l.view.Suspended(nil, true); some {
		c.slots = filter(c.slots, func(slot uint16) bool {
			_, suspended := l.view.Suspended([]uint16{slot}, false)
			return !suspended
		})
	}
	for _, slot := range store.Importing() {
		c.slots.Del(slot)
	}
	if isEmpty(c.slots) && !r.Importing {
		return nil, errNotServed
	}
	c.noteMigrating(l.view)
	return c, nil
}

func (c *claim) noteMigrating(view *cluster.View) {
	if _, some := view.Open(); !some || c.importing || c.listed {
		return
	}
	for _, slot := range slotList(c.slots) {
		if to := view.Migrating(slot); to != nil && !slices.Contains(c.migrating[to.ID], slot) {
			if c.migrating == nil {
				c.migrating = map[slotmap.NodeID][]uint16{}
			}
			c.migrating[to.ID] = append(c.migrating[to.ID], slot)
		}
	}
}

// confirm returns errNotServed unless everything that was read since the claim is valid.
//
// If a whole slot migrated during the request, its data is still valid until it is dropped. That
// data is the slot's state at the handover, which happened during the request. Accepting it lets
// queries finish during a rebalance, which transfers slots many times a second.
func (s *Service) confirm(store *engine.Store, c *claim) error {
	if c.slots == nil {
		return nil
	}
	l := s.currentLayout()
	if c.replica != (l.view.Self().Primary != "") || !c.replica && !s.o.Cluster.MayReply() {
		return errNotServed
	}
	if l.view != c.view {
		lost := slotList(slotmap.Without(c.slots, &l.local))
		for _, slot := range lost {
			if !l.view.HasPendingDrop(slot) && !(c.importing && l.view.Importing(slot)) {
				return errNotServed
			}
		}
		if len(lost) > 0 {
			// The index can see a slot's drop in the log before SlotsChanged records it. The drop
			// holds the slot's lock, so wait for that lock.
			awaitWriters(store, lost)
		}
		c.noteMigrating(l.view)
	}
	if s.changes.since(c.clock, c.slots) {
		return errNotServed
	}
	return nil
}

// awaitWriters waits for the transactions that hold write locks on the slots. It is not inlined
// because a Txn would add about 50 KB to the stack of every query.
//
//go:noinline
func awaitWriters(store *engine.Store, slots []uint16) {
	t := store.NewTxn()
	t.Lock(slots, false)
	t.Discard()
}

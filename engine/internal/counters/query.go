package counters

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// Slot returns the counts of a slot, summed over the databases that are marked as live. A slot
// that has lost its counters reports one key, so that it is not mistaken for empty.
func (c *Table) Slot(slot uint16, live *[256]bool) (sum Counts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lost[slot] {
		sum.Keys = 1
	}
	for _, d := range c.slots[slot].dbs {
		if live[d.db] {
			sum.Keys += d.Keys
			sum.Expires += d.Expires
			sum.Bytes += d.Bytes
		}
	}
	return sum
}

// SlotDB returns the counts of a database within a slot.
func (c *Table) SlotDB(slot uint16, db uint8) Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of(slot, db)
}

// DB returns the counts of a database.
func (c *Table) DB(db uint8) Counts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dbs[db]
}

// TotalKeys returns the number of keys in all databases.
func (c *Table) TotalKeys() (n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for db := range c.dbs {
		n += c.dbs[db].Keys
	}
	return n
}

// TotalBytes returns the logical size of all databases.
func (c *Table) TotalBytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// SlotsWithKeys marks the slots that have keys in any database.
func (c *Table) SlotsWithKeys() *[keys.Slots]bool {
	used := new([keys.Slots]bool)
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot := range c.slots {
		used[slot] = slices.ContainsFunc(c.slots[slot].dbs, func(d dbCounts) bool { return d.Keys > 0 })
	}
	return used
}

// DatabasesIn returns the databases that have keys in any of the slots, and whether any of the
// slots has lost its counters.
func (c *Table) DatabasesIn(slots []uint16) (used [256]bool, lost bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, slot := range slots {
		lost = lost || c.lost[slot]
		for _, d := range c.slots[slot].dbs {
			used[d.db] = used[d.db] || d.Keys > 0
		}
	}
	return used, lost
}

// NextSlot returns the first slot in [slot, last] that may have keys of a database, or last+1.
// pending holds uncommitted changes, or is nil.
func (c *Table) NextSlot(db uint8, slot, last int, pending *Changes) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := pending != nil && len(pending.list) > 0
	for ; slot <= last; slot++ {
		if slot%slotBlock == 0 && c.keysIn[db][slot/slotBlock] == 0 && c.losses == 0 && !changed {
			slot += slotBlock - 1
			continue
		}
		if c.of(uint16(slot), db).Keys > 0 || c.lost[slot] || changed && pending.Peek(uint16(slot)) != nil {
			break
		}
	}
	return min(slot, last+1)
}

// RandomSlot picks a random slot, weighted by its number of keys in a database, and returns that
// number, or 0 if there are no keys. pending holds uncommitted changes, or is nil. If cleared is
// set, only these changes count. skip, if not nil, selects slots to disregard.
func (c *Table) RandomSlot(db uint8, pending *Changes, cleared bool, skip func(slot uint16) bool) (slot uint16, count int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := pending != nil && (len(pending.list) > 0 || cleared)
	countOf := func(slot uint16) int64 {
		var n Counts
		if skip != nil && skip(slot) {
			return 0
		}
		if !cleared {
			n = c.of(slot, db)
		}
		if changed {
			pending.Peek(slot).addTo(&n, db)
		}
		return max(n.Keys, 0)
	}
	var total Counts
	if skip != nil {
		for slot := range uint16(keys.Slots) {
			total.Keys += countOf(slot)
		}
	} else {
		if !cleared {
			total = c.dbs[db]
		}
		if changed {
			pending.AddTo(&total, db)
		}
	}
	if total.Keys <= 0 {
		return 0, 0
	}
	r := rand.Int64N(total.Keys)
	for i := 0; i < keys.Slots && r >= 0; i++ {
		if i%slotBlock == 0 && !changed && skip == nil {
			if n := c.keysIn[db][i/slotBlock]; r >= n {
				r -= n
				i += slotBlock - 1
				continue
			}
		}
		if n := countOf(uint16(i)); n > 0 {
			slot, count, r = uint16(i), n, r-n
		}
	}
	return slot, count
}

// Verify returns an error if the key counts of the blocks of slots differ from those of the slots.
func (c *Table) Verify() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := c.keysIn
	for slot := range c.slots {
		for _, d := range c.slots[slot].dbs {
			sums[d.db][slot/slotBlock] -= d.Keys
		}
	}
	for db := range sums {
		for block, n := range sums[db] {
			if n != 0 {
				return fmt.Errorf("database %d: the key count of the slot block at %d is off by %d", db, block*slotBlock, n)
			}
		}
	}
	return nil
}

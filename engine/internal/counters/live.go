package counters

import (
	"math/rand/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// The queries in this file span the databases that are marked as live. If expiring is set, they
// consider only keys with an expiry time.

func (c *Counts) merge(o Counts) {
	c.Keys += o.Keys
	c.Expires += o.Expires
	c.Bytes += o.Bytes
}

func (c Counts) count(expiring bool) int64 {
	if expiring {
		return c.Expires
	}
	return c.Keys
}

// Live returns the sum of the counts of the live databases.
func (c *Table) Live(live *[256]bool) (sum Counts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for db := range c.dbs {
		if live[db] {
			sum.merge(c.dbs[db])
		}
	}
	return sum
}

// NextLiveSlot returns the first slot from the given one that has keys, and its counts. It returns
// keys.Slots if there is none.
func (c *Table) NextLiveSlot(slot int, live *[256]bool, expiring bool) (int, Counts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for ; slot < keys.Slots; slot++ {
		var sum Counts
		for _, d := range c.slots[slot].dbs {
			if live[d.db] {
				sum.merge(d.Counts)
			}
		}
		if sum.count(expiring) > 0 {
			return slot, sum
		}
	}
	return keys.Slots, Counts{}
}

// RandomLiveSlot picks a database, weighted by its number of keys, and then a slot as RandomSlot
// does. ok is false if there are no keys.
func (c *Table) RandomLiveSlot(live *[256]bool, expiring bool) (slot uint16, ok bool) {
	chosen, total := 0, int64(0)
	c.mu.Lock()
	for db := range c.dbs {
		if n := c.dbs[db].count(expiring); n > 0 && live[db] {
			if total += n; rand.Int64N(total) < n {
				chosen = db
			}
		}
	}
	c.mu.Unlock()
	if total == 0 {
		return 0, false
	}
	slot, count := c.RandomSlot(uint8(chosen), nil, false, nil)
	return slot, count > 0
}

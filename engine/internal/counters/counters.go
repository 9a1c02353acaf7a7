// Package counters keeps exact counts of the keys, the expiring keys and the bytes of each slot and
// physical database. A transaction collects its Changes, and its commit applies them to the store's
// Table. The stored form is keys.Counters.
package counters

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/keys"
)

// Counts holds the number of keys, the number of keys with an expiry, and their size in bytes.
type Counts struct{ Keys, Expires, Bytes int64 }

// Add applies a delta.
func (c *Counts) Add(d Delta) {
	c.Keys += int64(d.Keys)
	c.Expires += int64(d.Expires)
	c.Bytes += d.Bytes
}

func (c Counts) zero() bool { return c == Counts{} }

type dbCounts struct {
	db uint8
	Counts
}

type slotCounts struct {
	dbs []dbCounts // sorted by database, without empty entries
	// loggedID is the last next id that was written to the log. The slot's own counter is ahead of
	// it after a rollback.
	loggedID uint64
	first    [1]dbCounts // the initial array of dbs, so that most slots need only one cache line
}

// Table holds the counts of all slots and databases. A slot's counts change under both its write
// lock and the table's mutex, so either is sufficient for reading them. The methods whose names end
// in Locked rely on the slot's lock; the others take the mutex.
type Table struct {
	mu  sync.Mutex
	dbs [256]Counts
	// bytes is the sum over dbs; see sizes.
	bytes, peakBytes int64
	// keysIn counts each database's keys per block of slots, so that searches can skip empty
	// blocks.
	keysIn [256][keys.Slots / slotBlock]int64
	// lost marks the slots whose counters could not be read, and losses counts them.
	lost   [keys.Slots]bool
	losses int
	slots  *[keys.Slots]slotCounts // a separate allocation, which is aligned to cache lines
}

const slotBlock = 128

// Init prepares an empty table. It must be called first.
func (c *Table) Init() {
	c.slots = new([keys.Slots]slotCounts)
	for slot := range c.slots {
		sc := &c.slots[slot]
		sc.loggedID, sc.dbs = 1, sc.first[:0]
	}
}

// Prefetch loads a slot's counts into the CPU cache.
func (c *Table) Prefetch(slot uint16) { btree.Prefetch(&c.slots[slot], 1) }

// of returns the counts of a database in a slot.
func (c *Table) of(slot uint16, db uint8) Counts {
	for _, d := range c.slots[slot].dbs {
		if d.db == db {
			return d.Counts
		}
	}
	return Counts{}
}

// KeysLocked returns the number of keys in a slot across all databases, including flushed databases
// that await removal, or -1 if the counters are lost.
func (c *Table) KeysLocked(slot uint16) (n int64) {
	if c.lost[slot] {
		return -1
	}
	for i := range c.slots[slot].dbs {
		n += c.slots[slot].dbs[i].Keys
	}
	return n
}

// Sizes returns the logical size of all databases, flushed ones included, and the largest size
// since the previous call.
func (c *Table) Sizes() (current, peak uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current, peak = uint64(max(c.bytes, 0)), uint64(max(c.peakBytes, 0))
	c.peakBytes = c.bytes
	return current, peak
}

// grow adjusts the logical size. c.mu must be held.
func (c *Table) grow(bytes int64) {
	c.bytes += bytes
	c.peakBytes = max(c.peakBytes, c.bytes)
}

// add applies a delta to a slot's counts. c.mu must be held.
func (c *Table) add(slot uint16, d Delta) {
	c.dbs[d.DB].Add(d)
	c.grow(d.Bytes)
	if d.Keys != 0 {
		c.keysIn[d.DB][slot/slotBlock] += int64(d.Keys)
	}
	list := c.slots[slot].dbs
	i, found := slices.BinarySearchFunc(list, d.DB, func(e dbCounts, db uint8) int { return int(e.db) - int(db) })
	if !found {
		list = slices.Insert(list, i, dbCounts{db: d.DB})
	}
	list[i].Add(d)
	if list[i].zero() {
		list = slices.Delete(list, i, i+1)
	}
	c.slots[slot].dbs = list
}

// clear resets a slot's counts. c.mu must be held.
func (c *Table) clear(slot uint16) {
	for _, d := range c.slots[slot].dbs {
		c.dbs[d.db].Keys -= d.Keys
		c.dbs[d.db].Expires -= d.Expires
		c.dbs[d.db].Bytes -= d.Bytes
		c.grow(-d.Bytes)
		c.keysIn[d.db][slot/slotBlock] -= d.Keys
	}
	c.slots[slot].dbs = c.slots[slot].dbs[:0]
	if c.lost[slot] {
		c.lost[slot] = false
		c.losses--
	}
}

// Load sets a slot's counters from their stored form. If they were lost, they no longer are.
func (c *Table) Load(slot uint16, stored *keys.Counters) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.load(slot, stored)
}

// Stored is the stored form of a slot's counters.
type Stored struct {
	Slot uint16
	keys.Counters
}

// LoadAll is like Load for every element, but atomic, so that no reader sees part of a commit.
func (c *Table) LoadAll(lists [][]Stored) {
	const ahead = 8
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, list := range lists {
		for i := range list {
			c.Prefetch(list[min(i+ahead, len(list)-1)].Slot)
			c.load(list[i].Slot, &list[i].Counters)
		}
	}
}

func (c *Table) load(slot uint16, stored *keys.Counters) {
	c.slots[slot].loggedID = stored.NextID
	c.clear(slot)
	for _, d := range stored.DBs {
		e := dbCounts{db: d.DB, Keys: int64(d.Keys), Expires: int64(d.Expires), Bytes: int64(d.Bytes)}
		c.slots[slot].dbs = append(c.slots[slot].dbs, e)
		c.dbs[d.DB].Keys += e.Keys
		c.dbs[d.DB].Expires += e.Expires
		c.dbs[d.DB].Bytes += e.Bytes
		c.grow(e.Bytes)
		c.keysIn[d.DB][slot/slotBlock] += e.Keys
	}
}

// StoredLocked sets dst to the stored form of a slot's counts, with the deltas applied. If cleared
// is set, they are applied to an empty slot.
func (c *Table) StoredLocked(dst *keys.Counters, slot uint16, nextID uint64, deltas []Delta, cleared bool) {
	dst.NextID = nextID
	dst.DBs = dst.DBs[:0]
	if !cleared {
		for _, d := range c.slots[slot].dbs {
			dst.DBs = append(dst.DBs, keys.DBCounters{DB: d.db, Keys: uint64(d.Keys), Expires: uint64(d.Expires), Bytes: uint64(d.Bytes)})
		}
	}
	for _, d := range deltas {
		i, found := slices.BinarySearchFunc(dst.DBs, d.DB, func(e keys.DBCounters, db uint8) int { return int(e.DB) - int(db) })
		if !found {
			dst.DBs = slices.Insert(dst.DBs, i, keys.DBCounters{DB: d.DB})
		}
		e := &dst.DBs[i]
		e.Keys += uint64(int64(d.Keys))
		e.Expires += uint64(int64(d.Expires))
		e.Bytes += uint64(d.Bytes)
		if e.Keys == 0 && e.Expires == 0 && e.Bytes == 0 {
			dst.DBs = slices.Delete(dst.DBs, i, i+1)
		}
	}
}

// LostSlots formats the slots that have lost their counters as a list of ranges.
func (c *Table) LostSlots() string {
	var ranges []string
	for slot := 0; slot < keys.Slots; slot++ {
		first := slot
		for slot < keys.Slots && c.lost[slot] {
			slot++
		}
		switch slot - first {
		case 0:
		case 1:
			ranges = append(ranges, fmt.Sprint(first))
		default:
			ranges = append(ranges, fmt.Sprintf("%d-%d", first, slot-1))
		}
	}
	return strings.Join(ranges, ",")
}

// Logged sets dst to a slot's counters as they were last written to the log.
func (c *Table) Logged(dst *keys.Counters, slot uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.StoredLocked(dst, slot, c.slots[slot].loggedID, nil, false)
}

// Apply applies the changes of a commit. If cleared is set, it first empties the changed slots.
func (c *Table) Apply(changes *Changes, cleared bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range changes.list {
		ts := &changes.list[i]
		if cleared {
			c.clear(ts.Slot)
		}
		if cleared || ts.Changed() {
			c.slots[ts.Slot].loggedID = ts.NextID
		}
		for _, d := range ts.Deltas {
			if d.Keys != 0 || d.Expires != 0 || d.Bytes != 0 {
				c.add(ts.Slot, d)
			}
		}
	}
}

// Drop resets slots to the state of a new store.
func (c *Table) Drop(slots []uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, slot := range slots {
		c.clear(slot)
		c.slots[slot].loggedID = 1
	}
}

// MarkLost records that the stored counters of an empty slot are unreadable.
func (c *Table) MarkLost(slot uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lost[slot] = true
	c.losses++
}

// Lost reports whether a slot has lost its counters.
func (c *Table) Lost(slot uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lost[slot]
}

// LostLocked is like Lost, for a caller that holds the slot's lock.
func (c *Table) LostLocked(slot uint16) bool { return c.lost[slot] }

// LossesLocked returns the number of slots that have lost their counters. All slots must be locked.
func (c *Table) LossesLocked() int { return c.losses }

// EmptyLocked reports whether a slot is known to have no keys.
func (c *Table) EmptyLocked(slot uint16) bool { return len(c.slots[slot].dbs) == 0 && !c.lost[slot] }

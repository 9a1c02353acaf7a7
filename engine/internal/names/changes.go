package names

import (
	"sync/atomic"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// slotTable is the state of the slots. It changes under instance.pendingMu, and is read without it.
type slotTable struct {
	all     [keys.Slots]slotState
	missing atomic.Int32  // the number of slots that are not covered
	invalid atomic.Int64  // the number of entries of earlier generations
	clock   atomic.Uint64 // counts the removals
}

type slotState struct {
	generation atomic.Uint32 // starts at 1
	uncovered  atomic.Bool
	removedAt  atomic.Uint64 // the clock at the last removal of a name
}

func (t *slotTable) setCovered(slot uint16, covered bool) {
	switch was := !t.all[slot].uncovered.Swap(!covered); {
	case covered && !was:
		t.missing.Add(-1)
	case was && !covered:
		t.missing.Add(1)
	}
}

func (t *slotTable) noteRemoval(slot uint16) { t.all[slot].removedAt.Store(t.clock.Add(1)) }

// coveredUntil returns the cursor, at most to, up to which the slots from a cursor on are covered.
func (t *slotTable) coveredUntil(from, to uint64) uint64 {
	if t.missing.Load() == 0 {
		return to
	}
	for slot, _ := keys.ParseCursor(from); keys.Cursor(slot, 0) < to; slot++ {
		if t.all[slot].uncovered.Load() {
			return keys.Cursor(slot, 0)
		}
	}
	return to
}

// valid reports whether an entry belongs to the current generation of its slot.
func (t *slotTable) valid(e *Entry) bool {
	slot, _ := keys.ParseCursor(e.Cursor())
	return t.all[slot].generation.Load() == e.generation
}

// Changes records the changes of one commit, which readers see all at once. The write locks of its
// slots must be held from Index.Begin to End.
type Changes struct{ in *instance }

// Begin starts to record a commit. If ok is false, there is no index, and c must not be used.
func (x *Index) Begin() (c Changes, ok bool) {
	in := x.instance()
	if in == nil {
		return c, false
	}
	if in.backlog.Load() > maxPendingMemTables*max(in.o.MemTableBytes, maxReaderBacklog) {
		in.failure.Set(errBehind)
	}
	if in.failure.Err() != nil {
		return c, false
	}
	in.pendingMu.Lock()
	return Changes{in}, true
}

// End ends the commit.
func (c Changes) End() { c.in.pendingMu.Unlock() }

// Add records that a key exists. It may have existed before.
func (c Changes) Add(slot uint16, db uint8, name []byte) {
	c.in.add(db, name, c.in.slots.all[slot].generation.Load())
}

// Remove records that a key does not exist.
func (c Changes) Remove(slot uint16, db uint8, name []byte) {
	c.in.add(db, name, 0)
	c.in.slots.noteRemoval(slot)
}

// Empty records that a slot, which had this many keys, has none.
func (c Changes) Empty(slot uint16, had int64) {
	t := &c.in.slots
	t.all[slot].generation.Add(1)
	t.setCovered(slot, true)
	t.noteRemoval(slot)
	t.invalid.Add(had)
	wake.Notify(c.in.wake)
}

// Fill records that a slot, which had no keys, has received keys that were not passed to Add.
func (c Changes) Fill(slot uint16) {
	c.in.slots.setCovered(slot, false)
	c.in.slots.all[slot].generation.Add(1) // restarts a build that has read the empty slot
	wake.Notify(c.in.wake)
}

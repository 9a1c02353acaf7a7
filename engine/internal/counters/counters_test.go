package counters

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

// commit applies one delta to a slot.
func commit(c *Table, slot uint16, d Delta) {
	var changes Changes
	changes.Add(slot, d, 1)
	changes.At(slot).NextID = 9
	c.Apply(&changes, false)
}

func newTable() *Table {
	c := &Table{}
	c.Init()
	commit(c, 5, Delta{DB: 0, Keys: 3, Expires: 1, Bytes: 30})
	commit(c, 5, Delta{DB: 2, Keys: 1, Bytes: 10})
	commit(c, 9000, Delta{DB: 0, Keys: 1, Bytes: 5})
	return c
}

func TestStoredFormRoundTrips(t *testing.T) {
	t.Parallel()
	from, to := newTable(), newTable()
	to.Drop([]uint16{5})
	var stored keys.Counters
	if to.Logged(&stored, 5); stored.NextID != 1 || !to.EmptyLocked(5) || to.DB(0) != (Counts{Keys: 1, Bytes: 5}) {
		t.Errorf("after Drop: slot %+v, database %+v", stored, to.DB(0))
	}
	from.Logged(&stored, 5)
	to.Load(5, &stored)
	if stored.NextID != 9 || to.DB(0) != (Counts{Keys: 4, Expires: 1, Bytes: 35}) || to.TotalKeys() != 5 {
		t.Errorf("after Load: slot %+v, database %+v", stored, to.DB(0))
	}
	if got := to.Slot(5, &[256]bool{2: true}); got != (Counts{Keys: 1, Bytes: 10}) {
		t.Errorf("live databases of the slot: %+v", got)
	}
	if err := to.Verify(); err != nil {
		t.Error(err)
	}
}

func TestSizesReportsPeakOnce(t *testing.T) {
	t.Parallel()
	c := newTable()
	c.Drop([]uint16{5})
	for _, want := range []uint64{45, 5} {
		if current, peak := c.Sizes(); current != 5 || peak != want {
			t.Errorf("got size %d and peak %d, want 5 and %d", current, peak, want)
		}
	}
}

func TestLostSlotsAreNotEmpty(t *testing.T) {
	t.Parallel()
	c := newTable()
	for _, slot := range []uint16{300, 301, 700} {
		c.MarkLost(slot)
	}
	if c.EmptyLocked(300) || c.KeysLocked(300) != -1 || c.Slot(300, new([256]bool)).Keys != 1 || c.NextSlot(0, 6, keys.Slots-1, nil) != 300 {
		t.Error("a lost slot appears to be empty")
	}
	if c.Load(700, &keys.Counters{NextID: 1}); c.LostSlots() != "300-301" || c.LossesLocked() != 2 {
		t.Errorf("got %d lost slots: %s", c.LossesLocked(), c.LostSlots())
	}
}

func TestSearchesSeePendingChanges(t *testing.T) {
	t.Parallel()
	c := newTable()
	var pending Changes
	pending.Add(5, Delta{Keys: 3}, -1)
	pending.Add(4000, Delta{Keys: 1}, 1)
	if a, b := c.NextSlot(0, 6, keys.Slots-1, nil), c.NextSlot(0, 6, keys.Slots-1, &pending); a != 9000 || b != 4000 {
		t.Errorf("got next slots %d and %d, want 9000 and 4000", a, b)
	}
	picked := func(pending *Changes, cleared bool) []uint16 {
		seen := map[uint16]bool{}
		for range 200 {
			slot, _ := c.RandomSlot(0, pending, cleared, nil)
			seen[slot] = true
		}
		return slices.Sorted(maps.Keys(seen))
	}
	if got := fmt.Sprint(picked(nil, false), picked(&pending, false)); got != "[5 9000] [4000 9000]" {
		t.Errorf("random slots without and with the changes: %s", got)
	}
	if pending.Reset(); len(pending.Slots()) != 0 {
		t.Error("Reset left changes")
	}
	if slot, count := c.RandomSlot(0, &pending, true, nil); count > 0 {
		t.Errorf("got slot %d after a FLUSHALL", slot)
	}
}

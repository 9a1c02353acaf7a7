package damage

import (
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// A range deletion does not remove a bad block: seeks and compactions still read it, and fail.
// Damaged slots are therefore excised when they are dropped, and the intact remainders of their
// tables are rewritten in the background.

// rewriteBackoff is the pause after a failed rewrite.
const rewriteBackoff = 15 * time.Second

// holdsData reports whether the file is a table or a blob file of the store.
func (e *entry) holdsData() bool {
	return e.dir == datadir.StoreDir && (strings.HasSuffix(e.Name, storefs.TableSuffix) || strings.HasSuffix(e.Name, storefs.BlobSuffix))
}

// AffectsData reports whether a table or a blob file of the store is damaged.
func (t *Tracker) AffectsData() bool { return slices.ContainsFunc(t.entries(), (*entry).holdsData) }

// ExciseDropped excises the ranges of damaged slots that b leaves vacant. b belongs to the log
// record that ends at end, and must be applied next, with no commit, drain or read of its slots in
// between. After a failure the damage remains, but b still deletes the keys.
func (t *Tracker) ExciseDropped(b *pebble.Batch, end uint64) {
	if !t.AffectsData() {
		return
	}
	var spans []pebble.KeyRange
	damaged := t.entries()
	for _, run := range t.withVacant(droppedSlots(b), damaged) {
		within := func(r SlotRange) bool { return run.First <= r.First && r.Last <= run.Last }
		all := within(SlotRange{0, keys.Slots - 1})
		if all { // the shutdown summary is out of date, and may be all that a damaged file holds
			spans = append(spans, pebble.KeyRange{Start: keys.SummaryKey, End: append(slices.Clone(keys.SummaryKey), 0)})
		}
		if all || slices.ContainsFunc(damaged, func(e *entry) bool { return slices.ContainsFunc(e.slots, within) }) {
			spans = append(spans, pebble.KeyRange{Start: keys.AppendSlot(nil, int(run.First)), End: keys.AppendSlot(nil, int(run.Last)+1)})
		}
	}
	if len(spans) == 0 {
		return
	}
	if err := t.o.DB.ExciseAt(spans, end); err != nil {
		t.o.Logger.Error("store: failed to remove deleted slots from a damaged file; the file remains in use", "err", err)
	}
	for _, e := range damaged {
		t.Suspect(e.name()) // updates the slots of a file that has further damage
	}
	t.rewriteAfter.Store(0)
	wake.Notify(t.wakeRetirer)
}

// withVacant adds to dropped the damaged ranges that overlap it and are otherwise vacant, so that
// slots can be dropped one at a time. A part of a bad block cannot be excised.
func (t *Tracker) withVacant(dropped []SlotRange, damaged []*entry) []SlotRange {
	var isDropped [keys.Slots]bool
	for _, r := range dropped {
		for slot := r.First; slot <= r.Last; slot++ {
			isDropped[slot] = true
		}
	}
	var ranges []SlotRange
	for _, e := range damaged {
		ranges = append(ranges, e.slots...)
	}
	for _, r := range Merge(ranges) {
		vacant := slices.Contains(isDropped[r.First:r.Last+1], true)
		// Slots are usually dropped in ascending order, so this loop ends early.
		for slot := int(r.Last); vacant && slot >= int(r.First); slot-- {
			vacant = isDropped[slot] || t.o.Vacant(uint16(slot))
		}
		if vacant {
			dropped = append(dropped, r)
		}
	}
	return Merge(dropped)
}

// droppedSlots returns the slots that b deletes entirely.
func droppedSlots(b *pebble.Batch) (slots []SlotRange) {
	for r := b.Reader(); ; {
		kind, key, value, ok, _ := r.Next()
		if !ok {
			return Merge(slots)
		}
		if logrecord.DropsSlot(kind, key, value) {
			slots = append(slots, SlotRange{slotOf(key), slotOf(key)})
		}
	}
}

// rewriteRemainders takes the files out of use whose damaged slots have all been excised. It needs
// no saved state to resume after a restart.
func (t *Tracker) rewriteRemainders() (again bool) {
	if wake.Nanos() < t.rewriteAfter.Load() {
		return true
	}
	for _, e := range t.entries() {
		if !e.holdsData() {
			continue
		}
		var lost []tables.KeyRange
		for _, r := range e.slots {
			lost = append(lost, tables.KeyRange{First: keys.AppendSlot(nil, int(r.First)), Last: keys.AppendSlot(nil, int(r.Last))})
		}
		f, live, _ := t.o.DB.Files().Lookup(e.Name)
		if !live || !f.Excised || len(commonSlots(lost, f.Keys)) > 0 {
			continue
		}
		again = true
		if err := t.o.DB.Rewrite(t.ctx, f); err != nil && t.ctx.Err() == nil {
			t.rewriteAfter.Store(wake.Nanos() + int64(rewriteBackoff))
			if t.o.DB.ShouldLog(e.name()) {
				t.o.Logger.Warn("store: failed to rewrite the intact part of a damaged file; retrying", "file", e.name(), "err", err)
			}
		}
		wake.Notify(t.wake)
	}
	return again
}

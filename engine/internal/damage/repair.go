package damage

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/storefs"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/keys"
)

// MayPreventOpen reports whether the store might not open again. A start reads the MANIFEST and the
// node-local keys, and checks that every file exists, and the size of every table.
func (t *Tracker) MayPreventOpen() bool {
	return slices.ContainsFunc(t.entries(), func(e *entry) bool {
		if !e.holdsData() {
			return e.dir == datadir.StoreDir
		}
		info, err := t.dir.FS.Stat(t.dir.Join(e.name()))
		return err != nil || info.Size() != e.Size && strings.HasSuffix(e.Name, storefs.TableSuffix) ||
			slices.ContainsFunc(e.Keys, func(r tables.KeyRange) bool { return slotOf(r.Last) >= slotOf(keys.NodePrefix) })
	})
}

// SlotsToReplace returns the damaged slots, and all slots of a file that is damaged elsewhere.
func (t *Tracker) SlotsToReplace() (slots []SlotRange) {
	for _, e := range t.entries() {
		if slots = append(slots, e.slots...); len(e.slots) == 0 && e.holdsData() {
			slots = append(slots, commonSlots([]tables.KeyRange{tables.AllKeys}, e.Keys)...)
		}
	}
	return slots
}

// Retiring reports whether rewriteRemainders is at work on a damaged file, and has not failed.
func (t *Tracker) Retiring() bool {
	return t.rewriteAfter.Load() == 0 && slices.ContainsFunc(t.entries(), func(e *entry) bool { return e.Excised && len(e.slots) == 0 })
}

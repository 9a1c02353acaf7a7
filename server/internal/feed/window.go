package feed

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
)

// change is the net effect of some log records on a key.
type change struct {
	db       int // logical
	physical uint8
	name     string
	// id belongs to the value that the last record has left, and is 0 unless that is spread.
	id uint64
	// whole is set unless the records have only edited that value, in the sub-keys of subs.
	whole bool
	subs  types.ChangedSubs
}

type storedName struct {
	physical uint8
	name     string
}

type valueID struct {
	slot uint16
	id   uint64
}

// window collects the selected changes of consecutive log records.
type window struct {
	*Request
	physical [engine.MaxDatabases]uint8 // after the last record
	logical  [math.MaxUint8 + 1]int     // of the selected databases, or -1
	// visibleFrom is the offset before which the keys of a logical database are ignored.
	visibleFrom [engine.MaxDatabases]engine.Offset

	changes map[storedName]*change
	bySlot  map[uint16][]*change // the slots whose values have yet to be read
	slots   []uint16             // in the order of their first change
	resyncs []Resync
	bytes   int // estimated size of the changes and their values
	// sealed is set once the position is fixed. Later records only add to the slots in bySlot.
	sealed bool

	edited map[valueID]*change // by the current record
}

// changeBytes is the approximate memory of a changed key or sub-key, apart from its contents.
const changeBytes = 64

var (
	errFull   = errors.New("feed: the window is full")
	errSealed = errors.New("feed: a record after the window needs a resync")
)

func newWindow(r *Request, physical *[engine.MaxDatabases]uint8) *window {
	w := &window{Request: r, changes: map[storedName]*change{}, bySlot: map[uint16][]*change{}, edited: map[valueID]*change{}}
	w.setMapping(physical)
	return w
}

func (w *window) setMapping(physical *[engine.MaxDatabases]uint8) {
	w.physical = *physical
	for i := range w.logical {
		w.logical[i] = -1
	}
	for _, db := range w.Databases {
		w.logical[physical[db]] = db
	}
}

func (w *window) full() bool { return len(w.changes) >= w.Count || w.bytes >= w.MaxBytes }

// add collects the changes of a record, except its first skip changes of keys. If the window fills
// up, it returns errFull, and the value of skip that continues the record.
func (w *window) add(rec *wal.Record, skip int) (next int, err error) {
	clear(w.edited)
	if rec.Kind == wal.KindFlushAll && skip == 0 {
		if err := w.resync(wire.ResyncFlushed, wire.AllDatabases); err != nil {
			return 0, err
		}
	}
	err = engine.EachLogChange(rec, func(c engine.LogChange) error {
		switch {
		case c.Kind != engine.KeyChanged:
			return w.addUnnamed(rec, &c)
		case next < skip:
		case w.full():
			return errFull
		default:
			if err := w.addKey(rec, &c); err != nil {
				return err
			}
		}
		next++
		return nil
	})
	if len(w.edited) > 0 && (err == nil || errors.Is(err, errFull) || errors.Is(err, errSealed)) {
		// A value's sub-keys can be anywhere in the record.
		if err := engine.EachLogChange(rec, w.addEdit); err != nil {
			return 0, err
		}
	}
	return next, err
}

func (w *window) addKey(rec *wal.Record, c *engine.LogChange) error {
	db := w.logical[c.DB]
	if db < 0 || rec.Start < w.visibleFrom[db] || !w.selects(c.Slot, c.Name) {
		return nil
	}
	if _, unread := w.bySlot[c.Slot]; w.sealed && !unread {
		return nil
	}
	h, err := c.Header()
	if err != nil {
		return err
	}
	ch := w.changes[storedName{c.DB, string(c.Name)}]
	if ch == nil {
		ch = &change{db: db, physical: c.DB, name: string(c.Name), id: h.ID}
		w.changes[storedName{c.DB, ch.name}] = ch
		w.addToSlot(c.Slot, ch)
		if w.bytes += len(c.Name) + changeBytes; w.Values {
			w.bytes += c.ValueLen()
		}
	}
	// A deletion has the ID 0, so this also detects the arrival of a spread value.
	edited := h.ID != 0 && h.ID == ch.id && !ch.whole && w.Values && types.HasUpdates(h.Type)
	if w.Values && !edited && (h.ID != ch.id || !ch.whole) && h.Spread() <= maxPayload {
		w.bytes += int(h.Spread())
	}
	if ch.id, ch.whole = h.ID, !edited; edited {
		w.edited[valueID{c.Slot, h.ID}] = ch
	}
	return nil
}

func (w *window) addToSlot(slot uint16, changes ...*change) {
	list, known := w.bySlot[slot]
	if w.bySlot[slot] = append(list, changes...); !known {
		w.slots = append(w.slots, slot)
	}
}

// addEdit collects an operation if it concerns a value that the record seems to edit.
func (w *window) addEdit(c engine.LogChange) error {
	if c.Kind == engine.KeyChanged && c.IsDeletion() { // add may have skipped it
		if ch := w.changes[storedName{c.DB, string(c.Name)}]; ch != nil {
			ch.whole = true
		}
	}
	ch := w.edited[valueID{c.Slot, c.ID}]
	switch {
	case ch == nil || ch.whole:
	case w.bytes > overshoot*w.MaxBytes:
		ch.whole, ch.subs = true, types.ChangedSubs{}
	case c.Kind == engine.SubChanged:
		ch.subs.Keys = append(ch.subs.Keys, bytes.Clone(c.Sub))
		w.bytes += len(c.Sub) + c.ValueLen() + changeBytes
	case c.Kind == engine.SubsDeleted:
		ch.subs.Ranges = append(ch.subs.Ranges, engine.SubRange{From: bytes.Clone(c.Sub), To: bytes.Clone(c.SubEnd)})
		w.bytes += len(c.Sub) + len(c.SubEnd) + changeBytes
	}
	return nil
}

// addUnnamed collects an operation that can change keys without naming them.
func (w *window) addUnnamed(rec *wal.Record, c *engine.LogChange) error {
	switch c.Kind {
	case engine.DatabasesChanged:
		physical, err := c.Physical()
		if err != nil {
			return err
		}
		for _, db := range w.Databases {
			if physical[db] == w.physical[db] {
				continue
			}
			if err := w.resync(wire.ResyncFlushed, db); err != nil {
				return err
			}
		}
		w.setMapping(physical)
	case engine.SlotDropped:
		if rec.Kind != wal.KindFlushAll {
			return w.resyncSlot(wire.ResyncFlushed, c.Slot)
		}
	case engine.SlotImported:
		return w.resyncSlot(wire.ResyncMoved, c.Slot)
	}
	return nil
}

// resync requests a scan of all slots.
func (w *window) resync(reason wire.ResyncReason, db int) error {
	if w.sealed {
		return errSealed
	}
	if !slices.ContainsFunc(w.resyncs, func(r Resync) bool { return r.DB == db && r.Slots == nil }) {
		w.resyncs = append(w.resyncs, Resync{Reason: reason, DB: db})
	}
	return nil
}

func (w *window) resyncSlot(reason wire.ResyncReason, slot uint16) error {
	switch {
	case !w.Covers(slot):
		return nil
	case w.sealed:
		return errSealed
	}
	i := slices.IndexFunc(w.resyncs, func(r Resync) bool { return r.Reason == reason && r.Slots != nil })
	if i < 0 {
		i, w.resyncs = len(w.resyncs), append(w.resyncs, Resync{Reason: reason, DB: wire.AllDatabases})
	}
	w.resyncs[i].Slots = append(w.resyncs[i].Slots, slot)
	w.addToSlot(slot) // its lock waits until the record is visible to a Scan
	return nil
}

package counters

import "github.com/cairndb/cairn/engine/keys"

// Delta is a write's change to the counters of its slot and database.
type Delta struct {
	Bytes         int64
	Keys, Expires int32
	FieldKeys     int32 // keys with expiring fields; these are not counted in a Table
	DB            uint8
}

// Add adds o, which must be of the same database.
func (d *Delta) Add(o Delta) {
	d.Bytes += o.Bytes
	d.Keys += o.Keys
	d.Expires += o.Expires
	d.FieldKeys += o.FieldKeys
}

// SlotChange summarizes a transaction's changes to a slot.
type SlotChange struct {
	Slot     uint16
	FirstID  uint64  // first id allocated, or 0
	Earliest int64   // earliest expiry time written, or 0
	NextID   uint64  // the slot's next id; set just before Table.Apply
	Deltas   []Delta // at most one per database
}

// ExpireAt records that an expiry time is written.
func (ts *SlotChange) ExpireAt(at int64) {
	if ts.Earliest == 0 || at < ts.Earliest {
		ts.Earliest = at
	}
}

// addTo adds the changes to one database to sum. ts may be nil.
func (ts *SlotChange) addTo(sum *Counts, db uint8) {
	if ts == nil {
		return
	}
	for _, d := range ts.Deltas {
		if d.DB == db {
			sum.Add(d)
		}
	}
}

// Changed reports whether the slot's counters have to be written.
func (ts *SlotChange) Changed() bool {
	for _, d := range ts.Deltas {
		if d.Keys != 0 || d.Expires != 0 || d.Bytes != 0 {
			return true
		}
	}
	return ts.FirstID != 0
}

// Changes is the set of slots that a transaction writes, with constant-time lookup.
type Changes struct {
	list  []SlotChange
	index [keys.Slots]uint16 // 1 + the position in list, or 0
}

// Slots returns the changed slots, in the order of their first change.
func (t *Changes) Slots() []SlotChange { return t.list }

// Peek returns the changes to a slot, or nil if it has none.
func (t *Changes) Peek(slot uint16) *SlotChange {
	if i := t.index[slot]; i > 0 {
		return &t.list[i-1]
	}
	return nil
}

// At returns the changes to a slot, and adds the slot if necessary.
func (t *Changes) At(slot uint16) *SlotChange {
	if i := t.index[slot]; i > 0 {
		return &t.list[i-1]
	}
	if n := len(t.list); n < cap(t.list) {
		t.list = t.list[:n+1] // reuses the capacity of deltas
		deltas := t.list[n].Deltas[:0]
		t.list[n] = SlotChange{Slot: slot, Deltas: deltas}
	} else {
		t.list = append(t.list, SlotChange{Slot: slot})
	}
	t.index[slot] = uint16(len(t.list))
	return &t.list[len(t.list)-1]
}

// Add applies a delta, or reverts it if sign is -1.
func (t *Changes) Add(slot uint16, d Delta, sign int64) {
	ts := t.At(slot)
	if d.Keys == 0 && d.Expires == 0 && d.Bytes == 0 && d.FieldKeys == 0 {
		return
	}
	for i := range ts.Deltas {
		if e := &ts.Deltas[i]; e.DB == d.DB {
			e.Keys += int32(sign) * d.Keys
			e.Expires += int32(sign) * d.Expires
			e.FieldKeys += int32(sign) * d.FieldKeys
			e.Bytes += sign * d.Bytes
			return
		}
	}
	ts.Deltas = append(ts.Deltas, Delta{
		DB: d.DB, Keys: int32(sign) * d.Keys, Expires: int32(sign) * d.Expires,
		FieldKeys: int32(sign) * d.FieldKeys, Bytes: sign * d.Bytes,
	})
}

// AddTo adds the changes to one database to sum.
func (t *Changes) AddTo(sum *Counts, db uint8) {
	for i := range t.list {
		t.list[i].addTo(sum, db)
	}
}

// maxRetainedSlots is the maximum number of slots for which Reset retains memory.
const maxRetainedSlots = 4096

// Reset removes all slots.
func (t *Changes) Reset() {
	for i := range t.list {
		t.index[t.list[i].Slot] = 0
	}
	if cap(t.list) > maxRetainedSlots {
		t.list = nil
	}
	t.list = t.list[:0]
}

// RecordBytes returns a record's contribution to its slot's Bytes: the size of the meta record plus
// the size of the sub-keys according to its header.
func RecordBytes(key, rec []byte, h *keys.Header) int64 {
	return int64(len(key)+len(rec)) + int64(h.Spread())
}

package index

import (
	"errors"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
)

// A key with an invalid value is not part of its index, as in Redis. A valid key that this node
// cannot index is *omitted*: queries must know that their results lack it. The manifest lists the
// omitted keys among those to reindex, and the unreadable slots as unverified, so that each start
// tries them again, possibly with more memory.

// Omission is a key, or a slot with unknown keys, that an index should contain but does not. If
// Reason matches schema.ErrShapeLimit, the index lacks only a shape of the key.
type Omission struct {
	Key    []byte // nil for a slot
	Slot   uint16
	Reason error
}

var errUnreadableSlot = errors.New("its data is corrupt")

// omissions is guarded by Manager.mu.
type omissions struct {
	keys  map[string]error
	slots map[uint16]struct{}
}

func (o *omissions) isEmpty() bool { return len(o.keys)+len(o.slots) == 0 }

// note records the outcome of refreshing a key.
func (o *omissions) note(d *difference) {
	switch {
	case !d.omitted:
		delete(o.keys, d.name)
	case o.keys == nil:
		o.keys = map[string]error{d.name: d.failure}
	default:
		o.keys[d.name] = d.failure
	}
}

func (o *omissions) addSlot(slot uint16) {
	if o.slots == nil {
		o.slots = map[uint16]struct{}{}
	}
	o.slots[slot] = struct{}{}
}

func (o *omissions) dropSlots(slots *SlotSet) {
	maps.DeleteFunc(o.keys, func(name string, _ error) bool { return slots.Has(keys.Slot([]byte(name))) })
	maps.DeleteFunc(o.slots, func(slot uint16, _ struct{}) bool { return slots.Has(slot) })
}

func (o *omissions) list() (all []Omission) {
	if o.isEmpty() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.keys)) {
		key := []byte(name)
		all = append(all, Omission{key, keys.Slot(key), o.keys[name]})
	}
	for slot := range o.slots {
		all = append(all, Omission{Slot: slot, Reason: errUnreadableSlot})
	}
	return all
}

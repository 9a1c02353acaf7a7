package engine

import (
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Client-side caching must invalidate a key on every change, whether it comes from a command,
// expiry, a slot migration or the primary's log. Three additional event classes report these
// changes. They have no notify-keyspace-events letters, but are delivered like the others: in log
// order, when the changes are committed.
//
// A key becomes tracked under its slot's lock, so every later writer of the key sees that it is
// tracked.
const (
	// EventChanged reports that a key was modified or deleted. The event's name is the one passed
	// to Txn.SetOrigin.
	EventChanged EventClass = 1 << (16 + iota)
	// EventFlushed reports that any key may have changed.
	EventFlushed
	// EventDropped reports that all keys of some slots were removed. The event's key lists the
	// slots; see DroppedSlots.
	EventDropped

	// InvalidationEvents is the set of all three classes, which are only useful together.
	InvalidationEvents = EventChanged | EventFlushed | EventDropped
)

// SetTrackingFilter restricts EventChanged to the keys for which fn returns true; by default it is
// emitted for all keys. fn is called under the lock of the key's slot, and must neither block nor
// use the store. Call SetTrackingFilter once, before serving traffic.
func (s *Store) SetTrackingFilter(fn func(name []byte) bool) { s.hooks.isTracked = fn }

// SetOrigin sets the name that identifies the writer in subsequent EventChanged events.
func (t *Txn) SetOrigin(name string) { t.origin = name }

// changed emits EventChanged for k, if k is tracked.
func (t *Txn) changed(k Key) {
	if t.s.hooks.wantsChange(k.Name) {
		t.Notify(EventChanged, t.origin, 0, k.Name)
	}
}

// flushed emits EventFlushed.
func (t *Txn) flushed() { t.Notify(EventFlushed, "", 0, nil) }

// notifyReplicated emits the invalidation events for a log record that was applied without a
// transaction. The record's slots must be locked.
func (a *applier) notifyReplicated(r *logrecord.Record) error {
	s := a.s
	if !s.hooks.wantsEvents(InvalidationEvents) || s.hooks.onEvents == nil {
		return nil
	}
	e := eventsPool.Get().(*Events)
	if r.Kind == wal.KindFlushAll {
		e.add(event{class: EventFlushed}, nil)
	}
	if len(r.Drops) > 0 {
		var list []byte
		for _, slot := range r.Drops {
			list = binary.BigEndian.AppendUint16(list, slot)
		}
		e.add(event{class: EventDropped}, list)
	}
	err := r.Each(func(kind pebble.InternalKeyKind, key, _ []byte) error {
		if string(key) == string(keys.DatabasesKey) {
			e.add(event{class: EventFlushed}, nil)
			return nil
		}
		p, ok := keys.Parse(key)
		if ok && kind != pebble.InternalKeyKindRangeDelete && p.Kind == keys.KindMeta && s.slots[p.Slot].importing == nil && s.hooks.wantsChange(p.Name) {
			e.add(event{class: EventChanged}, p.Name)
		}
		return nil
	})
	if len(e.list) == 0 {
		e.Release()
		return err
	}
	s.hooks.onEvents(r.End, e, true)
	return err
}

// DroppedSlots decodes the key of an EventDropped.
func DroppedSlots(list []byte) (slots []uint16) {
	for ; len(list) >= 2; list = list[2:] {
		slots = append(slots, binary.BigEndian.Uint16(list))
	}
	return slots
}

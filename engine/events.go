package engine

import (
	"encoding/binary"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// Transactions emit keyspace events. A command emits its event after the write, and the store adds
// the events that only it can detect: new key, expiry and key miss. Events are tied to the
// preceding writes: Rollback discards both, and a commit delivers the events in log order.
//
// Disabled classes cost only the flag check in Txn.WantsEvents.

// EventClass is a set of event classes, as in notify-keyspace-events.
type EventClass uint32

// The event classes.
const (
	EventGeneric EventClass = 1 << iota // type-independent: del, expire, rename_to
	EventString
	EventList
	EventSet
	EventHash
	EventZSet
	EventExpired // an expired key was removed
	EventEvicted // a key was evicted; see Store.SetLimit
	EventStream
	EventModule // the data types that Redis implements as modules
	EventNew    // a key was created
	EventMissed // a lookup found no key

	EventOverwritten // a command replaced the entire value of a key
	EventTypeChanged // the replacement has a different type
	// EventSubkeys lists the hash fields that an event affected. It has no letter, and its key is
	// encoded; see NotifySubkeys.
	EventSubkeys
	// EventArray has the letter a. It comes last because the values of the other classes are part
	// of the released API.
	EventArray
)

// eventLetters holds the letter of each class before EventSubkeys, in bit order.
const eventLetters = "g$lshzxetdnmoc"

// ParseEvents returns the classes whose letters appear in text. The letter A selects EventArray and
// all classes before EventNew.
func ParseEvents(text string) (classes EventClass) {
	if strings.ContainsAny(text, "aA") {
		classes = EventArray
	}
	for i := range eventLetters {
		if strings.IndexByte(text, eventLetters[i]) >= 0 || strings.Contains(text, "A") && 1<<i < EventNew {
			classes |= 1 << i
		}
	}
	return classes
}

// Events is the ordered list of events emitted by one commit.
type Events struct {
	list  []event
	names []byte // concatenated keys
}

type event struct {
	class EventClass
	db    uint8
	ops   int32 // number of preceding writes
	end   int   // end of the key in names
	name  string
}

// maxPooledEvents is the maximum capacity, in events, of an Events that is returned to the pool.
// Its key buffer may hold up to 16 times as many bytes.
const maxPooledEvents = 16 << 10

var eventsPool = sync.Pool{New: func() any { return new(Events) }}

// Len returns the number of events.
func (e *Events) Len() int { return len(e.list) }

// Size returns the approximate memory usage of the events, in bytes.
func (e *Events) Size() int { return len(e.names) + 48*len(e.list) }

// Each calls fn for each event with its logical database. The key is valid during the call.
func (e *Events) Each(fn func(class EventClass, name string, db int, key []byte)) {
	from := 0
	for i := range e.list {
		o := &e.list[i]
		fn(o.class, o.name, int(o.db), e.names[from:o.end])
		from = o.end
	}
}

// Release returns e to a pool. Neither e nor its keys may be used afterwards.
func (e *Events) Release() {
	if cap(e.list) > maxPooledEvents || cap(e.names) > 16*maxPooledEvents {
		return
	}
	e.truncate(0)
	eventsPool.Put(e)
}

func (e *Events) add(o event, key []byte) {
	e.names = append(e.names, key...)
	o.end = len(e.names)
	e.list = append(e.list, o)
}

// truncate discards all but the first n events.
func (e *Events) truncate(n int) {
	e.list = e.list[:n]
	e.names = e.names[:0:cap(e.names)]
	if n > 0 {
		e.names = e.names[:e.list[n-1].end]
	}
}

// SetEventClasses sets the classes of events that transactions record.
func (s *Store) SetEventClasses(classes EventClass) { s.hooks.eventClasses.Store(uint32(classes)) }

// OnEvents registers fn to be called with the events of each commit, in log order. end is the
// offset that the events depend on, or 0 for a read-only transaction. own is true if the store
// itself made the commit, in the background. fn must neither block nor use the store. Call OnEvents
// once, before serving traffic. fn may run on the goroutine of another transaction.
func (s *Store) OnEvents(fn func(end Offset, e *Events, own bool)) { s.hooks.onEvents = fn }

// WantsEvents reports whether any of the classes is enabled.
func (t *Txn) WantsEvents(classes EventClass) bool { return t.s.hooks.wantsEvents(classes) }

// Notify emits an event for a key in the logical database db. name is not copied.
func (t *Txn) Notify(class EventClass, name string, db int, key []byte) {
	if !t.WantsEvents(class) {
		return
	}
	e := t.events
	if e == nil {
		e = eventsPool.Get().(*Events)
		t.events = e
	}
	e.add(event{class: class, db: uint8(db), ops: int32(t.set.Len()), name: name}, key)
}

// NotifyKey is like Notify, but takes a Key.
func (t *Txn) NotifyKey(class EventClass, name string, k Key) {
	if t.WantsEvents(class) {
		t.Notify(class, name, t.s.dbs.Load().Logical(k.DB), k.Name)
	}
}

// NotifyMisses sets whether Get emits EventMissed for absent and expired keys.
func (t *Txn) NotifyMisses(on bool) { t.notifyMisses = on }

// missed counts a key that was not found.
func (t *Txn) missed(k Key) {
	t.misses++
	if t.notifyMisses {
		t.NotifyKey(EventMissed, "keymiss", k)
	}
}

// EventCount returns the number of events emitted since the last commit.
func (t *Txn) EventCount() int {
	if t.events == nil {
		return 0
	}
	return len(t.events.list)
}

// TruncateEvents discards all but the first n events. It is used when the command that emitted the
// others will be retried.
func (t *Txn) TruncateEvents(n int) {
	if t.events != nil && n < len(t.events.list) {
		t.events.truncate(n)
	}
}

// rollbackEvents discards the events that were emitted after a write that is being rolled back.
func (t *Txn) rollbackEvents(mark int) {
	if t.events == nil {
		return
	}
	n := len(t.events.list)
	for n > 0 && int(t.events.list[n-1].ops) > mark {
		n--
	}
	t.TruncateEvents(n)
}

// deliverEvents passes the events to the OnEvents function.
func (t *Txn) deliverEvents(end Offset) {
	e := t.events
	if e == nil {
		return
	}
	t.events = nil
	if len(e.list) == 0 || t.s.hooks.onEvents == nil {
		e.Release()
		return
	}
	t.s.hooks.onEvents(end, e, t.background)
}

// NotifySubkeys emits an event of class EventSubkeys for the given fields of the hash k. The
// event's key holds the name of k and then each field, all prefixed by their length as a uvarint.
func (t *Txn) NotifySubkeys(name string, k Key, subkeys [][]byte) {
	if len(subkeys) == 0 || !t.WantsEvents(EventSubkeys) {
		return
	}
	list := append(binary.AppendUvarint(nil, uint64(len(k.Name))), k.Name...)
	for _, subkey := range subkeys {
		list = append(binary.AppendUvarint(list, uint64(len(subkey))), subkey...)
	}
	t.Notify(EventSubkeys, name, t.s.dbs.Load().Logical(k.DB), list)
}

// SplitSubkeys decodes the key of an event of class EventSubkeys. The results alias list.
func SplitSubkeys(list []byte) (key []byte, subkeys [][]byte) {
	for len(list) > 0 {
		length, n := binary.Uvarint(list)
		end := n + int(length)
		subkeys, list = append(subkeys, list[n:end]), list[end:]
	}
	return subkeys[0], subkeys[1:]
}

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
// use the store. Call SetTrackingFilter once, before serving traffic. For the server.
func (s *Store) SetTrackingFilter(fn func(name []byte) bool) { s.hooks.isTracked = fn }

// SetOrigin sets the name that identifies the writer in subsequent EventChanged events.
// For the server.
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

package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/keys"
)

// Tracking knows which connections keep copies of which keys (CLIENT TRACKING), and tells them when
// these are others.
//
// Invariant: a copy is noted (Read) under the lock of its key's slot, before the value is read. So
// whoever writes the key later learns that there is a copy (Copied), and has Changed called when
// the write is final. Changed tells all who are noted at that moment: those who have read the new
// value already read it once more. What a connection is told stands behind the replies of its
// earlier commands, as with all messages. So no value is left that is older than what was told
// last.
//
// Lock order: Tracking.mu, then that of a part of the table, then Mailbox.mu.
type Tracking struct {
	// Most is how many keys may be in the table, 0 for any number.
	Most atomic.Int64

	active atomic.Int64 // trackers
	keys   atomic.Int64 // in the table
	copies atomic.Int64 // of them
	next   atomic.Uint32
	hub    *Hub // for its limit
	table  [tableParts]tablePart

	mu           sync.RWMutex
	trackers     map[*Tracker]struct{}
	prefixes     prefixes
	broadcasting atomic.Int64 // the number of prefixes
	due          []*prefix    // with keys to tell; of who calls Broadcast
}

// tableParts is into how many parts the table is divided, by the slots of the keys.
const tableParts = 256

type tablePart struct {
	mu     sync.Mutex
	keys   map[string]*copies
	copies int // of keys
}

// Tracker is a connection that keeps copies. It may stay in the table for long after Off, so that
// it holds nothing of the connection from then on.
type Tracker struct {
	name   string                  // see Mode.NoLoop
	box    atomic.Pointer[Mailbox] // nil after Off
	mode   atomic.Pointer[Mode]
	broken atomic.Bool
	// user decides which keys broadcasts leave out; nil for none. Tracking.mu guards it.
	user Reader
	// withheld is set once a key was left out: the connection may have a stale copy of it.
	withheld atomic.Bool
}

// Reader returns the test for keys that a connection's user may not read now; nil for no such key.
type Reader func() (unreadable func(key string) bool)

// Mode is how a connection tracks. It never changes.
type Mode struct {
	// Redirect is the ID of the connection that is told in place of the tracker, whose mailbox is
	// To; 0 for none.
	Redirect int64
	To       *Mailbox
	// Broadcast: all changes of keys with one of the prefixes are told, whatever was read. Prefixes
	// are in alphabetical order.
	Broadcast bool
	Prefixes  []string
	// OptIn and OptOut: a command before each read tells whether it counts.
	OptIn, OptOut bool
	// NoLoop: changes by the tracker itself are not told.
	NoLoop bool
}

// NewTracking returns a table of nothing.
func NewTracking(hub *Hub) *Tracking {
	return &Tracking{hub: hub, trackers: make(map[*Tracker]struct{})}
}

// NewTracker returns what On takes; name tells its changes from those of others.
func NewTracker(name string, box *Mailbox) *Tracker {
	o := &Tracker{name: name}
	o.box.Store(box)
	return o
}

// Name is what NewTracker was given.
func (o *Tracker) Name() string { return o.name }

// Mode is how the tracker was turned on last.
func (o *Tracker) Mode() *Mode { return o.mode.Load() }

// Broken reports whether the connection that is to be told has gone.
func (o *Tracker) Broken() bool { return o.broken.Load() }

// Any reports whether anybody tracks.
func (t *Tracking) Any() bool { return t.active.Load() > 0 }

// TrackingCounts is what INFO tells.
type TrackingCounts struct{ Clients, Keys, Copies, Prefixes int64 }

// Counts says how much is tracked.
func (t *Tracking) Counts() TrackingCounts {
	return TrackingCounts{t.active.Load(), t.keys.Load(), t.copies.Load(), t.broadcasting.Load()}
}

// On begins to track, or goes on in another mode.
func (t *Tracking) On(o *Tracker, m *Mode) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.broken.Store(false)
	o.mode.Store(m)
	if _, had := t.trackers[o]; !had {
		t.trackers[o] = struct{}{}
		t.active.Add(1)
	}
	if m.Broadcast {
		t.prefixes.join(o, m.Prefixes)
		t.broadcasting.Store(int64(len(t.prefixes.names)))
	}
}

// SetReader has broadcasts to a tracker go by another user's rights.
func (t *Tracking) SetReader(o *Tracker, user Reader) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.user = user
}

// RightsChanged tells a tracker that has missed a change that any key may be another one, because
// its user may now be allowed to use the stale copy. The lock waits for broadcasts that are under
// way with the old rights.
func (t *Tracking) RightsChanged(o *Tracker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o.withheld.Swap(false) {
		t.tell(o, &invalidation{})
	}
}

// Off ends tracking; last reports whether nobody tracks any more. The caller then calls Flush,
// which empties the table.
func (t *Tracking) Off(o *Tracker) (last bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, had := t.trackers[o]; !had {
		return false
	}
	delete(t.trackers, o)
	if m := o.Mode(); m.Broadcast {
		t.prefixes.leave(o, m.Prefixes)
		t.broadcasting.Store(int64(len(t.prefixes.names)))
	}
	o.box.Store(nil) // first: see tell
	o.mode.Store(new(Mode))
	o.user = nil
	return t.active.Add(-1) == 0
}

func (t *Tracking) part(slot uint16) *tablePart { return &t.table[slot%tableParts] }

// Read notes that a connection is about to read a key, whose lock the caller holds.
func (t *Tracking) Read(o *Tracker, key []byte) {
	p := t.part(keys.Slot(key))
	p.mu.Lock()
	if c := p.keys[string(key)]; c != nil {
		t.count(p, c.add(o))
	} else {
		t.note(p, string(key), o)
	}
	p.mu.Unlock()
	t.Trim()
}

// note files a key that is not in the table. The caller holds the part's lock.
func (t *Tracking) note(p *tablePart, name string, o *Tracker) {
	if p.keys == nil {
		p.keys = make(map[string]*copies)
	}
	p.keys[name] = &copies{few: []*Tracker{o}}
	t.keys.Add(1)
	t.count(p, 1)
}

// count adds copies to those of a part, whose lock the caller holds.
func (t *Tracking) count(p *tablePart, more int) {
	p.copies += more
	t.copies.Add(int64(more))
}

// Trim drops keys until there are no more than Most, and tells who has copies of them.
func (t *Tracking) Trim() {
	for most := t.Most.Load(); most > 0 && t.keys.Load() > most; {
		p := &t.table[t.next.Add(1)%tableParts]
		p.mu.Lock()
		for name, c := range p.keys { // any
			t.drop(p, name, c, nil)
			break
		}
		p.mu.Unlock()
	}
}

// drop tells all who have copies of a key, and forgets them, but for one who has changed the key
// itself and may have read it since. The caller holds the part's lock.
func (t *Tracking) drop(p *tablePart, name string, c *copies, but *Tracker) {
	told := invalidation{keys: []string{name}}
	c.each(func(o *Tracker) {
		if o != but {
			t.tell(o, &told)
		}
	})
	t.forget(p, name, c)
	if but != nil {
		t.note(p, name, but)
	}
}

func (t *Tracking) forget(p *tablePart, name string, c *copies) {
	delete(p.keys, name)
	t.keys.Add(-1)
	t.count(p, -c.len())
}

// Copied reports whether anybody wants to know that a key changes, whose lock the caller holds.
func (t *Tracking) Copied(key []byte) bool {
	if t.broadcasting.Load() > 0 && t.hasPrefix(key) {
		return true
	}
	p := t.part(keys.Slot(key))
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keys[string(key)] != nil
}

func (t *Tracking) hasPrefix(key []byte) (found bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	t.prefixes.of(key, func(*prefix) bool {
		found = true
		return false
	})
	return found
}

// Changed tells who has copies of a key that it is another one now; by is the name of the tracker
// that has changed it, if it has one. Those who get broadcasts are told by Broadcast, which, as
// this, is called by one goroutine at a time.
func (t *Tracking) Changed(key []byte, by string) {
	if t.broadcasting.Load() > 0 {
		t.noteBroadcasts(key, by)
	}
	p := t.part(keys.Slot(key))
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.keys[string(key)]; c != nil {
		t.drop(p, string(key), c, c.own(by))
	}
}

// mostDropped is for how many slots Dropped names each key. A client with many copies could not
// take as many messages as a large part of all slots has keys.
const mostDropped = keys.Slots / 8

// Dropped tells that the keys of some slots are gone. Those who get broadcasts may have any of
// them.
func (t *Tracking) Dropped(slots []uint16) {
	if len(slots) > mostDropped {
		t.Flush()
		return
	}
	gone := make(map[uint16]bool, len(slots))
	parts := make(map[*tablePart]bool)
	for _, slot := range slots {
		gone[slot], parts[t.part(slot)] = true, true
	}
	for p := range parts {
		p.mu.Lock()
		for name, c := range p.keys {
			if gone[keys.Slot([]byte(name))] {
				t.drop(p, name, c, nil)
			}
		}
		p.mu.Unlock()
	}
	t.tellAll(func(m *Mode) bool { return m.Broadcast })
}

// Flush tells everybody that any key may be another one, and empties the table. That takes no
// longer when there are many keys: whoever is about to send replies may wait for it.
func (t *Tracking) Flush() {
	for i := range t.table {
		p := &t.table[i]
		p.mu.Lock()
		t.keys.Add(int64(-len(p.keys)))
		t.count(p, -p.copies)
		p.keys = nil
		p.mu.Unlock()
	}
	t.tellAll(func(*Mode) bool { return true })
}

// tellAll tells those whose mode is picked that any key may be another one.
func (t *Tracking) tellAll(pick func(*Mode) bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var all invalidation
	for o := range t.trackers {
		if pick(o.Mode()) {
			t.tell(o, &all)
		}
	}
}

// tell puts an invalidation where its tracker wants it.
func (t *Tracking) tell(o *Tracker, i *invalidation) {
	m, limit := o.Mode(), t.hub.Limit.Load()
	box := o.box.Load() // behind the mode: who has that of one that has ended gets no mailbox
	switch {
	case box == nil:
	case m.To == nil:
		box.Post(i.direct(), limit)
	case m.To.Closed():
		o.broken.Store(true)
		box.Post(brokenRedirect(m.Redirect), limit)
	default:
		m.To.Post(i.redirected(), limit)
	}
}

// copies are the trackers that have copies of a key: a list, or a map when there are many.
type copies struct {
	few  []*Tracker
	many map[*Tracker]struct{}
}

const fewCopies = 16

// add returns how many more there are. Those that have ended go each time when there are twice as
// many.
func (c *copies) add(o *Tracker) (more int) {
	if _, had := c.many[o]; had || slices.Contains(c.few, o) {
		return 0
	}
	before := c.len()
	if before&(before-1) == 0 {
		c.few = slices.DeleteFunc(c.few, (*Tracker).hasEnded)
		maps.DeleteFunc(c.many, func(o *Tracker, _ struct{}) bool { return o.hasEnded() })
	}
	switch {
	case c.many != nil:
		c.many[o] = struct{}{}
	case len(c.few) < fewCopies:
		c.few = append(c.few, o)
	default:
		c.many = map[*Tracker]struct{}{o: {}}
		for _, o := range c.few {
			c.many[o] = struct{}{}
		}
		c.few = nil
	}
	return c.len() - before
}

func (o *Tracker) hasEnded() bool { return o.box.Load() == nil }

func (c *copies) len() int { return len(c.few) + len(c.many) }

func (c *copies) each(fn func(*Tracker)) {
	for _, o := range c.few {
		fn(o)
	}
	for o := range c.many {
		fn(o)
	}
}

// own returns the tracker of a name, if that does not want to hear of its own changes.
func (c *copies) own(name string) (found *Tracker) {
	if name == "" {
		return nil
	}
	c.each(func(o *Tracker) {
		if o.name == name && o.Mode().NoLoop {
			found = o
		}
	})
	return found
}

package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/budget"
)

// Tracking implements CLIENT TRACKING. It records which connections cache which keys, and sends
// them invalidations when those keys change.
//
// Invariant: a read is recorded (Read) under the lock of its key's slot, before the value is read.
// A later writer therefore sees that the key is tracked (IsTracked), and arranges for Changed to be
// called once the write is final. Changed notifies all trackers that are recorded at that time;
// those that have already read the new value merely read it again. Like all messages, an
// invalidation follows the replies to the connection's earlier commands. No cached value is
// therefore older than the last invalidation.
//
// Lock order: Tracking.mu, then tablePart.mu, then Mailbox.mu.
type Tracking struct {
	// MaxKeys is the maximum number of keys in the table; 0 is unlimited.
	MaxKeys atomic.Int64
	// Memory, if set before the first Read, limits the table to half of the budget's size.
	Memory *budget.Budget

	active atomic.Int64 // number of trackers
	keys   atomic.Int64 // number of keys in the table
	copies atomic.Int64 // number of (key, tracker) pairs
	names  atomic.Int64 // total length of the keys
	next   atomic.Uint32
	hub    *Hub // provides the mailbox limit
	table  [tableParts]tablePart

	mu           sync.RWMutex
	trackers     map[*Tracker]struct{}
	prefixes     prefixes
	broadcasting atomic.Int64 // the number of prefixes
	due          []*prefix    // prefixes with changed keys; owned by the caller of Broadcast
}

// tableParts is the number of partitions of the table. Keys are partitioned by slot.
const tableParts = 256

type tablePart struct {
	mu     sync.Mutex
	keys   map[string]*trackerSet
	copies int // number of (key, tracker) pairs
	names  int // total length of the keys
}

// Tracker is a connection with tracking enabled. It may stay in the table long after Off, so Off
// drops its references to the connection.
type Tracker struct {
	name   string                  // see Mode.NoLoop
	box    atomic.Pointer[Mailbox] // nil after Off
	mode   atomic.Pointer[Mode]
	broken atomic.Bool
	// user filters the keys of broadcasts; nil allows all. Tracking.mu guards it.
	user ACLFilter
	// withheld is set once a key was filtered out: the connection may have a stale copy of it.
	withheld atomic.Bool
}

// ACLFilter returns a predicate for the keys that a connection's user may not currently read, or
// nil if the user may read all keys.
type ACLFilter func() (unreadable func(key string) bool)

// Mode holds the tracking options of a connection. It is immutable.
type Mode struct {
	// Redirect is the ID of the connection that receives the tracker's invalidations, or 0 for
	// none. To is that connection's mailbox.
	Redirect int64
	To       *Mailbox
	// Broadcast reports changes to all keys that match Prefixes, whether or not they were read.
	// Prefixes is sorted.
	Broadcast bool
	Prefixes  []string
	// With OptIn or OptOut, CLIENT CACHING before a read determines whether the read is tracked.
	OptIn, OptOut bool
	// NoLoop suppresses invalidations for the tracker's own writes.
	NoLoop bool
}

// NewTracking returns an empty tracking table.
func NewTracking(hub *Hub) *Tracking {
	return &Tracking{hub: hub, trackers: make(map[*Tracker]struct{})}
}

// NewTracker returns a tracker to pass to On. name distinguishes its writes from those of others.
func NewTracker(name string, box *Mailbox) *Tracker {
	o := &Tracker{name: name}
	o.box.Store(box)
	return o
}

// Name returns the name that was passed to NewTracker.
func (o *Tracker) Name() string { return o.name }

// Mode returns the tracker's current mode.
func (o *Tracker) Mode() *Mode { return o.mode.Load() }

// Broken reports whether the redirection target has disconnected.
func (o *Tracker) Broken() bool { return o.broken.Load() }

// Any reports whether any connection has tracking enabled.
func (t *Tracking) Any() bool { return t.active.Load() > 0 }

// TrackingCounts holds the tracking statistics for INFO.
type TrackingCounts struct{ Clients, Keys, Copies, Prefixes int64 }

// Counts returns the current statistics.
func (t *Tracking) Counts() TrackingCounts {
	return TrackingCounts{t.active.Load(), t.keys.Load(), t.copies.Load(), t.broadcasting.Load()}
}

// On enables tracking for a tracker, or changes its mode.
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
		t.prefixes.add(o, m.Prefixes)
		t.broadcasting.Store(int64(len(t.prefixes.names)))
	}
}

// SetACLFilter sets the permissions by which broadcasts to a tracker are filtered.
func (t *Tracking) SetACLFilter(o *Tracker, user ACLFilter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o.user = user
}

// PermissionsChanged invalidates all keys for a tracker from which an invalidation was withheld,
// because its user may now be allowed to use the stale copy. Taking the lock waits for broadcasts
// that are in progress with the old permissions.
func (t *Tracking) PermissionsChanged(o *Tracker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o.withheld.Swap(false) {
		t.notify(o, &invalidation{})
	}
}

// Off disables tracking for a tracker, and reports whether it was the last one. If so, the caller
// calls Flush to empty the table.
func (t *Tracking) Off(o *Tracker) (last bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, had := t.trackers[o]; !had {
		return false
	}
	delete(t.trackers, o)
	if m := o.Mode(); m.Broadcast {
		t.prefixes.remove(o, m.Prefixes)
		t.broadcasting.Store(int64(len(t.prefixes.names)))
	}
	o.box.Store(nil) // before the mode; see notify
	o.mode.Store(new(Mode))
	o.user = nil
	return t.active.Add(-1) == 0
}

func (t *Tracking) part(slot uint16) *tablePart { return &t.table[slot%tableParts] }

// Read records that a connection is about to read a key. The caller holds the key's lock.
func (t *Tracking) Read(o *Tracker, key []byte) {
	p := t.part(keys.Slot(key))
	p.mu.Lock()
	if c := p.keys[string(key)]; c != nil {
		t.count(p, c.add(o))
	} else {
		t.insert(p, string(key), o)
	}
	p.mu.Unlock()
	t.Trim()
}

// insert adds a key that is not yet in the table. The caller holds p.mu.
func (t *Tracking) insert(p *tablePart, name string, o *Tracker) {
	if p.keys == nil {
		p.keys = make(map[string]*trackerSet)
	}
	p.keys[name] = &trackerSet{few: []*Tracker{o}}
	t.keys.Add(1)
	t.countNames(p, len(name))
	t.count(p, 1)
}

// count adjusts the number of (key, tracker) pairs. The caller holds p.mu.
func (t *Tracking) count(p *tablePart, more int) {
	p.copies += more
	t.copies.Add(int64(more))
}

func (t *Tracking) countNames(p *tablePart, more int) {
	p.names += more
	t.names.Add(int64(more))
}

// overLimit reports whether the table has too many keys, or uses too much memory.
func (t *Tracking) overLimit() bool {
	const keyBytes, copyBytes = 96, 16
	n, limit := t.keys.Load(), t.MaxKeys.Load()
	return limit > 0 && n > limit ||
		t.Memory != nil && n*keyBytes+t.names.Load()+t.copies.Load()*copyBytes > t.Memory.Limit()/2
}

// Trim evicts keys until the table is within its limits, and sends invalidations for them.
func (t *Tracking) Trim() {
	for t.overLimit() {
		p := &t.table[t.next.Add(1)%tableParts]
		p.mu.Lock()
		for name, c := range p.keys { // evict an arbitrary key
			t.invalidate(p, name, c, nil)
			break
		}
		p.mu.Unlock()
	}
}

// invalidate notifies the trackers of a key and removes them from the table. except, if not nil, is
// neither notified nor removed: it wrote the key itself and may have read it since. The caller
// holds p.mu.
func (t *Tracking) invalidate(p *tablePart, name string, c *trackerSet, except *Tracker) {
	inv := invalidation{keys: []string{name}}
	c.each(func(o *Tracker) {
		if o != except {
			t.notify(o, &inv)
		}
	})
	t.forget(p, name, c)
	if except != nil {
		t.insert(p, name, except)
	}
}

func (t *Tracking) forget(p *tablePart, name string, c *trackerSet) {
	delete(p.keys, name)
	t.keys.Add(-1)
	t.countNames(p, -len(name))
	t.count(p, -c.len())
}

// IsTracked reports whether a change to key requires an invalidation. The caller holds the key's
// lock.
func (t *Tracking) IsTracked(key []byte) bool {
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
	t.prefixes.forEachMatch(key, func(*prefix) bool {
		found = true
		return false
	})
	return found
}

// Changed sends invalidations for a key to its trackers. by is the name of the tracker that wrote
// the key, if any. Trackers in broadcast mode are notified later, by Broadcast. Calls to Changed
// and Broadcast must be serialized.
func (t *Tracking) Changed(key []byte, by string) {
	if t.broadcasting.Load() > 0 {
		t.recordBroadcasts(key, by)
	}
	p := t.part(keys.Slot(key))
	p.mu.Lock()
	defer p.mu.Unlock()
	if c := p.keys[string(key)]; c != nil {
		t.invalidate(p, string(key), c, c.noLoopTracker(by))
	}
}

// maxDroppedSlots is the maximum number of slots for which Dropped invalidates keys individually.
// If more slots were dropped, a client that caches many keys would receive too many messages.
const maxDroppedSlots = keys.Slots / 8

// Dropped invalidates the keys of slots that were removed from this node. Trackers in broadcast
// mode may cache any of these keys, so all their keys are invalidated.
func (t *Tracking) Dropped(slots []uint16) {
	if len(slots) > maxDroppedSlots {
		t.Flush()
		return
	}
	dropped := make(map[uint16]bool, len(slots))
	parts := make(map[*tablePart]bool)
	for _, slot := range slots {
		dropped[slot], parts[t.part(slot)] = true, true
	}
	for p := range parts {
		p.mu.Lock()
		for name, c := range p.keys {
			if dropped[keys.Slot([]byte(name))] {
				t.invalidate(p, name, c, nil)
			}
		}
		p.mu.Unlock()
	}
	t.invalidateAll(func(m *Mode) bool { return m.Broadcast })
}

// Flush invalidates all keys for all trackers, and empties the table. Its cost does not depend on
// the number of keys, because replies may be waiting for it.
func (t *Tracking) Flush() {
	for i := range t.table {
		p := &t.table[i]
		p.mu.Lock()
		t.keys.Add(int64(-len(p.keys)))
		t.count(p, -p.copies)
		t.countNames(p, -p.names)
		p.keys = nil
		p.mu.Unlock()
	}
	t.invalidateAll(func(*Mode) bool { return true })
}

// invalidateAll invalidates all keys for the trackers whose mode satisfies pick.
func (t *Tracking) invalidateAll(pick func(*Mode) bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var all invalidation
	for o := range t.trackers {
		if pick(o.Mode()) {
			t.notify(o, &all)
		}
	}
}

// notify posts an invalidation to a tracker or to its redirection target.
func (t *Tracking) notify(o *Tracker, i *invalidation) {
	m, limit := o.Mode(), t.hub.Limit.Load()
	box := o.box.Load() // after the mode: if Off has reset the mode, the mailbox is nil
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

// trackerSet holds the trackers of a key, in a slice or, if there are many, in a map.
type trackerSet struct {
	few  []*Tracker
	many map[*Tracker]struct{}
}

const maxSliceTrackers = 16

// add inserts a tracker and returns the change in size. Whenever the size is a power of two, it
// first removes the trackers that have been turned off.
func (c *trackerSet) add(o *Tracker) (more int) {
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
	case len(c.few) < maxSliceTrackers:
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

func (c *trackerSet) len() int { return len(c.few) + len(c.many) }

func (c *trackerSet) each(fn func(*Tracker)) {
	for _, o := range c.few {
		fn(o)
	}
	for o := range c.many {
		fn(o)
	}
}

// noLoopTracker returns the tracker with the given name if it is in the set and has NoLoop set.
func (c *trackerSet) noLoopTracker(name string) (found *Tracker) {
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

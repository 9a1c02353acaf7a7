package clients

import (
	"container/list"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Waiters is the registry of connections that are blocked on keys by BLPOP, BZPOPMIN, XREAD BLOCK
// and similar commands.
//
// A command that finds no data registers its connection under its keys while it still holds their
// slot locks, so that it cannot miss a write (command.Ctx.Block). The request stays in the
// connection's reader and is later retried from the start, as if it had just arrived: routing,
// role, lease, pauses and in-flight keys are all checked again. One of three parties retries it:
//
//   - The writer of one of the keys, immediately after its own command or transaction, in the same
//     commit group and while it still holds the locks. No other command can intervene, and the log
//     has both in one record.
//   - A background goroutine (Defer, TakeDeferred), if the writer would have to wait for a lock,
//     for the disk or for the connection's current owner, or if its commit group is full. Until it
//     finishes, Reserved delays other requests for the keys that blocked connections wait on or
//     would write, so again no command can intervene.
//   - The connection itself (Resume), if there is no ordering to preserve: the write came from this
//     replica's primary, the timeout expired, CLIENT UNBLOCK was called, the slot or the role
//     changed, or the request was delayed for another reason when its turn came.
//
// Each of them owns the connection until it releases or removes it, and the registry allows only
// one owner at a time. Connections blocked on a key are served in arrival order, and one that again
// finds no data keeps its position. While no connection is blocked, a write pays one atomic load.
type Waiters struct {
	count        atomic.Int64 // number of waiters
	wakeOnDelete atomic.Int64 // number of queues with a waiter that has Block.WakeOnDelete
	later        atomic.Bool  // served is not nil

	// Serve starts a goroutine that calls TakeDeferred. It is set once, before any connection
	// blocks.
	Serve func()

	mu           sync.Mutex // a leaf lock, except for those taken by Client.Conn.Resume
	queues       map[string][]*WaitQueue
	destinations map[string]int // reference counts of the keys in Block.Destination
	all          list.List      // all waiters, in arrival order
	arrivals     uint64

	ready  []*WaitQueue  // deferred queues
	served chan struct{} // closed when they have been served; nil if there are none

	// view, serving and seen are the inputs of the last sweep.
	view    *cluster.View
	serving bool
	seen    uint64
}

// Block describes what a blocked command waits for.
type Block struct {
	Keys [][]byte
	// Destination is a key that the command writes when it is served, or nil.
	Destination []byte
	// Type is the key type that can satisfy the command.
	Type keys.Type
	// WakeOnDelete is set if the command also replies when a key is deleted or changes type
	// (XREADGROUP).
	WakeOnDelete bool
	// Group identifies waiters that compete for the same data: if one of them finds nothing, the
	// others are skipped. It is empty if there is no such group.
	Group string
	// Timeout is 0 to wait indefinitely.
	Timeout time.Duration
	// Memo is returned by BlockMemo when the command is retried.
	Memo any
}

// slots returns the distinct slots of the command's keys.
func (b *Block) slots() []uint16 {
	slots := make([]uint16, 0, 1)
	for _, name := range slices.Concat(b.Keys, [][]byte{b.Destination}) {
		if slot := keys.Slot(name); name != nil && !slices.Contains(slots, slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

// WaitQueue holds the connections blocked on one key, in arrival order.
type WaitQueue struct {
	name         []byte
	db           int // logical; the physical database may change
	waiters      list.List
	wakeOnDelete int // waiters with Block.WakeOnDelete
}

// Waiter is a connection that is blocked on keys.
type Waiter struct {
	client       *Client
	kind         keys.Type
	wakeOnDelete bool
	group        string
	readOnly     bool     // a read on a connection in READONLY mode
	slots        []uint16 // distinct slots of the request's keys
	arrival      uint64
	at           *list.Element // in Waiters.all
	entries      []queueEntry
	destination  string
	timer        *time.Timer // accessed only by the owner, as are retry and memo
	retry        *time.Timer // see RetryAfter
	memo         any

	// Guarded by Waiters.mu:
	owned     bool          // a goroutine is running its request, or is about to
	due       bool          // a key may have become ready since the last check
	suspended bool          // its owner is waiting for something other than the keys
	wanted    chan struct{} // closed when released or suspended; nil unless Await is waiting
	removed   bool
	ended     bool // the wait ended without being served; see how
	how       WaitEnd
}

type queueEntry struct {
	queue *WaitQueue
	at    *list.Element
}

// WaitEnd describes how an unserved wait ends: with the error Text, or as a timeout if Text is
// empty.
type WaitEnd struct {
	Text  string
	Close bool
}

// Any reports whether any connection is blocked.
func (b *Waiters) Any() bool { return b.count.Load() > 0 }

// Add registers a connection, which the caller owns, as blocked on keys in a database.
func (b *Waiters) Add(c *Client, db int, block *Block, readOnly bool) {
	w := &Waiter{
		client: c, kind: block.Type, wakeOnDelete: block.WakeOnDelete, group: block.Group, readOnly: readOnly, slots: block.slots(),
		entries: make([]queueEntry, 0, len(block.Keys)), destination: string(block.Destination), memo: block.Memo, owned: true,
	}
	b.register(w, block.Keys, db)
	if block.Timeout > 0 {
		w.timer = time.AfterFunc(block.Timeout, func() { b.finish(w, WaitEnd{}) })
	}
	unblock := func(text string) bool { return b.finish(w, WaitEnd{Text: text}) }
	c.unblock.Store(&unblock)
}

func (b *Waiters) register(w *Waiter, names [][]byte, db int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	w.client.waiter = w
	b.arrivals++
	w.arrival = b.arrivals
	w.at = b.all.PushBack(w)
	b.count.Add(1)
	if w.destination != "" {
		if b.destinations == nil {
			b.destinations = make(map[string]int)
		}
		b.destinations[w.destination]++
	}
	for _, name := range names {
		q := b.queue(name, db)
		if last := q.waiters.Back(); last != nil && last.Value == w {
			continue // duplicate key
		}
		w.entries = append(w.entries, queueEntry{q, q.waiters.PushBack(w)})
		if w.wakeOnDelete {
			if q.wakeOnDelete++; q.wakeOnDelete == 1 {
				b.wakeOnDelete.Add(1)
			}
		}
	}
}

// queue returns a key's queue, creating it if necessary.
func (b *Waiters) queue(name []byte, db int) *WaitQueue {
	for _, q := range b.queues[string(name)] {
		if q.db == db {
			return q
		}
	}
	if b.queues == nil {
		b.queues = make(map[string][]*WaitQueue)
	}
	key := string(name)
	q := &WaitQueue{name: []byte(key), db: db}
	b.queues[key] = append(b.queues[key], q)
	return q
}

// drop removes an empty queue.
func (b *Waiters) drop(q *WaitQueue) {
	all := b.queues[string(q.name)]
	if len(all) == 1 {
		delete(b.queues, string(q.name))
		return
	}
	rest := make([]*WaitQueue, 0, len(all)-1)
	for _, other := range all {
		if other != q {
			rest = append(rest, other)
		}
	}
	b.queues[string(q.name)] = rest
}

// Remove unregisters the client's waiter, which the caller must own.
func (b *Waiters) Remove(c *Client) {
	w := c.waiter
	c.unblock.Store(nil)
	for _, t := range [...]*time.Timer{w.timer, w.retry} {
		if t != nil {
			t.Stop()
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	c.waiter = nil
	w.removed = true
	w.signal()
	b.count.Add(-1)
	b.all.Remove(w.at)
	if w.destination != "" {
		if b.destinations[w.destination]--; b.destinations[w.destination] == 0 {
			delete(b.destinations, w.destination)
		}
	}
	for _, p := range w.entries {
		p.queue.waiters.Remove(p.at)
		if w.wakeOnDelete {
			if p.queue.wakeOnDelete--; p.queue.wakeOnDelete == 0 {
				b.wakeOnDelete.Add(-1)
			}
		}
		switch {
		case p.queue.waiters.Len() == 0:
			b.drop(p.queue)
		case w.due:
			// The waiter did not consume its wakeup, so pass it on to the next waiter.
			b.serveLater(p.queue)
		}
	}
}

// wake makes a waiter's connection retry its request, now or when its owner releases it. The caller
// must hold mu.
func (b *Waiters) wake(w *Waiter) {
	w.due = true
	if !w.owned {
		w.owned = true
		w.client.Conn.Resume()
	}
}

// Retry makes a connection retry its request, now or when its owner releases it. It does nothing if
// the request has just been served, since the connection then returns to its driver anyway.
func (b *Waiters) Retry(c *Client) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.waiter != nil {
		b.wake(c.waiter)
	}
}

// RetryAfter retries the client's request after a delay, unless it is served first. The caller must
// own the waiter.
func (b *Waiters) RetryAfter(c *Client, after time.Duration) {
	w := c.waiter
	if w.retry != nil {
		w.retry.Stop()
	}
	w.retry = time.AfterFunc(after, func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if !w.removed && !w.ended {
			b.wake(w)
		}
	})
}

// finish ends a wait without serving it. It returns false if the wait has already ended.
func (b *Waiters) finish(w *Waiter, end WaitEnd) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.removed || w.ended {
		return false
	}
	b.end(w, end)
	return true
}

// end implements finish. The caller must hold mu.
func (b *Waiters) end(w *Waiter, end WaitEnd) {
	w.ended, w.how = true, end
	if !w.owned {
		w.owned = true
		w.client.Conn.Resume()
	}
}

// FinishAll ends all waits.
func (b *Waiters) FinishAll(end WaitEnd) {
	b.each(func(w *Waiter) {
		if !w.ended {
			b.end(w, end)
		}
	})
}

// WakeAll retries all blocked requests.
func (b *Waiters) WakeAll() { b.each(b.wake) }

// each calls fn for every waiter in arrival order, with mu held.
func (b *Waiters) each(fn func(*Waiter)) {
	if !b.Any() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for e := b.all.Front(); e != nil; e = e.Next() {
		fn(e.Value.(*Waiter))
	}
}

// Client returns the blocked connection.
func (w *Waiter) Client() *Client { return w.client }

// Arrival returns the waiter's sequence number in arrival order.
func (w *Waiter) Arrival() uint64 { return w.arrival }

// Group returns Block.Group.
func (w *Waiter) Group() string { return w.group }

// Wants reports whether the waiter can act on a key of type t, which is keys.TypeNone for a missing
// key.
func (w *Waiter) Wants(t keys.Type) bool { return w.kind == t || w.wakeOnDelete }

// Key returns the queue's key in the given store.
func (q *WaitQueue) Key(store *engine.Store) engine.Key {
	return engine.Key{Slot: keys.Slot(q.name), DB: store.DB(q.db), Name: q.name}
}

// Queues appends a key's queues in all databases.
func (b *Waiters) Queues(dst []*WaitQueue, name []byte) []*WaitQueue {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append(dst, b.queues[string(name)]...)
}

// AllQueues appends all queues.
func (b *Waiters) AllQueues(dst []*WaitQueue) []*WaitQueue {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, all := range b.queues {
		dst = append(dst, all...)
	}
	return dst
}

// Next appends up to limit waiters of q whose arrival number is greater than after and that can act
// on a key of type t.
func (b *Waiters) Next(dst []*Waiter, q *WaitQueue, t keys.Type, after uint64, limit int) []*Waiter {
	b.mu.Lock()
	defer b.mu.Unlock()
	if t == keys.TypeNone && q.wakeOnDelete == 0 {
		return dst
	}
	for e := q.waiters.Front(); e != nil && len(dst) < limit; e = e.Next() {
		if w := e.Value.(*Waiter); w.arrival > after && w.Wants(t) {
			dst = append(dst, w)
		}
	}
	return dst
}

// WakeQueue makes the connections in a queue retry their own requests.
func (b *Waiters) WakeQueue(q *WaitQueue) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wakeQueue(q)
}

func (b *Waiters) wakeQueue(q *WaitQueue) {
	for e := q.waiters.Front(); e != nil; e = e.Next() {
		b.wake(e.Value.(*Waiter))
	}
}

// KeyReplicated is called on a replica for each key that the primary wrote. name is nil if whole
// databases changed.
func (b *Waiters) KeyReplicated(name []byte) {
	if name == nil {
		b.WakeAll()
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues[string(name)] {
		b.wakeQueue(q)
	}
}

// KeyExpired is called when a key expires.
func (b *Waiters) KeyExpired(name []byte) {
	if b.wakeOnDelete.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.queues[string(name)] {
		if q.wakeOnDelete > 0 {
			b.serveLater(q)
		}
	}
}

// BlockedKeys returns, for INFO clients, the number of keys with blocked clients, and the number of
// those with a client that also wakes on deletion.
func (b *Waiters) BlockedKeys() (all, wakeOnDelete int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queues := range b.queues {
		all += len(queues)
	}
	return all, int(b.wakeOnDelete.Load())
}

// Ended reports whether the wait of a connection, which the caller owns, has ended without being
// served. Data that arrived before the end is still served: in that case Ended returns false, so
// that the keys are checked once more.
func (b *Waiters) Ended(c *Client) (how WaitEnd, ended bool) {
	w := c.waiter
	b.mu.Lock()
	defer b.mu.Unlock()
	return w.how, w.ended && (!w.due || w.how.Close)
}

// Waits reports whether the connection is blocked on keys, including while its request is being
// retried.
func (c *Client) Waits() bool { return c.waiter != nil }

// BlockMemo returns Block.Memo if the command is being retried after blocking, and nil otherwise.
func (c *Client) BlockMemo() any {
	if c.waiter == nil {
		return nil
	}
	return c.waiter.memo
}

// Sweep retries the blocked requests that the node may no longer serve under view. serving reports
// whether the node may serve the slots that it owns.
func (b *Waiters) Sweep(view *cluster.View, serving bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	seen := b.seen
	if view != b.view || serving != b.serving {
		seen = 0
	}
	b.view, b.serving, b.seen = view, serving, b.arrivals
	for e := b.all.Back(); e != nil && e.Value.(*Waiter).arrival > seen; e = e.Prev() {
		if w := e.Value.(*Waiter); !w.mayStay(view, serving) {
			b.wake(w)
		}
	}
}

func (w *Waiter) mayStay(view *cluster.View, serving bool) bool {
	// The target would reject a request with several keys until the migration ends.
	followsASK := w.client.Proxied.Load() && len(w.entries) == 1 && w.destination == ""
	return view.Up() && !slices.ContainsFunc(w.slots, func(slot uint16) bool {
		switch {
		case view.Importing(slot):
			return false
		case view.Migrating(slot) != nil && followsASK:
			return true // later clients are sent to the target, and would be served first
		case view.Owns(slot):
			return !serving
		}
		return !w.readOnly || !view.Replicates(slot)
	})
}

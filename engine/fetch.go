package engine

import (
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/diskio"
	"github.com/cairndb/cairn/engine/internal/recordcache"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Fetcher reads records into the record cache, many at a time and without holding a lock during
// disk I/O. Fetching is only an optimization: a record that could not be fetched, or is evicted
// again, is read by the transaction that needs it, which also reports any error. For the server.
//
// A Fetcher is used by one goroutine at a time, and may be handed to another only while its Backlog
// is 0. It may serve several stores, and outlive them.
type Fetcher struct {
	queue   diskio.Queue
	decoder tables.Decoder
	// waiting holds the fetches whose next read has not been issued. The first few fetches of each
	// group go to waiting[0], which has priority, so that a single GET does not queue behind long
	// pipelines.
	waiting     [2]fetchList
	backlog     int // fetches in waiting
	inFlight    int
	attempts    int  // groups with deferred reads in flight
	unsubmitted bool // deferred reads were added to the queue
	// reading holds fetches in flight, by the hash of their block.
	reading  [1 << 8]*fetch
	sharing  int  // fetches that wait for the read of another one
	issued   uint // number of reads issued; used by the method next
	free     fetchList
	spare    int // fetches in free
	buffers  [][]byte
	finished []*FetchGroup
}

// FetchGroup is a set of fetches that the caller waits for as a unit. The zero value is empty.
// For the server.
type FetchGroup struct {
	// Owner identifies the group to the caller of Complete.
	Owner   any
	pending int

	// The state between two attempts; see attempt.go.
	store  *Store
	reader *tables.Reader
}

// Pending reports whether any fetch of the group has not finished.
func (g *FetchGroup) Pending() bool { return g.pending > 0 }

type fetch struct {
	tables.Lookup
	store  *Store
	group  *FetchGroup
	key    []byte
	hash   uint64
	slot   uint16
	saved  uint32 // the slot's SavedRound when the fetch began
	locked bool   // the caller holds the slot's lock until the fetch ends
	waited bool
	buffer []byte
	next   *fetch
	// sharers need the block that this fetch is reading.
	sharers fetchList
}

// fetchList is a FIFO queue.
type fetchList struct{ head, tail *fetch }

func (l *fetchList) push(x *fetch) {
	if x.next = nil; l.head == nil {
		l.head = x
	} else {
		l.tail.next = x
	}
	l.tail = x
}

func (l *fetchList) pop() *fetch {
	x := l.head
	if x != nil {
		l.head = x.next
	}
	return x
}

const (
	// syncReads is the Options.DiskReads that disables fetching.
	syncReads = "sync"
	// priorityFetches is how many fetches of a group have priority.
	priorityFetches = 4
	// One in every lowPriorityShare reads is reserved for the fetches without priority, which would
	// otherwise starve when the disk is saturated.
	lowPriorityShare = 4
	// maxSpareFetches bounds the memory that a Fetcher retains after a burst.
	maxSpareFetches = MaxPreload
	// fetchBuffer is the size of the pooled buffers, which fit nearly all blocks.
	fetchBuffer = 24 << 10
	// maxFetchKey is the maximum length of a key that is fetched. It bounds the memory used by
	// waiting fetches.
	maxFetchKey = 1 << 10
)

// NewFetcher returns a Fetcher that reads with the given method, which is a value of
// Options.DiskReads. It returns nil for the method sync. If the Fetcher has no descriptor (see Fd),
// it calls wake from another goroutine when Complete has work. wake may be nil.
func NewFetcher(method string, wake func()) (*Fetcher, error) {
	if method == syncReads {
		return nil, nil
	}
	queue, err := diskio.NewQueue(diskio.Method(method), wake)
	if err != nil {
		return nil, err
	}
	return &Fetcher{queue: queue}, nil
}

// Method returns how the Fetcher reads: uring, aio or threads.
func (f *Fetcher) Method() string { return string(f.queue.Method()) }

// Fd returns a descriptor that triggers an edge-triggered epoll when reads have finished, or -1 if
// there is none.
func (f *Fetcher) Fd() int { return f.queue.Fd() }

// Ready reports whether Complete has work.
func (f *Fetcher) Ready() bool { return len(f.finished) > 0 || f.inFlight > 0 && f.queue.Ready() }

// Backlog returns the number of fetches that have not finished.
func (f *Fetcher) Backlog() int { return f.backlog + f.inFlight + f.sharing }

// Fetch adds the record of k to a group, unless it needs no read or its slot is locked by another
// transaction. It takes the slot's read lock, which EndCommand releases. Submit starts the reads.
// For the server.
func (t *Txn) Fetch(f *Fetcher, g *FetchGroup, k Key) { t.FetchFor(f, g, k, NeedValue) }

// FetchFor is like Fetch, but fetches only a summary if that meets the need. For the server.
func (t *Txn) FetchFor(f *Fetcher, g *FetchGroup, k Key, need Need) {
	if t.s.tables == nil || len(k.Name) > maxFetchKey || !t.TryLock(k.Slot, false) {
		return
	}
	t.keyBuf = keys.AppendMeta(t.keyBuf[:0], k.Slot, k.DB, k.Name)
	f.start(t.s, g, k.Slot, t.keyBuf, t.skipFor(k.Slot, need), false)
}

// start begins a fetch under the slot's lock.
func (f *Fetcher) start(s *Store, g *FetchGroup, slot uint16, key []byte, skip keys.Skip, locked bool) {
	hash, saved := writeset.Hash(key), s.records.SavedRound(slot)
	if s.slots[slot].importing != nil || s.records.Has(hash, key) {
		return
	}
	x := f.free.pop()
	if x == nil {
		x = &fetch{}
		x.Request.Owner = x
	} else {
		f.spare--
	}
	x.key = append(x.key[:0], key...)
	if x.Start(s.tables, x.key) != tables.NeedsRead || s.cachedSummary(key, skip).Len > 0 {
		f.release(x)
		return
	}
	x.store, x.group, x.hash, x.slot, x.saved, x.locked, x.waited = s, g, hash, slot, saved, locked, false
	x.Skip = skip
	x.Keep = locked // more sub-keys may follow than can be in flight
	g.pending++
	f.backlog++
	f.waiting[min(g.pending/(priorityFetches+1), 1)].push(x)
}

func (f *Fetcher) release(x *fetch) {
	x.Reset()
	x.store, x.group = nil, nil
	if f.spare < maxSpareFetches {
		f.spare++
		f.free.push(x)
	}
}

// next removes the fetch to issue next from the backlog, which must not be empty.
func (f *Fetcher) next() *fetch {
	f.backlog--
	f.issued++
	if f.waiting[0].head == nil || f.waiting[1].head != nil && f.issued%lowPriorityShare == 0 {
		return f.waiting[1].pop()
	}
	return f.waiting[0].pop()
}

// Submit issues as many waiting reads as the queue can take.
func (f *Fetcher) Submit() {
	if f.backlog == 0 && !f.unsubmitted {
		return
	}
	f.unsubmitted = false
	for f.backlog > 0 && f.inFlight < diskio.Depth {
		x := f.next()
		if status := x.Reuse(&f.decoder); status != tables.NeedsRead {
			f.settle(x, status)
			continue
		}
		reading := &f.reading[x.Block().Hash()]
		if first := *reading; first != nil && first.Block() == x.Block() {
			first.sharers.push(x)
			f.sharing++
			continue
		}
		if x.buffer = f.buffer(x.ReadLen()); x.Prepare(x.buffer) {
			*reading = x
			f.inFlight++
			f.queue.Add(&x.Request)
		} else if x.Busy() && f.inFlight > 0 { // the reads in flight will free descriptors
			f.releaseBuffer(x)
			f.requeue(x)
			break
		} else {
			f.advance(x)
		}
	}
	f.queue.Submit()
}

func (f *Fetcher) buffer(length int) []byte {
	size, last := diskio.BufferSize(length), len(f.buffers)-1
	if size > fetchBuffer || last < 0 {
		return diskio.NewBuffer(max(size, fetchBuffer))
	}
	b := f.buffers[last]
	f.buffers = f.buffers[:last]
	return b
}

func (f *Fetcher) releaseBuffer(x *fetch) {
	if len(x.buffer) == fetchBuffer {
		f.buffers = append(f.buffers, x.buffer)
	}
	x.buffer = nil
}

// requeue returns a fetch that was already dequeued once to the backlog, with priority.
func (f *Fetcher) requeue(x *fetch) {
	f.backlog++
	f.waiting[0].push(x)
}

// Complete processes up to limit finished reads, and calls done for each group that has no pending
// fetch left. The goroutine must hold no slot lock, or the records of those slots are not cached.
func (f *Fetcher) Complete(limit int, done func(*FetchGroup)) {
	for n := 1; n <= limit && f.reap(false); n++ {
		if n%refillEvery == 0 {
			f.Submit()
		}
	}
	f.Submit()
	for i := 0; i < len(f.finished); i++ {
		g := f.finished[i]
		f.finished[i] = nil
		done(g)
	}
	f.finished = f.finished[:0]
}

// refillEvery is how many reads are processed between two submissions. That keeps the device busy,
// and still shares the system call among many reads.
const refillEvery = 32

// Wait returns when every fetch has finished.
func (f *Fetcher) Wait() {
	for n := 0; f.Backlog() > 0; n++ {
		if n%refillEvery == 0 || !f.queue.Ready() {
			f.Submit()
		}
		f.reap(true)
	}
	clear(f.finished)
	f.finished = f.finished[:0]
}

// Close waits for the reads in flight and releases the Fetcher.
func (f *Fetcher) Close() {
	f.Wait()
	f.queue.Close()
}

func (f *Fetcher) reap(wait bool) bool {
	if f.inFlight == 0 {
		return false
	}
	r := f.queue.Reap(wait)
	if r == nil {
		return false
	}
	f.inFlight--
	switch owner := r.Owner.(type) {
	case *fetch:
		f.advance(owner)
	case *FetchGroup:
		f.advanceDeferred(owner)
	}
	return true
}

// advance continues a fetch after its read.
func (f *Fetcher) advance(x *fetch) {
	s := x.store
	if x.Request.Waited {
		x.waited = true
		if x.Request.Blocked > 0 {
			s.reads.blocked(x.Request.Blocked)
		}
	}
	if reading := &f.reading[x.Block().Hash()]; *reading == x {
		*reading = nil
	}
	status, sharers := x.Continue(&f.decoder), x.sharers
	x.sharers = fetchList{}
	f.releaseBuffer(x)
	f.settle(x, status)
	for y := sharers.pop(); y != nil; y = sharers.pop() {
		f.sharing--
		f.settle(y, y.Reuse(&f.decoder))
	}
	f.decoder.Reset()
}

// settle ends a fetch, unless it needs another read.
func (f *Fetcher) settle(x *fetch, status tables.Status) {
	switch status {
	case tables.NeedsRead:
		f.requeue(x)
		return
	case tables.Found, tables.Absent:
		if !x.fill(x.Value) {
			x.Retain(&f.decoder)
		}
	case tables.Skipped:
		if x.Retain(&f.decoder); keys.Kind(x.key[2]) == keys.KindMeta {
			x.store.records.FillSummary(x.key, x.Summary, x.saved)
		}
	}
	x.store.reads.count(x.waited)
	if x.group.pending--; x.group.pending == 0 {
		f.finished = append(f.finished, x.group)
	}
	f.release(x)
}

// fill caches the result. The locks keep it from interleaving with a commit, which changes Pebble
// and the record cache in several steps. It returns false if a lock is taken.
func (x *fetch) fill(value []byte) bool {
	s := x.store
	if x.locked {
		s.records.Fill(x.hash, x.key, value)
		return true
	}
	if !s.world.TryRLock() {
		return false
	}
	defer s.world.RUnlock()
	if st := &s.slots[x.slot]; st.mu.TryRLock() {
		defer st.mu.RUnlock()
		// Check the trees before FillIf. If they are saved and dropped in between, FillIf detects
		// that.
		if !s.shadowed(x.key) {
			s.records.FillIf(x.hash, x.key, value, &x.saved)
		}
		return true
	}
	return false
}

// A request for one element of a large collection needs two reads: first the record, then a
// sub-key. SubReady and FetchSub are the equivalents of Txn.Ready and Txn.Fetch for the second
// read.

// CachedCollection returns the record of k if the record is in memory and the value has sub-keys
// that are, on average, small enough to be cached. It never reads from disk. Without the slot's
// lock, the record may be stale. For the server.
func (t *Txn) CachedCollection(k Key) (*Record, bool) {
	if !t.peek(k) {
		return nil, false
	}
	r, _ := t.memo.record() // a later read returns the error
	return r, r != nil && r.ID != 0 && r.Bytes <= r.Count*recordcache.MaxSubEntry
}

// SubReady reports whether GetSub can answer without disk I/O. The slot's lock must be held.
// For the server.
func (t *Txn) SubReady(slot uint16, id uint64, sub []byte) bool {
	return t.SubReadySkipping(slot, id, sub, keys.SkipNone)
}

// SubReadySkipping is like SubReady, for GetSubSkipping. For the server.
func (t *Txn) SubReadySkipping(slot uint16, id uint64, sub []byte, skip keys.Skip) bool {
	if t.subInMemory(slot, id, sub) || t.s.records.Has(writeset.Hash(t.keyBuf), t.keyBuf) {
		return true
	}
	if !t.s.searchesTables(t.keyBuf) {
		return false
	}
	l := &t.tableLookup
	defer l.Reset()
	l.Skip = skip
	status := l.Start(t.s.tables, t.keyBuf)
	if status == tables.NeedsRead {
		status = t.tableReader().Advance(l)
	}
	// The status Unflushed does not rule out a disk read, because after a range deletion all
	// sub-keys of the slot have that status.
	return status == tables.Absent || status == tables.Found || status == tables.Skipped
}

// FetchSub adds a sub-key to a group, unless it needs no read. The slot's lock must be held, but
// need not be while the read is in flight. For the server.
func (t *Txn) FetchSub(f *Fetcher, g *FetchGroup, slot uint16, id uint64, sub []byte) {
	t.FetchSubSkipping(f, g, slot, id, sub, keys.SkipNone)
}

// FetchSubSkipping is like FetchSub, for GetSubSkipping. For the server.
func (t *Txn) FetchSubSkipping(f *Fetcher, g *FetchGroup, slot uint16, id uint64, sub []byte, skip keys.Skip) {
	if len(sub) <= maxFetchKey && !t.subInMemory(slot, id, sub) && t.s.searchesTables(t.keyBuf) {
		f.start(t.s, g, slot, t.keyBuf, skip, false)
	}
}

// subInMemory reports whether the transaction's writes or the trees determine a sub-key's value. It
// leaves the stored key in keyBuf.
func (t *Txn) subInMemory(slot uint16, id uint64, sub []byte) bool {
	t.keyBuf = keys.AppendSub(t.keyBuf[:0], slot, id, sub)
	if t.hidden(slot) || t.set.Len() > 0 && t.set.Has(writeset.Hash(t.keyBuf), t.keyBuf) {
		return true
	}
	_, known := t.layersOf(subtree.ValueID{Slot: slot, ID: id}).Get(btree.Hint{}, sub)
	return known
}

// shadowed reports whether a stored key is a sub-key whose current value is in the trees. A write
// invalidates only a copy that is already cached, so a fetch that finishes after the write must not
// cache the old value. The slot's lock must be held.
func (s *Store) shadowed(key []byte) bool {
	if keys.Kind(key[2]) != keys.KindSub {
		return false
	}
	p, _ := keys.Parse(key)
	l := s.records.Trees().Layers(subtree.ValueID{Slot: p.Slot, ID: p.ID})
	_, known := l.Get(btree.Hint{}, p.Sub)
	return known
}

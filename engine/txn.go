package engine

import (
	"bytes"
	"encoding/binary"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/counters"
	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/stale"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// Txn is a unit of isolation and atomicity. It is reusable, by one goroutine at a time: lock, read,
// write, and then Commit or Discard. Several commands may share a transaction (a pipeline,
// MULTI/EXEC), and later commands see the writes of earlier ones.
type Txn struct {
	s       *Store
	locks   txnLocks
	set     writeset.Set
	arena   arena.Arena
	peeked  arena.Arena // holds the result of PeekSub
	touched counters.Changes
	now     int64
	seconds uint32 // see second
	barrier Offset

	hits, misses  uint64
	events        *Events // emitted since the last commit, or nil
	notifyMisses  bool
	background    bool   // belongs to a background worker
	origin        string // see SetOrigin
	ignoresExpiry bool   // see IgnoreExpiry
	noTouch       bool   // see SetNoTouch
	locksOnRead   bool   // see lockForRead
	readsImports  bool   // see ReadImports
	mayRaise      bool   // a record may need a newer data format; see permitType
	lastTouched   uint64 // hash of the key whose access was recorded last

	pointIter, rangeIter cachedIter
	reader               *tables.Reader  // see tableReader
	tableLookup          tables.Lookup   // see readTables
	clustered            subtree.ValueID // see PreloadSubs
	attempt              attemptState
	iter                 subIter // used by the outermost iteration
	iterSteps            int     // see IterSteps

	latest   frozenID // layers of the most recently accessed id
	latestOK bool
	hints    subtree.Hints
	elements bool              // a sub-key was looked up since the last Prefetch
	uncached bool              // a record was not in the cache since the last Prefetch
	accessed []subtree.ValueID // ids accessed by the current command
	derived  derivedEntry      // most recently accessed; see cacheDerived

	detached, aborted bool // see Detach
	onStep            func()
	snap              *lsm.Snapshot // set while detached
	frozen            []frozenID    // set while detached
	paused            bool          // see Pause

	// State for values that are written in parts; see parts.go.
	partBytes  int
	pending    pendingValue
	partialIDs map[subtree.ValueID]bool // ids with committed parts
	part       *Txn                     // commits the parts
	onStall    func(waits bool)         // see OnStall
	bulkBuf    []byte                   // buffer reused by the next Bulk

	keyBuf []byte
	memo   memo
	fold   foldState
	dirty  dirtyHandles
	marks  logMarks
	metering

	// State used by Commit.
	payload    []byte        // operations in Pebble's batch format
	record     [][]byte      // log record: the count, and payload with the packed writes inserted
	count      uint64        // number of operations in record
	direct     *pebble.Batch // operations applied directly to Pebble, or nil
	bulkPart   bulkPart      // sub-keys from a Bulk, if the id is not 0
	queued     queuedCommit
	deltas     deltaEncoder
	prefetcher subtree.CommitPrefetcher
	slotBuf    []uint16
	dbBuf      []keys.DBCounters
	valBuf     []byte
	countBuf   [binary.MaxVarintLen64]byte
}

// NewTxn returns an idle transaction.
func (s *Store) NewTxn() *Txn { return &Txn{s: s} }

// ReleaseBuffers frees the buffers that an idle transaction keeps for reuse, which take several
// megabytes after large commands. For the server.
func (t *Txn) ReleaseBuffers() {
	t.arena.Recycle()
	arena.Recycle(t.payload)
	t.set, t.arena, t.peeked = writeset.Set{}, arena.Arena{}, arena.Arena{}
	t.payload, t.bulkBuf, t.keyBuf, t.memo = nil, nil, nil, memo{}
	t.deltas = deltaEncoder{}
}

// Mark returns a savepoint for Rollback.
func (t *Txn) Mark() int {
	_ = t.SaveDirty() // Commit returns the error
	t.fold.savepoint = t.set.Len()
	return t.fold.savepoint
}

// KeysPutSince calls fn for each write of a key since mark, except deletions. The calls are in order
// unless the writes were packed. The name is valid only during the call. For the server.
func (t *Txn) KeysPutSince(mark int, fn func(Key, keys.Type)) {
	for _, o := range t.set.All(max(mark, t.set.Start())) {
		if !o.Meta || o.Kind != writeset.OpSet {
			continue
		}
		var h keys.Header
		if _, err := h.Decode(o.Val); err == nil {
			p, _ := keys.Parse(o.Key)
			fn(Key{Slot: p.Slot, DB: p.DB, Name: p.Name}, h.Type)
		}
	}
}

// Rollback undoes the writes made since mark, for example by a command that failed partway.
func (t *Txn) Rollback(mark int) {
	recount := false
	t.pending, t.fold.savepoint = pendingValue{}, mark
	t.dirty.rollBack(mark)
	for _, o := range t.set.All(mark) {
		if o.Kind != writeset.OpFlushAll && o.Undo == nil {
			t.touched.Add(o.Slot, o.Delta, -1)
			t.s.derived.Drop(o.Slot)
		}
	}
	for t.set.Len() > mark {
		if o := t.set.Pop(); o.Kind == writeset.OpFlushAll {
			recount = true
		} else if o.Undo != nil {
			o.Undo()
		}
	}
	if recount {
		t.recount()
	}
	t.memo.ok = false
	t.derived = derivedEntry{}
	t.rollbackEvents(mark)
}

// recount recomputes the counter deltas from the writes that follow the last FLUSHALL.
func (t *Txn) recount() {
	for i := range t.touched.Slots() {
		t.touched.Slots()[i].Deltas = t.touched.Slots()[i].Deltas[:0]
	}
	for _, o := range t.set.All(t.set.Start()) {
		if o.Undo == nil {
			t.touched.Add(o.Slot, o.Delta, 1)
		}
	}
}

// Size returns the number of pending writes, and the bytes of memory used by the transaction's
// reads and writes.
func (t *Txn) Size() (writes, bytes int) {
	packedOps, _ := t.set.Packed()
	return t.set.Len() + packedOps, t.heldBytes()
}

// heldBytes returns the size of the transaction's reads and writes.
func (t *Txn) heldBytes() int {
	_, packed := t.set.Packed()
	return t.arena.Used() + packed
}

// Reserve preallocates space for this many writes, which is cheaper than growing incrementally.
func (t *Txn) Reserve(writes int) {
	if writes > writeset.MaxRetainedOps && t.fitsUnpacked(writes) && t.TryCharge(writes*opBytes) {
		t.set.Reserve(writes)
	}
}

// Now returns the transaction's time in unix milliseconds. It is constant within a command.
func (t *Txn) Now() int64 {
	if t.now == 0 {
		t.now = t.s.nowMillis()
	}
	return t.now
}

// second returns the modification time to store in records, in unix seconds. It is shared by all
// commands of the transaction, because reading the clock costs a few percent of a small command.
func (t *Txn) second() uint32 {
	if t.seconds == 0 {
		t.seconds = uint32(t.Now() / 1000)
	}
	return t.seconds
}

// SetNow overrides the clock until EndCommand or the end of the transaction. EXEC uses it to give
// all of its commands the same time.
func (t *Txn) SetNow(ms int64) { t.now = ms }

// Ready reports whether Get(k), and one or two lookups of its sub-keys, are unlikely to block on
// the disk. That is the case if the record is cached or known to be absent, or if recent reads have
// not blocked and the page cache can hold all files.
func (t *Txn) Ready(k Key) bool { return t.ReadyFor(k, NeedValue) }

// largeValue is the size in bytes above which a value counts as large. Commands on such a value run
// on a worker goroutine.
const largeValue = 1 << 20

// Large returns the record of k if its value is large and may therefore be slow to read. Large may
// itself read from disk; see Ready.
func (t *Txn) Large(k Key) (r Record, large bool) {
	if rec, _ := t.seek(k); rec != nil { // a later read returns the error
		return *rec, rec.Spread() > largeValue
	}
	return r, false
}

// Get returns the record of k. An expired record is reported as absent.
func (t *Txn) Get(k Key) (Record, bool, error) {
	if err := t.saveBeforeAccess(k); err != nil {
		return Record{}, false, err
	}
	r, err := t.seek(k)
	if err != nil {
		return Record{}, false, err
	}
	if t.s.stale.Any() && t.isStale() {
		return Record{}, false, stale.Error(k.Slot)
	}
	if r == nil || expired(&r.Header, t) {
		t.missed(k)
		return Record{}, false, nil
	}
	t.noteHit()
	if len(t.memo.stored) >= delta.MinValue {
		t.noteLargeRead(k.Slot)
	}
	if r.ID != 0 {
		t.noteAccess(subtree.ValueID{Slot: k.Slot, ID: r.ID})
	}
	return *r, true, nil
}

// noteHit records an access to the memo's key.
func (t *Txn) noteHit() {
	t.hits++
	if a := t.s.limiter.active.Load(); a != nil {
		t.touch(a)
	}
}

// Lookups returns the number of hits and misses of Get since the Txn was created.
func (t *Txn) Lookups() (hits, misses uint64) { return t.hits, t.misses }

func expired(h *keys.Header, t *Txn) bool { return h.ExpireAt != 0 && h.ExpireAt < t.ExpiryNow() }

// Put writes the record of k, copying value. It sets Header.Modified and updates the counters and
// the expiry index. If the old record had a different id, its sub-keys are scheduled for
// reclamation.
func (t *Txn) Put(k Key, h keys.Header, value []byte) error {
	if err := t.writeError(k.Slot); err != nil {
		return err
	}
	if t.heldBytes()+len(value) > MaxTxnBytes {
		return ErrTooLarge
	}
	if err := t.chargeWrite(len(value)); err != nil {
		return err
	}
	if h.Type.Format() > 1 {
		if err := t.permitType(h.Type); err != nil {
			return err
		}
	}
	var old retired
	if err := t.retire(k, h.ID, &old); err != nil {
		return err
	}
	h.Modified = t.second()
	rec := h.Append(t.arena.Alloc(h.Len() + len(value))[:0])
	rec = append(rec, value...)
	d := &old.delta
	d.Keys++
	d.Bytes += counters.RecordBytes(t.memo.key, rec, &h)
	if h.ExpireAt != 0 {
		d.Expires++
	}
	if h.FieldExpireAt != 0 {
		d.FieldKeys++
	}
	t.writeMeta(writeset.OpSet, k.Slot, rec, d)
	t.memo.wrote(&h, len(value))
	if h.ID != 0 && h.ID != old.id {
		t.marks.replace(t.memo.key)
	}
	if a := t.s.limiter.active.Load(); a != nil {
		t.touchWritten(a, &old)
	}
	if old.expireAt != h.ExpireAt || old.fieldExpireAt != h.FieldExpireAt {
		t.moveExpiries(k, &old, &h)
	}
	t.noteReference(k.Slot, h.ID)
	t.s.hooks.modified(k.DB, k.Name)
	if t.WantsEvents(EventNew | EventExpired | EventChanged) {
		t.notifyPut(k, &old)
	}
	return nil
}

// notifyPut emits the events for a Put of k that replaced old.
func (t *Txn) notifyPut(k Key, old *retired) {
	t.changed(k)
	if old.expired {
		t.NotifyKey(EventExpired, "expired", k)
	}
	if old.expired || !old.found {
		t.NotifyKey(EventNew, "new", k)
	}
}

// retired describes the record that a write replaces.
type retired struct {
	delta                   counters.Delta // subtracts the record from the counters
	expireAt, fieldExpireAt int64
	id                      uint64
	found, expired          bool
}

// retire looks up the existing record of k, if any, and marks its id dead unless it is newID. On
// return, k is the memo's key.
func (t *Txn) retire(k Key, newID uint64, old *retired) error {
	if err := t.saveBeforeAccess(k); err != nil {
		return err
	}
	old.delta.DB = k.DB
	if t.s.stale.Any() && t.s.stale.HasAll(k.Slot) && !t.set.Flushed() { // the header may be outdated
		return stale.Error(k.Slot)
	}
	if err := t.seekFor(k, NeedExpiry); err != nil {
		return t.retireUnreadable(k, newID, old, err)
	}
	if s := t.memo.skipped; s.Len > 0 { // it has neither an id nor an expiry time
		t.noteRetired(old, &keys.Header{}, int64(len(t.memo.key))+int64(s.Len))
		return nil
	}
	r, err := t.memo.record()
	if r == nil {
		return err
	}
	t.noteRetired(old, &r.Header, counters.RecordBytes(t.memo.key, t.memo.stored, &r.Header))
	if old.expired {
		t.s.expired.Add(1)
	}
	if r.ID != 0 && r.ID != newID {
		count := r.Count
		// A string's Count is in bytes, and a filter's includes pages that are not stored. With a
		// count of 0, the reclaimer lists the sub-keys before it chooses how to delete them.
		if r.Type == keys.TypeString || r.Bytes == 0 {
			count = 0
		}
		t.markDead(k.Slot, r.ID, count)
	}
	return nil
}

// markDead schedules the reclamation of an id that has about count sub-keys.
func (t *Txn) markDead(slot uint16, id, count uint64) {
	t.fold.deadIDs = true
	key := keys.AppendGarbage(t.arena.Alloc(16)[:0], slot, id)
	t.write(writeset.OpSet, slot, key, binary.AppendUvarint(t.arena.Alloc(binary.MaxVarintLen64)[:0], count))
}

// noteRetired fills in old from the header of a record that contributes this many bytes to its
// slot.
func (t *Txn) noteRetired(old *retired, h *keys.Header, bytes int64) {
	old.found, old.expired, old.id = true, expired(h, t), h.ID
	old.expireAt, old.fieldExpireAt = h.ExpireAt, h.FieldExpireAt
	old.delta.Keys, old.delta.Bytes = -1, -bytes
	if h.ExpireAt != 0 {
		old.delta.Expires = -1
	}
	if h.FieldExpireAt != 0 {
		old.delta.FieldKeys = -1
	}
}

// moveExpiries updates the expiry index entries of k to match its new header.
func (t *Txn) moveExpiries(k Key, from *retired, to *keys.Header) {
	t.moveExpiry(k, keys.ExpireKey, from.expireAt, to.ExpireAt)
	t.moveExpiry(k, keys.ExpireField, from.fieldExpireAt, to.FieldExpireAt)
}

func (t *Txn) moveExpiry(k Key, kind keys.ExpiryKind, from, to int64) {
	if from == to {
		return
	}
	if kind == keys.ExpireField {
		t.s.fieldKeys.NoteChange(k.Slot)
	}
	entry := func(at int64) []byte {
		return keys.AppendExpiry(t.arena.Alloc(16 + len(k.Name))[:0], k.Slot, at, kind, k.DB, k.Name)
	}
	if from != 0 {
		t.write(writeset.OpDelete, k.Slot, entry(from), nil)
	}
	if to != 0 {
		t.write(writeset.OpSet, k.Slot, entry(to), nil)
		t.touched.At(k.Slot).ExpireAt(to)
	}
}

// write adds an op to the write set. Meta records use writeMeta instead.
func (t *Txn) write(kind writeset.Kind, slot uint16, key, val []byte) *writeset.Op {
	t.touched.At(slot)
	o := t.set.Add(kind, slot, writeset.Hash(key), key, val)
	_, o.InTrees = subtree.OwnerOfKey(key)
	return o
}

// writeMeta adds an op for the memo's key to the write set, and its delta to the slot.
func (t *Txn) writeMeta(kind writeset.Kind, slot uint16, rec []byte, d *counters.Delta) {
	m := &t.memo
	if m.written == nil {
		m.written = t.arena.Copy(m.key)
	}
	o := t.set.Add(kind, slot, m.hash, m.written, rec)
	o.Meta, o.Delta = true, *d
	t.touched.Add(slot, *d, 1)
	m.stored, m.skipped, m.decoded = rec, keys.Summary{}, false
}

// Delete removes k and reports whether it existed and had not expired. Its sub-keys are reclaimed
// later.
func (t *Txn) Delete(k Key) (bool, error) { return t.remove(k, 0) }

// Move renames from to to, keeping its expiry and sub-keys, and reports whether from existed and
// had not expired. Both keys must be in the same slot. Only meta records are written.
func (t *Txn) Move(from, to Key) (bool, error) {
	if from.Slot != to.Slot {
		return false, errSlots
	}
	r, ok, err := t.Get(from)
	if err != nil || !ok {
		return false, err
	}
	if from.DB == to.DB && bytes.Equal(from.Name, to.Name) {
		return true, nil
	}
	if err := t.Put(to, r.Header, r.Value); err != nil {
		return false, err
	}
	return t.remove(from, r.ID)
}

// remove deletes k and marks its id dead, unless the id is keepID.
func (t *Txn) remove(k Key, keepID uint64) (bool, error) {
	if err := t.writeError(k.Slot); err != nil {
		return false, err
	}
	if err := t.chargeWrite(0); err != nil {
		return false, err
	}
	var old retired
	if err := t.retire(k, keepID, &old); !old.found || err != nil {
		return false, err
	}
	t.writeMeta(writeset.OpDelete, k.Slot, nil, &old.delta)
	t.moveExpiries(k, &old, &keys.Header{})
	t.changed(k)
	if !old.expired {
		t.s.hooks.modified(k.DB, k.Name)
		return true, nil
	}
	t.NotifyKey(EventExpired, "expired", k)
	if t.s.hooks.onExpire != nil {
		t.s.hooks.onExpire(k.Name)
	}
	return false, nil
}

// Discard drops the writes and releases all locks.
func (t *Txn) Discard() {
	t.Rollback(0)
	t.finish()
}

// finish resets the transaction to the idle state.
func (t *Txn) finish() {
	t.pointIter.close()
	t.rangeIter.close()
	t.releaseReader()
	if t.iter.HasSources() {
		t.iter = subIter{} // do not pin trees that are no longer accounted for
	}
	t.set.Reset()
	t.touched.Reset()
	t.invalidateLayers()
	t.derived = derivedEntry{}
	t.hints.Reset()
	t.deltas.reset()
	t.releaseLocks()
	t.arena.Reset()
	t.fold, t.marks = foldState{}, logMarks{}
	t.dirty.rollBack(0)
	t.pending, t.partialIDs, t.part = pendingValue{}, nil, nil
	t.TruncateEvents(0)
	t.now, t.seconds, t.lastTouched, t.mayRaise = 0, 0, 0, false
}

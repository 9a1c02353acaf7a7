package engine

import (
	"bytes"
	"math"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

// A slot's expiry index has one entry for each key with an expiry time and one for each hash with
// expiring fields, ordered by time. Entries are buffered in an in-memory tree before they are
// drained, and most indexes are resident, so entries with a short TTL never reach Pebble.

// expiries holds a lower bound on the earliest expiry time of each slot, or 0 if it has none. The
// expirers scan all slots in a few microseconds, so no priority queue is needed. A slot's entry
// changes only under the slot's write lock.
type expiries struct {
	earliest  [keys.Slots]atomic.Int64
	bounds    [keys.Slots / boundSlots]atomic.Pointer[expiryBound] // see dueSlots
	off       atomic.Bool
	suspended atomic.Bool  // see SuspendExpiry
	delegated atomic.Bool  // see DelegateExpiry
	paused    atomic.Int64 // deletion is paused until this time, in unix milliseconds
	// postponed is set once a read error has made an entry of earliest too late, or unknown.
	postponed atomic.Bool
}

// mayHaveExpired reports whether a slot may have a key that has expired before now.
func (e *expiries) mayHaveExpired(slot uint16, now int64) bool {
	at := e.earliest[slot].Load()
	return at != 0 && at < now || e.postponed.Load()
}

func (e *expiries) lower(slot uint16, at int64) {
	if old := e.earliest[slot].Load(); old == 0 || at < old {
		e.set(slot, at)
	}
}

func (e *expiries) set(slot uint16, at int64) {
	e.earliest[slot].Store(at)
	b := e.bounds[slot/boundSlots].Load()
	for at != 0 && b != nil {
		if old := b.later.Load(); old <= at || b.later.CompareAndSwap(old, at) {
			break
		}
	}
}

// boundSlots is the number of consecutive slots that share an expiryBound.
const boundSlots = 256

// expiryBound is a lower bound on the earliest expiry times of boundSlots slots. It is published
// before those slots are scanned, so a concurrent change is either seen by the scan or recorded in
// the field later.
type expiryBound struct {
	scanned atomic.Int64 // 0 until the scan is complete
	later   atomic.Int64
}

// dueSlots returns the slots whose earliest expiry time is before now. Every search query calls it,
// so it skips the slots whose bound has not been reached.
func (e *expiries) dueSlots(now int64) (due []uint16) {
	for i := range e.bounds {
		if b := e.bounds[i].Load(); b != nil && min(b.scanned.Load(), b.later.Load()) >= now {
			continue
		}
		b, first := new(expiryBound), int64(math.MaxInt64)
		b.later.Store(first)
		e.bounds[i].Store(b)
		for slot := i * boundSlots; slot < (i+1)*boundSlots; slot++ {
			if at := e.earliest[slot].Load(); at != 0 {
				if first = min(first, at); at < now {
					due = append(due, uint16(slot))
				}
			}
		}
		b.scanned.Store(first)
	}
	return due
}

// noteIndexed records that Pebble has expiry index entries for a slot, the first of which expires
// at the given time.
func (s *Store) noteIndexed(slot uint16, at int64) {
	s.records.Trees().MarkIndexed(slot)
	s.expiries.lower(slot, at)
	s.fieldKeys.MarkStale(slot)
}

func (e *expiries) clear() {
	for i := range e.earliest {
		e.earliest[i].Store(0)
	}
}

// expiryIter iterates over a slot's expiry index. The slot's lock must be held.
type expiryIter struct {
	subIter
	key []byte
}

// open prepares an iteration from the given index key, or from the start if it is nil.
func (w *expiryIter) open(t *Txn, slot uint16, from []byte) error {
	w.subIter = subIter{ValueID: subtree.ExpiryIndex(slot), busy: true}
	if len(from) > subtree.IndexPrefixLen {
		w.From = from[subtree.IndexPrefixLen:]
	}
	l := t.s.records.Trees().Layers(w.ValueID)
	if w.AddLayers(&l); !l.Complete() {
		return w.addStore(t, &l)
	}
	return nil
}

// entry returns the current entry, which is valid until the iterator moves.
func (w *expiryIter) entry() (p keys.Parsed, ok bool) {
	w.key = w.AppendKey(w.key[:0], w.subIter.Key())
	return keys.Parse(w.key)
}

// steps returns the number of entries, including tombstones, that were stepped over in Pebble.
func (w *expiryIter) steps() int { return w.Store().Steps() }

// findExpiries scans a slot's expiry index for the entries of k, and stores their times in h.
func (t *Txn) findExpiries(k Key, h *keys.Header) error {
	var w expiryIter
	if err := w.open(t, k.Slot, nil); err != nil {
		return err
	}
	for ok := w.First(); ok; ok = w.Next() {
		p, ok := w.entry()
		switch {
		case !ok || p.DB != k.DB || !bytes.Equal(p.Name, k.Name):
		case p.Expiry == keys.ExpireKey:
			h.ExpireAt = p.ExpireAt
		case p.Expiry == keys.ExpireField:
			h.FieldExpireAt = p.ExpireAt
		}
	}
	return w.close()
}

// AverageTTL estimates the mean TTL of the keys with an expiry time, in milliseconds (INFO
// keyspace). It samples the earliest entries of a few slots. It takes no slot locks, so the caller
// may hold them.
func (s *Store) AverageTTL(db uint8) int64 {
	const slots = 16
	if s.DBCounts(db).Expires == 0 {
		return 0
	}
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return 0
	}
	sample := ttlSample{db: db, now: s.nowMillis()}
	for slot, seen := uint16(0), 0; slot < keys.Slots && seen < slots; slot++ {
		if s.expiries.earliest[slot].Load() == 0 {
			continue
		}
		seen++
		from := keys.AppendExpirySeek(nil, slot, sample.now)[subtree.IndexPrefixLen:]
		if !s.records.Trees().Sample(subtree.ExpiryIndex(slot), from, ttlSamplesPerSlot, sample.add) {
			sample.inPebble(s, slot)
		}
	}
	if sample.n == 0 {
		return 0
	}
	return sample.mean
}

// ttlSample computes the mean TTL of a sample of a database's unexpired keys.
type ttlSample struct {
	db      uint8
	now     int64
	mean, n int64
}

// ttlSamplesPerSlot is the number of entries sampled from each index.
const ttlSamplesPerSlot = 8

func (r *ttlSample) add(key []byte) {
	if p, ok := keys.Parse(key); ok && p.DB == r.db && p.Expiry == keys.ExpireKey {
		r.n++
		r.mean += (p.ExpireAt-r.now)/r.n - r.mean/r.n // a sum of distant expiries would overflow
	}
}

func (r *ttlSample) inPebble(s *Store, slot uint16) {
	it, err := s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendExpirySeek(nil, slot, r.now),
		UpperBound: keys.AppendKindEnd(nil, slot, keys.KindExpiry),
	})
	if err != nil {
		return
	}
	for i, ok := 0, it.First(); ok && i < ttlSamplesPerSlot; i, ok = i+1, it.Next() {
		r.add(it.Key())
	}
	_ = it.Close()
}

// KeysWithExpiringFields returns the number of keys in a physical database that have a field or
// member with an expiry time, including the transaction's own writes. After a restart, on a replica
// and after a slot migration the number lags until the affected slots have been recounted.
func (t *Txn) KeysWithExpiringFields(db uint8) (n int64) {
	if !t.set.Flushed() {
		n = t.s.fieldKeys.Count(db)
	}
	for i := range t.touched.Slots() {
		for _, d := range t.touched.Slots()[i].Deltas {
			if d.DB == db {
				n += int64(d.FieldKeys)
			}
		}
	}
	return max(n, 0)
}

// recountBatch is how many index entries are read under one acquisition of the slot's lock.
const recountBatch = 1024

// runRecounter recounts the slots whose number of keys with expiring fields is stale.
func (s *Store) runRecounter() {
	t := s.NewTxn()
	t.background = true
	s.fieldKeys.Run(s.stop, func(slot uint16) { s.recountFieldKeys(t, slot) })
}

// recountFieldKeys counts the entries for fields in a slot's expiry index. If the index cannot be
// read, the slot keeps its old count; the expirer reports the error.
func (s *Store) recountFieldKeys(t *Txn, slot uint16) {
	counts := map[uint8]int64{}
	for from := keys.AppendKind(nil, slot, keys.KindExpiry); from != nil && !s.stopping(); {
		t.Lock([]uint16{slot}, false)
		if s.slots[slot].importing != nil { // it is marked stale again when the import ends
			t.Discard()
			return
		}
		var err error
		if from, err = countFieldEntries(t, slot, from, counts); err == nil && from == nil {
			s.fieldKeys.Set(slot, counts)
		}
		t.Discard()
		if err != nil {
			return
		}
	}
}

// countFieldEntries adds one batch of index entries to counts. It returns the key at which the next
// batch starts, or nil at the end of the index.
func countFieldEntries(t *Txn, slot uint16, from []byte, counts map[uint8]int64) (next []byte, err error) {
	var w expiryIter
	if err := w.open(t, slot, from); err != nil {
		return nil, err
	}
	for n, ok := 0, w.First(); ok; n, ok = n+1, w.Next() {
		p, valid := w.entry()
		if n == recountBatch {
			next = slices.Clone(w.key)
			break
		}
		if valid && p.Expiry == keys.ExpireField {
			counts[p.DB]++
		}
	}
	return next, w.close()
}

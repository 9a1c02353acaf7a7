package engine

import (
	"bytes"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// The expiry index of a slot has an entry for each key that expires, and for each hash with fields
// that do, in the order of their times. It lies in a tree in memory before it comes to Pebble, and
// most indexes are there as a whole: what expires soon never reaches Pebble.

// expiries knows the earliest expiry of each slot: 0 for none, never later than the truth. The
// expirer looks through all of them in a few microseconds, so nothing more clever is needed. A
// slot's earliest expiry is changed under its write lock.
type expiries struct {
	earliest  [keys.Slots]atomic.Int64
	off       atomic.Bool
	suspended atomic.Bool  // see SuspendExpiry
	paused    atomic.Int64 // unix milliseconds until which nothing is deleted
}

func (e *expiries) lower(slot uint16, at int64) {
	if old := e.earliest[slot].Load(); old == 0 || at < old {
		e.earliest[slot].Store(at)
	}
}

// noteIndexed notes that Pebble has a slot's expiry index, and when its first entry expires.
func (s *Store) noteIndexed(slot uint16, at int64) {
	s.records.trees.indexed[slot] = true
	s.expiries.lower(slot, at)
	s.fieldKeys.markStale(slot)
}

func (e *expiries) clear() {
	for i := range e.earliest {
		e.earliest[i].Store(0)
	}
}

// expiryWalk goes over the entries of a slot's expiry index. Under the slot's lock.
type expiryWalk struct {
	subWalk
	key []byte
}

// open begins a walk at a key of the index, or at its beginning for nil.
func (w *expiryWalk) open(t *Txn, slot uint16, from []byte) (err error) {
	w.subWalk = subWalk{valueID: expiryIndex(slot), busy: true}
	if len(from) > indexPrefix {
		w.from = from[indexPrefix:]
	}
	l := t.s.records.trees.layers(w.valueID)
	if w.addLayers(&l); !l.complete() {
		err = w.addStore(t, SubRange{From: w.from}, &l)
	}
	return err
}

// entry returns the entry at which the walk stands, valid until the walk goes on.
func (w *expiryWalk) entry() (p keys.Parsed, ok bool) {
	w.key = w.appendKey(w.key[:0], w.subWalk.key())
	return keys.Parse(w.key)
}

// passed is how many entries, deleted ones too, the walk has passed in Pebble.
func (w *expiryWalk) passed() int {
	if store := w.store(); store != nil {
		return steps(store.store)
	}
	return 0
}

// findExpiries looks through a slot's expiry index for the entries of a key, and notes their times.
func (t *Txn) findExpiries(k Key, h *keys.Header) error {
	var w expiryWalk
	if err := w.open(t, k.Slot, nil); err != nil {
		return err
	}
	for ok := w.begin(); ok; ok = w.next() {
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

// AverageTTL estimates the mean remaining life of keys with expiry, in ms (INFO keyspace). It looks
// at the nearest entries of a few slots, without their locks, which the caller may hold.
func (s *Store) AverageTTL(db uint8) int64 {
	const slots = 16
	if s.DBCounts(db).Expires == 0 {
		return 0
	}
	s.life.RLock()
	defer s.life.RUnlock()
	if s.closed.Load() {
		return 0
	}
	left := remaining{db: db, now: s.nowMillis()}
	for slot, seen := uint16(0), 0; slot < keys.Slots && seen < slots; slot++ {
		if s.expiries.earliest[slot].Load() == 0 {
			continue
		}
		seen++
		if !left.inMemory(s.records.trees.of(expiryIndex(slot))) {
			left.inPebble(s, slot)
		}
	}
	if left.n == 0 {
		return 0
	}
	return left.mean
}

// remaining adds up what keys of a database have left that have not expired.
type remaining struct {
	db      uint8
	now     int64
	mean, n int64
	key     []byte
}

// remainingOf is how many entries of an index are looked at.
const remainingOf = 8

func (r *remaining) add(key []byte) {
	if p, ok := keys.Parse(key); ok && p.DB == r.db && p.Expiry == keys.ExpireKey {
		r.n++
		r.mean += (p.ExpireAt-r.now)/r.n - r.mean/r.n // a sum of distant expiries would overflow
	}
}

// inMemory looks at what memory has of an index, and reports whether that is all.
func (r *remaining) inMemory(x *idTrees) (all bool) {
	if x == nil {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	c := x.live.Cursor()
	from := keys.AppendExpirySeek(nil, x.slot, r.now)[indexPrefix:]
	for i, ok := 0, c.SeekGE(from); ok && i < remainingOf; i, ok = i+1, c.Next() {
		r.key = x.appendKey(r.key[:0], c.Key())
		r.add(r.key)
	}
	return x.layers.whole
}

func (r *remaining) inPebble(s *Store, slot uint16) {
	it, err := s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendExpirySeek(nil, slot, r.now),
		UpperBound: keys.AppendKindEnd(nil, slot, keys.KindExpiry),
	})
	if err != nil {
		return
	}
	for i, ok := 0, it.First(); ok && i < remainingOf; i, ok = i+1, it.Next() {
		r.add(it.Key())
	}
	_ = it.Close()
}

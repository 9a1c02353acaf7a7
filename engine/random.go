package engine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/cairndb/cairn/engine/internal/draw"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
)

var errHashedSub = fmt.Errorf("%w: a sub-key is too short for its hash", ErrCorrupt)

// SubSampler returns a sampler of the names in the sub-keys "prefix hash(4) name" of an id, of
// which there are count. prefix has at most one byte. For package types.
func (t *Txn) SubSampler(slot uint16, id uint64, prefix []byte, count int64) *draw.Sampler {
	walk := func(from, to uint64, fn func(hash uint32, name []byte) bool) (err error) {
		r := SubRange{KeysOnly: true}
		r.From, r.To = draw.Bounds(prefix, from, to)
		walked := t.WalkSub(slot, id, r, false, func(sub, _ []byte) bool {
			if sub = sub[len(prefix):]; len(sub) < draw.HashLen {
				err = errHashedSub
				return false
			}
			return fn(binary.BigEndian.Uint32(sub), sub[draw.HashLen:])
		})
		return cmp.Or(err, walked)
	}
	pick := func() ([]byte, error) { return t.pickSub(subtree.ValueID{Slot: slot, ID: id}, prefix, count) }
	return &draw.Sampler{
		Count: count, Walk: walk, Pick: pick, ID: draw.ID{Slot: slot, Value: id}, Profiles: &t.s.profiles, Rand: draw.Rand,
	}
}

// pickSub implements draw.Sampler.Pick for SubSampler. It returns nil unless the id is resident.
func (t *Txn) pickSub(v subtree.ValueID, prefix []byte, count int64) (name []byte, err error) {
	if err := t.lockForRead(v.Slot); err != nil || t.hidden(v.Slot) || !t.layersOf(v).Resident() {
		return nil, err
	}
	r := SubRange{From: prefix}
	if len(prefix) > 0 {
		r.To = []byte{prefix[0] + 1}
	}
	t.iterSteps = 0
	w, err := t.openSubIter(v, r, false)
	if err != nil {
		return nil, err
	}
	sub, ok := w.Pick(count, draw.Rand)
	w.busy = false // no Pebble iterator is open
	switch {
	case !ok:
		return nil, t.Err()
	case len(sub) < len(prefix)+draw.HashLen:
		return nil, errHashedSub
	}
	return sub[len(prefix)+draw.HashLen:], t.Err()
}

const (
	// After minKeyDraws expired keys, and one more for every keysPerDraw keys of the database,
	// further draws would take longer than a scan.
	minKeyDraws = 100
	keysPerDraw = 128
	// keysOfDB, plus a database, is a draw.ID.Value that no id of sub-keys reaches.
	keysOfDB = 1 << 63
)

// RandomKey returns a uniformly chosen live key of db.
func (s *Store) RandomKey(t *Txn, db uint8) (name []byte, ok bool, err error) {
	return s.RandomKeyExcept(t, db, nil)
}

// RandomKeyExcept is like RandomKey, but disregards the slots for which skip, unless it is nil,
// returns true.
func (s *Store) RandomKeyExcept(t *Txn, db uint8, skip func(slot uint16) bool) (name []byte, ok bool, err error) {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return nil, false, ErrClosed
	}
	now := s.beginRead(t)
	w := &metaIter{s: s, t: t, db: db, need: NeedExistence}
	defer w.close()
	for range minKeyDraws + s.counters.DB(db).Keys/keysPerDraw {
		slot, count := s.counters.RandomSlot(db, t.pendingChanges(), t != nil && t.set.Flushed(), skip)
		if count == 0 {
			return nil, false, nil
		}
		if name, ok, err = w.drawKey(slot, count, now); ok || err != nil {
			return name, ok, err
		}
	}
	return w.scanForRandomKey(skip, now)
}

// drawKey picks one of the count keys of a slot. live is false if that key has expired, or if a
// concurrent write has deleted it.
func (w *metaIter) drawKey(slot uint16, count, now int64) (name []byte, live bool, err error) {
	// Check before the seeks, because the earliest expiry time advances when keys are deleted.
	allLive := !w.s.expiries.mayHaveExpired(slot, now)
	sampler := draw.Sampler{
		Count: count, ID: draw.ID{Slot: slot, Value: keysOfDB + uint64(w.db)}, Profiles: &w.s.profiles, Rand: draw.Rand,
		Walk: func(from, to uint64, fn func(hash uint32, name []byte) bool) error {
			w.endHash = uint32(to) // 0 for draw.Hashes
			for ok := w.seek(slot, uint32(from)); ok && fn(w.p.Hash, w.p.Name); {
				ok = w.next()
			}
			return w.err
		},
	}
	if name, err = sampler.One(); err != nil {
		if errors.Is(err, draw.ErrShort) {
			err = nil
		}
		return nil, false, err
	}
	if allLive && !w.writes() {
		return name, true, nil
	}
	hash := keys.Hash(name)
	w.endHash = hash + 1
	for ok := w.seek(slot, hash); ok; ok = w.next() {
		if bytes.Equal(w.p.Name, name) {
			_, live = w.record(now)
			break
		}
	}
	return name, live, w.err
}

// scanForRandomKey is like RandomKeyExcept, but reads all keys.
func (w *metaIter) scanForRandomKey(skip func(slot uint16) bool, now int64) (name []byte, ok bool, err error) {
	const last = keys.Slots - 1
	w.endHash = 0
	found := int64(0)
	for slot := w.nextSlot(0, last); slot <= last && w.err == nil; slot = w.nextSlot(slot+1, last) {
		if skip != nil && skip(uint16(slot)) {
			continue
		}
		for more := w.seek(uint16(slot), 0); more; more = w.next() {
			if _, live := w.record(now); live {
				if found++; rand.Int64N(found) == 0 {
					name = bytes.Clone(w.p.Name)
				}
			}
		}
	}
	return name, found > 0 && w.err == nil, w.err
}

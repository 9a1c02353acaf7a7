// Package stale tracks the keys that have missed a delta, because the store lacked its base.
//
// During a replay, that is normal for a key that is ahead of the log. At the end of the log, it
// means that the base was corrupt. Such a key must be remembered, because its old value could
// become readable again. It stays stale until it is written or deleted, or its slot is replaced.
//
// Each stale key has a marker under keys.StalePrefix, which changes in the same batch as the offset
// of the log record that causes the change. Its value is the length of the missed value (uvarint),
// followed by the first bytes, which include the header of a meta record.
package stale

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/keys"
)

// slotLen is the length of a slot's prefix, which as a stale key stands for the entire slot.
const slotLen = 2

// Set mirrors the markers of a store. It is safe for concurrent use, and its zero value is empty.
type Set struct {
	// MaxBytes, unless it is 0, is the total length of the keys beyond which entire slots are
	// marked. It must be 0 while keys may be ahead of the log.
	MaxBytes int64

	bytes atomic.Int64
	mu    sync.Mutex
	slots map[uint16]map[string][]byte
}

func marker(key string) []byte { return slices.Concat(keys.StalePrefix, []byte(key)) }

// Load reads the markers.
func (s *Set) Load(db *lsm.DB) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: keys.StalePrefix, UpperBound: marker("\xff")})
	if err != nil {
		return storeerr.Wrap(err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		if key := it.Key()[len(keys.StalePrefix):]; len(key) >= slotLen {
			s.add(key, slices.Clone(it.Value()))
		}
	}
	return storeerr.Wrap(it.Close())
}

// Any reports whether any key is stale.
func (s *Set) Any() bool { return s.bytes.Load() > 0 }

// Has reports whether a slot has a stale key.
func (s *Set) Has(slot uint16) bool {
	if !s.Any() {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slots[slot] != nil
}

// HasAll reports whether a slot is marked as a whole, so that any of its keys may be stale.
func (s *Set) HasAll(slot uint16) bool { return s.missed(keys.AppendSlot(nil, int(slot))) != nil }

// Affects reports whether a meta record is stale, or any sub-key of its id, which may be 0.
func (s *Set) Affects(key []byte, id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := binary.BigEndian.Uint16(key)
	subs := string(keys.AppendSub(nil, slot, id, nil))
	for k := range s.slots[slot] {
		if len(k) == slotLen || k == string(key) || strings.HasPrefix(k, subs) {
			return true
		}
	}
	return false
}

// Placeholder returns nil unless a meta record is stale. It then returns a record with the correct
// header and length, which suffices to expire, delete or replace the key.
func (s *Set) Placeholder(key []byte) []byte {
	if !s.Any() {
		return nil
	}
	return s.placeholder(key)
}

// missed returns the value of a key's marker, or nil.
func (s *Set) missed(key []byte) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.slots[binary.BigEndian.Uint16(key)][string(key)]
}

func (s *Set) placeholder(key []byte) []byte {
	missed := s.missed(key)
	length, n := binary.Uvarint(missed)
	if n <= 0 || length > delta.MaxValue {
		return nil
	}
	record := make([]byte, length)
	copy(record, missed[n:])
	return record
}

// Slots returns the slots that have a stale key, in ascending order.
func (s *Set) Slots() []uint16 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.slots))
}

// Err returns the Error of the first slot that has a stale key, or nil.
func (s *Set) Err() error {
	if slots := s.Slots(); len(slots) > 0 {
		return Error(slots[0])
	}
	return nil
}

// Error returns the error for a slot that has a stale key.
func Error(slot uint16) error {
	return fmt.Errorf("%w: a key in slot %d has missed a logged change, because its earlier value was unreadable or wrong", storeerr.ErrCorrupt, slot)
}

func (s *Set) add(key, value []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := binary.BigEndian.Uint16(key)
	if _, known := s.slots[slot][string(key)]; !known {
		s.bytes.Add(int64(len(key)))
	}
	if s.slots == nil {
		s.slots = map[uint16]map[string][]byte{}
	}
	if s.slots[slot] == nil {
		s.slots[slot] = map[string][]byte{}
	}
	s.slots[slot][string(key)] = value
}

// track updates the set for an operation that a delta.Resolver has emitted, and adds the changed
// markers to b. No logged range spans slots.
func (s *Set) track(b *pebble.Batch, kind pebble.InternalKeyKind, key, value []byte) (err error) {
	if len(key) < slotLen || kind != delta.Kind && !s.Any() {
		return nil
	}
	if kind == delta.Kind {
		if s.MaxBytes > 0 && s.bytes.Load() >= s.MaxBytes && s.missed(key) == nil {
			key = key[:slotLen]
		}
		d := delta.Delta(value)
		prefix := d.Prefix()
		missed := append(binary.AppendUvarint(nil, uint64(d.Len())), prefix[:min(len(prefix), keys.MaxHeaderLen+1)]...)
		s.add(key, missed)
		return b.Set(marker(string(key)), missed, nil)
	}
	if p, _ := keys.Parse(key); p.Kind == keys.KindGarbage && kind == pebble.InternalKeyKindSet { // the id has died
		kind, key, value = pebble.InternalKeyKindRangeDelete, keys.AppendSub(nil, p.Slot, p.ID, nil), keys.AppendSub(nil, p.Slot, p.ID+1, nil)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := binary.BigEndian.Uint16(key)
	remove := func(key string) {
		if delete(s.slots[slot], key); len(s.slots[slot]) == 0 {
			delete(s.slots, slot)
		}
		s.bytes.Add(-int64(len(key)))
		err = errors.Join(err, b.Delete(marker(key), nil))
	}
	if kind == pebble.InternalKeyKindRangeDelete {
		for k := range s.slots[slot] {
			if string(key) <= k && k < string(value) {
				remove(k)
			}
		}
	} else if _, known := s.slots[slot][string(key)]; known {
		remove(string(key))
	}
	return err
}

// Track updates the set for operations in Pebble's batch format, in which every delta is one that
// could not be applied. It adds the changed markers to b.
func (s *Set) Track(b *pebble.Batch, ops []byte) error {
	for reader := batchrepr.Reader(ops); ; {
		kind, key, value, ok, err := reader.Next()
		if ok {
			err = s.track(b, kind, key, value)
		}
		if !ok || err != nil {
			return err
		}
	}
}

// Write is like Track for one operation, which it also adds to b unless it is a delta.
func (s *Set) Write(b *pebble.Batch, kind pebble.InternalKeyKind, key, value []byte) error {
	switch err := s.track(b, kind, key, value); {
	case err != nil || kind == delta.Kind:
		return err
	case kind == pebble.InternalKeyKindSet:
		return b.Set(key, value, nil)
	case kind == pebble.InternalKeyKindRangeDelete:
		return b.DeleteRange(key, value, nil)
	}
	return b.Delete(key, nil)
}

// Forget durably removes the markers of replaced slots from a store that is not open.
func Forget(db *lsm.DB, replaced func(slot uint16) bool) error {
	var s Set
	err := s.Load(db)
	b := db.NewBatch()
	defer func() { _ = b.Close() }()
	for _, slot := range s.Slots() {
		if err == nil && replaced(slot) {
			err = s.track(b, pebble.InternalKeyKindRangeDelete, keys.AppendSlot(nil, int(slot)), keys.AppendSlot(nil, int(slot)+1))
		}
	}
	if err != nil || b.Empty() {
		return err
	}
	if err := db.Apply(b, pebble.NoSync); err != nil {
		return storeerr.Wrap(err)
	}
	return db.FlushAndSettle()
}

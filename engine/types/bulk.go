package types

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A collection that is created with many elements is written with engine.Bulk, in sub-key order.
// This needs no lookups, and each element is appended to its tree.

// BulkThreshold is the minimum number of elements for which a collection is written in bulk or
// rewritten under a new ID.
const BulkThreshold = 1024

// hashOrder sorts n elements by the hash of their name, then by name. The low 32 bits of each
// result are the element's index. The sort is stable.
func hashOrder(n int, name func(i uint32) []byte) []uint64 {
	order := make([]uint64, n)
	for i := range order {
		order[i] = uint64(keys.Hash(name(uint32(i))))<<32 | uint64(i)
	}
	slices.Sort(order)
	for i := 0; i < len(order); {
		end := i + 1
		for end < len(order) && order[end]>>32 == order[i]>>32 {
			end++
		}
		if end > i+1 {
			slices.SortStableFunc(order[i:end], func(a, b uint64) int {
				return bytes.Compare(name(uint32(a)), name(uint32(b)))
			})
		}
		i = end
	}
	return order
}

// lastOfEach is like hashOrder, but keeps only the last element with each name.
func lastOfEach(n int, name func(i uint32) []byte) []uint64 {
	order := hashOrder(n, name)
	kept := order[:0]
	for i, at := range order {
		if i+1 == n || at>>32 != order[i+1]>>32 || !bytes.Equal(name(uint32(at)), name(uint32(order[i+1]))) {
			kept = append(kept, at)
		}
	}
	return kept
}

// insertMany implements Insert for a new set that Redis would encode as a hash table.
func (s *Set) insertMany(members [][]byte) (added int64, err error) {
	if err := s.spreadOut(); err != nil {
		return 0, err
	}
	bulk, err := s.txn.Bulk(s.key.Slot, s.rec.ID)
	if err != nil {
		return 0, err
	}
	defer bulk.Close()
	for _, at := range lastOfEach(len(members), func(i uint32) []byte { return members[i] }) {
		sub := s.subKey(members[uint32(at)])
		s.rec.Count++
		s.rec.Bytes += keys.SubBytes(sub, nil)
		if err := bulk.Put(sub, nil); err != nil {
			return 0, err
		}
	}
	return s.Len(), bulk.End()
}

// SetAll sets the given field-value pairs, clears the fields' expiries, and returns the number of
// new fields.
func (h *Hash) SetAll(pairs [][]byte) (created int64, err error) {
	if n := len(pairs) / 2; n >= BulkThreshold && n > h.limits().HashEntries && !h.found && !h.changed {
		return h.setMany(pairs)
	}
	h.preload(pairs, 2, engine.NeedExpiry)
	for ; len(pairs) > 1; pairs = pairs[2:] {
		isNew, err := h.Set(pairs[0], pairs[1], false)
		if err != nil {
			return 0, err
		}
		if isNew {
			created++
		}
	}
	return created, nil
}

// setMany implements SetAll for a new hash that Redis would encode as a hash table.
func (h *Hash) setMany(pairs [][]byte) (created int64, err error) {
	h.state |= stateTable
	h.markDirty()
	if err := h.spreadOut(); err != nil {
		return 0, err
	}
	bulk, err := h.txn.Bulk(h.key.Slot, h.rec.ID)
	if err != nil {
		return 0, err
	}
	defer bulk.Close()
	for _, at := range lastOfEach(len(pairs)/2, func(i uint32) []byte { return pairs[2*i] }) {
		pair := pairs[2*uint32(at):]
		sub, f := h.fieldKey(pair[0]), storedField{value: pair[1]}
		h.value = f.append(h.value[:0])
		h.rec.Count++
		h.rec.Bytes += keys.SubBytes(sub, h.value)
		if err := bulk.Put(sub, h.value); err != nil {
			return 0, err
		}
	}
	return int64(h.rec.Count), bulk.End()
}

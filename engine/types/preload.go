package types

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// ElementSubKey returns the sub-key that a lookup of a field or member reads, or nil if r is not a
// hash, set or sorted set with sub-keys. It overwrites buf.
func ElementSubKey(buf []byte, r *engine.Record, element []byte) []byte {
	switch {
	case r.Encoding != keys.EncodingSpread:
	case r.Type == keys.TypeHash, r.Type == keys.TypeSet && r.Timed:
		h := Hash{buf: buf}
		return h.fieldKey(element)
	case r.Type == keys.TypeSet:
		return appendSetSub(buf[:0], element)
	case r.Type == keys.TypeZSet:
		z := ZSet{buf: buf}
		return z.memberKey(element)
	}
	return nil
}

// ElementSkip returns the separated values that a lookup of an ElementSubKey skips.
func ElementSkip(t *engine.Txn, r *engine.Record, need engine.Need) keys.Skip {
	return skippedFields(t, r.FieldExpireAt, need) // the members of sets have no separated values
}

// WriteMayScan reports whether a write of one element may have to scan much of the collection. The
// slot must be locked.
func WriteMayScan(t *engine.Txn, slot uint16, r *engine.Record) bool {
	if r.Type == keys.TypeZSet {
		return r.Count+1 >= minOrderedLen && t.Derived(slot, r.ID) == nil // to load the order index
	}
	return r.FieldExpireAt != 0 // to find the field that expires next
}

// A command that names several elements of a large collection preloads them, so that their disk
// reads overlap. Preloading affects only the speed of the lookups.

// Preload prepares for lookups of the fields.
func (h *Hash) Preload(fields [][]byte) { h.preload(fields, 1, engine.NeedValue) }

// preload is Preload for every stride-th argument.
func (h *Hash) preload(args [][]byte, stride int, need engine.Need) {
	if len(args) > stride && h.spread() {
		h.txn.PreloadSubsSkipping(h.key.Slot, h.rec.ID, len(args)/stride, h.skip(need), func(i int) []byte { return h.fieldKey(args[i*stride]) })
	}
}

// Preload prepares for lookups of the members.
func (s *Set) Preload(members [][]byte) {
	switch {
	case len(members) < 2 || !s.spread():
	case s.timed != nil:
		s.timed.Preload(members)
	default:
		s.txn.PreloadSubs(s.key.Slot, s.rec.ID, len(members), func(i int) []byte { return s.subKey(members[i]) })
	}
}

// Preload prepares for lookups of the members' scores.
func (z *ZSet) Preload(members [][]byte) {
	z.preload(len(members), func(i int) []byte { return members[i] })
}

func (z *ZSet) preload(n int, member func(i int) []byte) {
	if n > 1 && z.spread() {
		z.txn.PreloadSubs(z.key.Slot, z.rec.ID, n, func(i int) []byte { return z.memberKey(member(i)) })
	}
}

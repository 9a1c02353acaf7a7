package types

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Set layout:
//
//	packed   header (EncodingInline), form(1), members
//	         form 2, 4, 8: integers of that many bytes, big endian, ascending
//	         form 1: entries (see packed.go), in insertion order
//	spread   header (EncodingSpread, ID, Count = members, Bytes), state
//	         sub-key hash(4) member → empty
//	state    form(1), the encoding that Redis would use: 0 hash table, 1 listpack, 2 intset
//	         after the first removal: removed(uvarint) position(4) entries
//
// removed counts the sub-keys deleted under this ID. Only the SPOP of earlier releases sets
// position or adds entries. It took members in hash order, up to the hash in position, so the
// hashes of the others may be uneven unless position is 0. The entries are prefetched members,
// which it had taken but not yet returned. They belong to the set and are included in Count, but
// have no sub-key.
//
// A set with expiring members is stored as a hash; see set_timed.go.
//
// engine.Packing limits the size and member count of a packed set. A spread set is not packed
// again. A packed set of form 1 may contain members that are too long for a Redis listpack. Such a
// member implies that Redis would use a hash table. Redis never converts back, so the set is spread
// when the last such member is removed.

// setForm is the encoding that Redis would use for a set. It determines how the set is converted as
// it grows. The values are stored on disk.
type setForm byte

const (
	setTable setForm = 0
	setList  setForm = 1
	setInts  setForm = 2
)

const setHashLen = 4

var errSet = fmt.Errorf("%w: malformed set", engine.ErrCorrupt)

// Set is a transaction's view of the set at a key, which need not exist.
type Set struct {
	txn               *engine.Txn
	key               engine.Key
	rec               engine.Record // Count is also maintained for a packed set
	found             bool
	inserted          bool // Insert has added members that are not stored yet
	form              setForm
	intsMayBecomeList bool // see afterAdd

	// packed holds a packed set, and is nil until the first member is added. form may be setTable
	// even for a packed set; see the layout above.
	packed packedSet
	owned  bool   // packed may be modified in place
	long   bool   // a member is longer than longThreshold
	memory []byte // backing array for packed, once it is owned

	// timed is non-nil for a timed set; see set_timed.go. staleCount is true while rec.Count may
	// include expired members. failed is the error, if any, from counting them.
	timed      *Hash
	staleCount bool
	failed     error

	// State of a spread set.
	removed       uint64
	position      uint32
	prefetched    []byte // encoded as entries
	numPrefetched int

	// Buffers for subKey and state.
	sub, stateBuf []byte
}

// OpenSet returns the set at k, or ErrWrongType if k holds another type.
func OpenSet(t *engine.Txn, k engine.Key) (s Set, err error) {
	err = s.Open(t, k)
	return s, err
}

// Open is like OpenSet, but reuses the memory of s.
func (s *Set) Open(t *engine.Txn, k engine.Key) (err error) {
	if err := saveBeforeReuse(t, s.inserted); err != nil {
		return err
	}
	memory, sub, stateBuf := s.memory, s.sub, s.stateBuf
	if s.owned && s.packed != nil {
		memory = s.packed
	}
	*s = Set{} // a literal with fields would be built in a temporary and copied
	s.txn, s.key, s.memory, s.sub, s.stateBuf = t, k, memory, sub, stateBuf
	if s.found, err = readInto(t, k, keys.TypeSet, &s.rec); s.found {
		err = s.decode(t.Packing())
	}
	return err
}

func (s *Set) decode(p *engine.Packing) error {
	if s.rec.Timed {
		return s.openTimed()
	}
	if s.rec.Encoding != keys.EncodingSpread {
		form, n, longest, err := checkPackedSet(s.rec.Value)
		if err != nil {
			return err
		}
		s.form, s.packed, s.rec.Count = form, s.rec.Value, uint64(n)
		if s.long = longest > longThreshold(p.SetValue); s.long {
			s.form = setTable
		}
		return nil
	}
	v := s.rec.Value
	if len(v) == 0 || setForm(v[0]) > setInts {
		return errSet
	}
	s.form, v = setForm(v[0]), v[1:]
	if len(v) == 0 {
		return nil
	}
	removed, n := binary.Uvarint(v)
	if n <= 0 || len(v) < n+setHashLen {
		return errSet
	}
	s.removed, s.position, s.prefetched = removed, binary.BigEndian.Uint32(v[n:]), v[n+setHashLen:]
	var err error
	s.numPrefetched, _, err = countEntries(s.prefetched)
	if err == nil && uint64(s.numPrefetched) > s.rec.Count {
		err = errSet
	}
	return err
}

// countEntries validates and counts the entries of p, and returns the length of the longest.
func countEntries(p []byte) (n, longest int, err error) {
	for len(p) > 0 && err == nil {
		var e []byte
		e, p, err = takeEntry(p)
		longest = max(longest, len(e))
		n++
	}
	return n, longest, err
}

// Exists reports whether the key exists. A missing set reads as empty.
func (s *Set) Exists() bool {
	if s.timed != nil {
		return s.timed.Exists()
	}
	return s.found
}

// Len returns the number of unexpired members. Its cost is proportional to the number of expired
// members that have not been removed yet.
func (s *Set) Len() int64 {
	if s.staleCount {
		s.countTimed()
	}
	return int64(s.rec.Count)
}

// Card is like Len, but includes expired members that have not been removed yet. It reads no
// members of a large set.
func (s *Set) Card() int64 {
	if s.timed != nil {
		if n, err := s.timed.Len(); err == nil {
			return n
		}
	}
	return int64(s.rec.Count)
}

func (s *Set) spread() bool { return s.rec.Encoding == keys.EncodingSpread }

// sameKey reports whether s and other refer to the same key.
func (s *Set) sameKey(other *Set) bool {
	return s.key.Slot == other.key.Slot && s.key.DB == other.key.DB && bytes.Equal(s.key.Name, other.key.Name)
}

// subKey returns the sub-key of a member, valid until the next call.
func (s *Set) subKey(member []byte) []byte {
	s.sub = appendSetSub(s.sub[:0], member)
	return s.sub
}

func appendSetSub(dst, member []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, keys.Hash(member)), member...)
}

// Has reports whether member is in the set.
func (s *Set) Has(member []byte) (bool, error) {
	switch {
	case !s.spread():
		return s.packed.has(member), nil
	case s.timed != nil:
		_, is, err := s.timed.Get(member)
		return is, err
	case s.numPrefetched > 0 && entryIndex(s.prefetched, member) >= 0:
		return true, nil
	}
	_, ok, err := s.txn.GetSub(s.key.Slot, s.rec.ID, s.subKey(member))
	return ok, err
}

// entryIndex returns the offset of entry in p, or -1. p must be well formed.
func entryIndex(p, entry []byte) int {
	for at := 0; at < len(p); {
		e, rest, err := takeEntry(p[at:])
		if err != nil {
			return -1
		}
		if bytes.Equal(e, entry) {
			return at
		}
		at = len(p) - len(rest)
	}
	return -1
}

// Each calls fn for each member until fn returns false. It visits a packed set in Redis's order and
// a spread set in hash order. A member is valid only during the call, and fn must not write to the
// transaction.
func (s *Set) Each(fn func(member []byte) bool) error {
	if !s.spread() {
		s.packed.each(fn)
		return nil
	}
	if s.timed != nil {
		return s.EachWithExpiry(func(member []byte, _ int64) bool { return fn(member) })
	}
	n, more := int64(0), true
	err := s.walk(nil, func(sub []byte) bool {
		n++
		more = fn(sub[setHashLen:])
		return more
	})
	if err == nil && (n > s.Len() || more && n < s.Len()) {
		err = errSet
	}
	return err
}

// Scan calls fn for each member starting at cursor, and stops at the first bucket boundary after
// count members. It returns the next cursor, or 0 at the end. See scanBuckets.
func (s *Set) Scan(cursor uint64, count int, fn func(member []byte) error) (next uint64, err error) {
	if !s.spread() || s.form != setTable {
		walked := s.Each(func(member []byte) bool {
			err = fn(member)
			return err == nil
		})
		if err == nil {
			err = walked
		}
		return 0, err
	}
	if cursor >= 1<<cursorBits {
		return 0, nil
	}
	if s.timed != nil {
		next, walked := s.timed.Scan(cursor, count, func(member, _ []byte) {
			if err == nil {
				err = fn(member)
			}
		})
		return next, cmp.Or(err, walked)
	}
	const shift = 32 - cursorBits
	n, bucket := 0, cursor
	walked := s.walk(hashKeyOf(uint32(cursor<<shift)), func(sub []byte) bool {
		if at := uint64(binary.BigEndian.Uint32(sub) >> shift); at != bucket {
			if n >= count {
				next = at
				return false
			}
			bucket = at
		}
		n++
		err = fn(sub[setHashLen:])
		return err == nil
	})
	if err == nil {
		err = walked
	}
	return next, err
}

// walk calls fn for each sub-key starting at from, until fn returns false. It merges in the former
// sub-keys of the prefetched members.
func (s *Set) walk(from []byte, fn func(sub []byte) bool) error {
	if s.timed != nil {
		return s.timed.walkSpread(from, nil, func(sub []byte, _ *storedField) bool { return fn(sub) })
	}
	prefetched, more, bad := s.prefetched, true, false
	var buf []byte
	emitPrefetched := func(sub []byte) {
		for more && len(prefetched) > 0 {
			member, rest, _ := takeEntry(prefetched)
			buf = appendSetSub(buf[:0], member)
			if sub != nil && bytes.Compare(buf, sub) >= 0 {
				return
			}
			if bytes.Compare(buf, from) >= 0 {
				more = fn(buf)
			}
			prefetched = rest
		}
	}
	err := s.txn.ScanSub(s.key.Slot, s.rec.ID, from, func(sub, _ []byte) bool {
		if bad = len(sub) < setHashLen; bad {
			return false
		}
		emitPrefetched(sub)
		more = more && fn(sub)
		return more
	})
	if bad {
		return errSet
	}
	if err == nil {
		emitPrefetched(nil)
	}
	return err
}

// The following methods implement the members interface.

func (s *Set) byHash() bool { return s.spread() }

func (s *Set) lookup(member []byte) (float64, bool, error) {
	has, err := s.Has(member)
	return 1, has, err
}

func (s *Set) eachPacked(fn func(member []byte, score float64) bool) {
	s.packed.each(func(member []byte) bool { return fn(member, 1) })
}

func (s *Set) walkHashed(from []byte, fn func(sub []byte, score float64) bool) error {
	return s.walk(from, func(sub []byte) bool { return fn(sub, 1) })
}

// setIsCursorless implements IsCursorless for sets.
func setIsCursorless(rec engine.Record) bool {
	if rec.Timed {
		return hashIsCursorless(rec)
	}
	return rec.Encoding != keys.EncodingSpread || len(rec.Value) > 0 && setForm(rec.Value[0]) != setTable
}

// SetEncoding returns the OBJECT ENCODING of a set's record under the default limits. It reports a
// listpack or intset only while the members are stored in that encoding's order.
func SetEncoding(rec engine.Record) string {
	p := engine.DefaultPacking()
	return setEncoding(rec, &p)
}

func setEncoding(rec engine.Record, p *engine.Packing) string {
	if rec.Timed {
		return hashEncoding(rec, timedPacking(p))
	}
	s := Set{rec: rec, found: true}
	if s.decode(p) != nil {
		return "unknown"
	}
	switch {
	case s.spread(), s.form == setTable:
		return "hashtable"
	case s.form == setInts:
		return "intset"
	}
	return "listpack"
}

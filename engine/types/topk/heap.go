package topk

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/internal/paged"
)

const (
	entryLen  = 16
	numberLen = 4
	// hashLen is large enough to make collisions infeasible, so a lookup need not read the item.
	hashLen = 20

	hashPrefix = paged.ExtraPrefix + "h"
	itemPrefix = paged.ExtraPrefix + "i"
)

// entry is an element of the heap. It is unused if number is 0.
type entry struct{ count, number, fingerprint, length uint32 }

func decodeEntry(p []byte) entry {
	le := binary.LittleEndian
	return entry{le.Uint32(p), le.Uint32(p[4:]), le.Uint32(p[8:]), le.Uint32(p[12:])}
}

func hashKey(item []byte) []byte {
	sum := sha256.Sum256(item)
	return append([]byte(hashPrefix), sum[:hashLen]...)
}

func itemKey(number uint32) []byte { return binary.BigEndian.AppendUint32([]byte(itemPrefix), number) }

func (s *Sketch) entry(position uint64) entry {
	var p [entryLen]byte
	s.array.Read(heapLayer, position*entryLen, p[:])
	return decodeEntry(p[:])
}

func (s *Sketch) setEntry(position uint64, e entry) {
	for i, n := range [...]uint32{e.count, e.number, e.fingerprint, e.length} {
		s.array.SetUint32(heapLayer, position*entryLen+uint64(4*i), n)
	}
	if e.number == 0 {
		return
	}
	// The page is not rewritten for an entry that stays in place.
	if at := uint64(e.number-1) * positionLen; s.array.Uint32(positionLayer, at) != uint32(position+1) {
		s.array.SetUint32(positionLayer, at, uint32(position+1))
	}
}

// eachEntry calls fn for the used entries, in the order of their positions. fn must not access s.
func (s *Sketch) eachEntry(fn func(position uint64, e entry) bool) error {
	return s.array.Scan(heapLayer, 0, s.array.Size(heapLayer), func(offset uint64, p []byte) bool {
		for position := offset / entryLen; len(p) > 0; position, p = position+1, p[entryLen:] {
			if e := decodeEntry(p); e.number != 0 && !fn(position, e) {
				return false
			}
		}
		return true
	})
}

// entries returns the used entries, in the order of their positions.
func (s *Sketch) entries() ([]entry, error) {
	if err := s.txn.Charge(int(s.items) * entryLen); err != nil {
		return nil, err
	}
	entries := make([]entry, 0, s.items)
	err := s.eachEntry(func(_ uint64, e entry) bool {
		entries = append(entries, e)
		return true
	})
	return entries, err
}

// lookup returns the number of the item with the given hash key, or 0 if it is not tracked.
func (s *Sketch) lookup(hash []byte) (uint32, error) {
	p, found, err := s.txn.GetSub(s.slot, s.id, hash)
	if !found || err != nil {
		return 0, err
	}
	if len(p) != numberLen {
		return 0, errCorrupt
	}
	return binary.BigEndian.Uint32(p), nil
}

// withItem calls fn with an item. An iteration, unlike a lookup, retains no memory in the
// transaction.
func (s *Sketch) withItem(number uint32, fn func(item []byte)) error {
	missing := errCorrupt
	r := engine.SubRange{From: itemKey(number), To: itemKey(number + 1)}
	err := s.txn.WalkSub(s.slot, s.id, r, false, func(_, item []byte) bool {
		missing = nil
		fn(item)
		return true
	})
	return cmp.Or(err, missing)
}

// putItem stores an item under a number that is not in use.
func (s *Sketch) putItem(number uint32, hash, item []byte) error {
	sub := itemKey(number)
	s.array.AddBytes(storedBytes(hash, item))
	s.longest = max(s.longest, uint32(len(item)))
	if err := s.txn.PutSub(s.slot, s.id, hash, sub[len(itemPrefix):]); err != nil {
		return err
	}
	return s.txn.PutSub(s.slot, s.id, sub, item)
}

// storedBytes returns the contribution of an item's two sub-keys to Header.Bytes.
func storedBytes(hash, item []byte) int64 {
	var sub [len(itemPrefix) + numberLen]byte
	return int64(keys.SubBytes(hash, sub[:numberLen]) + keys.SubBytes(sub[:], item))
}

// expel removes an item from the top k and passes it to fn. The caller must reuse the item's number
// with putItem.
func (s *Sketch) expel(number uint32, fn func(expelled []byte, ok bool)) error {
	item, found, err := s.txn.GetSub(s.slot, s.id, itemKey(number))
	if !found || err != nil {
		return cmp.Or(err, errCorrupt)
	}
	fn(item, true)
	hash := hashKey(item)
	s.array.AddBytes(-storedBytes(hash, item))
	return s.txn.DeleteSub(s.slot, s.id, hash)
}

// offer updates the heap with the new estimate for an item, and calls fn once; see Add.
func (s *Sketch) offer(item []byte, fingerprint, count uint32, fn func(expelled []byte, ok bool)) error {
	root := s.entry(0)
	if count < root.count {
		fn(nil, false)
		return nil
	}
	hash := hashKey(item)
	number, err := s.lookup(hash)
	if err != nil {
		return err
	}
	e := entry{count, number, fingerprint, uint32(len(item))}
	switch {
	case number != 0:
		position := uint64(s.array.Uint32(positionLayer, uint64(number-1)*positionLen) - 1)
		if position >= s.params.K {
			return cmp.Or(s.array.Err(), errCorrupt)
		}
		s.replaceAndSift(position, e)
		fn(nil, false)
		return nil
	case root.number == 0:
		s.items++
		e.number = s.items
		fn(nil, false)
	default:
		e.number = root.number
		if err := s.expel(root.number, fn); err != nil {
			return err
		}
	}
	s.replaceAndSift(0, e)
	return s.putItem(e.number, hash, item)
}

// replaceAndSift replaces the entry at a position with e, and restores the order of the heap.
//
// Ties decide which item is expelled next, so they are resolved as Redis resolves them: e passes an
// equal child on the first step only, and the left of two equal children is preferred.
func (s *Sketch) replaceAndSift(start uint64, e entry) {
	position := start
	for position > 0 { // a count falls if the item's buckets have decayed
		parent := s.entry((position - 1) / 2)
		if parent.count <= e.count {
			break
		}
		s.setEntry(position, parent)
		position = (position - 1) / 2
	}
	for position >= start && 2*position+1 < s.params.K {
		at := 2*position + 1
		child := s.entry(at)
		if at+1 < s.params.K {
			if right := s.entry(at + 1); right.count < child.count {
				at, child = at+1, right
			}
		}
		if child.count > e.count || child.count == e.count && position != start {
			break
		}
		s.setEntry(position, child)
		position = at
	}
	s.setEntry(position, e)
}

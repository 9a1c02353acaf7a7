package json

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"slices"
)

// fewMembers is the number of members up to which comparing all pairs is cheaper than an index.
const fewMembers = 32

var nameSeed = maphash.MakeSeed()

// nameFilter proves cheaply that the names of a small object are distinct.
type nameFilter struct {
	hashes  [fewMembers]uint32
	seen    uint64 // one bit for each hash, which saves most searches
	n       uint
	suspect bool // the object may have duplicates
}

// nameHash hashes the length and the last eight bytes of the encoded name that occupies the last n
// bytes of out. out must have at least eight bytes. A collision only costs an exact check.
func nameHash(out []byte, n int) uint32 {
	last := binary.LittleEndian.Uint64(out[len(out)-8:]) >> (8 * uint(max(8-n, 0)) % 64)
	return uint32(((last ^ last>>32) + uint64(n)) * 0x9e3779b97f4a7c15 >> 32)
}

func (f *nameFilter) add(hash uint32) {
	bit := uint64(1) << (hash >> 26)
	if f.n >= fewMembers || f.seen&bit != 0 && slices.Contains(f.hashes[:f.n], hash) {
		f.suspect = true
		return
	}
	f.hashes[f.n] = hash
	f.seen |= bit
	f.n++
}

// cutMember splits the items of an object after the first member.
func cutMember(items []byte) (name, rest []byte) {
	var v Value
	name, rest = cutName(items)
	return name, v.decode(rest)
}

// withoutDuplicates returns the count members in items without those that repeat a name, and their
// number. A name keeps its first position and its last value. items must be shorter than 4 GiB.
func withoutDuplicates(items []byte, count int) (unique []byte, n int) {
	order := make([]uint64, 0, count) // the hash of a name, then its member's offset
	for rest := items; len(rest) > 0; {
		offset := len(items) - len(rest)
		var name []byte
		name, rest = cutMember(rest)
		order = append(order, maphash.Bytes(nameSeed, name)<<32|uint64(offset))
	}
	compareNames := func(a, b uint64) int {
		if a>>32 != b>>32 {
			return cmp.Compare(a, b)
		}
		x, _ := cutName(items[uint32(a):])
		y, _ := cutName(items[uint32(b):])
		return bytes.Compare(x, y)
	}
	slices.SortFunc(order, func(a, b uint64) int { return cmp.Or(compareNames(a, b), cmp.Compare(a, b)) })
	kept := order[:0] // for each name, its first offset (high half) and its last
	for i := 0; i < len(order); i++ {
		first := order[i]
		for i+1 < len(order) && compareNames(first, order[i+1]) == 0 {
			i++
		}
		kept = append(kept, first<<32|uint64(uint32(order[i])))
	}
	if len(kept) == count {
		return items, count
	}
	slices.Sort(kept)
	for _, offsets := range kept {
		member := items[uint32(offsets):]
		_, rest := cutMember(member)
		unique = append(unique, member[:len(member)-len(rest)]...)
	}
	return unique, len(kept)
}

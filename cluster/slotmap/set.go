package slotmap

import (
	"math/bits"
	"strconv"
	"strings"
)

// Range is the slots from First to Last, inclusive.
type Range struct{ First, Last uint16 }

// Len returns the number of slots in the range.
func (r Range) Len() int { return int(r.Last) - int(r.First) + 1 }

// String returns "n" or "a-b", as in CLUSTER NODES.
func (r Range) String() string {
	if r.First == r.Last {
		return strconv.Itoa(int(r.First))
	}
	return strconv.Itoa(int(r.First)) + "-" + strconv.Itoa(int(r.Last))
}

// ParseRange parses the format produced by String.
func ParseRange(s string) (Range, bool) {
	first, last, pair := strings.Cut(s, "-")
	if !pair {
		last = first
	}
	a, errA := strconv.ParseUint(first, 10, 16)
	b, errB := strconv.ParseUint(last, 10, 16)
	if errA != nil || errB != nil || a > b || b >= Slots {
		return Range{}, false
	}
	return Range{uint16(a), uint16(b)}, true
}

// Set is a set of slots; the zero value is empty.
type Set [Slots / 64]uint64

// Has reports whether the slot is in the set.
func (s *Set) Has(slot uint16) bool { return s[slot/64]&(1<<(slot%64)) != 0 }

// Add adds the slot to the set.
func (s *Set) Add(slot uint16) { s[slot/64] |= 1 << (slot % 64) }

// Del removes the slot from the set.
func (s *Set) Del(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// AddRange adds the slots of r to the set.
func (s *Set) AddRange(r Range) {
	for slot := int(r.First); slot <= int(r.Last); slot = slot&^63 + 64 {
		n := min(int(r.Last)-slot+1, 64)
		s[slot/64] |= (1<<n - 1) << (slot % 64)
	}
}

// Len returns the number of slots in the set.
func (s *Set) Len() int {
	n := 0
	for _, w := range s {
		n += bits.OnesCount64(w)
	}
	return n
}

// Ranges returns the set as the minimal list of ascending ranges.
func (s *Set) Ranges() []Range {
	var out []Range
	for first := s.skip(0, 0); first < Slots; {
		end := s.skip(first, ^uint64(0))
		out = append(out, Range{uint16(first), uint16(end - 1)})
		first = s.skip(end, 0)
	}
	return out
}

// skip returns the first slot at or after the given one whose bit differs from fill's, or Slots.
func (s *Set) skip(slot int, fill uint64) int {
	for ; slot < Slots; slot = slot&^63 + 64 {
		if w := (s[slot/64] ^ fill) >> (slot % 64); w != 0 {
			return slot + bits.TrailingZeros64(w)
		}
	}
	return Slots
}

// SetOf returns the union of the ranges.
func SetOf(ranges []Range) *Set {
	s := new(Set)
	for _, r := range ranges {
		s.AddRange(r)
	}
	return s
}

// Intersect returns the slots that are in both sets.
func Intersect(a, b *Set) *Set {
	out := *a
	for i := range out {
		out[i] &= b[i]
	}
	return &out
}

// Without returns the slots of a that are not in b.
func Without(a, b *Set) *Set {
	out := *a
	for i := range out {
		out[i] &^= b[i]
	}
	return &out
}

// Union returns the slots that are in either set.
func Union(a, b *Set) *Set {
	out := *a
	for i := range out {
		out[i] |= b[i]
	}
	return &out
}

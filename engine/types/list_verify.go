package types

import (
	"encoding/binary"
	"fmt"

	"github.com/cairndb/cairn/engine"
)

// verifyList checks a packed list, or returns a verifier for the sub-keys of a spread one.
func verifyList(rec engine.Record) (engine.Verifier, error) {
	if rec.ID == 0 {
		_, err := unpackList(rec.Value)
		return nil, err
	}
	v := &listVerifier{count: int64(rec.Count), index: map[indexKey]int64{}}
	if err := v.decode(rec.Value, rec.Count); err != nil {
		return nil, err
	}
	for level := range v.sums {
		v.groups[level] = groupOf(uint8(level), v.head)
	}
	return v, nil
}

// listVerifier checks the elements of a list against its state and its index. Index entries sort
// before the elements.
type listVerifier struct {
	listState
	count          int64
	last           uint64
	span           listSpan
	index          map[indexKey]int64 // entries whose groups have not been checked yet
	seenIndexBytes uint64
	sums           [indexLevels]int64  // sum of each level's entries
	groups         [indexLevels]uint64 // current group at each level
	in             [indexLevels]int64  // elements seen so far in each current group
}

func (v *listVerifier) Sub(sub, value []byte) error {
	switch len(sub) {
	case positionLen:
		return v.element(binary.BigEndian.Uint64(sub), value)
	case 1 + positionLen:
		return v.entry(indexKey{sub[0], binary.BigEndian.Uint64(sub[1:])}, value)
	}
	return fmt.Errorf("list has an unknown sub-key of %d bytes", len(sub))
}

func (v *listVerifier) entry(k indexKey, value []byte) error {
	surplus, ok := decodeSurplus(value)
	if !ok || k.level >= indexLevels || groupOf(k.level, k.group) != k.group {
		return errListIndex
	}
	v.index[k] = surplus
	v.sums[k.level] += surplus
	v.seenIndexBytes += entryBytes(surplus)
	return nil
}

func (v *listVerifier) element(at uint64, e []byte) error {
	if v.last == 0 && at != v.head {
		return fmt.Errorf("first element is not at the list's head position")
	}
	v.last = at
	v.span.add(at, e)
	for level := range uint8(indexLevels) {
		if group := groupOf(level, at); group != v.groups[level] {
			if err := v.endGroup(level); err != nil {
				return err
			}
			v.groups[level], v.in[level] = group, 0
		}
		v.in[level]++
	}
	return nil
}

// endGroup checks the element count of the current group against its index entry.
func (v *listVerifier) endGroup(level uint8) error {
	k := indexKey{level, v.groups[level]}
	if got, want := v.index[k], v.in[level]-v.gridPointsIn(k); got != want {
		return fmt.Errorf("index group at level %d has a surplus of %d elements, but its entry records %d", level, want, got)
	}
	delete(v.index, k)
	return nil
}

// gridPointsIn returns the number of a group's grid points that are between head and tail.
func (v *listVerifier) gridPointsIn(k indexKey) int64 {
	return gridPoints(max(k.group, v.head), min(groupLast(k.level, k.group), v.tail))
}

func (v *listVerifier) End() error {
	if v.span.n != v.count || v.last != v.tail {
		return fmt.Errorf("list has %d elements; its record has a count of %d", v.span.n, v.count)
	}
	if v.span.listpack != v.listpack || v.span.irregularities(v.head, v.tail) != v.irregularities || v.seenIndexBytes != v.indexBytes {
		return fmt.Errorf("element totals do not match the list's record")
	}
	for level := range uint8(indexLevels) {
		if err := v.endGroup(level); err != nil {
			return err
		}
		if surplus := v.count - gridPoints(v.head, v.tail); v.sums[level] != surplus {
			return fmt.Errorf("index entries at level %d sum to %d, expected %d", level, v.sums[level], surplus)
		}
	}
	for k, surplus := range v.index { // groups without elements
		if surplus != -v.gridPointsIn(k) {
			return fmt.Errorf("empty index group at level %d has an incorrect surplus of %d", k.level, surplus)
		}
	}
	return nil
}

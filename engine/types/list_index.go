package types

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// The index of an irregular list records the surplus of each part of the list: the number of
// elements minus the number of grid points (multiples of listStep). A missing entry means a surplus
// of 0. The index therefore uses space only where the list is irregular, pushes do not touch it,
// and a regular list has none.
//
//	level(1) group(8, big endian) → surplus(varint), never 0
//
// A group at level 0 spans 256 grid points, and a group at each higher level spans 256 groups of
// the level below. In the groups that contain the head or the tail, only the grid points between
// head and tail count. Groups outside that range have no entry.
const (
	indexLevels = 3
	indexFanOut = 8 // in bits
)

// listIndex buffers changes to the index until they are written.
type listIndex struct{ changes map[indexKey]int64 }

type indexKey struct {
	level uint8
	group uint64 // first position in the group
}

func (k indexKey) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(append(dst, k.level), k.group)
}

func groupMask(level uint8) uint64 { return listStep<<(indexFanOut*(uint(level)+1)) - 1 }

// groupOf and groupLast return the first and last position of the group that contains at.
func groupOf(level uint8, at uint64) uint64   { return at &^ groupMask(level) }
func groupLast(level uint8, at uint64) uint64 { return at | groupMask(level) }

func (l *List) addSurplus(level uint8, group uint64, n int64) {
	if n == 0 {
		return
	}
	if l.index.changes == nil {
		l.index.changes = map[indexKey]int64{}
	}
	l.index.changes[indexKey{level, group}] += n
}

// inserted and removed record the insertion or removal of an element between head and tail.
func (l *List) inserted(at uint64) { l.recordChange(at, 1) }
func (l *List) removed(at uint64)  { l.recordChange(at, -1) }

func (l *List) recordChange(at uint64, n int64) {
	if (at%listStep == 0) == (n > 0) {
		l.irregularities--
	} else {
		l.irregularities++
	}
	for level := range uint8(indexLevels) {
		l.addSurplus(level, groupOf(level, at), n)
	}
}

// moveEnd updates the index before n elements are removed from an end, leaving the element at
// position to as the new end. n is 0 if the index already reflects their removal.
func (l *List) moveEnd(end End, to uint64, n int64) error {
	if end == Left {
		return l.moveHead(to, n)
	}
	return l.moveTail(to, n)
}

func (l *List) moveHead(to uint64, n int64) error {
	// removed counts the removed elements that are in the new head's group.
	removed := int64(0)
	for level := range uint8(indexLevels) {
		group := groupOf(level, to)
		if groupOf(level, l.head) == group {
			l.addSurplus(level, group, gridPoints(l.head, to-1)-n)
			continue
		}
		if n > 1 { // a single element is in the old head's group
			first, _ := childGroupRange(level, to)
			more, err := l.countIn(level, group, first-1)
			if err != nil {
				return err
			}
			removed += more
		}
		l.addSurplus(level, group, gridPoints(group, to-1)-removed)
	}
	for level := range uint8(indexLevels) {
		if err := l.clearIndex(level, groupOf(level, l.head), groupOf(level, to)-1); err != nil {
			return err
		}
	}
	return nil
}

// moveTail mirrors moveHead.
func (l *List) moveTail(to uint64, n int64) error {
	removed := int64(0)
	for level := range uint8(indexLevels) {
		group, end := groupOf(level, to), groupLast(level, to)
		if groupOf(level, l.tail) == group {
			l.addSurplus(level, group, gridPoints(to+1, l.tail)-n)
			continue
		}
		if n > 1 {
			_, last := childGroupRange(level, to)
			more, err := l.countIn(level, last+1, end)
			if err != nil {
				return err
			}
			removed += more
		}
		l.addSurplus(level, group, gridPoints(to+1, end)-removed)
	}
	for level := range uint8(indexLevels) {
		if err := l.clearIndex(level, groupLast(level, to)+1, l.tail); err != nil {
			return err
		}
	}
	return nil
}

// childGroupRange returns the first and last position of the group at level-1 that contains at. At
// level 0, both are at.
func childGroupRange(level uint8, at uint64) (first, last uint64) {
	if level == 0 {
		return at, at
	}
	return groupOf(level-1, at), groupLast(level-1, at)
}

// countIn counts the elements in [from, last]. The range must consist of complete groups of the
// level below.
func (l *List) countIn(level uint8, from, last uint64) (n int64, err error) {
	if level == 0 {
		err = l.walkPositions(from, last, func(uint64) bool {
			n++
			return true
		})
		return n, err
	}
	n = gridPoints(from, last)
	err = l.eachSurplus(level-1, from, last, func(_ uint64, surplus int64) bool {
		n += surplus
		return true
	})
	return n, err
}

// clearIndex deletes a level's entries in [from, last].
func (l *List) clearIndex(level uint8, from, last uint64) error {
	if from > last {
		return nil
	}
	for k := range l.index.changes {
		if k.level == level && k.group >= from && k.group <= last {
			delete(l.index.changes, k)
		}
	}
	var old []indexKey
	err := l.eachSurplus(level, from, last, func(group uint64, surplus int64) bool {
		old = append(old, indexKey{level, group})
		l.countEntry(surplus, -1)
		return true
	})
	if err != nil {
		return err
	}
	if _, err := relocateFor(l.txn, l.key.Slot, &l.rec, deletesOf(int64(len(old)), 1+positionLen)); err != nil {
		return err
	}
	for _, k := range old {
		// Delete individually: writeIndex uses GetSub, which may not observe range deletions.
		if err := l.txn.DeleteSub(l.key.Slot, l.rec.ID, k.append(nil)); err != nil {
			return err
		}
	}
	return nil
}

// countEntry adds the size of an entry, multiplied by times, to the size of the index.
func (l *List) countEntry(surplus, times int64) {
	size := uint64(times) * entryBytes(surplus)
	l.indexBytes += size
	l.rec.Bytes += size
}

// entryBytes returns the bytes that an entry contributes to Header.Bytes.
func entryBytes(surplus int64) uint64 {
	var sub [1 + positionLen]byte
	var value [binary.MaxVarintLen64]byte
	return keys.SubBytes(sub[:], value[:binary.PutVarint(value[:], surplus)])
}

var errListIndex = errors.New("types: malformed list index entry")

// eachSurplus calls fn for each of a level's entries in [from, last] until fn returns false.
func (l *List) eachSurplus(level uint8, from, last uint64, fn func(group uint64, surplus int64) bool) error {
	if from > last {
		return nil
	}
	bad := false
	r := engine.SubRange{From: indexKey{level, from}.append(nil), To: indexKey{level, last + 1}.append(nil)}
	err := l.txn.WalkSub(l.key.Slot, l.rec.ID, r, false, func(sub, value []byte) bool {
		surplus, ok := decodeSurplus(value)
		if bad = !ok || len(sub) != 1+positionLen; bad {
			return false
		}
		group := binary.BigEndian.Uint64(sub[1:])
		if bad = groupOf(level, group) != group; bad {
			return false
		}
		return fn(group, surplus)
	})
	if err == nil && bad {
		err = l.corrupt(errListIndex)
	}
	return err
}

func decodeSurplus(value []byte) (int64, bool) {
	n, used := binary.Varint(value)
	return n, used == len(value) && used > 0 && n != 0 && n > -math.MaxInt32 && n < math.MaxInt32
}

// writeIndex writes the buffered changes to the index.
func (l *List) writeIndex() error {
	if len(l.index.changes) == 0 {
		return nil
	}
	changed := make([]indexKey, 0, len(l.index.changes))
	for k, n := range l.index.changes {
		if n != 0 {
			changed = append(changed, k)
		}
	}
	slices.SortFunc(changed, indexKey.compare)
	for _, k := range changed {
		if err := l.writeSurplus(k, l.index.changes[k]); err != nil {
			return err
		}
	}
	clear(l.index.changes)
	return nil
}

func (k indexKey) compare(other indexKey) int {
	return cmp.Or(cmp.Compare(k.level, other.level), cmp.Compare(k.group, other.group))
}

func (l *List) writeSurplus(k indexKey, change int64) error {
	sub := k.append(nil)
	value, found, err := l.txn.GetSub(l.key.Slot, l.rec.ID, sub)
	if err != nil {
		return err
	}
	if found {
		old, ok := decodeSurplus(value)
		if !ok {
			return l.corrupt(errListIndex)
		}
		l.countEntry(old, -1)
		change += old
	}
	if change == 0 {
		return l.txn.DeleteSub(l.key.Slot, l.rec.ID, sub)
	}
	l.countEntry(change, 1)
	return l.txn.PutSub(l.key.Slot, l.rec.ID, sub, binary.AppendVarint(nil, change))
}

// seek uses the index to find the position of element i.
func (l *List) seek(i int64) (uint64, error) {
	from, last := l.head, l.tail
	for level := indexLevels - 1; level >= 0; level-- {
		var err error
		if from, last, i, err = l.findIndexGroup(uint8(level), from, last, i); err != nil {
			return 0, err
		}
	}
	return l.skip(i, from, last)
}

// findIndexGroup finds the group at the given level that contains element i of the range [from,
// last]. It returns the group's intersection with the range, and the element's index within it.
func (l *List) findIndexGroup(level uint8, from, last uint64, i int64) (first, end uint64, in int64, err error) {
	next, found := from, false // elements before next have been counted
	err = l.eachSurplus(level, groupOf(level, from), last, func(group uint64, surplus int64) bool {
		first, end = max(group, from), min(groupLast(level, group), last)
		before := gridPoints(next, first-1)
		if i < before {
			return false
		}
		i -= before
		next = first
		n := gridPoints(first, end) + surplus
		if found = i < n; found {
			return false
		}
		i -= n
		next = end + 1
		return true
	})
	if err != nil || found {
		return first, end, i, err
	}
	// There is no surplus here, so grid point i is in the element's group.
	if i < 0 || i >= gridPoints(next, last) {
		return 0, 0, 0, l.corrupt(errListMissing)
	}
	at := (next+listStep-1)&^(listStep-1) + uint64(i)*listStep
	first, end = max(groupOf(level, at), next), min(groupLast(level, at), last)
	return first, end, i - gridPoints(next, first-1), nil
}

package types

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A large batch of additions is sorted by hash and merged with the existing members. If it adds or
// updates a large fraction of the set, the entire set is rewritten under a new ID, in sub-key
// order. That is cheaper than deleting and inserting each sort key.

// ZAddAllResult is the result of ZSet.AddAll.
type ZAddAllResult struct {
	New   int64      // elements that were added
	Moved int64      // elements whose score changed
	Last  ZAddResult // result for the last element
}

func (a *ZAddAllResult) record(done ZAddResult) {
	if done.New {
		a.New++
	}
	if done.Moved {
		a.Moved++
	}
}

// AddAll calls Add for each element in order and saves the set. elements must not be empty.
func (z *ZSet) AddAll(elements []Scored, flags ZAddFlags) (done ZAddAllResult, err error) {
	n := len(elements)
	if n > z.txn.Packing().ZSetEntries && flags&ZIncrement == 0 && (z.spread() || !z.found) && isLargeFraction(int64(n), z.Len()) {
		return z.addMany(elements, flags)
	}
	if !z.found && flags&ZIfPresent != 0 {
		return done, nil
	}
	if err := z.Expect(n, elements[0].Member); err != nil {
		return done, err
	}
	z.preload(n, func(i int) []byte { return elements[i].Member })
	for _, e := range elements {
		added, err := z.Add(e.Member, e.Score, flags)
		if err != nil {
			return done, err
		}
		done.record(added)
		done.Last = added
	}
	return done, z.Save()
}

// rescored is an element of the set after a batch of additions.
type rescored struct {
	Scored          // with the new score
	before  float64 // previous score, if existed is true
	existed bool
	same    bool // the element is unchanged
}

// addMany implements AddAll for a spread or missing set, given more elements than fit in a Redis
// listpack.
func (z *ZSet) addMany(elements []Scored, flags ZAddFlags) (done ZAddAllResult, err error) {
	all, err := z.merge(elements, flags, &done)
	changes := int(done.New + done.Moved)
	if err != nil || len(all) == 0 {
		return done, err
	}
	if isLargeFraction(int64(changes), z.Len()) {
		return done, z.rewriteAll(all)
	}
	if z.listpack() {
		z.markSkiplist()
	}
	z.txn.Reserve(3 * changes)
	for i := range all {
		switch e := &all[i]; {
		case e.same:
		case e.existed:
			err = z.move(e.Member, e.before, e.Score)
		default:
			err = z.insert(e.Member, e.Score)
		}
		if err != nil {
			return done, err
		}
	}
	return done, z.Save()
}

// merge returns all elements of the resulting set, in hash order.
func (z *ZSet) merge(elements []Scored, flags ZAddFlags, done *ZAddAllResult) (all []rescored, err error) {
	all = make([]rescored, 0, max(len(elements), int(z.Len())))
	var arena []byte // holds the members that are not in elements
	old := readMembers(z, readerBatch)
	there, err := old.next()
	keep := func() {
		member := old.sub[setHashLen:]
		if cap(arena)-len(arena) < len(member) {
			arena = make([]byte, 0, max(len(member), 1<<16))
		}
		arena = append(arena, member...)
		all = append(all, rescored{Scored{arena[len(arena)-len(member):], old.score}, old.score, true, true})
		there, err = old.next()
	}
	var sub []byte
	order := hashOrder(len(elements), func(i uint32) []byte { return elements[i].Member })
	for len(order) > 0 && err == nil {
		first := elements[uint32(order[0])].Member
		sub = appendSetSub(sub[:0], first)
		for there && err == nil && bytes.Compare(old.sub, sub) < 0 {
			keep()
		}
		e := rescored{Member: first}
		if there && bytes.Equal(old.sub, sub) {
			e.Score, e.before, e.existed = old.score, old.score, true
			there, err = old.next()
		}
		e.same = true
		has := e.existed
		for len(order) > 0 && bytes.Equal(elements[uint32(order[0])].Member, first) {
			added, _ := flags.apply(elements[uint32(order[0])].Score, e.Score, has)
			if added.New || added.Moved {
				e.Score, e.same, has = added.Score, false, true
			}
			done.record(added)
			if int(uint32(order[0])) == len(elements)-1 {
				done.Last = added
			}
			order = order[1:]
		}
		if has {
			all = append(all, e)
		}
	}
	for there && err == nil {
		keep()
	}
	return all, err
}

// rewriteAll writes the elements, which must be in hash order, under a new ID and saves the set.
// The old ID is reclaimed in the background.
func (z *ZSet) rewriteAll(all []rescored) error {
	z.rec.Value, z.order = nil, nil
	if err := z.spreadAs(0); err != nil {
		return err
	}
	z.found, z.rec.Type = true, keys.TypeZSet
	bulk, err := z.txn.Bulk(z.key.Slot, z.rec.ID)
	if err != nil {
		return err
	}
	defer bulk.Close()
	for i := range all {
		sub := z.memberKey(all[i].Member)
		z.rec.Bytes += uint64(subSize(sub, nil) + scoreLen)
		if err := bulk.Put(sub, appendScore(z.score[:0], all[i].Score)); err != nil {
			return err
		}
	}
	z.rec.Count = uint64(len(all))
	if err := z.putSortKeys(&bulk, all); err != nil {
		return err
	}
	if err := bulk.End(); err != nil {
		return err
	}
	z.markClean()
	return z.saveSpread()
}

// putSortKeys writes the sort keys of all elements.
func (z *ZSet) putSortKeys(bulk *engine.Bulk, all []rescored) error {
	type ranked struct {
		score uint64
		at    int32
	}
	order := make([]ranked, len(all))
	for i := range all {
		order[i] = ranked{orderedScore(all[i].Score), int32(i)}
	}
	slices.SortFunc(order, func(a, b ranked) int {
		if a.score != b.score {
			return cmp.Compare(a.score, b.score)
		}
		return bytes.Compare(all[a.at].Member, all[b.at].Member)
	})
	for i, r := range order {
		e := &all[r.at]
		z.scoreKey = appendScoreSubKey(z.scoreKey[:0], e.Score, e.Member)
		value := sortKeyValue(e.Score)
		z.rec.Bytes += uint64(subSize(z.scoreKey, value))
		if i == 0 || i == len(order)-1 {
			z.ends.insert(z.scoreKey[1:], len(value) == 0)
		}
		if err := bulk.Put(z.scoreKey, value); err != nil {
			return err
		}
	}
	return nil
}

package types

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// InterSets calls emit for the members that all sets have, until it returns false. It walks the
// smallest.
func InterSets(sets []Set, emit func(member []byte) bool) error {
	ordered := setsBySize(sets)
	if ordered[0].Len() == 0 {
		return nil
	}
	return unlessEnough(eachIn(ordered[0], withoutKey(ordered[1:], ordered[0]), true, func(member []byte, _ []float64) error {
		if !emit(member) {
			return errEnough
		}
		return nil
	}))
}

// setsBySize returns the sets, the smallest first; those of one size keep their order.
func setsBySize(sets []Set) []*Set {
	ordered := make([]*Set, len(sets))
	for i := range sets {
		ordered[i] = &sets[i]
	}
	slices.SortStableFunc(ordered, func(a, b *Set) int { return cmp.Compare(a.Card(), b.Card()) })
	return ordered
}

// withoutKey returns those of the sets that lie at another key.
func withoutKey(sets []*Set, s *Set) []*Set {
	return slices.DeleteFunc(sets, func(o *Set) bool { return o.sameKey(s) })
}

// InterStore makes what all sets have in common the set at k, and returns how many members these
// are.
func InterStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if anyExpires(sets) {
		return storeTimed(t, k, sets, interUntil)
	}
	smallest := setsBySize(sets)[0]
	dst := newSet(t, k, setInts)
	dst.loose = !(smallest.form == setInts)
	var list [][]byte // a list keeps its order unless all of it becomes integers
	onlyInts := true
	gather := !smallest.spread() && smallest.form == setList
	var err error
	inter := InterSets(sets, func(member []byte) bool {
		if !gather {
			err = dst.insert(member)
			return err == nil
		}
		_, isInt := ParseInt(member)
		onlyInts = onlyInts && isInt
		list = append(list, bytes.Clone(member))
		return true
	})
	if err = errors.Join(inter, err); err != nil {
		return 0, err
	}
	if !onlyInts || len(list) > t.Packing().SetInts {
		dst.form = setList
	}
	for _, member := range list {
		if err := dst.insert(member); err != nil {
			return 0, err
		}
	}
	return dst.Len(), dst.Store()
}

// UnionSets calls emit for the members that any of the sets has, each once, until it returns an
// error. It may write.
func UnionSets(sets []Set, emit func(member []byte) error) error {
	if !slices.ContainsFunc(sets, func(s Set) bool { return s.spread() }) {
		return unionPacked(sets, emit)
	}
	return mergeMembers(unionReaders(sets, func(s *Set) members { return s }), func(member []byte, _ []float64, _ []int) error { return emit(member) })
}

// unionReaders returns a reader of each set that has members, once.
func unionReaders(sets []Set, as func(*Set) members) (merged []*memberReader) {
	seen := make(map[string]bool) // there may be many sets, most of them absent
	for i := range sets {
		s := &sets[i]
		if s.Len() > 0 && !seen[string(s.key.Name)] {
			seen[string(s.key.Name)] = true
			merged = append(merged, readMembers(as(s), shareOf(len(sets))))
		}
	}
	return merged
}

// UnionCard counts the members that any of the sets has, up to limit if that is not 0. It may
// write.
func UnionCard(sets []Set, limit int64) (n int64, err error) {
	err = UnionSets(sets, func([]byte) error {
		if n++; n == limit {
			return errEnough
		}
		return nil
	})
	return n, unlessEnough(err)
}

// unionPacked keeps the order of the sets, as Redis does when it stores a small union; integers
// alone are sorted.
func unionPacked(sets []Set, emit func(member []byte) error) error {
	seen := make(map[string]struct{})
	var members [][]byte
	onlyInts := true
	for i := range sets {
		s := &sets[i]
		onlyInts = onlyInts && (s.form == setInts || !s.Exists())
		s.packed.each(func(member []byte) bool {
			if _, ok := seen[string(member)]; !ok {
				member = bytes.Clone(member)
				seen[string(member)] = struct{}{}
				members = append(members, member)
			}
			return true
		})
	}
	if onlyInts {
		slices.SortFunc(members, compareInts)
	}
	for _, member := range members {
		if err := emit(member); err != nil {
			return err
		}
	}
	return nil
}

// compareInts orders members that are integers.
func compareInts(a, b []byte) int {
	x, _ := ParseInt(a)
	y, _ := ParseInt(b)
	return cmp.Compare(x, y)
}

// UnionStore makes the members of all sets the set at k, and returns how many they are.
func UnionStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if anyExpires(sets) {
		return storeTimed(t, k, sets, unionUntil)
	}
	dst := newSet(t, k, setInts)
	if err := UnionSets(sets, dst.insert); err != nil {
		return 0, err
	}
	return dst.Len(), dst.Store()
}

// DiffSets calls emit for the members of the first set that no other one has, until it returns an
// error. It may write.
func DiffSets(sets []Set, emit func(member []byte) error) error {
	others, empty := subtrahends(sets)
	if empty {
		return nil
	}
	return eachIn(&sets[0], others, false, func(member []byte, _ []float64) error { return emit(member) })
}

// subtrahends are the sets whose members the first one loses, the likeliest to have one first.
// empty is true if it loses all.
func subtrahends(sets []Set) (others []*Set, empty bool) {
	for i := range sets[1:] {
		o := &sets[1+i]
		if o.sameKey(&sets[0]) {
			return nil, true
		}
		if o.Len() > 0 {
			others = append(others, o)
		}
	}
	slices.SortStableFunc(others, func(a, b *Set) int { return cmp.Compare(b.Len(), a.Len()) })
	return others, false
}

// DiffCard counts the members of the first set that no other one has, up to a limit if it is not 0.
func DiffCard(sets []Set, limit int64) (n int64, err error) {
	err = DiffSets(sets, func([]byte) error {
		if n++; n == limit {
			return errEnough
		}
		return nil
	})
	return n, unlessEnough(err)
}

// DiffStore makes the members of the first set that no other one has the set at k, and returns how
// many they are.
func DiffStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if sets[0].expires() {
		return storeTimed(t, k, sets, diffUntil)
	}
	dst := newSet(t, k, setInts)
	if copiesFirst(sets) {
		var err error
		if dst.form, err = sets[0].copyForm(); err != nil {
			return 0, err
		}
	}
	if err := DiffSets(sets, dst.insert); err != nil {
		return 0, err
	}
	return dst.Len(), dst.Store()
}

// copiesFirst reports whether Redis would copy the first set and remove the others' members: the
// result has the copy's form then.
func copiesFirst(sets []Set) bool {
	test, remove := int64(0), int64(0)
	for i := range sets {
		if i > 0 && sets[i].sameKey(&sets[0]) {
			return false
		}
		if sets[i].Exists() {
			test += sets[0].Len()
			remove += sets[i].Len()
		}
	}
	return sets[0].Exists() && test/2 > remove
}

// copyForm is the form of a new set that the members were added to one by one.
func (s *Set) copyForm() (form setForm, err error) {
	p := s.txn.Packing()
	form = setInts
	n, longest := int64(0), 0
	err = s.Each(func(member []byte) bool {
		_, isInt := ParseInt(member)
		form = form.grown(p, n, member, isInt, longest, false)
		n, longest = n+1, max(longest, len(member))
		return form != setTable
	})
	return form, err
}

// Move moves a member with its expiry from one set to another, and reports whether the first had
// it.
func (s *Set) Move(to *Set, member []byte) (bool, error) {
	at, found, err := s.ExpireAt(member)
	if !found || err != nil || s.sameKey(to) {
		return found, err
	}
	if _, err := s.Remove([][]byte{member}); err != nil {
		return false, err
	}
	_, err = to.AddUntil([][]byte{member}, at, false)
	return true, err
}

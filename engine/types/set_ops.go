package types

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// InterSets calls emit for each member of the intersection of sets, until emit returns false. It
// iterates over the smallest set.
func InterSets(sets []Set, emit func(member []byte) bool) error {
	ordered := setsBySize(sets)
	if ordered[0].Len() == 0 {
		return nil
	}
	return ignoreStop(filterMembers(ordered[0], withoutKey(ordered[1:], ordered[0]), true, func(member []byte, _ []float64) error {
		if !emit(member) {
			return errStopIteration
		}
		return nil
	}))
}

// setsBySize returns the sets stably sorted by ascending size.
func setsBySize(sets []Set) []*Set {
	ordered := make([]*Set, len(sets))
	for i := range sets {
		ordered[i] = &sets[i]
	}
	slices.SortStableFunc(ordered, func(a, b *Set) int { return cmp.Compare(a.Card(), b.Card()) })
	return ordered
}

// withoutKey removes the sets that have the same key as s.
func withoutKey(sets []*Set, s *Set) []*Set {
	return slices.DeleteFunc(sets, func(o *Set) bool { return o.sameKey(s) })
}

// InterStore stores the intersection of sets at k and returns its size.
func InterStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if anyExpires(sets) {
		return storeTimed(t, k, sets, interWithExpiry)
	}
	smallest := setsBySize(sets)[0]
	dst := newSet(t, k, setInts)
	dst.intsMayBecomeList = !(smallest.form == setInts)
	var list [][]byte // preserves listpack order, unless all members are integers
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

// UnionSets calls emit once for each member of the union of sets, until emit returns an error. emit
// may write.
func UnionSets(sets []Set, emit func(member []byte) error) error {
	if !slices.ContainsFunc(sets, func(s Set) bool { return s.spread() }) {
		return unionPacked(sets, emit)
	}
	return mergeMembers(unionReaders(sets, func(s *Set) members { return s }), func(member []byte, _ []float64, _ []int) error { return emit(member) })
}

// unionReaders returns a reader for each distinct non-empty set.
func unionReaders(sets []Set, as func(*Set) members) (merged []*memberReader) {
	seen := make(map[string]bool) // there may be many sets, most of them missing
	for i := range sets {
		s := &sets[i]
		if s.Len() > 0 && !seen[string(s.key.Name)] {
			seen[string(s.key.Name)] = true
			merged = append(merged, readMembers(as(s), readerBudget(len(sets))))
		}
	}
	return merged
}

// UnionCard returns the size of the union of sets, counting up to limit if that is not 0. It may
// write.
func UnionCard(sets []Set, limit int64) (n int64, err error) {
	err = UnionSets(sets, func([]byte) error {
		if n++; n == limit {
			return errStopIteration
		}
		return nil
	})
	return n, ignoreStop(err)
}

// unionPacked implements UnionSets for packed sets. It preserves the order of their members, as
// Redis does when it stores a small union. A union of only integers is sorted.
func unionPacked(sets []Set, emit func(member []byte) error) error {
	seen := make(map[string]struct{})
	var members [][]byte
	onlyInts := true
	for i := range sets {
		s := &sets[i]
		if err := s.txn.Charge(len(s.rec.Value) + int(s.Len())*ElementOverhead); err != nil {
			return err
		}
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

// compareInts compares two integer members numerically.
func compareInts(a, b []byte) int {
	x, _ := ParseInt(a)
	y, _ := ParseInt(b)
	return cmp.Compare(x, y)
}

// UnionStore stores the union of sets at k and returns its size.
func UnionStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if anyExpires(sets) {
		return storeTimed(t, k, sets, unionWithExpiry)
	}
	dst := newSet(t, k, setInts)
	if err := UnionSets(sets, dst.insert); err != nil {
		return 0, err
	}
	return dst.Len(), dst.Store()
}

// DiffSets calls emit for each member of the first set that is in none of the others, until emit
// returns an error. emit may write.
func DiffSets(sets []Set, emit func(member []byte) error) error {
	others, empty := subtrahends(sets)
	if empty {
		return nil
	}
	return filterMembers(&sets[0], others, false, func(member []byte, _ []float64) error { return emit(member) })
}

// subtrahends returns the sets to subtract from the first one, largest first, since that is the
// most likely to contain a member. empty is true if the difference is known to be empty.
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

// DiffCard returns the size of the difference between the first set and the others, counting up to
// limit if that is not 0.
func DiffCard(sets []Set, limit int64) (n int64, err error) {
	err = DiffSets(sets, func([]byte) error {
		if n++; n == limit {
			return errStopIteration
		}
		return nil
	})
	return n, ignoreStop(err)
}

// DiffStore stores the difference between the first set and the others at k, and returns its size.
func DiffStore(t *engine.Txn, k engine.Key, sets []Set) (int64, error) {
	if sets[0].expires() {
		return storeTimed(t, k, sets, diffWithExpiry)
	}
	dst := newSet(t, k, setInts)
	if diffCopiesFirstSet(sets) {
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

// diffCopiesFirstSet reports whether Redis would compute the difference by copying the first set
// and removing the others' members. If so, the result has the form of that copy.
func diffCopiesFirstSet(sets []Set) bool {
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

// copyForm returns the form that a new set would have after adding the members of s one by one.
func (s *Set) copyForm() (form setForm, err error) {
	p := s.txn.Packing()
	form = setInts
	n, longest := int64(0), 0
	err = s.Each(func(member []byte) bool {
		_, isInt := ParseInt(member)
		form = form.afterAdd(p, n, member, isInt, longest, false)
		n, longest = n+1, max(longest, len(member))
		return form != setTable
	})
	return form, err
}

// Move moves a member and its expiry from s to another set, and reports whether s contained it.
func (s *Set) Move(to *Set, member []byte) (bool, error) {
	at, found, err := s.ExpireAt(member)
	if !found || err != nil || s.sameKey(to) {
		return found, err
	}
	if _, err := s.Remove([][]byte{member}); err != nil {
		return false, err
	}
	_, err = to.AddWithExpiry([][]byte{member}, at, false)
	return true, err
}

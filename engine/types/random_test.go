package types

import (
	"bytes"
	"fmt"
	"math"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// takeInHashOrder leaves a spread set as the SPOP of 1.0.0-rc.1 does. Starting at a hash, it removes
// popped members, and moves the next prefetched ones into the meta record.
func (s *Set) takeInHashOrder(from uint32, popped, prefetched int) error {
	var subs [][]byte
	err := s.walk(hashKeyOf(from), func(sub []byte) bool {
		subs = append(subs, bytes.Clone(sub))
		return len(subs) < popped+prefetched
	})
	if err != nil {
		return err
	}
	s.position, s.prefetched = from, nil
	for i, sub := range subs {
		if err := s.deleteSub(sub); err != nil {
			return err
		}
		if i < popped {
			s.rec.Count--
		} else {
			s.prefetched, s.numPrefetched = appendEntry(s.prefetched, sub[setHashLen:]), s.numPrefetched+1
		}
	}
	return s.Store()
}

// A set from which an earlier release has popped has a gap in its hashes, and prefetched members.
func TestDrawsAfterPopsInHashOrder(t *testing.T) {
	t.Parallel()
	const size, draws = 300, 20_000
	s, k := openStore(t), key("k")
	update := func(fn func(set *Set) error) {
		t.Helper()
		err := s.Update(func(tx *engine.Txn) error {
			set, err := OpenSet(tx, k)
			if err == nil {
				err = fn(&set)
			}
			return err
		}, k)
		if err != nil {
			t.Fatal(err)
		}
	}
	add := func(prefix string, n int) {
		var members [][]byte
		for i := range n {
			members = append(members, fmt.Append(nil, prefix, i))
		}
		update(func(set *Set) error { _, err := set.Add(members); return err })
	}
	add("old", 5000)
	update(func(set *Set) error { return set.takeInHashOrder(1, 5000-size/2, 15) })
	add("new", size/2)

	counts := map[string]int{}
	update(func(set *Set) error {
		for range draws {
			member, err := set.Random()
			if err != nil {
				return err
			}
			counts[string(member)]++
		}
		return nil
	})
	chi2, due := 0.0, float64(draws)/size
	for _, n := range counts {
		chi2 += math.Pow(float64(n)-due, 2) / due
	}
	if limit := size + 7*math.Sqrt(2*size); len(counts) != size || chi2 > limit {
		t.Errorf("got %d members and χ² %.0f, want %d and at most %.0f", len(counts), chi2, size, limit)
	}

	for range size / 2 {
		update(func(set *Set) error { return set.Pop(2, func(member []byte) { delete(counts, string(member)) }) })
	}
	if len(counts) > 0 {
		t.Errorf("got no pop of %d members", len(counts))
	}
}

// Draws see the additions and removals of their own transaction, which are not in the tree yet.
func TestDrawsSeeUncommittedWrites(t *testing.T) {
	t.Parallel()
	const size, popped, draws = 700, 100, 60_000
	s, k := openStore(t), key("k")
	counts := map[string]int{}
	for _, prefix := range []string{"committed", "own"} {
		err := s.Update(func(tx *engine.Txn) error {
			set, err := OpenSet(tx, k)
			for i := 0; err == nil && set.Len() < size && (prefix == "own" || i < size-popped); i++ {
				member := fmt.Append(nil, prefix, i)
				counts[string(member)] = 0
				_, err = set.Add([][]byte{member})
			}
			if prefix != "own" {
				return err
			}
			for i := 0; err == nil && i < popped; i++ {
				err = set.Pop(1, func(member []byte) { delete(counts, string(member)) })
			}
			for i := 0; err == nil && i < draws; i++ {
				var member []byte
				member, err = set.Random()
				counts[string(member)]++
			}
			return err
		}, k)
		if err != nil {
			t.Fatal(err)
		}
	}
	const left = size - popped
	chi2, due := 0.0, float64(draws)/left
	for _, n := range counts {
		chi2 += math.Pow(float64(n)-due, 2) / due
	}
	if limit := left + 7*math.Sqrt(2*left); len(counts) != left || chi2 > limit {
		t.Errorf("got %d members and χ² %.0f, want %d and at most %.0f", len(counts), chi2, left, limit)
	}
}

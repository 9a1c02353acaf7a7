package types

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
)

// removal removes a large fraction of the elements of a collection made by fillCollection, or of a
// list with an "x" before each element, and returns the names that it removed.
type removal struct {
	of, op string
	do     func(tx *engine.Txn, k engine.Key, names [][]byte) (gone [][]byte, n int64, err error)
}

// removalArgs returns each name in gone twice, plus one that does not exist.
func removalArgs(gone [][]byte) [][]byte {
	return slices.Concat(gone, gone, [][]byte{[]byte("absent")})
}

func removeList(n int64) func(*engine.Txn, engine.Key, [][]byte) ([][]byte, int64, error) {
	return func(tx *engine.Txn, k engine.Key, names [][]byte) ([][]byte, int64, error) {
		l, err := OpenList(tx, k)
		if err != nil {
			return nil, 0, err
		}
		removed, err := l.Remove(n, []byte("x"))
		return slices.Repeat([][]byte{[]byte("x")}, int(removed)), removed, err
	}
}

var removals = []removal{
	{"list", "all", removeList(0)},
	{"list", "first", removeList(4000)},
	{"list", "last", removeList(-4000)},
	{"set", "named", func(tx *engine.Txn, k engine.Key, names [][]byte) ([][]byte, int64, error) {
		s, err := OpenSet(tx, k)
		if err != nil {
			return nil, 0, err
		}
		n, err := s.Remove(removalArgs(names[:2000]))
		return names[:2000], n, err
	}},
	{"set", "at random", func(tx *engine.Txn, k engine.Key, _ [][]byte) (gone [][]byte, n int64, err error) {
		s, err := OpenSet(tx, k)
		if err != nil {
			return nil, 0, err
		}
		err = s.Pop(2000, func(member []byte) { gone = append(gone, bytes.Clone(member)) })
		return gone, 2000, err
	}},
	{"hash", "named", func(tx *engine.Txn, k engine.Key, names [][]byte) ([][]byte, int64, error) {
		h, err := OpenHash(tx, k)
		if err != nil {
			return nil, 0, err
		}
		n, err := h.DeleteAll(removalArgs(names[:2000]))
		if err == nil {
			err = h.Save()
		}
		return names[:2000], n, err
	}},
	{"zset", "named", func(tx *engine.Txn, k engine.Key, names [][]byte) ([][]byte, int64, error) {
		z, err := OpenZSet(tx, k)
		if err != nil {
			return nil, 0, err
		}
		n, err := z.RemoveAll(removalArgs(names[:2000]))
		return names[:2000], n, err
	}},
}

// prepareRemoval creates the collection, with an expiry, and returns the names of its elements.
func prepareRemoval(t *testing.T, tx *engine.Txn, k engine.Key, of string) (names [][]byte) {
	t.Helper()
	const n = 5000
	if of != "list" {
		fillCollection(t, tx, k, of, n)
	}
	for i := range n {
		switch of {
		case "list":
			names = append(names, []byte("x"), fmt.Appendf(nil, "element:%d", i))
		case "hash":
			names = append(names, fmt.Appendf(nil, "field:%d", i))
		default:
			names = append(names, fmt.Appendf(nil, "element:%d", i))
		}
	}
	var err error
	switch of {
	case "list":
		var l List
		if l, err = OpenList(tx, k); err == nil {
			err = l.Push(Right, names...)
		}
	case "hash": // two expiring fields, of which one is removed
		var h Hash
		if h, err = OpenHash(tx, k); err == nil {
			_, err = h.SetExpiry(names[0], tx.Now()+1e9, Always)
		}
		if err == nil {
			_, err = h.SetExpiry(names[n-1], tx.Now()+1e9, Always)
		}
		if err == nil {
			err = h.Save()
		}
	}
	if err == nil {
		_, err = SetExpiry(tx, k, tx.Now()+1e9, Always)
	}
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// elementNames returns the names of the elements at k, in list order for a list and sorted
// otherwise.
func elementNames(t *testing.T, tx *engine.Txn, k engine.Key, of string) (names [][]byte) {
	t.Helper()
	keep := func(name []byte) bool { names = append(names, bytes.Clone(name)); return true }
	var err error
	switch of {
	case "list":
		var l List
		if l, err = OpenList(tx, k); err == nil {
			err = l.Each(0, l.Len(), false, keep)
		}
	case "set":
		var s Set
		if s, err = OpenSet(tx, k); err == nil {
			err = s.Each(keep)
		}
	case "hash":
		var h Hash
		if h, err = OpenHash(tx, k); err == nil {
			err = h.Each(func(field, _ []byte) bool { return keep(field) })
		}
	case "zset":
		var z ZSet
		if z, err = OpenZSet(tx, k); err == nil {
			err = z.Walk(Span{}, false, 0, -1, func(e Scored) bool { return keep(e.Member) })
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if of != "list" {
		slices.SortFunc(names, bytes.Compare)
	}
	return names
}

// without returns names with one occurrence of each name in gone removed: the first, or the last if
// last is true.
func without(names, gone [][]byte, last bool) (left [][]byte) {
	times := map[string]int{}
	for _, name := range gone {
		times[string(name)]++
	}
	names = slices.Clone(names)
	if last {
		slices.Reverse(names)
		defer func() { slices.Reverse(left) }()
	}
	return slices.DeleteFunc(names, func(name []byte) bool {
		times[string(name)]--
		return times[string(name)] >= 0
	})
}

// TestRemoveLargeFraction checks that removing a large fraction of a collection writes
// incrementally, so that the transaction stays small, and leaves the other elements unchanged.
func TestRemoveLargeFraction(t *testing.T) {
	t.Parallel()
	for _, r := range removals {
		t.Run(r.of+"/"+r.op, func(t *testing.T) {
			t.Parallel()
			s := openStore(t)
			tx, k := s.NewTxn(), key("k")
			tx.WriteInParts(16 << 10)
			t.Cleanup(tx.Discard)
			tx.Lock([]uint16{k.Slot}, true)
			names := prepareRemoval(t, tx, k, r.of)
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			tx.Lock([]uint16{k.Slot}, true)
			gone, n, err := r.do(tx, k, names)
			if err != nil || n != int64(len(gone)) || n < 2000 {
				t.Fatalf("reported %d removals, but %d elements are missing: %v", n, len(gone), err)
			}
			if writes, _ := tx.Size(); writes > 500 {
				t.Errorf("the transaction holds %d writes", writes)
			}
			want := without(names, gone, r.op == "last")
			if r.of != "list" {
				slices.SortFunc(want, bytes.Compare)
			}
			for range 2 { // during and after the transaction
				if !slices.EqualFunc(elementNames(t, tx, k, r.of), want, bytes.Equal) {
					t.Error("the wrong elements remain")
				}
				verifyStored(t, tx, k)
				if err := tx.Commit(); err != nil {
					t.Fatal(err)
				}
				tx.Lock([]uint16{k.Slot}, true)
			}
		})
	}
}

// verifyStored verifies the value at k, which must have an expiry, as a store check would.
func verifyStored(t *testing.T, tx *engine.Txn, k engine.Key) {
	t.Helper()
	rec, subs := storedSubs(t, tx, k)
	v, err := Verify(rec)
	size := uint64(0)
	for i := 0; i < len(subs) && err == nil; i += 2 {
		size += uint64(len(subs[i]) + len(subs[i+1]))
		err = v.Sub(subs[i], subs[i+1])
	}
	if err == nil {
		err = v.End()
	}
	if err != nil || rec.ExpireAt == 0 || rec.Bytes < size {
		t.Errorf("%v; expires at %d, %d bytes of %d", err, rec.ExpireAt, rec.Bytes, size)
	}
}

package array

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

// store is a store with one array.
type store struct {
	*engine.Store
	t      testing.TB
	key    engine.Key
	reopen func() *engine.Store
}

func newStore(t testing.TB) *store {
	s, reopen := typetest.CachedStore(t)
	return &store{s, t, s.Key("array"), reopen}
}

func (s *store) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func edit(fn func(a *Array) error) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		var a Array
		if err := a.Open(t, k); err != nil {
			return err
		}
		if err := fn(&a); err != nil {
			return err
		}
		return a.Save()
	}
}

func (s *store) update(fn func(a *Array) error) {
	s.t.Helper()
	s.must(s.Update(func(t *engine.Txn) error { return edit(fn)(t, s.key) }, s.key))
}

func numbered(n int) (values [][]byte) {
	for i := range n {
		values = append(values, []byte(strconv.Itoa(i)))
	}
	return values
}

func errorOf[T any](_ T, err error) error { return err }

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, map[string]typetest.Write{
		"packed": edit(func(a *Array) error {
			return cmp.Or(errorOf(a.Set(MaxIndex, nil)), errorOf(a.Insert([][]byte{[]byte("2.5"), []byte("not a number")})))
		}),
		"spread": edit(func(a *Array) error { return errorOf(a.Insert(numbered(200))) }),
	})
}

func TestStoredForm(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	expect := func(want string) {
		t.Helper()
		s.must(s.View(func(txn *engine.Txn) (err error) {
			rec, _, err := txn.Get(s.key)
			got := fmt.Sprintf("%d %x", rec.Type, rec.Value)
			if rec.ID != 0 {
				err = txn.ScanSub(s.key.Slot, rec.ID, nil, func(sub, value []byte) bool {
					got += fmt.Sprintf(" %x=%s", sub, value)
					return true
				})
			}
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			return err
		}, s.key))
	}
	s.update(func(a *Array) error { return cmp.Or(errorOf(a.Insert(numbered(1))), errorOf(a.Set(5, []byte("ab")))) })
	expect("10 010602" + "000130" + "04026162")
	s.update(func(a *Array) error {
		return cmp.Or(errorOf(a.SetRun(6, numbered(9000))), errorOf(a.DeleteRange(Range{6, 9004})))
	})
	expect("10 01ae46" + "06ad46" + " 0000000000000000=0 0000000000000005=ab 000000000000232d=8999")
}

// TestRangeDeletionHidesCachedElements checks that elements removed by a range deletion are not
// returned, even though Txn.GetSub can still find them in the cache.
func TestRangeDeletionHidesCachedElements(t *testing.T) {
	t.Parallel()
	const n = maxPointDeletes + 10
	s := newStore(t)
	s.update(func(a *Array) error { return errorOf(a.Insert(numbered(n))) })
	s.Store = s.reopen()
	expect := func(want string) {
		t.Helper()
		var got []string
		s.update(func(a *Array) error {
			for _, index := range []uint64{0, 1, 2, 500, n - 2, n - 1} {
				value, _, err := a.Get(index)
				s.must(err)
				got = append(got, string(value))
			}
			return nil
		})
		if strings.Join(got, ",") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
	expect("0,1,2,500,8200,8201")
	s.update(func(a *Array) error { return errorOf(a.DeleteRange(Range{1, n - 2})) })
	expect("0,,,,,8201")
	s.update(func(a *Array) error { return cmp.Or(errorOf(a.Set(1, []byte("a"))), errorOf(a.Set(500, []byte("b")))) })
	expect("0,a,,b,,8201")
}

// model is the specification of an array.
type model struct {
	values map[uint64]string
	next   uint64
}

func (m *model) indexes() []uint64 { return slices.Sorted(maps.Keys(m.values)) }

func (m *model) length() uint64 {
	if len(m.values) == 0 {
		return 0
	}
	return slices.Max(m.indexes()) + 1
}

func (m *model) in(r Range) []uint64 {
	lo, hi := r.Bounds()
	list := slices.DeleteFunc(m.indexes(), func(i uint64) bool { return i < lo || i > hi })
	if r.Descends() {
		slices.Reverse(list)
	}
	return list
}

func (m *model) ring(size uint64, values [][]byte) {
	if length := m.length(); size < length || size > length && m.next > 0 && m.next < length {
		var run []string
		for i := (cmp.Or(m.next, length) - 1) % length; uint64(len(run)) < min(size, length); i = cmp.Or(i, length) - 1 {
			value, found := m.values[i]
			if !found {
				break
			}
			run = append(run, value)
		}
		clear(m.values)
		for i, value := range run {
			m.values[uint64(len(run)-1-i)] = value
		}
		m.next = uint64(len(run))
	}
	for _, value := range values {
		m.values[m.next%size] = string(value)
		m.next = m.next%size + 1
	}
}

// step applies a random write to both a and m.
func (m *model) step(rng *rand.Rand, a *Array, index func() uint64) error {
	values := make([][]byte, 1+rng.IntN([]int{3, 3, 3, 150}[rng.IntN(4)]))
	for i := range values {
		values[i] = []byte(strings.Repeat(strconv.Itoa(rng.IntN(1000)), rng.IntN(4)))
	}
	switch at := index(); rng.IntN(6) {
	case 0, 1:
		values = values[:min(uint64(len(values)), Exhausted-at)]
		for i, value := range values {
			m.values[at+uint64(i)] = string(value)
		}
		return errorOf(a.SetRun(at, values))
	case 2:
		delete(m.values, at)
		return errorOf(a.Delete(at))
	case 3:
		r := Range{at, index()}
		for _, i := range m.in(r) {
			delete(m.values, i)
		}
		a.deletes = maxPointDeletes * rng.IntN(2) // so that small ranges are range deletions too
		return errorOf(a.DeleteRange(r))
	case 4:
		m.next = at
		a.MoveCursor(at)
		return nil
	}
	size := []uint64{1, 7, 140, 140, 200}[rng.IntN(5)]
	m.ring(size, values)
	return errorOf(a.Ring(size, values))
}

func (m *model) check(a *Array, r Range) error {
	if a.Count() != uint64(len(m.values)) || a.Len() != m.length() || a.Next() != m.next {
		return fmt.Errorf("got %+v, want count %d, length %d and cursor %d", a.Meta, len(m.values), m.length(), m.next)
	}
	for _, index := range []uint64{r.First, r.Last} {
		want, exists := m.values[index]
		if got, found, err := a.Get(index); string(got) != want || found != exists || err != nil {
			return fmt.Errorf("index %d: got %q, %v, %v; want %q, %v", index, got, found, err, want, exists)
		}
	}
	var got []uint64
	err := a.Each(r, func(index uint64, value []byte) bool {
		if string(value) == m.values[index] {
			got = append(got, index)
		}
		return true
	})
	if want := m.in(r); !slices.Equal(got, want) {
		return fmt.Errorf("range %v: got %v, want %v", r, got, want)
	}
	return err
}

func TestModel(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	index := func() uint64 {
		if rng.IntN(20) == 0 {
			return MaxIndex - rng.Uint64N(3)
		}
		return rng.Uint64N([]uint64{10, 200}[rng.IntN(2)])
	}
	s, m := newStore(t), model{values: map[uint64]string{}}
	for range seeds.Cases(1000) {
		s.update(func(a *Array) error {
			s.must(m.check(a, Range{index(), index()}))
			for range 1 + rng.IntN(3) {
				s.must(m.step(rng, a, index))
			}
			return m.check(a, Range{index(), index()})
		})
		if len(m.values) == 0 || rng.IntN(15) == 0 {
			s.update(func(a *Array) error { return errorOf(a.DeleteRange(All)) })
			m = model{values: map[uint64]string{}}
		}
	}
}

func TestReduce(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	for values, want := range map[string]string{
		"0.1 0.2 x":          "0.3 0.1 0.2",
		"9007199254740993 2": "9007199254740995 2 9007199254740993",
		"1e30 1 -1e30":       "0 -1e+30 1e+30",
		"inf -inf 1":         "nan -inf inf",
		"1e4932 1e4932":      "inf 1e+4932 1e+4932",
		"nan x":              "  ",
	} {
		s.update(func(a *Array) error {
			s.must(a.clear())
			for i, value := range strings.Fields(values) {
				s.must(errorOf(a.Set(uint64(i), []byte(value))))
			}
			var got []string
			for _, op := range []Operation{Sum, Min, Max} {
				text, err := a.Reduce(All, op)
				s.must(err)
				got = append(got, text)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: got %q, want %s", values, got, want)
			}
			return nil
		})
	}
}

// FuzzPacked checks that a packed record either fails verification, or is still valid after a write.
func FuzzPacked(f *testing.F) {
	f.Add([]byte("\x01\x06\x02\x00\x010\x04\x02ab"), uint64(3))
	f.Add([]byte("\x00\x01\x01\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), uint64(0))
	f.Fuzz(func(t *testing.T, value []byte, index uint64) {
		rec := engine.Record{Value: value}
		_, invalid := verify(rec)
		a := Array{txn: new(engine.Txn)}
		var err error
		if a.packed, err = a.decode(&rec); err != nil {
			return
		}
		index = min(index, MaxIndex)
		if _, err = a.splice(index, index, []byte("new"), true); invalid != nil {
			return
		}
		got, _, _ := a.getPacked(index)
		_, invalid = verify(engine.Record{Value: append(a.encode(nil, false), a.packed...)})
		if err != nil || invalid != nil || string(got) != "new" {
			t.Errorf("got %q, %v, %v", got, err, invalid)
		}
	})
}

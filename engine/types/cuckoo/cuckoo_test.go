package cuckoo

import (
	"bytes"
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func numbered(from, n int) (items [][]byte) {
	for i := range n {
		items = append(items, []byte(strconv.Itoa(from+i)))
	}
	return items
}

// add returns a function that creates a filter if necessary, and then adds n more items to it.
func add(p Params, n int) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		f, err := Open(t, k)
		if err == nil && !f.Exists() {
			err = f.Create(p)
		}
		if err != nil {
			return err
		}
		return cmp.Or(f.Add(numbered(int(f.items), n), false, maxLayers, func(Outcome) {}), f.Save())
	}
}

var values = map[string]typetest.Write{
	"inline": add(Params{Capacity: 8, BucketSize: 2, MaxIterations: 20, Expansion: 1}, 20),
	"paged":  add(Params{Capacity: 12, BucketSize: 3, MaxIterations: 20, Expansion: 256}, 20),
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

func TestLayout(t *testing.T) {
	t.Parallel()
	const want = "0108dd0065000000130002140103000000\n"
	if got := typetest.Layout(t, add(Params{Capacity: 8, BucketSize: 2, MaxIterations: 20, Expansion: 1}, 3)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// model is a stored filter, with the items that it must contain.
type model struct {
	t     *testing.T
	s     *engine.Store
	items [][]byte
}

func newModel(t *testing.T, p Params) *model {
	m := &model{t: t, s: typetest.Store(t)}
	m.do(func(f *Filter) error { return f.Create(p) })
	return m
}

func (m *model) do(fn func(f *Filter) error) {
	m.t.Helper()
	k := m.s.Key("filter")
	err := m.s.Update(func(t *engine.Txn) error {
		f, err := Open(t, k)
		if err != nil {
			return err
		}
		return cmp.Or(fn(f), f.Save())
	}, k)
	if err != nil {
		m.t.Fatal(err)
	}
}

// add adds items, and returns the number for which the filter was full.
func (m *model) add(items [][]byte) (full int) {
	m.do(func(f *Filter) error {
		next := 0
		return f.Add(items, false, 16, func(o Outcome) {
			if next++; o == Added {
				m.items = append(m.items, items[next-1])
			} else {
				full++
			}
		})
	})
	return full
}

func (m *model) delete(f *Filter, i int) error {
	deleted, err := f.Delete(m.items[i])
	if !deleted {
		m.t.Errorf("failed to delete %s", m.items[i])
	}
	m.items[i] = m.items[len(m.items)-1]
	m.items = m.items[:len(m.items)-1]
	return err
}

// dump returns the header and the slots.
func (m *model) dump() (head, slots []byte) {
	m.do(func(f *Filter) error {
		head = f.dump(f.array.Layers())
		for iterator := int64(1); iterator != 0; {
			next, chunk, err := f.ScanDump(iterator)
			if err != nil {
				return err
			}
			iterator, slots = next, append(slots, chunk...)
		}
		return nil
	})
	return head, slots
}

// check verifies that each item has exactly one slot, and is found.
func (m *model) check() {
	m.t.Helper()
	if _, slots := m.dump(); len(slots)-bytes.Count(slots, []byte{0}) != len(m.items) {
		m.t.Fatalf("%d slots are used for %d items", len(slots)-bytes.Count(slots, []byte{0}), len(m.items))
	}
	missing := 0
	m.do(func(f *Filter) error {
		return f.Contains(m.items, func(found bool) {
			if !found {
				missing++
			}
		})
	})
	if missing > 0 {
		m.t.Fatalf("%d of %d items are missing", missing, len(m.items))
	}
}

func TestModel(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range seeds.Cases(10) {
		p := Params{
			Capacity: 600, BucketSize: []int64{1, 2, 3, 200}[rng.IntN(4)],
			MaxIterations: 1 + rng.Int64N(50), Expansion: rng.Int64N(3),
		}
		m := newModel(t, p)
		for range 10 {
			m.add(numbered(rng.IntN(5000), rng.IntN(1000)))
			m.do(func(f *Filter) (err error) {
				for n := rng.IntN(len(m.items)/2 + 1); n > 0 && err == nil; n-- {
					err = m.delete(f, rng.IntN(len(m.items)))
				}
				return cmp.Or(err, f.compact(1+rng.IntN(300), true))
			})
			m.check()
		}
	}
}

func TestFailedInsertionChangesNothing(t *testing.T) {
	t.Parallel()
	m := newModel(t, Params{Capacity: 4096, BucketSize: 2, MaxIterations: 100})
	m.add(numbered(0, 3800))
	failures := 0
	for _, item := range numbered(10_000, 50) {
		head, slots := m.dump()
		if m.add([][]byte{item}) == 0 {
			continue
		}
		failures++
		if headAfter, slotsAfter := m.dump(); !bytes.Equal(head, headAfter) || !bytes.Equal(slots, slotsAfter) {
			t.Fatalf("the failed insertion of %s changed the filter", item)
		}
	}
	if m.check(); failures == 0 {
		t.Error("no insertion failed")
	}
}

func TestErrorRate(t *testing.T) {
	t.Parallel()
	const lookups, bucketSize = 10_000, 2
	m := newModel(t, Params{Capacity: 4096, BucketSize: bucketSize, MaxIterations: 20})
	m.add(numbered(0, 3000))
	var results []bool
	m.do(func(f *Filter) error {
		return f.Contains(numbered(10_000, lookups), func(found bool) { results = append(results, found) })
	})
	if n := len(slices.DeleteFunc(results, func(found bool) bool { return !found })); n > lookups*2*bucketSize/255 {
		t.Errorf("%d false positives in %d look-ups", n, lookups)
	}
}

func TestCompactionResumes(t *testing.T) {
	t.Parallel()
	m := newModel(t, Params{Capacity: 2048, BucketSize: 4, MaxIterations: 20, Expansion: 4})
	m.do(func(f *Filter) error { return f.grow(2) })
	m.add(numbered(0, 450)) // into the newest layer
	for _, want := range []int{2, 2, 2, 2, 1} {
		m.do(func(f *Filter) error {
			err := f.compact(100, true)
			if f.array.Layers() != want {
				t.Errorf("%d layers with cursor %+v, want %d layers", f.array.Layers(), f.cursor, want)
			}
			return err
		})
		m.check()
	}
}

// FuzzLoadChunk loads a header and a chunk. A filter that accepts them must work.
func FuzzLoadChunk(f *testing.F) {
	h := header{buckets: 2, bucketSize: 2, maxIterations: 20, expansion: 2}
	f.Add(h.dump(2), int64(5), []byte("1234"))
	f.Add(h.dump(maxLayers), int64(0), []byte{})
	s := typetest.Store(f)
	k, items := s.Key("filter"), numbered(0, 1)
	f.Fuzz(func(t *testing.T, head []byte, iterator int64, chunk []byte) {
		err := s.Update(func(txn *engine.Txn) error {
			loaded := new(Filter)
			if loaded.array.Init(txn, k, Code); loaded.LoadChunk(1, head) != nil {
				return nil
			}
			if err := loaded.LoadChunk(iterator, chunk); err != nil && !errors.Is(err, ErrBadChunk) && !errors.Is(err, ErrExists) {
				return err
			}
			var outcome Outcome
			if err := cmp.Or(loaded.Add(items, false, maxLayers, func(o Outcome) { outcome = o }), loaded.Compact(), loaded.Save()); err != nil {
				return err
			}
			stored, err := Open(txn, k)
			if err == nil && outcome == Added && !stored.contains(entryOf(items[0])) {
				t.Error("an added item is missing")
			}
			return err
		}, k)
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestReservedFilterStaysCached(t *testing.T) {
	t.Parallel()
	p := Params{Capacity: 100_000, BucketSize: 2, MaxIterations: 20, Expansion: 1}
	typetest.StaysCached(t, add(p, 0), add(p, 20))
}

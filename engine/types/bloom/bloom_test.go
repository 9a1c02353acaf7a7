package bloom

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func numbered(prefix string, from, n int) (items [][]byte) {
	for i := range n {
		items = append(items, []byte(prefix+strconv.Itoa(from+i)))
	}
	return items
}

// add returns a function that adds n further items to a filter, which it creates if necessary.
func add(p Params, n int) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		f, err := Open(t, k)
		if err == nil && !f.Exists() {
			err = f.Create(p)
		}
		if err != nil {
			return err
		}
		return cmp.Or(f.Add(numbered("", int(f.items()), n), func(bool) {}), f.Save())
	}
}

var values = map[string]typetest.Write{
	"inline": add(Params{ErrorRate: 0.01, Capacity: 100, NonScaling: true}, 5),
	"grown":  add(Params{ErrorRate: 0.001, Capacity: 10, Expansion: 150}, 30),
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

func TestLayout(t *testing.T) {
	t.Parallel()
	const want = "0108202020000000202005020a014005009a9999999999a93f4af7d49edef01840\n"
	if got := typetest.Layout(t, add(Params{ErrorRate: 0.1, Capacity: 10, Expansion: 2}, 1)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// withFilter calls fn with the filter at one key of a store.
func withFilter(t *testing.T, s *engine.Store, fn func(f *Filter) error) {
	t.Helper()
	k := s.Key("filter")
	err := s.Update(func(t *engine.Txn) error {
		f, err := Open(t, k)
		if err != nil {
			return err
		}
		return cmp.Or(fn(f), f.Save())
	}, k)
	if err != nil {
		t.Fatal(err)
	}
}

func countFound(t *testing.T, s *engine.Store, items [][]byte) (n int) {
	t.Helper()
	withFilter(t, s, func(f *Filter) error {
		return f.Contains(items, func(found bool) {
			if found {
				n++
			}
		})
	})
	return n
}

func TestErrorRate(t *testing.T) {
	t.Parallel()
	n := seeds.Cases(10_000)
	for _, p := range []Params{
		{ErrorRate: 0.01, Capacity: int64(n), NonScaling: true},
		{ErrorRate: 0.01, Capacity: int64(n / 7), Expansion: 2},
		{ErrorRate: 0.1, Capacity: int64(n / 10), Expansion: 1},
	} {
		s, items := typetest.Store(t), numbered("present", 0, n)
		withFilter(t, s, func(f *Filter) error { return f.Create(p) })
		for from, step := 0, 1; from < n; from, step = from+step, 2*step {
			withFilter(t, s, func(f *Filter) error { return f.Add(items[from:min(n, from+step)], func(bool) {}) })
		}
		if found := countFound(t, s, items); found != n {
			t.Errorf("%+v: found %d of %d items", p, found, n)
		}
		expected := p.ErrorRate * float64(n)
		if found := countFound(t, s, numbered("absent", 0, n)); float64(found) > expected+4*math.Sqrt(expected) {
			t.Errorf("%+v: %d false positives, expected at most about %g", p, found, expected)
		}
	}
}

// Early versions of Redis used 32-bit hashes, and rounded layers up to a power of two.
func TestRoundedFilterGrows(t *testing.T) {
	t.Parallel()
	s, items := typetest.Store(t), numbered("", 0, 300)
	h := header{expansion: 2, layers: []layer{{capacity: 100, bytes: 128, bits: 1024, hashes: 7, power: 10, errorRate: 0.01, bitsPerItem: 9.6}}}
	withFilter(t, s, func(f *Filter) error { return cmp.Or(f.LoadChunk(1, h.dump()), f.Add(items, func(bool) {})) })
	if found := countFound(t, s, items); found != len(items) {
		t.Errorf("found %d of %d items", found, len(items))
	}
}

func TestAbsurdHeaders(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(h *header){
		"no layers":       func(h *header) { h.layers = nil },
		"huge expansion":  func(h *header) { h.expansion = math.MaxUint32 },
		"no expansion":    func(h *header) { h.expansion = 0 },
		"many hashes":     func(h *header) { h.layers[0].hashes = math.MaxUint32 },
		"no bits":         func(h *header) { h.layers[0].bits, h.layers[0].bytes = 0, 0 },
		"bits beyond end": func(h *header) { h.layers[0].bits++ },
		"huge layer":      func(h *header) { h.layers[0].bits, h.layers[0].bytes = 1<<50, 1<<47 },
		"huge power":      func(h *header) { h.layers[0].power = 40 },
		"NaN":             func(h *header) { h.layers[0].errorRate = math.NaN() },
	} {
		l, _ := newLayer(100, 0.01)
		h := header{expansion: 2, layers: []layer{l}}
		if _, ok := parseDump(h.dump()); !ok {
			t.Fatal("the unchanged header is rejected")
		}
		change(&h)
		if _, ok := parseDump(h.dump()); ok {
			t.Errorf("%s: the header is accepted", name)
		}
	}
}

// FuzzLoadChunk loads a header and a chunk. A filter that accepts them must work.
func FuzzLoadChunk(f *testing.F) {
	l, _ := newLayer(1, 0.01)
	one, two := header{expansion: 2, layers: []layer{l}}, header{expansion: 2, layers: []layer{l, l}}
	f.Add(one.dump(), int64(9), []byte("12345678"))
	f.Add(one.dump(), int64(extendIterator), two.dump())
	s := typetest.Store(f)
	k, items := s.Key("filter"), numbered("", 0, 3)
	f.Fuzz(func(t *testing.T, head []byte, iterator int64, chunk []byte) {
		err := s.Update(func(txn *engine.Txn) error {
			loaded := new(Filter)
			if loaded.array.Init(txn, k, Code); loaded.LoadChunk(1, head) != nil {
				return nil
			}
			if !bytes.Equal(loaded.dump(), head) {
				t.Errorf("the header %x became %x", head, loaded.dump())
			}
			if err := loaded.LoadChunk(iterator, chunk); err != nil && !errors.Is(err, ErrBadChunk) && !errors.Is(err, ErrBadHeader) {
				return err
			}
			addErr := loaded.Add(items, func(bool) {})
			if err := loaded.Save(); err != nil {
				return err
			}
			stored, err := Open(txn, k)
			if err != nil || addErr != nil {
				return err
			}
			return stored.Contains(items, func(found bool) {
				if !found {
					t.Error("an added item is missing")
				}
			})
		}, k)
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestReservedFilterStaysCached(t *testing.T) {
	t.Parallel()
	p := Params{ErrorRate: 0.01, Capacity: 100_000}
	typetest.StaysCached(t, add(p, 0), add(p, 20))
}

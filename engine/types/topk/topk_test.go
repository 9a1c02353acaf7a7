package topk

import (
	"errors"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// add returns a function that adds items, and creates the sketch if necessary. A decay of 1 makes
// the result deterministic.
func add(k, width uint64, items ...string) typetest.Write {
	return func(t *engine.Txn, key engine.Key) error {
		if err := Create(t, key, Params{k, width, 2, 1}); err != nil && !errors.Is(err, ErrExists) {
			return err
		}
		s, err := Open(t, key)
		if err != nil {
			return err
		}
		var list [][]byte
		for _, item := range items {
			list = append(list, []byte(item))
		}
		return s.Add(list, nil, func([]byte, bool) {})
	}
}

var values = map[string]typetest.Write{
	"full":   add(3, 8, "a", "b", "c", "a", "d", "e", "e"),
	"sparse": add(40, 1000, "", "with\x00zero", "x", "x"),
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

func TestLayout(t *testing.T) {
	t.Parallel()
	const want = `03202008000000020000000000000002000000023ff00000000000000000000100000001
0000000000000000: 17f53cf202000000000000000000000017f53cf202...
0001000000000000: 00000000000000000000000000000000020000000100000017f53cf201...
0002000000000000: 02...
ffff68ca978112ca1bbdcafac231b39a23dc4da786eff8: 00000001
ffff6900000001: 61
`
	if got := typetest.Layout(t, add(2, 2, "a", "a")); got != want {
		t.Errorf("the stored form has changed:\n%s", got)
	}
}

// The items that Add reports as expelled must be consistent with the tracked items, which must
// include the most frequent ones.
func TestHeavyHittersAreFound(t *testing.T) {
	t.Parallel()
	const k, heavy = 50, 10
	store, random := typetest.Store(t), rand.New(rand.NewPCG(seeds.Next(t), 0))
	key, zipf := store.Key("k"), rand.NewZipf(random, 1.2, 1, 5000)
	update := func(fn func(s *Sketch) error) {
		must(t, store.Update(func(txn *engine.Txn) error {
			s, err := Open(txn, key)
			must(t, err)
			return fn(s)
		}, key))
	}
	must(t, store.Update(func(txn *engine.Txn) error { return Create(txn, key, Params{k, 400, 5, 0.9}) }, key))
	exact, expelled := make(map[string]uint32), make(map[string]bool)
	for range seeds.Cases(100) {
		var items [][]byte
		for range 300 {
			item := strconv.FormatUint(zipf.Uint64(), 10)
			items = append(items, []byte(item))
			exact[item]++
		}
		update(func(s *Sketch) error {
			i := 0
			return s.Add(items, nil, func(item []byte, ok bool) {
				delete(expelled, string(items[i]))
				if i++; ok {
					expelled[string(item)] = true
				}
			})
		})
	}
	listed := make(map[string]uint32)
	update(func(s *Sketch) error {
		for position := uint64(1); position < k; position++ {
			if s.entry(position).count < s.entry((position-1)/2).count {
				t.Errorf("entry %d of the heap is less than its parent", position)
			}
		}
		for item := range maps.Keys(expelled) {
			if tracked, err := s.Contains([]byte(item)); tracked || err != nil {
				t.Errorf("item %s was expelled, but is tracked: %v", item, err)
			}
		}
		previous := uint32(math.MaxUint32)
		return s.List(func(int) {}, func(item []byte, count uint32) {
			if count > previous || count > exact[string(item)] {
				t.Errorf("item %s has the count %d after %d; it occurred %d times", item, count, previous, exact[string(item)])
			}
			listed[string(item)], previous = count, count
		})
	})
	if len(listed) != k || len(expelled) == 0 {
		t.Errorf("%d items are listed, and %d were expelled", len(listed), len(expelled))
	}
	for i := range heavy {
		if item := strconv.Itoa(i); listed[item] < exact[item]*3/4 {
			t.Errorf("item %s occurred %d times, but is listed with %d", item, exact[item], listed[item])
		}
	}
}

// On average, one large increment must have the same effect as the same number of single
// increments.
func TestIncrementsMatchSingleOccurrences(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for _, c := range []struct {
		count, n uint32
		decay    float64
	}{{1, 1, 0.5}, {5, 4, 0.9}, {20, 100, 0.9}, {100, 120, 0.99}, {100, 300, 0.99}, {9, 8, 1}, {9, 9, 1}, {5000, 50, 0.5}} {
		const trials = 1000
		// signed is positive while the first item owns the bucket.
		signed := func(b bucket) float64 { return float64(b.count) * (3 - 2*float64(b.fingerprint)) / trials }
		var got, want float64
		for range trials {
			b := bucket{1, c.count}
			got += signed(b.add(2, c.n, c.decay, random.ExpFloat64))
			for range c.n {
				if b.fingerprint == 2 {
					b.count++
				} else if random.Float64() < math.Pow(c.decay, float64(b.count)) {
					if b.count--; b.count == 0 {
						b = bucket{2, 1}
					}
				}
			}
			want += signed(b)
		}
		if math.Abs(got-want) > 0.2+0.04*float64(c.n) {
			t.Errorf("%+v: the mean is %.2f, want %.2f", c, got, want)
		}
	}
}

func TestIncrementsTakeBoundedTime(t *testing.T) {
	t.Parallel()
	for _, decay := range []float64{math.SmallestNonzeroFloat64, 0.9, 0.999999, math.Nextafter(1, 0), 1} {
		for _, count := range []uint32{1, 100_000, math.MaxUint32} {
			draws := 0
			exp := func() float64 { draws++; return 1 }
			owners := []bucket{{1, count}, {2, count}}
			if slices.ContainsFunc(owners, func(b bucket) bool { return b.add(2, 100_000, decay, exp).count == 0 }) || draws > maxSampledDecays {
				t.Errorf("decay %v, count %d: a bucket became empty, or took %d draws", decay, count, draws)
			}
		}
	}
	if b := (bucket{1, math.MaxUint32 - 1}).add(1, 5, 0.9, nil); b.count != math.MaxUint32 {
		t.Errorf("a count overflowed to %d", b.count)
	}
}

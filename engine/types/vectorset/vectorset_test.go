package vectorset

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/engine/types/typetest"
)

var testKey = engine.Key{Slot: keys.Slot([]byte("k")), Name: []byte("k")}

func randomVector(rng *rand.Rand, dim int) []float32 {
	v := make([]float32, dim)
	for i := range v {
		v[i] = float32(rng.NormFloat64())
	}
	return v
}

// add returns a function that adds n elements, every other one with attributes. If matrix is set,
// the set has a stored projection.
func add(c Config, n int, matrix bool) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		s, err := Open(t, k)
		if err == nil && !s.Exists() {
			if err = s.Create(c); matrix && err == nil {
				s.storesMatrix, err = true, s.putSub([]byte{matrixPrefix}, slices.Repeat(appendFloat(nil, 0.25), c.Dim*c.InputDim))
			}
		}
		rng := rand.New(rand.NewPCG(1, 2))
		for i := 0; i < n && err == nil; i++ {
			_, err = s.Add([]byte(strconv.FormatInt(s.Len(), 10)), randomVector(rng, c.Dim), []byte("{}")[:i%2*2])
		}
		if err != nil {
			return err
		}
		return s.Save()
	}
}

var values = map[string]typetest.Write{
	"int8":                add(Config{Int8, 3, 0, DefaultM}, 200, false),
	"binary":              add(Config{Binary, 70, 0, MaxM}, 2, false),
	"standard projection": add(Config{Float32, 2, 3, MinM}, 1, false),
	"stored projection":   add(Config{Float32, 2, 3, MinM}, 1, true),
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// written returns a transaction that has stored a value at testKey, and the open set.
func written(t *testing.T, write typetest.Write) (*engine.Txn, *Set) {
	t.Helper()
	store, _ := typetest.CachedStore(t)
	txn := store.NewTxn()
	t.Cleanup(txn.Discard)
	txn.Lock([]uint16{testKey.Slot}, true)
	must(t, write(txn, testKey))
	s, err := Open(txn, testKey)
	must(t, err)
	return txn, s
}

// TestSearchIsExact compares the cached copy and the scan with cosines of the dequantized vectors.
func TestSearchIsExact(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		q Quantization
		n int
	}{{Int8, maxCopyElements + 1}, {Int8, 300}, {Float32, 300}, {Binary, 300}} {
		_, s := written(t, add(Config{c.q, 70, 0, DefaultM}, c.n, false))
		target, err := s.Quantize(randomVector(rand.New(rand.NewPCG(3, 4)), s.Dim))
		must(t, err)
		scores, want := map[string]float64{}, []float64(nil)
		must(t, s.Each(func(name []byte, e Element) bool {
			if len(e.Attributes) > 0 {
				scores[string(name)] = 1 - float64(vector.Distance(vector.Cosine, s.Dequantize(target), s.Dequantize(e)))/2
				want = append(want, scores[string(name)])
			}
			return true
		}))
		slices.SortFunc(want, func(a, b float64) int { return cmp.Compare(b, a) })
		for _, count := range []int64{1, 20, math.MaxInt64} {
			got, err := s.Search(Query{Target: target, Count: count, Epsilon: 1, Exact: true, Accept: func(_, a []byte) bool { return len(a) > 0 }})
			must(t, err)
			if int64(len(got)) != min(count, int64(len(want))) {
				t.Fatalf("%v: got %d matches for a count of %d", c, len(got), count)
			}
			for i, m := range got {
				if math.Abs(m.Score()-want[i]) > 0.002 || math.Abs(m.Score()-scores[string(m.Name)]) > 0.002 {
					t.Fatalf("%v: match %d is %s with %v, want score %v", c, i, m.Name, m.Score(), want[i])
				}
			}
		}
	}
}

func TestCopyFollowsWritesAndRollbacks(t *testing.T) {
	t.Parallel()
	txn, s := written(t, add(Config{Int8, 2, 0, DefaultM}, 2, false))
	expect := func(want int) {
		t.Helper()
		var err error
		s, err = Open(txn, testKey)
		must(t, err)
		got, err := s.Search(Query{Target: Element{Vector: make([]byte, 2)}, Count: 10, Epsilon: 1})
		if err != nil || len(got) != want {
			t.Fatalf("got %d matches and %v, want %d", len(got), err, want)
		}
	}
	expect(2)
	mark := txn.Mark()
	_, err := s.Remove([]byte("0"))
	must(t, cmp.Or(err, s.Save()))
	expect(1)
	txn.Rollback(mark)
	expect(2)
}

func TestSample(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 5, 129} {
		_, s := written(t, add(Config{Binary, 1, 0, DefaultM}, size, false))
		for _, n := range []int{1, size, 3*size + 1} {
			for _, distinct := range []bool{false, true} {
				seen, calls, want := map[string]bool{}, 0, n
				must(t, s.Sample(int64(n), distinct, func(name []byte) bool {
					seen[string(name)] = true
					calls++
					return true
				}))
				if distinct {
					want = min(n, size)
				}
				if calls != want || distinct && len(seen) != want {
					t.Errorf("%d of %d, distinct %v: got %d names, %d of them different", n, size, distinct, calls, len(seen))
				}
			}
		}
	}
}

func TestExtremeVectors(t *testing.T) {
	t.Parallel()
	c := Config{Quantization: Int8, Dim: 2}
	for _, x := range []float32{1e-45, 1e-25, 1e30} {
		if e, err := c.Quantize([]float32{-x, 0}); err != nil || fmt.Sprint(e.Vector) != "[129 0]" || e.Norm != x {
			t.Errorf("%v: got %+v and %v", x, e, err)
		}
	}
	if _, err := c.Quantize([]float32{3e38, 3e38}); !errors.Is(err, ErrNotFinite) {
		t.Errorf("a vector whose length overflows float32: got %v", err)
	}
}

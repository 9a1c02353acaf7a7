package countmin

import (
	"errors"
	"math"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func numbered(n int) (items [][]byte) {
	for i := range n {
		items = append(items, []byte(strconv.Itoa(i)))
	}
	return items
}

// add returns a function that creates the sketch if necessary, and then adds i+1 to the count of
// each item i below n.
func add(width, depth uint64, n int) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		if err := Create(t, k, width, depth); err != nil && !errors.Is(err, ErrExists) {
			return err
		}
		s, err := Open(t, k)
		if err != nil {
			return err
		}
		increments := make([]int64, n)
		for i := range increments {
			increments[i] = int64(i + 1)
		}
		return s.Add(numbered(n), increments, func(uint32) {})
	}
}

var values = map[string]typetest.Write{"inline": add(5, 3, 4), "dense": add(201, 3, 200), "sparse": add(5000, 2, 3)}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, values)
}

func FuzzDecode(f *testing.F) { typetest.Fuzz(f, values) }

func TestLayout(t *testing.T) {
	t.Parallel()
	want := `0110010000000200000002000000010000000000000000000002000000020000000000000003
01c03e00000000000003e8000000020000000000000001
0000000000000012: ` + strings.Repeat("00", 80) + `01...
0000000000000039: ` + strings.Repeat("00", 92) + `01...
`
	if got := typetest.Layout(t, add(2, 2, 2)) + typetest.Layout(t, add(1000, 2, 1)); got != want {
		t.Errorf("the stored form has changed:\n%s", got)
	}
}

func counts(t *testing.T, store *engine.Store, k engine.Key, items [][]byte) (got []int64) {
	t.Helper()
	must(t, store.View(func(txn *engine.Txn) error {
		s, err := Open(txn, k)
		must(t, err)
		return s.Count(items, func(n uint32) { got = append(got, int64(n)) })
	}, k))
	return got
}

func TestEstimatesAreWithinTheirBounds(t *testing.T) {
	t.Parallel()
	const overestimate, probability = 0.002, 0.01
	store, random := typetest.Store(t), rand.New(rand.NewPCG(seeds.Next(t), 0))
	k, items := store.Key("k"), numbered(3000)
	zipf := rand.NewZipf(random, 1.1, 1, uint64(len(items)-1))
	exact, total := make([]int64, len(items)), int64(0)
	width, depth := Dimensions(overestimate, probability)
	must(t, store.Update(func(txn *engine.Txn) error { return Create(txn, k, width, depth) }, k))
	for range seeds.Cases(30) {
		var batch [][]byte
		var increments []int64
		for range random.IntN(1500) {
			i, n := zipf.Uint64(), random.Int64N(10)
			batch, increments = append(batch, items[i]), append(increments, n)
			exact[i], total = exact[i]+n, total+n
		}
		must(t, store.Update(func(txn *engine.Txn) error {
			s, err := Open(txn, k)
			must(t, err)
			return s.Add(batch, increments, func(uint32) {})
		}, k))
	}
	outliers := 0
	for i, got := range counts(t, store, k, items) {
		if got < exact[i] {
			t.Fatalf("item %d has the estimate %d, below its count %d", i, got, exact[i])
		}
		if float64(got-exact[i]) > overestimate*float64(total) {
			outliers++
		}
	}
	if float64(outliers) > probability*float64(len(items)) {
		t.Errorf("%d of %d estimates exceed the error bound", outliers, len(items))
	}
}

// A merge is linear, so it equals adding the same items repeatedly.
func TestMergeEqualsAdding(t *testing.T) {
	t.Parallel()
	for _, width := range []uint64{7, 501, windowBytes/4 + 3, 1 << 32} {
		store := typetest.Store(t)
		a, b, want := store.Key("a"), store.Key("b"), store.Key("want")
		few, more := add(width, 3, 10), add(width, 3, seeds.Cases(300))
		must(t, store.Update(func(txn *engine.Txn) error {
			return errors.Join(few(txn, a), more(txn, b), few(txn, want), few(txn, want), more(txn, want))
		}, a, b, want))
		merge := func(sources ...Source) error {
			return store.Update(func(txn *engine.Txn) error {
				txn.WriteInParts(4 << 10)
				return Merge(txn, a, sources)
			}, a, b)
		}
		must(t, merge(Source{a, 3}, Source{b, 1}, Source{a, -1}))
		// The total stays in range, so this merge fails only when it reaches a large counter.
		if err := merge(Source{b, MaxCount / 20}); !errors.Is(err, types.ErrOverflow) {
			t.Errorf("width %d: got %v, want an overflow", width, err)
		}
		must(t, store.View(func(txn *engine.Txn) error {
			got, err1 := types.DigestValue(txn, a)
			expected, err2 := types.DigestValue(txn, want)
			if got != expected {
				t.Errorf("width %d: the merged sketch is wrong", width)
			}
			return errors.Join(err1, err2)
		}, a, want))
	}
}

func TestAddProductDetectsOverflow(t *testing.T) {
	t.Parallel()
	edges := []int64{math.MinInt64 + 1, -1 << 32, -1, 0, 1, 2, MaxCount, 1 << 32, math.MaxInt64}
	for _, sum := range edges {
		for _, n := range edges[3:] {
			for _, weight := range edges {
				product := new(big.Int).Mul(big.NewInt(n), big.NewInt(weight))
				want := new(big.Int).Add(product, big.NewInt(sum))
				got, ok := addProduct(sum, n, weight)
				if ok != (product.IsInt64() && want.IsInt64()) || ok && got != want.Int64() {
					t.Errorf("%d + %d * %d = %d, %v", sum, n, weight, got, ok)
				}
			}
		}
	}
}

func TestEmptySketchStaysCached(t *testing.T) {
	t.Parallel()
	typetest.StaysCached(t, add(5000, 2, 0), add(5000, 2, 20))
}

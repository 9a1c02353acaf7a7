package tdigest

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestEstimatesMatchSortedData(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store := typetest.Store(t)
	random, k := rand.New(rand.NewPCG(seeds.Next(t), 0)), store.Key("k")
	values := make([]float64, 20_000)
	for i := range values {
		values[i] = random.NormFloat64()
	}
	var d *Distribution
	must(store.Update(func(txn *engine.Txn) error {
		must(Create(txn, k, 100))
		s, err := Open(txn, k)
		must(err)
		for chunk := range slices.Chunk(values, 37) {
			must(s.Add(chunk))
		}
		d, err = s.Distribution()
		return err
	}, k))
	slices.Sort(values)
	for _, q := range []float64{0.001, 0.01, 0.1, 0.5, 0.9, 0.99, 0.999} {
		n, tolerance := float64(len(values)), 0.0005+0.15*q*(1-q)
		if rank, _ := slices.BinarySearch(values, d.Quantile(q)); math.Abs(float64(rank)/n-q) > tolerance {
			t.Errorf("the estimate of quantile %v has rank %d of %v", q, rank, n)
		}
		if got := d.CDF(values[int(q*n)]); math.Abs(got-q) > tolerance {
			t.Errorf("the CDF at quantile %v is %v", q, got)
		}
	}
}

// With these weights, no two neighbors can be merged within the weight limit of the lowest
// compression, although there are more centroids than the digest can hold.
func TestCompressLeavesSpaceForValues(t *testing.T) {
	t.Parallel()
	half := []int64{1, 1}
	for weight := int64(230); weight < 1<<48; weight *= 225 {
		half = append(half, weight, weight)
	}
	var nodes []centroid
	for i, weight := range half {
		distance := float64(len(half) - i)
		nodes = append(nodes, centroid{-distance, weight}, centroid{distance, weight})
	}
	total := totalWeight(nodes)
	nodes = compress(nodes, 1)
	if len(nodes) >= capacity(1)-1 || totalWeight(nodes) != total {
		t.Errorf("got %d centroids of weight %d; the capacity is %d, and the weight was %d", len(nodes), totalWeight(nodes), capacity(1), total)
	}
}

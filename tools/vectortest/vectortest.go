// Package vectortest generates vectors that are hard for approximate nearest neighbor search, each
// kind for another reason.
package vectortest

import (
	"math"
	"math/rand/v2"
)

// Kind is a distribution of vectors.
type Kind struct {
	Name string
	// Source returns a generator for a data set of n vectors.
	Source func(rng *rand.Rand, dim, n int) func() []float32
}

// Generate returns n vectors, and further ones to serve as queries.
func (k Kind) Generate(rng *rand.Rand, dim, n, queries int) (_, _ [][]float32) {
	next, all := k.Source(rng, dim, n), make([][]float32, n+queries)
	for i := range all {
		all[i] = next()
	}
	return all[:n], all[n:]
}

// Kinds lists the distributions.
var Kinds = []Kind{
	// No partition is much nearer than any other.
	{"uniform", func(rng *rand.Rand, dim, _ int) func() []float32 {
		return func() []float32 { return fill(dim, func(int) float64 { return rng.Float64()*2 - 1 }) }
	}},
	// A few directions dominate, and lengths vary by orders of magnitude.
	{"skewed", func(rng *rand.Rand, dim, _ int) func() []float32 {
		return func() []float32 {
			length := math.Exp(rng.NormFloat64())
			return fill(dim, func(i int) float64 { return length * rng.NormFloat64() / float64(i+1) })
		}
	}},
	// Differences within a cluster are below the precision of 8 bits.
	{"separate", func(rng *rand.Rand, dim, _ int) func() []float32 {
		return clusters(rng, dim, 3, func(int) float64 { return 0.003 })
	}},
	// Clusters are smaller than a partition, and some are ten times as wide as others.
	{"clustered", func(rng *rand.Rand, dim, n int) func() []float32 {
		return clusters(rng, dim, n/100, func(cluster int) float64 { return 0.1 * float64(1+cluster%10) })
	}},
	// One element is far from zero, like a year.
	{"offset", func(rng *rand.Rand, dim, _ int) func() []float32 {
		return func() []float32 {
			v := fill(dim, func(int) float64 { return rng.NormFloat64() })
			v[dim/2] += 2000
			return v
		}
	}},
	// Neighbors come in groups of about 5 or 40, and some queries belong to none.
	{"duplicates", func(rng *rand.Rand, dim, n int) func() []float32 {
		width := func(int) float64 { return 0.001 }
		sources := []func() []float32{
			clusters(rng, dim, n/15, width), clusters(rng, dim, n/120, width),
			func() []float32 { return fill(dim, func(int) float64 { return rng.NormFloat64() }) },
		}
		return func() []float32 { return sources[rng.IntN(len(sources))]() }
	}},
}

func clusters(rng *rand.Rand, dim, count int, width func(cluster int) float64) func() []float32 {
	centers := make([][]float32, count)
	for i := range centers {
		centers[i] = fill(dim, func(int) float64 { return rng.NormFloat64() })
	}
	return func() []float32 {
		c := rng.IntN(count)
		return fill(dim, func(i int) float64 { return float64(centers[c][i]) + width(c)*rng.NormFloat64() })
	}
}

func fill(dim int, element func(i int) float64) []float32 {
	v := make([]float32, dim)
	for i := range v {
		v[i] = float32(element(i))
	}
	return v
}

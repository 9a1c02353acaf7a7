package vectorset

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/vectortest"
)

// crowdKinds lists sets in which most elements have the same or nearly the same vector as many
// others.
var crowdKinds = []vectortest.Kind{
	crowds("one crowd", 1, 0, func(i, _ int) bool { return i%10 > 0 }),
	crowds("one crowd first", 1, 0, func(i, n int) bool { return i < n*7/10 }),
	crowds("one loose crowd last", 1, 0.01, func(i, n int) bool { return i > n*3/10 }),
	crowds("loose crowds first", 4, 0.05, func(i, n int) bool { return i < n*8/10 }),
	crowds("many crowds", 30, 0, func(i, _ int) bool { return i%20 > 0 }),
}

// crowds returns a kind whose vector i of n is in one of count crowds if crowded says so. All other
// vectors are random. That includes the queries, because a query in a crowd is easy.
func crowds(name string, count int, width float32, crowded func(i, n int) bool) vectortest.Kind {
	return vectortest.Kind{Name: name, Source: func(rng *rand.Rand, dim, n int) func() []float32 {
		centers, i := make([][]float32, count), -1
		for c := range centers {
			centers[c] = randomVector(rng, dim)
		}
		return func() []float32 {
			v := randomVector(rng, dim)
			if i++; i < n && crowded(i, n) {
				for j, x := range centers[rng.IntN(count)] {
					v[j] = x + width*v[j]
				}
			}
			return v
		}
	}}
}

// TestRecallMatrix checks the default recall on data that the search was not designed around. The
// quantizations take turns, so that a soak run combines each with every kind and every dimension.
func TestRecallMatrix(t *testing.T) {
	seeds.SkipSequential(t)
	quantizations := soak.Size([]Quantization{Int8, Float32}, []Quantization{Int8, Float32, Binary})
	for _, part := range []struct {
		dims  []int
		kinds []vectortest.Kind
	}{
		{soak.Size([]int{24}, []int{2, 3, 16, 48, 384, 1536}), soak.Every(2, vectortest.Kinds)},
		{soak.Size([]int{24}, []int{5, 12, 32}), soak.Size(crowdKinds[:1], crowdKinds)},
	} {
		for i, dim := range part.dims {
			for j, kind := range part.kinds {
				q := quantizations[(i+j)%len(quantizations)]
				t.Run(fmt.Sprintf("%d/%s/%v", dim, kind.Name, q), func(t *testing.T) {
					t.Parallel()
					checkRecall(t, kind, dim, q)
				})
			}
		}
	}
}

// checkRecall checks a set in several states, and logs the lowest recall.
func checkRecall(t *testing.T, kind vectortest.Kind, dim int, q Quantization) {
	m, n, lowest := newModel(t, q, dim), soak.Size(6000, 12_000), 1.0
	m.source, m.queries = kind.Source(m.rng, dim, n), soak.Size(30, 60)
	check := func(state string, q Query) {
		recall := m.recall(q)
		if lowest = min(lowest, recall); recall < 0.95 {
			t.Errorf("%s: the recall is %.3f", state, recall)
		}
	}
	m.write(0, n, m.add)
	check("fresh", Query{})
	check("filter", Query{Accept: func(_, attributes []byte) bool { return attributes[len(attributes)-1] == '0' }})
	if soak.Enabled {
		m.write(0, n/2, m.add)
		check("updated", Query{})
		m.write(0, n*3/5, m.remove) // the rest is still searched in the index
		check("mostly deleted", Query{})
	}
	t.Logf("the lowest recall is %.3f", lowest)
}

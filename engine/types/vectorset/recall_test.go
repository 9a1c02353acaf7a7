package vectorset

import (
	"fmt"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/vectortest"
)

// TestRecallMatrix checks the default recall on data that the search was not designed around.
func TestRecallMatrix(t *testing.T) {
	seeds.SkipSequential(t)
	lowest, cell := 1.0, 0
	quantizations := []Quantization{Float32, Int8, Binary}
	for _, dim := range soak.Size([]int{24}, []int{2, 3, 16, 48, 384, 1536}) {
		for _, kind := range soak.Every(2, vectortest.Kinds) {
			cell++
			for _, q := range soak.Size(quantizations[cell%2:][:1], quantizations) {
				t.Run(fmt.Sprintf("%d/%s/%v", dim, kind.Name, q), func(t *testing.T) {
					m, n := newModel(t, q, dim), soak.Size(6000, 24_000)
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
						m.write(0, n*4/5, m.remove)
						check("mostly deleted", Query{})
					}
				})
			}
		}
	}
	t.Logf("the lowest recall is %.3f", lowest)
}

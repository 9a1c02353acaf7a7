package ann

import (
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/tools/seeds"
)

// crowds returns a generator of vectors that are within spread of a few distant points.
func crowds(t *testing.T, dim, count int, distance, spread float64) func() []float32 {
	rng := newRand(t)
	var centers [][]float32
	for range count {
		centers = append(centers, gaussian(rng, dim, distance))
	}
	return func() []float32 {
		v := gaussian(rng, dim, spread)
		for i, x := range centers[rng.IntN(count)] {
			v[i] += x
		}
		return v
	}
}

// TestBoundsHoldAfterMoves merges segments with different origins repeatedly, so that copies drift.
func TestBoundsHoldAfterMoves(t *testing.T) {
	seeds.SkipSequential(t)
	rng := newRand(t)
	for i := range seeds.Cases(18) {
		c := Config{Dim: []int{1, 3, 70}[rng.IntN(3)], Metric: metrics[i%3], Flat: true, Seed: rng.Uint64()}
		scale := []float64{1e-38, 1, 1e37}[i/3%3]
		next := crowds(t, c.Dim, 1+rng.IntN(6), scale, scale*[]float64{1e-6, 1e-3, 0.05}[rng.IntN(3)])
		s := generate(c, 20, single(next))
		for size := 40; size < 400; size *= 2 { // the larger input's origins win
			s = merge(t, c, rng, 0, 0, s, generate(c, size, single(next)))
		}
		for _, q := range [][]float32{next(), s.docs[0][0], gaussian(rng, c.Dim, scale), make([]float32, c.Dim)} {
			x := newIndex(c, nil, s)
			search := &search{Vector: q, config: c, parts: x.parts, exact: true}
			search.prepareQueries()
			err := s.source.visit(x.parts[0].Allowed, func() error { return nil }, func(r record) {
				lo, hi := search.bounds(0, r)
				if d := vector.Distance(c.Metric, q, s.docs[r.doc()][0]); !(float32(lo) <= d && d <= float32(hi)) {
					t.Fatalf("%+v: the distance %v is outside [%v, %v]", c, d, lo, hi)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestOriginsKeepSearchesCheap would read a third of all documents if copies were relative to zero.
// The vectors arrive one at a time, as if a flush followed each.
func TestOriginsKeepSearchesCheap(t *testing.T) {
	seeds.SkipSequential(t)
	for _, m := range metrics {
		c, next := Config{Dim: 32, Metric: m}, crowds(t, 32, 3, 1, 0.001)
		all := make([][]float32, 1210)
		for i := range all {
			all[i] = next()
		}
		d, origins := newCorpus(c, all[10:], all[:10]), new(Origins)
		var runs, merged []run
		for i, v := range d.vectors {
			memory := NewMemory(c)
			memory.ShareOrigins(origins)
			memory.Add(0, v)
			runs = append(runs, run{memory.Snapshot(), i, 1})
		}
		for some := range slices.Chunk(runs, 100) {
			merged = append(merged, d.write(t, some...))
		}
		if recall, reads := d.recall(t, []run{d.write(t, merged...)}, func(int) bool { return true }); recall < 0.95 || reads > 40 {
			t.Errorf("%v: recall is %.2f, and a search reads %d documents", m, recall, reads)
		}
	}
}

func TestEmbeddingsHaveNoOrigins(t *testing.T) {
	rng := newRand(t)
	c := Config{Dim: 64, Metric: vector.Cosine}
	s := generate(c, 2000, func(int) [][]float32 { return [][]float32{gaussian(rng, 64, 1)} })
	if n := len(s.source.frames()) - 1; n != 0 {
		t.Errorf("got %d origins, want 0", n)
	}
}

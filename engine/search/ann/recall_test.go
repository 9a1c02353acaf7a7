package ann

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/vectortest"
)

// corpus is a list of vectors, and queries with their distances to each of them.
type corpus struct {
	config    Config
	vectors   [][]float32
	queries   [][]float32
	distances [][]float32 // by query
}

func newCorpus(c Config, vectors, queries [][]float32) *corpus {
	d := &corpus{config: c, vectors: vectors, queries: queries}
	for _, q := range queries {
		distances := make([]float32, len(vectors))
		for i, v := range vectors {
			distances[i] = vector.Distance(c.Metric, q, v)
		}
		d.distances = append(d.distances, distances)
	}
	return d
}

// run is a source whose documents are consecutive vectors of a corpus.
type run struct {
	source   Source
	first, n int
}

// memories adds the vectors to memory segments, each of which gets a share of them. Like a restart,
// every third one starts without the previous origins.
func (d *corpus) memories(shares ...float64) (runs []run) {
	var origins *Origins
	first := 0
	for i, share := range shares {
		if i%3 == 0 {
			origins = new(Origins)
		}
		m, n := NewMemory(d.config), int(share*float64(len(d.vectors)))
		m.ShareOrigins(origins)
		for doc, v := range d.vectors[first : first+n] {
			m.Add(uint32(doc), v)
		}
		runs, first = append(runs, run{m.Snapshot(), first, n}), first+n
	}
	return runs
}

// write merges consecutive runs into a disk segment.
func (d *corpus) write(t testing.TB, runs ...run) run {
	t.Helper()
	out := run{first: runs[0].first}
	var inputs []Input
	for _, r := range runs {
		remap := make([]uint32, r.n)
		for i := range remap {
			remap[i] = uint32(out.n + i)
		}
		inputs, out.n = append(inputs, Input{r.source, remap}), out.n+r.n
	}
	out.source, _ = write(t, d.config, inputs, 16<<20)
	return out
}

// grown returns a large segment that has been merged twice, two small ones, and a memory segment.
func (d *corpus) grown(t testing.TB) []run {
	t.Helper()
	m := d.memories(0.2, 0.2, 0.2, 0.15, 0.14, 0.1, 0.01)
	large := d.write(t, d.write(t, m[0], m[1]), d.write(t, m[2], m[3]))
	return []run{large, d.write(t, m[4]), d.write(t, m[5]), m[6]}
}

// recall returns the share of the 10 nearest allowed vectors that the queries find by partitions,
// and the mean number of documents that they read.
func (d *corpus) recall(t testing.TB, runs []run, allowed func(i int) bool) (recall float64, reads int) {
	t.Helper()
	const k = 10
	parts := make([]Part, len(runs))
	var members []int
	for i, r := range runs {
		parts[i] = Part{r.source, roaring.New()}
		for doc := range r.n {
			if allowed(r.first + doc) {
				parts[i].Allowed.Add(uint32(doc))
				members = append(members, r.first+doc)
			}
		}
	}
	found := 0
	for q, distances := range d.distances {
		truth := newCutoff(k, infinity)
		for _, i := range members {
			truth.add(ref(i), distances[i])
		}
		got, err := Search(t.Context(), d.config, parts, Request{
			Vector: d.queries[q], K: k, Filtered: true, Policy: Batches,
			Exact: func(part int, doc uint32) (float32, bool, error) {
				reads++
				return distances[runs[part].first+int(doc)], true, nil
			},
		})
		if err != nil || len(got) < k {
			t.Fatalf("got %d results and the error %v", len(got), err)
		}
		found += len(slices.DeleteFunc(got[:k], func(n Neighbor) bool { return n.Distance > truth.limit }))
	}
	return float64(found) / float64(k*len(d.queries)), reads / len(d.queries)
}

// meanRecall draws a random selection of vectors anew for each fifth of the queries. On some data
// all queries share their neighbors, so one selection would be a sample of only 10.
func (d *corpus) meanRecall(t testing.TB, runs []run, allowed func(i int) bool) (mean float64) {
	t.Helper()
	const draws = 5
	for i := range draws {
		first, end := i*len(d.queries)/draws, (i+1)*len(d.queries)/draws
		part := corpus{d.config, d.vectors, d.queries[first:end], d.distances[first:end]}
		recall, _ := part.recall(t, runs, allowed)
		mean += recall / draws
	}
	return mean
}

// liveness selects the allowed vectors. To this package, a dead document is like a filtered one.
type liveness struct {
	name    string
	allowed func(i int) bool
}

func (d *corpus) livenesses(rng *rand.Rand) []liveness {
	var firsts []float32
	for _, v := range d.vectors {
		firsts = append(firsts, v[0])
	}
	slices.Sort(firsts)
	return []liveness{
		{"all", func(int) bool { return true }},
		{"updated", func(i int) bool { return i > len(d.vectors)/2 || rng.IntN(4) == 0 }},
		{"mostly deleted", func(int) bool { return rng.IntN(10) == 0 }},
		{"correlated filter", func(i int) bool { return d.vectors[i][0] >= firsts[len(firsts)*4/5] }},
	}
}

// measureRecalls generates a data set, and returns its recall by the state of the index.
func measureRecalls(t testing.TB, rng *rand.Rand, kind vectortest.Kind, dim int, m vector.Metric) map[string]float64 {
	t.Helper()
	n := soak.Size(10_000, min(60_000, int(400_000/math.Sqrt(float64(dim)))))
	vectors, queries := kind.Generate(rng, dim, n, soak.Size(30, 60))
	d := newCorpus(Config{Dim: dim, Metric: m, Seed: rng.Uint64()}, vectors, queries)
	recalls := map[string]float64{}
	for i, runs := range [][]run{{d.write(t, d.memories(1)...)}, d.grown(t)} {
		for _, l := range d.livenesses(rng) {
			recalls[[]string{"fresh", "grown"}[i]+", "+l.name] = d.meanRecall(t, runs, l.allowed)
		}
	}
	return recalls
}

// TestRecallMatrix checks the default recall on data that the search was not designed around.
func TestRecallMatrix(t *testing.T) {
	seeds.SkipSequential(t)
	cell := 0
	for _, dim := range soak.Size([]int{2, 24}, []int{2, 3, 8, 48, 128, 768, 1536}) {
		for _, kind := range vectortest.Kinds {
			cell++
			for _, m := range soak.Size(metrics[cell%3:][:1], metrics) {
				t.Run(fmt.Sprintf("%d/%s/%v", dim, kind.Name, m), func(t *testing.T) {
					t.Parallel()
					sets := 1
					if kind.Name == "offset" && m == vector.IP {
						// All queries share their neighbors, so one data set is a sample of only 10.
						sets = 5
					}
					rng, means := newRand(t), map[string]float64{}
					for range sets {
						for state, recall := range measureRecalls(t, rng, kind, dim, m) {
							means[state] += recall / float64(sets)
						}
					}
					least := 1.0
					for _, state := range slices.Sorted(maps.Keys(means)) {
						if least = min(least, means[state]); means[state] < 0.95 {
							t.Errorf("%s: recall is %.3f", state, means[state])
						}
					}
					t.Logf("the lowest recall is %.3f", least)
				})
			}
		}
	}
}

// With IP, all queries on offset data share their neighbors, so a miss affects every one of them.
// In very few dimensions, a search can afford all partitions that may hold a neighbor.
func TestRecallOfSharedNeighbors(t *testing.T) {
	seeds.SkipSequential(t)
	offset := vectortest.Kinds[slices.IndexFunc(vectortest.Kinds, func(k vectortest.Kind) bool { return k.Name == "offset" })]
	for _, dim := range []int{2, 3} {
		rng := newRand(t)
		vectors, queries := offset.Generate(rng, dim, 60_000, 1)
		d := newCorpus(Config{Dim: dim, Metric: vector.IP, Seed: rng.Uint64()}, vectors, queries)
		runs, misses := d.grown(t), 0
		for range 200 {
			if recall, _ := d.recall(t, runs, func(int) bool { return rng.IntN(10) == 0 }); recall < 1 {
				misses++
			}
		}
		if misses > 1 { // the codes' margin of error permits a rare one
			t.Errorf("%d dimensions: %d searches have missed a neighbor", dim, misses)
		}
	}
}

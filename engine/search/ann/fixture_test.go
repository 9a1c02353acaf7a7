package ann

import (
	"bytes"
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/tools/seeds"
)

// Without this, the machine's load would decide whether a test prefetches.
func init() { slowRead = math.MaxInt64 }

// sortedKV is a KV in memory.
type sortedKV struct {
	keys, values [][]byte
	reads        [256]atomic.Int32 // by prefix
	openCursors  atomic.Int32
}

func (s *sortedKV) Get(key []byte, fn func([]byte) error) (bool, error) {
	s.reads[key[0]].Add(1)
	i, ok := slices.BinarySearchFunc(s.keys, key, bytes.Compare)
	if !ok {
		return false, nil
	}
	return true, fn(s.values[i])
}

func (s *sortedKV) Scan(from, to []byte, fn func(key, value []byte) bool) error {
	s.reads[from[0]].Add(1)
	i, _ := slices.BinarySearchFunc(s.keys, from, bytes.Compare)
	for i < len(s.keys) && bytes.Compare(s.keys[i], to) < 0 && fn(s.keys[i], s.values[i]) {
		i++
	}
	return nil
}

type sortedCursor struct {
	kv   *sortedKV
	open bool
}

func (s *sortedKV) Cursor() Cursor { return &sortedCursor{kv: s} }

func (c *sortedCursor) Get(key []byte, fn func([]byte) error) (bool, error) {
	if !c.open {
		c.open = true
		c.kv.openCursors.Add(1)
	}
	return c.kv.Get(key, fn)
}

func (c *sortedCursor) Close() {
	if c.open {
		c.open = false
		c.kv.openCursors.Add(-1)
	}
}

// segment is a source together with the vectors of its documents.
type segment struct {
	source Source
	kv     *sortedKV
	docs   [][][]float32
}

func newRand(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(seeds.Next(t), 0)) }

// generate returns a memory segment with the given vectors for each document.
func generate(c Config, docs int, vectors func(doc int) [][]float32) segment {
	m, s := NewMemory(c), segment{docs: make([][][]float32, docs)}
	for doc := range s.docs {
		s.docs[doc] = vectors(doc)
		for _, v := range s.docs[doc] {
			m.Add(uint32(doc), v)
		}
	}
	s.source = m.Snapshot()
	return s
}

func single(next func() []float32) func(int) [][]float32 {
	return func(int) [][]float32 { return [][]float32{next()} }
}

// merge writes a disk segment with the documents in random order, and drops the given fraction of
// them.
func merge(t testing.TB, c Config, rng *rand.Rand, memory int, drop float64, from ...segment) segment {
	t.Helper()
	var kept []ref
	inputs := make([]Input, len(from))
	for i, s := range from {
		inputs[i] = Input{s.source, slices.Repeat([]uint32{Dropped}, len(s.docs))}
		for doc := range s.docs {
			if rng.Float64() >= drop {
				kept = append(kept, makeRef(i, uint32(doc)))
			}
		}
	}
	rng.Shuffle(len(kept), func(i, j int) { kept[i], kept[j] = kept[j], kept[i] })
	out, vectors := segment{}, 0
	for doc, old := range kept {
		inputs[old.part()].Remap[old.doc()] = uint32(doc)
		out.docs = append(out.docs, from[old.part()].docs[old.doc()])
		vectors += len(out.docs[doc])
	}
	out.source, out.kv = write(t, c, inputs, memory)
	if out.source.Len() != vectors {
		t.Fatalf("the segment has %d vectors, want %d", out.source.Len(), vectors)
	}
	return out
}

func write(t testing.TB, c Config, inputs []Input, memory int) (*Reader, *sortedKV) {
	t.Helper()
	kv := &sortedKV{}
	err := Write(c, inputs, memory, nil, func(key, value []byte) error {
		if n := len(kv.keys); n > 0 && bytes.Compare(kv.keys[n-1], key) >= 0 {
			t.Fatalf("key %x follows %x", key, kv.keys[n-1])
		}
		kv.keys, kv.values = append(kv.keys, bytes.Clone(key)), append(kv.values, bytes.Clone(value))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	r, err := Open(c, kv)
	if err != nil {
		t.Fatal(err)
	}
	return r, kv
}

// index searches segments, both by Search and exhaustively.
type index struct {
	config     Config
	segments   []segment
	parts      []Part
	isDeleted  func(part int, doc uint32) bool // may be nil
	exactCalls int
}

// newIndex allows the documents that pass the filter, which may be nil.
func newIndex(c Config, filter func(vectors [][]float32) bool, segments ...segment) *index {
	x := &index{config: c, segments: segments}
	for _, s := range segments {
		allowed := roaring.New()
		for doc, vectors := range s.docs {
			if filter == nil || filter(vectors) {
				allowed.Add(uint32(doc))
			}
		}
		x.parts = append(x.parts, Part{s.source, allowed})
	}
	return x
}

func (x *index) distance(q []float32, part int, doc uint32) (float32, bool) {
	vectors, best := x.segments[part].docs[doc], infinity
	for _, v := range vectors {
		best = min(best, vector.Distance(x.config.Metric, q, v))
	}
	return best, len(vectors) > 0 && (x.isDeleted == nil || !x.isDeleted(part, doc))
}

func (x *index) search(t testing.TB, r Request) []Neighbor {
	t.Helper()
	seen := map[ref]bool{}
	checkCursors := func() {
		if slices.ContainsFunc(x.segments, func(s segment) bool { return s.kv != nil && s.kv.openCursors.Load() > 0 }) {
			t.Fatal("a cursor is open")
		}
	}
	defer checkCursors()
	r.Exact = func(part int, doc uint32) (float32, bool, error) {
		checkCursors()
		if seen[makeRef(part, doc)] || !x.parts[part].Allowed.Contains(doc) {
			t.Fatalf("document %d of part %d was loaded twice, or is not allowed", doc, part)
		}
		seen[makeRef(part, doc)] = true
		x.exactCalls++
		d, ok := x.distance(r.Vector, part, doc)
		return d, ok, nil
	}
	got, err := Search(t.Context(), x.config, x.parts, r)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// truth returns the correct result, with all ties.
func (x *index) truth(r Request) []Neighbor {
	var all []Neighbor
	best := newCutoff(r.K, infinity)
	if r.Range {
		best = newCutoff(0, r.Radius)
	}
	for part, p := range x.parts {
		for it := p.Allowed.Iterator(); it.HasNext(); {
			doc := it.Next()
			if d, ok := x.distance(r.Vector, part, doc); ok && d <= best.limit {
				all = append(all, Neighbor{part, doc, d})
				best.add(makeRef(part, doc), d)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Neighbor) int { return cmp.Compare(a.Distance, b.Distance) })
	if !r.Range && len(all) > r.K {
		last := all[r.K-1].Distance
		all = slices.DeleteFunc(all, func(n Neighbor) bool { return n.Distance > last })
	}
	return all
}

// recall returns the mean share of the true results that Search finds.
func (x *index) recall(t testing.TB, queries int, request func() Request) float64 {
	t.Helper()
	found, wanted := 0, 0
	for range queries {
		r := request()
		got, want := x.search(t, r), x.truth(r)
		if !r.Range && len(got) < min(r.K, len(want)) {
			t.Fatalf("got %d results, want %d", len(got), r.K)
		}
		wanted += len(want)
		for _, n := range got {
			if slices.Contains(want, n) {
				found++
			}
		}
	}
	return float64(found) / float64(wanted)
}

func gaussian(rng *rand.Rand, dim int, scale float64) []float32 {
	v := make([]float32, dim)
	for i := range v {
		v[i] = float32(rng.NormFloat64() * scale)
	}
	return v
}

// embeddings returns a generator of vectors that, like real ones, are grouped around topics and
// vary much more in some directions than in others.
func embeddings(rng *rand.Rand, dim int) func() []float32 {
	topics := make([][]float32, 50)
	for i := range topics {
		topics[i] = gaussian(rng, dim, 1)
	}
	return func() []float32 {
		v, topic := gaussian(rng, dim, 1), topics[rng.IntN(len(topics))]
		for i := range v {
			v[i] = (v[i] + topic[i]) / float32(4+i)
		}
		return v
	}
}

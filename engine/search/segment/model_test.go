package segment

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/search/ann"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
	"github.com/cairndb/cairn/tools/seeds"
)

const (
	textField = iota
	tagField
	numberField
	geoField
	vectorField
	unknownField
)

var testSchema = &schema.Schema{Fields: []schema.Field{
	{Type: schema.Text}, {Type: schema.Tag}, {Type: schema.Numeric}, {Type: schema.Geo},
	{Type: schema.Vector, Vector: schema.VectorOptions{Algorithm: schema.Flat, Dim: 4, Metric: vector.L2}},
}}

// must panics with a non-nil error, which fails the test.
func must[T any](v T, err error) T {
	noError(err)
	return v
}

func noError(err error) {
	if err != nil {
		panic(err)
	}
}

func newRand(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(seeds.Next(t), 0)) }

func openDB(t testing.TB, fs vfs.FS) *DB {
	db := must(OpenDB("search", DBOptions{FS: fs}))
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func slotOf(d *schema.Document) uint16 { return uint16(d.Fingerprint % 16384) }

func randomNumber(r *rand.Rand) float64 {
	special := []float64{0, math.Copysign(0, -1), math.Inf(1), math.Inf(-1), 1 << 53, -1 << 63, 5e-324, math.MaxFloat64}
	return []float64{special[r.IntN(len(special))], float64(r.IntN(9) - 4), float64(r.IntN(1e6)), r.NormFloat64()}[r.IntN(4)]
}

// randomPoint favors the poles and the antimeridian.
func randomPoint(r *rand.Rand) schema.Point {
	return schema.Point{Lon: 180 * math.Sin(r.Float64()*7), Lat: 90 * math.Sin(r.Float64()*7)}
}

func termsOf(positions map[string][]uint32) (terms []schema.Term) {
	for _, text := range slices.Sorted(maps.Keys(positions)) {
		terms = append(terms, schema.Term{Text: text, Positions: positions[text]})
	}
	return terms
}

func randomDocument(r *rand.Rand, names int) *schema.Document {
	d := &schema.Document{
		Fingerprint: r.Uint64(), Score: float32(r.IntN(3)) / 2, Length: r.Uint32N(500), MaxFreq: r.Uint32N(9),
		Fields: make([]schema.Values, len(testSchema.Fields)),
	}
	if n := r.IntN(names); n > 0 { // the empty name is valid
		d.Key = fmt.Appendf(nil, "doc:%d", n)
	}
	words, tags, position := map[string][]uint32{}, map[string][]uint32{"all": nil}, uint32(0)
	for range r.IntN(12) {
		word := fmt.Sprintf("%sw%d", []string{"", schema.StemPrefix, "\xff"}[r.IntN(9)/4], r.IntN(1<<r.IntN(9)))
		position += 1 + r.Uint32N(1<<r.IntN(20))
		words[word] = append(words[word], position)
	}
	tags[[]string{"", "a", "a\x00", "b"}[r.IntN(4)]] = nil
	d.Fields[textField].Terms, d.Fields[tagField].Terms = termsOf(words), termsOf(tags)
	if r.IntN(300) == 0 { // leaves blocks of the column empty
		d.Fields[textField].Sort = expr.Value{Kind: expr.String, Str: string(make([]byte, r.IntN(2)*5000))}
	}
	for range r.IntN(3) {
		v := &d.Fields[numberField]
		v.Numbers = append(v.Numbers, randomNumber(r))
		v.Sort = expr.Value{Kind: expr.Number, Num: v.Numbers[0]}
	}
	for range r.IntN(3) {
		d.Fields[geoField].Points = append(d.Fields[geoField].Points, randomPoint(r))
	}
	if r.IntN(8) == 0 {
		d.Fields[vectorField].Vectors = [][]float32{{r.Float32(), r.Float32(), r.Float32(), r.Float32()}}
	}
	for i := range d.Fields {
		d.Fields[i].Present = r.IntN(4) < i
	}
	return d
}

// model is a segment with the documents that it must hold, by number.
type model struct {
	Reader
	docs []*schema.Document
}

func randomMemory(r *rand.Rand, n, names int) model {
	m, docs := NewMemory(testSchema), []*schema.Document(nil)
	for range n {
		d := randomDocument(r, names)
		m.Add(d, slotOf(d))
		docs = append(docs, d)
	}
	s := m.Snapshot()
	for range 20 { // the snapshot must not see these
		m.Add(randomDocument(r, names), 0)
	}
	return model{s, docs}
}

func (m model) where(match func(d *schema.Document) bool) *roaring.Bitmap {
	b := roaring.New()
	for doc, d := range m.docs {
		if match(d) {
			b.AddInt(doc)
		}
	}
	return b
}

func equal(t *testing.T, what string, got, want any) {
	t.Helper()
	if g, ok := got.(*roaring.Bitmap); ok {
		got, want = g.ToArray(), want.(*roaring.Bitmap).ToArray()
	}
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Fatalf("%s: got %.300s, want %.300s", what, g, w)
	}
}

func (m model) check(t *testing.T, r *rand.Rand) {
	t.Helper()
	equal(t, "Docs", m.Docs(), len(m.docs))
	m.checkColumns(t, r)
	var stats Stats
	for field := range unknownField {
		m.checkTerms(t, r, field, &stats)
		equal(t, "Present", must(m.Present(field)), m.where(func(d *schema.Document) bool { return d.Fields[field].Present }))
	}
	for _, d := range m.docs {
		stats.Records += uint64(len(d.Fields[numberField].Numbers) + len(d.Fields[geoField].Points))
	}
	equal(t, "Stats", m.Stats(), stats)
	in := func(slot uint16) bool { return slot%3 == 0 }
	equal(t, "InSlots", must(m.InSlots(in)), m.where(func(d *schema.Document) bool { return in(slotOf(d)) }))
	m.checkValues(t, r)
	m.checkVectors(t, r)
	if must(m.Postings(unknownField, "all")) != nil || must(m.Postings(tagField, "al")) != nil || must(m.Vectors(unknownField)) != nil ||
		!must(m.Present(unknownField)).IsEmpty() || !must(m.Range(unknownField, 0, 1)).IsEmpty() {
		t.Fatal("an unknown field or term has documents")
	}
}

func (m model) checkColumns(t *testing.T, r *rand.Rand) {
	newest, length := map[string]int{}, uint64(0)
	for doc, d := range m.docs {
		newest[string(d.Key)], length = doc, length+uint64(d.Length)
	}
	equal(t, "TotalLength", m.TotalLength(), length)
	c, same := m.Columns(), func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }
	for i := range m.docs {
		if r.IntN(50) == 0 {
			i = r.IntN(len(m.docs))
		}
		doc, d := uint32(i), m.docs[i]
		if !bytes.Equal(must(c.Key(doc)), d.Key) ||
			must(c.Meta(doc)) != (Meta{slotOf(d), d.Fingerprint, d.Length, d.MaxFreq, d.Score}) ||
			!slices.EqualFunc(must(c.Numbers(numberField, doc)), d.Fields[numberField].Numbers, same) ||
			!slices.Equal(must(c.Points(geoField, doc)), d.Fields[geoField].Points) ||
			must(c.Sort(unknownField, doc)).Kind != expr.Null {
			t.Fatalf("the columns of document %d differ from %+v", doc, d)
		}
		for field, v := range d.Fields {
			if got := must(c.Sort(field, doc)); got.Kind != v.Sort.Kind || got.Str != v.Sort.Str || !same(got.Num, v.Sort.Num) {
				t.Fatalf("Sort(%d, %d) = %v, want %v", field, doc, got, v.Sort)
			}
		}
		want := newest[string(d.Key)]
		if got, fingerprint, ok, err := m.Lookup(d.Key); !ok || int(got) != want || fingerprint != m.docs[want].Fingerprint {
			t.Fatalf("Lookup(%q) = %d, %v, %v; want %d", d.Key, got, ok, err, want)
		}
	}
	if _, _, ok, err := m.Lookup([]byte("doc:")); ok || err != nil {
		t.Fatalf("Lookup of an absent key = %v, %v", ok, err)
	}
	if _, err := c.Key(m.Docs()); err == nil {
		t.Fatal("Key accepted a document number that is out of range")
	}
}

func (m model) checkTerms(t *testing.T, r *rand.Rand, field int, stats *Stats) {
	lists := map[string][]uint32{}
	for doc, d := range m.docs {
		for _, term := range d.Fields[field].Terms {
			lists[term.Text] = append(lists[term.Text], uint32(doc))
			stats.Records++
		}
	}
	stats.Terms += uint64(len(lists))
	for _, from := range []string{"", "a\x00", "w3"} {
		var got, want []any
		noError(m.Terms(field, from, func(term string, docs int) bool {
			got = append(got, term, docs)
			return from == "" || len(got) < 10
		}))
		for _, term := range slices.Sorted(maps.Keys(lists)) {
			if term >= from && (from == "" || len(want) < 10) {
				want = append(want, term, len(lists[term]))
			}
		}
		equal(t, "Terms", got, want)
	}
	m.checkDictionary(t, r, field, lists)
	for _, term := range slices.Sorted(maps.Keys(lists)) {
		for _, stride := range []uint32{1, 1 << r.IntN(13)} {
			m.checkPostings(t, r, field, term, lists[term], stride)
		}
		var docs []uint32
		for p, b := must(m.Postings(field, term)), new(Block); p.NextBlock(b); {
			for i, doc := range b.Docs {
				if want := len(m.docs[doc].Fields[field].Find(term).Positions); int(b.Freqs[i]) != want {
					t.Fatalf("NextBlock of %q: frequency %d in %d, want %d", term, b.Freqs[i], doc, want)
				}
			}
			docs = append(docs, b.Docs...)
		}
		if !slices.Equal(docs, lists[term]) {
			t.Fatalf("NextBlock of %q = %v", term, docs)
		}
	}
}

func (m model) checkDictionary(t *testing.T, r *rand.Rand, field int, lists map[string][]uint32) {
	reader := m.Reader
	if r.IntN(4) == 0 {
		reader = m // like a Reader of another package
	}
	terms, c := slices.Sorted(maps.Keys(lists)), must(OpenDictionary(reader, field))
	for ok := c.Seek(nil); ok || len(terms) > 0; {
		if !ok || len(terms) == 0 || c.Term() != terms[0] {
			t.Fatalf("Dictionary: found a term: %t; the remaining terms are %q", ok, terms)
		}
		var docs []uint32
		for p, b := c.Postings(), new(Block); p.NextBlock(b); {
			docs = append(docs, b.Docs...)
		}
		equal(t, "postings of the Dictionary", docs, lists[terms[0]])
		if skip := r.IntN(min(4, len(terms))); skip > 0 {
			ok, terms = c.Seek([]byte(terms[skip]+"\x00")), terms[skip+1:]
		} else {
			ok, terms = c.Next(), terms[1:]
		}
	}
	noError(c.Close())
}

func (m model) checkPostings(t *testing.T, r *rand.Rand, field int, term string, want []uint32, stride uint32) {
	p := must(m.Postings(field, term))
	equal(t, "Count", p.Count(), len(want))
	for target := r.Uint32N(stride); ; {
		i, _ := slices.BinarySearch(want, target)
		doc, ok := p.Seek(target)
		if again, okAgain := p.Seek(0); ok != (i < len(want)) || ok && doc != want[i] || again != doc || okAgain != ok || p.Err() != nil {
			t.Fatalf("%q: Seek(%d) = %d, %v, then %d, %v; error %v", term, target, doc, ok, again, okAgain, p.Err())
		}
		if !ok {
			return
		}
		positions := m.docs[doc].Fields[field].Find(term).Positions
		if p.Freq() != max(1, uint32(len(positions))) || p.Freq() > p.MaxFreq() || r.IntN(3) > 0 && !slices.Equal(p.Positions(), positions) {
			t.Fatalf("%q in %d: frequency %d, positions %v; want %v", term, doc, p.Freq(), p.Positions(), positions)
		}
		target = doc + 1 + r.Uint32N(stride)
	}
}

func metersBetween(a, b schema.Point) float64 {
	const radians = math.Pi / 180
	u, v := math.Sin((a.Lat-b.Lat)*radians/2), math.Sin((a.Lon-b.Lon)*radians/2)
	return 2 * 6372797.560856 * math.Asin(math.Sqrt(u*u+math.Cos(a.Lat*radians)*math.Cos(b.Lat*radians)*v*v))
}

func (m model) checkValues(t *testing.T, r *rand.Rand) {
	for range 20 {
		lo, hi := randomNumber(r), randomNumber(r)
		equal(t, fmt.Sprint("Range ", lo, hi), must(m.Range(numberField, lo, hi)), m.where(func(d *schema.Document) bool {
			return slices.ContainsFunc(d.Fields[numberField].Numbers, func(f float64) bool { return lo <= f && f <= hi })
		}))
		center, meters := randomPoint(r), float64(r.IntN(1<<(15+r.IntN(11))))
		got := must(m.Near(geoField, center.Lon, center.Lat, meters))
		within := func(limit float64) *roaring.Bitmap {
			return m.where(func(d *schema.Document) bool {
				return slices.ContainsFunc(d.Fields[geoField].Points, func(p schema.Point) bool { return metersBetween(p, center) <= limit })
			})
		}
		if missing, far := roaring.AndNot(within(meters), got), roaring.AndNot(got, within(5*meters+10)); !missing.IsEmpty() || !far.IsEmpty() {
			t.Fatalf("Near(%v, %v) lacks %v, and has the distant %v", center, meters, missing, far)
		}
	}
}

func (m model) checkVectors(t *testing.T, r *rand.Rand) {
	with := m.where(func(d *schema.Document) bool { return d.Fields[vectorField].Vectors != nil })
	if with.IsEmpty() {
		return
	}
	want := must(with.Select(r.Uint32N(uint32(with.GetCardinality()))))
	query := m.docs[want].Fields[vectorField].Vectors[0]
	parts := []ann.Part{{Source: must(m.Vectors(vectorField)), Allowed: with}}
	got := must(ann.Search(t.Context(), testSchema.Fields[vectorField].ANN(), parts, ann.Request{
		Vector: query, K: 1,
		Exact: func(_ int, doc uint32) (float32, bool, error) {
			return vector.Distance(vector.L2, query, m.docs[doc].Fields[vectorField].Vectors[0]), true, nil
		},
	}))
	equal(t, "nearest vector", got, []ann.Neighbor{{Doc: want}})
}

// merge builds and commits a segment from random subsets of the inputs.
func merge(t *testing.T, r *rand.Rand, db *DB, id uint64, inputs ...model) model {
	var parts []Part
	byKey := map[string]*schema.Document{}
	for _, in := range inputs {
		percent := []int{100, 100, 90, 30}[r.IntN(4)]
		live := in.where(func(*schema.Document) bool { return r.IntN(100) < percent })
		for _, doc := range live.ToArray() {
			byKey[string(in.docs[doc].Key)] = in.docs[doc]
		}
		parts = append(parts, Part{in.Reader, live})
	}
	built := must(db.Build(id, testSchema, parts, 1<<20, nil))
	noError(db.Commit(Commit{Add: []*Built{built}}))
	disk := must(db.Open(id, testSchema))
	equal(t, "Bytes", disk.Bytes(), built.Bytes)
	out := model{Reader: disk}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		out.docs = append(out.docs, byKey[key])
	}
	for part, in := range inputs {
		for old, d := range in.docs {
			doc := built.Remap[part][old]
			if kept := byKey[string(d.Key)] == d; kept != (doc != Dropped) || kept && out.docs[doc] != d {
				t.Fatalf("document %d of part %d became %d", old, part, doc)
			}
		}
	}
	return out
}

// seeking reads postings and columns through a Seeker.
type seeking struct {
	Reader
	seeker *Seeker
}

func (s seeking) Columns() Columns { return s.seeker.Columns(s.Reader) }

func (s seeking) Postings(field int, term string) (Postings, error) {
	return s.seeker.Postings(s.Reader, field, term)
}

func TestSegmentsMatchModel(t *testing.T) {
	t.Parallel()
	sizes := []int{0, 1, 20, 128, 129, 3, 256, 2100}
	if testing.Short() {
		sizes = []int{0, 3, 200}
	}
	r, db := newRand(t), openDB(t, vfs.NewMem())
	var all []model
	for i, n := range sizes {
		memory := randomMemory(r, n, []int{1 << 30, 1 << 30, n + 1}[i%3])
		memory.check(t, r)
		flushed := merge(t, r, db, uint64(i), memory)
		flushed.check(t, r)
		all = append(all, flushed)
	}
	merged := merge(t, r, db, 100, append(all, randomMemory(r, sizes[len(sizes)-1], 1<<30))...)
	merged.check(t, r)
	var seeker Seeker
	seeker.Hold()
	for _, m := range []model{all[len(all)-1], all[1], all[2]} {
		model{seeking{m.Reader, &seeker}, m.docs}.check(t, r)
	}
	seeker.Release()
	equal(t, "open iterators after Release", db.users.Load(), int64(0))
	noError(db.RemoveOthers(func(id uint64) bool { return id == 100 }))
	merge(t, r, db, math.MaxUint64, randomMemory(r, 50, 100), merged).check(t, r)
}

func TestSnapshotsWhileAdding(t *testing.T) {
	t.Parallel()
	r, m := newRand(t), NewMemory(testSchema)
	docs := make([]*schema.Document, seeds.Cases(800))
	for i := range docs {
		docs[i] = randomDocument(r, 300)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	// The writer continues after each signal, so it overlaps with the checks.
	progress := make(chan struct{}, 1)
	defer func() {
		for range progress {
			continue
		}
	}()
	wg.Go(func() {
		defer close(progress)
		for i, d := range docs {
			if m.Add(d, slotOf(d)); i%100 == 0 {
				progress <- struct{}{}
			}
		}
	})
	for range progress {
		s := m.Snapshot()
		model{s, docs[:s.Docs()]}.check(t, r)
	}
}

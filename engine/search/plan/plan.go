// Package plan runs a parsed query on the segments of an index. The package is not a stable API.
//
// Run computes the matches of each segment as a bitmap, which gives the exact total. Matches.Top
// then ranks them by score, by a column or by distance, and a Cursor lists them. No result depends
// on how the documents are divided into segments or on dead documents (old versions of keys that
// were changed or deleted): statistics count only live documents, and ties are broken by key name.
// Approximate vector search is the exception.
package plan

import (
	"cmp"
	"context"
	"weak"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/engine/search/text"
)

// checkEvery is the number of documents or terms between two checks of the context.
const checkEvery = 1024

// Config describes one run of a query.
type Config struct {
	Schema *schema.Schema
	Query  *query.Query
	Parts  []segment.Part
	InKeys [][]byte // if not empty, only these keys can match
	Scorer Scorer

	// Vectors returns the stored vectors of a key, which was indexed with the given fingerprint. It
	// returns none if the key has since been deleted, or no longer matches the query.
	Vectors func(key []byte, fingerprint uint64, field int) ([][]float32, error)
	// Warm, if set, reads the vectors of a key into the cache. It must be safe for concurrent use.
	Warm func(key []byte, field int)

	// SortValue, if set, returns the whole value of a field whose sort key may be truncated.
	SortValue func(key []byte, field int) (expr.Value, error)

	// Truncated, if set, is called if the result depends on the missing part of a truncated term of
	// a field. Unless it returns an error, the term is skipped.
	Truncated func(field int, term string) error

	// Payload is compared with the payload of each match, if Scorer is Hamming. StoredPayload
	// returns that of a key, and may return nil if its length differs.
	Payload       []byte
	StoredPayload func(key []byte) ([]byte, error)

	Cache   *Cache   // may be nil
	Memory  *Account // may be nil; the caller releases it
	Profile bool
}

// Ref identifies a document within Config.Parts.
type Ref struct {
	Part int
	Doc  uint32
}

// Candidate is a matching document.
type Candidate struct {
	Ref
	Key         []byte
	Fingerprint uint64
	Score       float64
	Sort        expr.Value
	Count       uint32 // see Cursor.Collapse; otherwise 0
}

// Matches holds the documents that match a query. It is not safe for concurrent use. After an
// error, all methods return that error.
type Matches struct {
	c      Config
	ctx    context.Context // of the running method
	err    error
	steps  int
	slice  timeslice.Timer // keeps long queries from delaying other commands
	scored int64
	seeker segment.Seeker // held during Run, Top and Terms

	root   *node
	nodes  int
	words  []*word
	parts  []*part
	yields []*vectorSearch // in the order of Query.Yielded
	knn    *vectorSearch   // nil without KNN
	stats  *statistics     // nil until a score is needed
	names  map[Ref]name    // see readNames

	skipper    *text.Skipper
	skipperFor *query.Pattern

	current   *part // whose lists were decoded last
	listBytes int64 // of all held lists
}

// part is the state of a query in one segment.
type part struct {
	segment.Part
	index  int
	disk   weak.Pointer[segment.Disk] // zero for a memory segment, which is not cached
	cols   segment.Columns
	seeker *segment.Seeker

	// document is set if the part holds a single document that changed after the query started.
	document *schema.Document

	words          []wordLists       // by word.id
	held           []*list           // those that are decoded
	results        []*roaring.Bitmap // by node.id; only those needed for scores or positions
	missingVectors *roaring.Bitmap   // documents that Config.Vectors did not find
	filter         *roaring.Bitmap   // the matches of the root
	matches        *roaring.Bitmap   // filter, or its nearest documents for KNN
}

// none is the empty result. Like every result, it is never modified.
var none = roaring.New()

func newMatches(ctx context.Context, c Config) *Matches {
	if c.Memory == nil {
		c.Memory = new(Account)
	}
	m := &Matches{c: c, ctx: ctx, slice: timeslice.Start(), parts: make([]*part, len(c.Parts))}
	states := make([]part, len(c.Parts))
	for i, in := range c.Parts {
		p := &states[i]
		p.Part, p.index, p.seeker, m.parts[i] = in, i, &m.seeker, p
		if d, ok := in.Reader.(*segment.Disk); ok && c.Cache != nil {
			p.disk = weak.Make(d)
		}
	}
	return m
}

// Run finds the matches of a query.
func Run(ctx context.Context, c Config) (*Matches, error) {
	m := newMatches(ctx, c)
	m.seeker.Hold()
	defer m.seeker.Release()
	m.root = m.compile(c.Query.Root)
	for _, p := range m.parts {
		p.filter = m.match(p, m.root, m.eligible(p))
		if p.missingVectors != nil {
			p.filter = roaring.AndNot(p.filter, p.missingVectors)
		}
		p.matches = p.filter
		m.retain(p.filter)
	}
	if k := c.Query.KNN; k != nil {
		m.knn = m.newVectorSearch(k.Field, k.Vector, k.As)
		m.nearest()
	}
	if m.err != nil {
		return nil, m.err
	}
	return m, nil
}

// eligible returns the live documents of p that InKeys permits.
func (m *Matches) eligible(p *part) *roaring.Bitmap {
	if len(m.c.InKeys) == 0 {
		return p.Live
	}
	docs := roaring.New()
	for _, key := range m.c.InKeys {
		doc, _, ok, err := p.Reader.Lookup(key)
		if m.fail(err) || m.step() {
			return none
		}
		if ok && p.Live.Contains(doc) {
			docs.Add(doc)
		}
	}
	return docs
}

// Total returns the number of matches. For KNN it is at most k.
func (m *Matches) Total() (n int64) {
	for _, p := range m.parts {
		n += int64(p.matches.GetCardinality())
	}
	return n
}

// Scored returns the number of documents whose score or sort key has been computed.
func (m *Matches) Scored() int64 { return m.scored }

// Remove removes documents from the matches. For KNN, the next nearest ones replace them.
func (m *Matches) Remove(ctx context.Context, refs []Ref) error {
	m.ctx = ctx
	cloned := make([]bool, len(m.parts))
	for _, r := range refs {
		p := m.parts[r.Part]
		if !cloned[r.Part] {
			p.filter, cloned[r.Part] = p.filter.Clone(), true
		}
		p.filter.Remove(r.Doc)
		p.matches = p.filter
	}
	if m.knn != nil {
		m.nearest()
	}
	return m.err
}

// Columns returns the cursor for the columns of a part.
func (m *Matches) Columns(part int) segment.Columns { return m.parts[part].columns() }

// Evaluate is q.Matches(d), within the limits of ctx and memory.
func Evaluate(ctx context.Context, q *query.Query, d *schema.Document, memory *Account) (ok bool, err error) {
	var charged int64
	ok = q.MatchesWithin(d, func(bytes int) bool {
		if err == nil {
			charged += int64(bytes)
			err = cmp.Or(memory.Charge(int64(bytes)), ctx.Err())
		}
		return err == nil
	})
	memory.Refund(charged)
	return ok && err == nil, err
}

// Reevaluate runs the query on the current state of a document, which has changed since it was
// indexed. If it still matches, Reevaluate updates c and the distances that c yields. The score
// uses the statistics of the original segments.
func (m *Matches) Reevaluate(ctx context.Context, c *Candidate, d *schema.Document, o Order) (bool, error) {
	m.ctx = ctx
	ok, err := Evaluate(ctx, m.c.Query, d, m.c.Memory)
	if m.fail(err) || !ok || m.knn != nil && len(d.Fields[m.knn.field].Vectors) == 0 {
		return false, m.err
	}
	for _, v := range m.yields {
		delete(v.distances, c.Ref)
		if distance, ok := v.distanceTo(d.Fields[v.field].Vectors); ok && (v == m.knn || distance <= v.radius) {
			v.distances[c.Ref] = distance
		}
	}
	c.Fingerprint, c.Sort = d.Fingerprint, m.distanceValue(o.distance, c.Ref)
	if o.by == byColumn {
		c.Sort = d.Fields[o.field].Sort
	}
	if o.by == byScore || o.Scores {
		p := m.matchDocument(d)
		m.scoreAll(p, p.Live, func(_ uint32, score float64) { c.Score = score })
	}
	return m.err == nil, m.err
}

// matchDocument returns a part that holds only d, and is ready for scoring.
func (m *Matches) matchDocument(d *schema.Document) *part {
	mem := segment.NewMemory(m.c.Schema)
	only := roaring.BitmapOf(mem.Add(d, 0))
	p := &part{Reader: mem.Snapshot(), Live: only, seeker: &m.seeker, document: d}
	m.match(p, m.root, only)
	return p
}

func (p *part) columns() segment.Columns {
	if p.cols == nil {
		p.cols = p.seeker.Columns(p.Reader)
	}
	return p.cols
}

// fail records err, and reports whether the query has failed.
func (m *Matches) fail(err error) bool {
	if m.err == nil {
		m.err = err
	}
	return m.err != nil
}

// step counts a small unit of work, and reports whether the query has failed or is canceled.
func (m *Matches) step() bool {
	if m.steps++; m.steps%checkEvery == 0 {
		m.slice.Step()
		return m.fail(m.ctx.Err())
	}
	return m.err != nil
}

// retain charges the memory of a bitmap, and returns the amount.
func (m *Matches) retain(docs *roaring.Bitmap) int64 {
	bytes := int64(docs.GetSizeInBytes())
	m.charge(bytes)
	return bytes
}

package plan

import (
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/segment"
)

// Ranking by a field has two methods for each segment. A scan reads the sort key of every match. A
// walk follows the segment's stored order, and ends as soon as no further document can be a
// candidate, so its cost depends on the page and not on the segment's size. The walks of all
// segments advance together. A walk that meets too few matches gives way to a scan.

// The costs of a scan, in entries of a walk: for each match, and for each block of the column.
const (
	scanMatchCost = 4
	scanBlockCost = 128
	scanBlockDocs = 256
)

// maxWalks is the number of walks that advance together. Each holds up to 32 KiB of blocks.
const maxWalks = 32

// walk is the state of a walk through one segment.
type walk struct {
	p       *part
	cursor  segment.SortCursor
	budget  int64 // the entries that it may still skip
	offered []uint32
	doc     uint32 // the next match
	value   expr.Value
}

// addByColumn offers the matches of all parts that may be candidates.
func (r *ranking) addByColumn() {
	m, total := r.m, r.m.Total()
	start := m.firstValue(r.order)
	var walks []*walk
	var scans []*part
	for _, p := range m.parts {
		matches, docs := int64(p.matches.GetCardinality()), int64(p.Reader.Docs())
		if matches == 0 {
			continue
		}
		w := &walk{p: p, budget: scanMatchCost*matches + scanBlockCost*min(matches, docs/scanBlockDocs+1)}
		if expected := int64(r.limit) * docs / total; expected <= w.budget || !math.IsInf(start, 0) {
			w.cursor = m.seeker.Sorted(p.Reader, r.order.field, r.order.descending, start)
		}
		if w.cursor == nil {
			scans = append(scans, p)
		} else {
			walks = append(walks, w)
		}
	}
	for batch := range slices.Chunk(walks, maxWalks) {
		r.walkAll(batch)
		clear(batch)
	}
	for _, p := range scans {
		r.scan(p, p.matches)
	}
}

// firstValue returns the start, in the direction of o, of the range that the query requires of the
// field. It is infinite if there is none.
func (m *Matches) firstValue(o Order) float64 {
	lo, hi := math.Inf(-1), math.Inf(1)
	for required := []query.Node{m.root.query}; len(required) > 0; required = required[1:] {
		switch q := required[0].(type) {
		case *query.And:
			required = append(required, q.Children...)
		case *query.Range:
			if q.Field == o.field {
				lo, hi = max(lo, q.Min), min(hi, q.Max)
			}
		}
	}
	if o.descending {
		return hi
	}
	return lo
}

// scan offers each of docs.
func (r *ranking) scan(p *part, docs *roaring.Bitmap) {
	r.lostTie = false
	docs.Iterate(func(doc uint32) bool {
		c := Candidate{Ref: Ref{p.index, doc}, Sort: r.sortKey(p, doc)}
		if r.m.c.SortValue != nil && r.m.c.Schema.Fields[r.order.field].MaybeTruncated(c.Sort) && r.mayCompete(&c) {
			c.Sort = r.wholeValue(c.Ref)
		}
		r.offer(p, &c)
		return !r.m.step()
	})
}

// mayCompete reports whether a value that starts with c.Sort can be a candidate.
func (r *ranking) mayCompete(c *Candidate) bool {
	return !r.full() || r.order.compare(c, &r.heap[0]) <= 0 || strings.HasPrefix(r.heap[0].Sort.Str, c.Sort.Str)
}

func (r *ranking) wholeValue(ref Ref) expr.Value {
	m, c := r.m, Candidate{Ref: ref}
	if m.identify(&c); m.err != nil {
		return expr.Value{}
	}
	m.seeker.Release() // SortValue waits for locks, which must not delay closing the index
	defer m.seeker.Hold()
	value, err := m.c.SortValue(c.Key, r.order.field)
	m.fail(err)
	return value
}

func (r *ranking) sortKey(p *part, doc uint32) expr.Value {
	value, err := p.columns().Sort(r.order.field, doc)
	r.m.scored++
	r.m.fail(err)
	return value
}

// walkAll always continues the walk with the best next value.
func (r *ranking) walkAll(walks []*walk) {
	m := r.m
	// The documents come in no useful order, so Top reads their keys at the end.
	defer func(eager bool) { r.eagerKeys = eager }(r.eagerKeys)
	r.eagerKeys = false
	var queue, unfinished []*walk // queue is in order of value
	enqueue := func(w *walk) {
		if !r.advance(w) {
			unfinished = append(unfinished, w)
			return
		}
		at, _ := slices.BinarySearchFunc(queue, w, func(x, y *walk) int {
			return CompareSortKeys(x.value, y.value, r.order.descending)
		})
		queue = slices.Insert(queue, at, w)
	}
	for _, w := range walks {
		enqueue(w)
	}
	for len(queue) > 0 && m.err == nil {
		w := queue[0]
		if queue = slices.Delete(queue, 0, 1); r.visit(w) {
			enqueue(w)
		}
	}
	for _, w := range unfinished {
		r.finish(w)
	}
}

// advance moves w to its next match. It returns false at the end of the list or of the budget.
func (r *ranking) advance(w *walk) bool {
	for w.budget > 0 && !r.m.step() {
		doc, ok := w.cursor.Next()
		if !ok {
			r.m.fail(w.cursor.Err())
			return false
		}
		if !w.p.matches.Contains(doc) {
			w.budget--
			continue
		}
		// A document that has the same number twice is listed twice in a row.
		if value := w.cursor.Value(); doc != w.doc || expr.Compare(value, w.value) != 0 {
			w.doc, w.value = doc, value
			return true
		}
	}
	return false
}

// isBeyond reports whether a value of a walk, and therefore every later one, is too bad for a
// candidate.
func (r *ranking) isBeyond(value expr.Value) bool {
	if !r.full() {
		return false
	}
	worst := r.heap[0].Sort
	worst.Str = worst.Str[:min(len(worst.Str), segment.MaxSortedBytes)]
	return CompareSortKeys(value, worst, r.order.descending) > 0
}

// visit offers the next match of w, and reports whether later ones may be candidates.
func (r *ranking) visit(w *walk) bool {
	value := w.value
	if r.isBeyond(value) {
		return false
	}
	truncated := len(value.Str) == segment.MaxSortedBytes
	if truncated || w.cursor.Repeats() {
		value = r.sortKey(w.p, w.doc)
		w.budget -= scanBlockCost
		if !truncated && expr.Compare(value, w.value) != 0 {
			return true // the document has its turn at its sort key
		}
	} else {
		r.m.scored++
		value.Str = strings.Clone(value.Str)
	}
	r.lostTie, w.offered = false, append(w.offered, w.doc)
	r.offer(w.p, &Candidate{Ref: Ref{w.p.index, w.doc}, Sort: value})
	return !r.lostTie || truncated
}

// finish offers the matches that a walk has not reached, although they may be candidates.
func (r *ranking) finish(w *walk) {
	ended := w.budget > 0
	if ended && r.isBeyond(expr.Value{}) || !ended && r.isBeyond(w.cursor.Value()) {
		return
	}
	rest := roaring.AndNot(w.p.matches, roaring.BitmapOf(w.offered...))
	if !ended {
		r.scan(w.p, rest)
		return
	}
	// The list has ended, so the other matches have no value.
	r.lostTie = false
	rest.Iterate(func(doc uint32) bool {
		r.offer(w.p, &Candidate{Ref: Ref{w.p.index, doc}})
		return !r.lostTie && !r.m.step()
	})
}

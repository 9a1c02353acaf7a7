package search

import (
	"context"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/source"
)

// Rows lists the matches of a query for aggregation: nearest first for KNN, and otherwise in no
// particular order. It holds its segments until Close, and is not safe for concurrent use.
type Rows struct {
	x        *run
	order    plan.Order
	maxScore float64 // divides the scores if it is positive

	sortable []int // fields that always come from the index, in their normalized form
	plain    []int // fields that come from the index unless the key is loaded
	loads    bool  // every key is loaded

	cursor      *plan.Cursor // nil for KNN
	batch       []plan.Candidate
	preloaded   int // how many candidates of batch are preloaded
	fingerprint uint64
	count       int // see Count
}

var _ aggregate.Collapser = (*Rows)(nil)

// Rows runs a query. If t is not nil, the result must be closed before t's command ends.
func (s *Shard) Rows(ctx context.Context, t *engine.Txn, q *Query, w Wanted) (*Rows, error) {
	r := &Rows{x: s.newRun(ctx, t, q)}
	defer r.x.endTurn()
	if err := r.start(ctx, w); err != nil {
		r.x.close()
		return nil, MapTimeout(err)
	}
	return r, nil
}

func (r *Rows) start(ctx context.Context, w Wanted) (err error) {
	x := r.x
	x.streams = true
	if err = x.openView(ctx, func() (int, error) { return r.prepare(w) }); err != nil {
		return err
	}
	if err = x.match(ctx, false); err != nil {
		return err
	}
	if w.Scores && x.scorer == plan.BM25StdNorm {
		if r.maxScore, err = x.maxScore(ctx); err != nil {
			return err
		}
	}
	if r.order, err = x.matches.OrderBy("", false); err != nil {
		return err
	}
	if r.order.Scores = w.Scores; x.k() >= 0 {
		r.batch, err = x.matches.Top(ctx, x.k(), r.order)
		return err
	}
	r.cursor = x.matches.Cursor(w.Scores)
	switch scoringReadsKeys := x.scorer == plan.Hamming || len(x.parsed.Yielded()) > 0; {
	case scoringReadsKeys || x.view.Indexing:
	case r.loads || slices.ContainsFunc(r.plain, func(i int) bool { return x.schema.Fields[i].Type != schema.Numeric }):
		x.snapshot.enter(loading)
	default:
		x.closeSnapshot()
	}
	return nil
}

// prepare is the argument of openView.
func (r *Rows) prepare(w Wanted) (fields int, err error) {
	if err = r.x.parse(r.x.q); err != nil {
		return 0, err
	}
	err = r.selectColumns(w)
	fields = r.x.parsed.FieldsUsed()
	for _, i := range slices.Concat(r.sortable, r.plain) {
		fields = max(fields, i+1)
	}
	return fields, err
}

// selectColumns decides where each column comes from.
func (r *Rows) selectColumns(w Wanted) (err error) {
	s, sel := r.x.schema, w.Load
	r.loads, r.sortable, r.plain = sel.All || len(sel.Fields) > 0, nil, nil
	sel.Fields, sel.Typed = slices.Clip(sel.Fields), true
	for _, name := range w.Fields {
		if slices.ContainsFunc(sel.Fields, func(p source.Projection) bool { return p.Name() == name }) {
			continue
		}
		i, ok := s.Field(name)
		switch {
		case ok && s.Fields[i].Sortable && s.Fields[i].Type != schema.Geo:
			if !slices.Contains(r.sortable, i) {
				r.sortable = append(r.sortable, i)
			}
			continue
		case ok && sortKeyEqualsValue(s, &s.Fields[i]):
			r.plain = append(r.plain, i)
		default:
			r.loads = true
		}
		sel.Fields = append(sel.Fields, source.Projection{Identifier: name})
	}
	r.x.loader, err = source.NewLoader(s, sel)
	return err
}

// sortKeyEqualsValue reports whether the sort key of a field equals the value that loading the
// field would return, apart from truncation. This is not true for JSON, where the sort key of an
// array is that of its first element.
func sortKeyEqualsValue(s *schema.Schema, f *schema.Field) bool {
	return s.On == schema.OnHash && (f.Type == schema.Numeric || f.Type == schema.Tag || f.Type == schema.Text)
}

// Next returns the next row, which belongs to the caller, or false at the end.
func (r *Rows) Next(ctx context.Context) (expr.Row, bool, error) {
	r.x.ctx = ctx
	defer r.x.endTurn()
	for r.x.view != nil {
		if len(r.batch) == 0 {
			if r.cursor == nil {
				break
			}
			var err error
			if r.batch, err = r.cursor.Next(ctx); len(r.batch) == 0 {
				r.x.closeSnapshot()
				return nil, false, MapTimeout(err)
			}
		}
		if r.loads && r.preloaded == 0 {
			r.preloaded = min(preloadHits, len(r.batch))
			r.x.preload(r.batch[:r.preloaded])
		}
		c := &r.batch[0]
		r.batch, r.preloaded = r.batch[1:], max(0, r.preloaded-1)
		if row, ok, err := r.row(ctx, c); ok || err != nil {
			r.fingerprint, r.count = c.Fingerprint, max(1, int(c.Count))
			return row, ok, MapTimeout(err)
		}
	}
	return nil, false, nil
}

func (r *Rows) row(ctx context.Context, c *plan.Candidate) (row expr.Row, ok bool, err error) {
	if !r.loads {
		row = r.startRow(c)
		if row, ok, err = r.appendIndexed(row, c, nil, r.plain); err != nil {
			return nil, false, err
		}
		if ok {
			row, _, err = r.appendIndexed(row, c, nil, r.sortable)
			return row, err == nil, err
		}
	}
	loaded, changed, ok, err := r.x.load(ctx, c, r.x.loader, r.order)
	if !ok {
		return nil, false, err
	}
	row, _, err = r.appendIndexed(r.startRow(c), c, changed, r.sortable)
	return appendNew(row, loaded), err == nil, err
}

// startRow returns the columns that are not fields.
func (r *Rows) startRow(c *plan.Candidate) expr.Row {
	row := make(expr.Row, 1, 2+len(r.sortable)+len(r.plain))
	row[0] = expr.Column{Name: KeyColumn, Value: expr.StringValue(string(c.Key))}
	if r.order.Scores {
		score := c.Score
		if r.maxScore > 0 {
			score = min(1, score/r.maxScore)
		}
		row = append(row, expr.Column{Name: ScoreColumn, Value: expr.NumberValue(score)})
	}
	return r.x.matches.AppendDistances(row, c.Ref)
}

// appendIndexed appends the sort keys of fields. If changed is not nil, it takes them from that
// document, and otherwise from the index. complete is false if any sort key may be truncated.
func (r *Rows) appendIndexed(row expr.Row, c *plan.Candidate, changed *schema.Document, fields []int) (_ expr.Row, complete bool, err error) {
	complete = true
	for _, i := range fields {
		var v expr.Value
		if changed != nil {
			v = changed.Fields[i].Sort
		} else if v, err = r.x.matches.Columns(c.Part).Sort(i, c.Doc); err != nil {
			return nil, false, err
		}
		if v.Kind != expr.Null {
			row = append(row, expr.Column{Name: r.x.schema.Fields[i].Name, Value: v})
			complete = complete && !r.x.schema.Fields[i].MaybeTruncated(v)
		}
	}
	return row, complete, nil
}

// Collapse permits Next to return one row in place of many that differ only in KeyColumn. It has an
// effect only if all other columns come from the index. It must precede Next.
func (r *Rows) Collapse() {
	if r.cursor != nil && !r.loads && !r.order.Scores && len(r.x.parsed.Yielded()) == 0 {
		r.cursor.Collapse(slices.Concat(r.sortable, r.plain))
	}
}

// Count returns the number of documents for which the latest row stands.
func (r *Rows) Count() int { return r.count }

// Fingerprint returns the fingerprint of the document that Next has returned last.
func (r *Rows) Fingerprint() uint64 { return r.fingerprint }

// Barrier returns the log offset on which the rows returned so far depend.
func (r *Rows) Barrier() engine.Offset { return r.x.barrier }

// Warnings returns the warnings of the query.
func (r *Rows) Warnings() []string { return r.x.warnings() }

// Close releases the segments. It is idempotent.
func (r *Rows) Close() error {
	r.x.close()
	return nil
}

package aggregate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
)

type nextFunc func(ctx context.Context) (expr.Row, bool, error)

// stream implements Source with two functions.
type stream struct {
	next  nextFunc
	close func() error
}

func (s stream) Next(ctx context.Context) (expr.Row, bool, error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	return s.next(ctx)
}

func (s stream) Close() error {
	if s.close == nil {
		return nil
	}
	return s.close()
}

func fromRows(rows []expr.Row) Source {
	return stream{next: func(context.Context) (row expr.Row, ok bool, err error) {
		if len(rows) == 0 {
			rows = nil
			return nil, false, nil
		}
		row, rows[0], rows = rows[0], nil, rows[1:]
		return row, true, nil
	}}
}

// each calls fn for all remaining rows.
func each(ctx context.Context, in Source, fn func(expr.Row) error) error {
	for {
		row, ok, err := in.Next(ctx)
		if !ok || err != nil {
			return err
		}
		if err := fn(row); err != nil {
			return err
		}
	}
}

// transform replaces each row with the result of fn, or omits it.
func transform(in Source, fn func(expr.Row) (out expr.Row, keep bool, err error)) Source {
	return stream{close: in.Close, next: func(ctx context.Context) (expr.Row, bool, error) {
		for {
			row, ok, err := in.Next(ctx)
			if !ok || err != nil {
				return nil, false, err
			}
			// Check ctx after reading the row, because each step may be expensive. Otherwise all
			// steps would check ctx before the first step did any work.
			if err := ctx.Err(); err != nil {
				return nil, false, err
			}
			if row, ok, err = fn(row); ok || err != nil {
				return row, err == nil, err
			}
		}
	}}
}

// deferred returns a Source that calls start on the first Next, and yields the rows of the Source
// that start returns. Closing it calls release, which must also release that Source.
func deferred(release func() error, start func(ctx context.Context) (Source, error)) Source {
	var out Source
	return stream{close: release, next: func(ctx context.Context) (_ expr.Row, _ bool, err error) {
		if out == nil {
			if out, err = start(ctx); err != nil {
				return nil, false, err
			}
		}
		return out.Next(ctx)
	}}
}

// renumber replaces the position of each row with its sequence number.
func renumber(in Source) Source {
	n := 0.0
	return transform(in, func(row expr.Row) (expr.Row, bool, error) {
		n++
		row[0].Value = expr.NumberValue(n)
		return row, true, nil
	})
}

func closeAll(sources []Source) error {
	var err error
	for _, s := range sources {
		err = errors.Join(err, s.Close())
	}
	return err
}

// ordering is the order of a run of rows. Rows that compare as equal are folded into one.
type ordering struct {
	compare func(a, b expr.Row) int
	fold    func(into, from expr.Row) // nil retains only the first row
	valid   func(expr.Row) bool       // reports whether compare and fold can handle the row
}

// merger merges sorted sources. It reads a source only when it must, so that an error in a row
// that is not needed does not fail the query.
type merger struct {
	ordering
	sources []Source
	heads   []head // ascending
	stale   []int  // the sources whose head was consumed
}

type head struct {
	row    expr.Row
	source int
}

func merge(sources []Source, o ordering) Source {
	m := &merger{ordering: o, sources: sources}
	for i := range sources {
		m.stale = append(m.stale, i)
	}
	return stream{m.next, func() error { return closeAll(sources) }}
}

func (m *merger) next(ctx context.Context) (expr.Row, bool, error) {
	for _, i := range m.stale {
		row, ok, err := m.sources[i].Next(ctx)
		switch {
		case err != nil:
			return nil, false, err
		case !ok:
			continue
		case !m.valid(row):
			return nil, false, errMalformed
		}
		at, _ := slices.BinarySearchFunc(m.heads, row, func(h head, row expr.Row) int {
			return m.compare(h.row, row)
		})
		m.heads = slices.Insert(m.heads, at, head{row, i})
	}
	m.stale = m.stale[:0]
	if len(m.heads) == 0 {
		return nil, false, nil
	}
	row := m.heads[0].row
	for i, h := range m.heads {
		if i > 0 && m.compare(row, h.row) != 0 {
			break
		}
		if i > 0 && m.fold != nil {
			m.fold(row, h.row)
		}
		m.stale = append(m.stale, h.source)
	}
	m.heads = slices.Delete(m.heads, 0, len(m.stale))
	return row, true, nil
}

func hasPosition(row expr.Row) bool { return len(row) > 0 }

// interleave merges the unsorted streams of shards. If each stream is in order of key name, so is
// the result.
func interleave(shards []Source) Source { return merge(shards, orderBy(nil)) }

// defaultRowBytes is the default of Env.RowBytes.
const defaultRowBytes = 64 << 20

// compute is APPLY, or FILTER if it has no name.
type compute struct {
	expr *expr.Expr
	as   string
}

func (c *compute) run(in Source, r *run) Source {
	var current expr.Row
	get := func(name string) (expr.Value, bool) { return current[1:].Get(name) }
	return transform(in, func(row expr.Row) (expr.Row, bool, error) {
		current = row
		v, err := c.expr.Eval(get)
		current = nil // an idle cursor must not retain it
		if err != nil || c.as == "" {
			return row, v.Truthy(), err
		}
		row = row.Set(c.as, v)
		if v.Kind != expr.Number && row.Bytes() > r.env.RowBytes {
			return nil, false, fmt.Errorf("ERR APPLY makes a row larger than %d bytes", r.env.RowBytes)
		}
		return row, true, nil
	})
}

// window is the range of rows that LIMIT or MAX selects.
type window struct{ offset, count int }

func (w window) end() int { return w.offset + w.count }

// apply returns the rows in the window, and reads no row after them.
func (w window) apply(in Source) Source {
	read := 0
	return stream{close: in.Close, next: func(ctx context.Context) (expr.Row, bool, error) {
		for w.count > 0 && read < w.end() {
			row, ok, err := in.Next(ctx)
			if read++; !ok || err != nil || read > w.offset {
				return row, ok, err
			}
		}
		return nil, false, nil
	}}
}

// limitStep is a LIMIT that belongs to no SORTBY.
type limitStep struct{ window }

func (s *limitStep) run(in Source, r *run) Source {
	if r.counter != s {
		return s.apply(in)
	}
	// An earlier step has already read all documents, so counting the remaining rows is cheap.
	out := s.apply(transform(in, func(row expr.Row) (expr.Row, bool, error) {
		r.total++
		return row, true, nil
	}))
	return stream{close: in.Close, next: func(ctx context.Context) (expr.Row, bool, error) {
		row, ok, err := out.Next(ctx)
		if !ok && err == nil {
			err = each(ctx, in, func(expr.Row) error { r.total++; return nil })
		}
		return row, ok, err
	}}
}

func (s *limitStep) partial(in Source, _ *run) Source { return window{count: s.end()}.apply(in) }

func (s *limitStep) combine(shards []Source, _ *run) Source { return s.apply(interleave(shards)) }

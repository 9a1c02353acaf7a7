package aggregate

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
)

type sortKey struct {
	name       string
	descending bool
}

// compareValues orders null last in both directions.
func compareValues(a, b expr.Value, descending bool) int {
	if descending && a.Kind != expr.Null && b.Kind != expr.Null {
		return expr.Compare(b, a)
	}
	return expr.Compare(a, b)
}

// orderBy orders rows by keys, then by position. Rows are equal only if two shards return the same
// document, which can happen while its slot migrates.
func orderBy(keys []sortKey) ordering {
	return ordering{valid: hasPosition, compare: func(a, b expr.Row) int {
		for _, k := range keys {
			x, _ := a[1:].Get(k.name)
			y, _ := b[1:].Get(k.name)
			if c := compareValues(x, y, k.descending); c != 0 {
				return c
			}
		}
		return expr.Compare(a[0].Value, b[0].Value)
	}}
}

// sortStep is SORTBY with its MAX or LIMIT. "LIMIT 0 0" is a sortStep without keys, because it must
// count all rows, too.
type sortStep struct {
	keys []sortKey
	window
	nearest bool // selects the k rows of a KNN query
}

func (s *sortStep) run(in Source, r *run) Source {
	return s.combine([]Source{s.partial(in, r)}, r)
}

// partial returns a row that holds the number of input rows, then the best rows in order.
func (s *sortStep) partial(in Source, r *run) Source {
	so := sorter{spill: r.newSpill(orderBy(s.keys), s.end())}
	if s.count == 0 {
		so.needed = 0
	}
	release := func() error { return errors.Join(so.close(), in.Close()) }
	return deferred(release, func(ctx context.Context) (Source, error) {
		if err := each(ctx, in, func(row expr.Row) error { return so.add(ctx, row) }); err != nil {
			return nil, err
		}
		so.trim()
		so.worst = nil
		sorted, err := so.finish(ctx, so.rows)
		so.rows = nil
		header := expr.Row{{Value: expr.NumberValue(float64(so.seen))}}
		return stream{next: func(ctx context.Context) (row expr.Row, _ bool, _ error) {
			if header == nil {
				return sorted.Next(ctx)
			}
			row, header = header, nil
			return row, true, nil
		}}, err
	})
}

func (s *sortStep) combine(shards []Source, r *run) Source {
	merged := merge(shards, orderBy(s.keys))
	return deferred(merged.Close, func(ctx context.Context) (Source, error) {
		for _, shard := range shards {
			header, ok, err := shard.Next(ctx)
			switch {
			case err != nil:
				return nil, err
			case ok && len(header) != 1:
				return nil, errMalformed
			case ok && r.counter == s:
				r.total += int64(header[0].Value.Num)
			}
		}
		return renumber(s.apply(merged)), nil
	})
}

// sorter sorts rows, and retains only as many as the result needs.
type sorter struct {
	spill
	rows  []expr.Row
	bytes int
	seen  int64
	worst expr.Row // once enough rows are known, the last of them
}

func (s *sorter) add(ctx context.Context, row expr.Row) error {
	if s.seen++; s.needed == 0 || s.worst != nil && s.compare(row, s.worst) > 0 {
		return nil
	}
	s.rows = append(s.rows, row)
	s.bytes += row.Bytes()
	if len(s.rows)/2 < s.needed && s.fits(s.bytes) {
		return nil
	}
	// Spill if the trimmed rows take more than half of the memory, so that many rows are added
	// between two sorts.
	if s.trim(); s.fits(2 * s.bytes) {
		return nil
	}
	rows := s.rows
	s.rows, s.bytes = nil, 0
	return s.write(ctx, fromRows(rows))
}

// trim sorts the rows in memory, and drops those that are not needed.
func (s *sorter) trim() {
	slices.SortFunc(s.rows, s.compare)
	if s.needed == 0 || len(s.rows) < s.needed {
		return
	}
	for _, row := range s.rows[s.needed:] {
		s.bytes -= row.Bytes()
	}
	s.rows = slices.Delete(s.rows, s.needed, len(s.rows))
	s.worst = s.rows[s.needed-1]
}

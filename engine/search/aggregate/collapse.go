package aggregate

import (
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
)

// Collapser is a Source that can return one row in place of many that differ only in KeyColumn.
// Shard uses it for a leading GROUPBY that only counts rows or ignores duplicates.
type Collapser interface {
	Source
	// Collapse permits such rows. It must precede Next.
	Collapse()
	// Count returns the number of rows for which the latest row stands.
	Count() int
}

// collapsibleGroup returns the first step if it is a GROUPBY whose result follows from the distinct
// rows and their numbers. Otherwise it returns nil.
func (p *Pipeline) collapsibleGroup() *groupStep {
	if len(p.steps) == 0 || slices.ContainsFunc(p.columns, func(c Projection) bool { return c.Identifier == KeyColumn }) {
		return nil
	}
	g, ok := p.steps[0].(*groupStep)
	if !ok {
		return nil
	}
	for _, r := range g.reducers {
		switch r.kind {
		case reduceCount, reduceMin, reduceMax, reduceDistinct, reduceList:
		default:
			return nil
		}
	}
	return g
}

// observeAll is like observe for count identical rows. count is 1 unless collapsibleGroup accepts
// the reducer.
func (r *reducer) observeAll(row expr.Row, v expr.Value, count int) state {
	s := r.observe(row, v)
	s.n *= float64(count)
	return s
}

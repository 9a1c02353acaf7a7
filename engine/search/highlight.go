package search

import (
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
)

// mark is a returned column that is highlighted, summarized or both.
type mark struct {
	column    string
	field     int
	highlight *query.HighlightOptions
	summarize *query.SummarizeOptions
}

// marksOf returns the columns of r that hold a TEXT field which HIGHLIGHT or SUMMARIZE selects.
func marksOf(s *schema.Schema, r *Request) (marks []mark) {
	if r.Highlight == nil && r.Summarize == nil {
		return nil
	}
	for i := range s.Fields {
		f := &s.Fields[i]
		names := func(name string) bool { return name == f.Name || name == f.Identifier }
		selects := func(list []string) bool { return len(list) == 0 || slices.ContainsFunc(list, names) }
		m := mark{field: i}
		if r.Highlight != nil && selects(r.Highlight.Fields) {
			m.highlight = r.Highlight
		}
		if r.Summarize != nil && selects(r.Summarize.Fields) {
			m.summarize = r.Summarize
		}
		if f.Type != schema.Text || m.highlight == nil && m.summarize == nil {
			continue
		}
		add := func(column string) {
			if m.column = column; !slices.ContainsFunc(marks, func(o mark) bool { return o.column == column }) {
				marks = append(marks, m)
			}
		}
		for _, p := range r.Load.Fields {
			if names(p.Identifier) {
				add(p.Name())
			}
		}
		if r.Load.All && s.On == schema.OnHash {
			add(f.Identifier)
		}
	}
	return marks
}

// apply highlights or summarizes the column in row, and returns the length of the new value.
func (m *mark) apply(q *query.Query, row expr.Row) int {
	v, ok := row.Get(m.column)
	if !ok || v.Kind != expr.String {
		return 0
	}
	marked := q.Highlight(m.field, v.Str, m.highlight, m.summarize)
	row.Set(m.column, expr.StringValue(marked))
	return len(marked)
}

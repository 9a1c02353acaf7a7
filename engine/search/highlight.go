package search

import (
	"slices"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/schema"
)

// markupColumn is a returned column that is highlighted, summarized or both.
type markupColumn struct {
	column    string
	field     int
	highlight *query.HighlightOptions
	summarize *query.SummarizeOptions
}

// markupColumns returns the columns of r whose TEXT field is selected by HIGHLIGHT or SUMMARIZE.
func markupColumns(s *schema.Schema, r *Request) (markups []markupColumn) {
	if r.Highlight == nil && r.Summarize == nil {
		return nil
	}
	for i := range s.Fields {
		f := &s.Fields[i]
		names := func(name string) bool { return name == f.Name || name == f.Identifier }
		selects := func(list []string) bool { return len(list) == 0 || slices.ContainsFunc(list, names) }
		m := markupColumn{field: i}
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
			if m.column = column; !slices.ContainsFunc(markups, func(o markupColumn) bool { return o.column == column }) {
				markups = append(markups, m)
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
	return markups
}

// apply highlights or summarizes the column in row, and returns the length of the new value.
func (m *markupColumn) apply(q *query.Query, row expr.Row) int {
	v, ok := row.Get(m.column)
	if !ok || v.Kind != expr.String {
		return 0
	}
	marked := q.Highlight(m.field, v.Str, m.highlight, m.summarize)
	row.Set(m.column, expr.StringValue(marked))
	return len(marked)
}

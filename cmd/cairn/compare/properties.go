package compare

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// compareProperties compares the fields of a type's INFO command that determine its behavior. Other
// fields, such as sizes in memory, depend on the server.
func (p *probe) compareProperties() *finding {
	replies, f := p.both(command{p.typ.Info, p.key})
	if f != nil {
		return f
	}
	for _, name := range slices.Concat(p.typ.Stable, p.typ.Optional) {
		a, b := replies[src][0].Field(name), replies[dst][0].Field(name)
		if slices.Contains(p.typ.Optional, name) && (a.Text == "" || b.Text == "") {
			continue
		}
		if !sameProperty(name, a, b) {
			return differ(Value, name, excerpt(a.String()), excerpt(b.String()))
		}
	}
	return nil
}

// sameProperty ignores the ways in which servers present equal values differently.
func sameProperty(name string, a, b wire.Value) bool {
	switch name {
	case "labels":
		return slices.EqualFunc(sortedRows(a), sortedRows(b), slices.Equal)
	case "rules": // Redis reverses their order when it loads a series
		return slices.EqualFunc(sortedRows(a), sortedRows(b), sameRule)
	case "decay", "ignoreMaxValDiff":
		return sameScore(a.Text, b.Text)
	case "duplicatePolicy":
		return strings.EqualFold(a.Text, b.Text)
	}
	return a.Null == b.Null && a.Text == b.Text
}

// sortedRows returns the rows of a table, ordered by their first column.
func sortedRows(table wire.Value) (rows [][]string) {
	for _, row := range table.Elems {
		if len(row.Elems) > 0 {
			rows = append(rows, row.Strings())
		}
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	return rows
}

// sameRule compares the destination, duration, aggregator and alignment of two compaction rules.
// Versions of the time series module before 1.8 have no alignment.
func sameRule(a, b []string) bool {
	parameters := func(rule []string) string { return strings.TrimSuffix(strings.Join(rule[1:], " "), " 0") }
	return a[0] == b[0] && strings.EqualFold(parameters(a), parameters(b))
}

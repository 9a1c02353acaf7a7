package dataset

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// totalLabel matches the first cell of a row of totals.
var totalLabel = regexp.MustCompile(`(?i)^((grand |sub)?totals?|sum(me)?|gesamt(ergebnis|summe)?|totale|totaal|итого|合计|合計)\s*(:|\(.*\))?$`)

// isTotalLabel is a faster equivalent of totalLabel.MatchString.
func isTotalLabel(text string) bool {
	if len(text) < 3 {
		return false
	}
	switch string([]byte{text[0] | ' ', text[1] | ' '}) { // in lower case
	case "gr", "ge", "su", "to":
		return totalLabel.MatchString(text)
	}
	return text[0] >= utf8.RuneSelf && totalLabel.MatchString(text)
}

// hasOnly reports whether a row has no value after its first one, which is at an index.
func hasOnly(r *Record, at int) bool {
	return !slices.ContainsFunc(r.Fields[at+1:], func(f Field) bool { return !f.IsEmpty() })
}

// isPhrase reports whether a row of several columns has only some words, in its first cell.
func isPhrase(r *Record) bool {
	return len(r.Fields) > 1 && strings.Contains(strings.TrimSpace(r.Fields[0].Text), " ") && hasOnly(r, 0)
}

// classify marks a row that has totals. next is nil at the end of the file. A footnote cannot be
// distinguished from a record with one value, so it only gets a warning.
func (t *table) classify(previous, r, next *Record) {
	at := slices.IndexFunc(r.Fields, func(f Field) bool { return !f.IsEmpty() })
	if at < 0 || t.plain || r.NotData != "" {
		return
	}
	label := strings.TrimSpace(r.Fields[at].Text)
	if !isTotalLabel(label) {
		t.addShapes(r)
		if len(previous.Fields) > 0 && (isPhrase(r) || strings.HasPrefix(label, "# ")) &&
			(previous.NotData != "" || r.Number > previous.Number+1 || amount.MatchString(previous.Fields[0].Text)) && t.first("remark") {
			t.addf("warning: %s is read as a record; if %s is a remark, remove it", r.Position, textfile.Quote(label))
		}
		return
	}
	// The label alone is not enough, because "Total" is also a name, and a category in statistics.
	last, repeated := next == nil || next.NotData != "" || isPhrase(next) && next.Number > r.Number+1, label == t.totalLabel
	switch t.totalLabel = strings.Clone(label); {
	case repeated, previous.Number == 0:
	case last && !hasOnly(r, at) && t.differsAsTotals(r, at):
		r.NotData = "rows of totals"
	default:
		t.addf("warning: %s starts with %s, but is read as a record", r.Position, textfile.Quote(label))
	}
}

// columnShape records the kinds of cells that a column has had.
type columnShape struct{ empty, withoutDigits bool }

func (t *table) addShapes(r *Record) {
	const maxSampled = 1000
	if t.sampled++; t.sampled > maxSampled {
		return
	}
	for i, f := range r.Fields {
		if i == len(t.shapes) {
			t.shapes = append(t.shapes, columnShape{})
		}
		s := &t.shapes[i]
		s.empty = s.empty || f.IsEmpty()
		s.withoutDigits = s.withoutDigits || !f.IsEmpty() && !strings.ContainsFunc(f.Text, unicode.IsDigit)
	}
}

// differsAsTotals reports whether a row lacks a cell that the first rows all have, or has its label
// in a column of numbers or codes.
func (t *table) differsAsTotals(r *Record, label int) bool {
	for i, f := range r.Fields[:min(len(r.Fields), len(t.shapes))] {
		if f.IsEmpty() && !t.shapes[i].empty || i == label && !t.shapes[i].withoutDigits {
			return true
		}
	}
	return false
}

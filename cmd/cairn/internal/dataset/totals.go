package dataset

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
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
	return len(r.Fields) > 1 && hasOnly(r, 0) && strings.Contains(strings.TrimSpace(r.Fields[0].Text), " ")
}

// classify marks a row that has totals. next is nil at the end of the file. A footnote cannot be
// distinguished from a record with one value, so it only gets a warning.
func (t *table) classify(previous, r, next *Record) {
	at := slices.IndexFunc(r.Fields, func(f Field) bool { return !f.IsEmpty() })
	if at < 0 || t.plain || r.NotData != "" || len(previous.Fields) == 0 {
		return
	}
	label := strings.TrimSpace(r.Fields[at].Text)
	if !isTotalLabel(label) {
		if (isPhrase(r) || strings.HasPrefix(label, "# ")) &&
			(previous.NotData != "" || r.Number > previous.Number+1 || amount.MatchString(previous.Fields[0].Text)) && t.first("remark") {
			t.addf("warning: %s is read as a record; if %s is a remark, remove it", r.Position, textfile.Quote(label))
		}
		return
	}
	// The label alone is not enough, because "Total" is also a name, and a category in statistics.
	last, repeated := next == nil || next.NotData != "" || isPhrase(next) && next.Number > r.Number+1, label == t.totalLabel
	switch t.totalLabel = strings.Clone(label); {
	case repeated:
	case last && !hasOnly(r, at) && differsAsTotals(previous, r, at):
		r.NotData = "rows of totals"
	default:
		t.addf("warning: %s starts with %s, but is read as a record", r.Position, textfile.Quote(label))
	}
}

// differsAsTotals reports whether a row lacks cells that the previous one has, or has its label
// below a number or a code.
func differsAsTotals(previous, r *Record, label int) bool {
	for i, f := range r.Fields[:min(len(r.Fields), len(previous.Fields))] {
		above := previous.Fields[i]
		if f.IsEmpty() && !above.IsEmpty() || i == label && strings.ContainsFunc(above.Text, unicode.IsDigit) {
			return true
		}
	}
	return false
}

package dataset

import (
	"fmt"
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

// isRemark reports whether a row of several columns has only a phrase, in its first cell.
func isRemark(r *Record) bool {
	return len(r.Fields) > 1 && !slices.ContainsFunc(r.Fields[1:], func(f Field) bool { return !f.IsEmpty() }) &&
		strings.Contains(strings.TrimSpace(r.Fields[0].Text), " ")
}

// classify marks a row that has totals or a remark. next is nil at the end of the file.
func (t *tableReader) classify(previous, r, next *Record) {
	at := slices.IndexFunc(r.Fields, func(f Field) bool { return !f.IsEmpty() })
	if at < 0 || r.NotData != "" || len(previous.Fields) == 0 {
		return
	}
	label := strings.TrimSpace(r.Fields[at].Text)
	if !isTotalLabel(label) {
		if (isRemark(r) || strings.HasPrefix(r.Fields[0].Text, "# ")) && (previous.NotData != "" || amount.MatchString(previous.Fields[0].Text)) {
			r.NotData = "rows with only a remark"
		}
		return
	}
	// The label alone is not enough, because "Total" is also a name, and a category in statistics.
	last, repeated := next == nil || next.NotData != "" || isRemark(next), label == t.totalLabel
	switch t.totalLabel = strings.Clone(label); {
	case repeated:
	case last && differsAsTotals(previous, r, at):
		r.NotData = "rows of totals"
	default:
		t.note(fmt.Sprintf("warning: %s starts with %s, but is read as a record", r.Position, textfile.Quote(label)))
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

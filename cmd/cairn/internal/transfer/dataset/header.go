package dataset

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// sampleRow is a row from the start of a file that is not empty.
type sampleRow struct {
	line       int
	cells      []string // without surrounding white space
	filled     int      // the cells that are not empty
	afterEmpty bool     // the previous row is empty
}

var (
	amount = regexp.MustCompile(`^[-+]?\p{Sc}?\d[\d.,]*\p{Zs}?\p{Sc}?$`)
	date   = regexp.MustCompile(`^\d+[-/]\d+[-/]\d+`)
	year   = regexp.MustCompile(`^(19|20)\d\d$`)
	email  = regexp.MustCompile(`^\S+@\S+\.\pL+$`)
)

func isValue(cell string) bool {
	return amount.MatchString(cell) || date.MatchString(cell) || email.MatchString(cell)
}

func (r *sampleRow) setCells(cells []string) {
	for _, cell := range cells {
		if r.cells = append(r.cells, strings.TrimSpace(cell)); !textfile.IsBlank(cell) {
			r.filled++
		}
	}
}

// hasUnnamedIndex reports whether only the first cells are empty, as in a header from pandas.
func (r sampleRow) hasUnnamedIndex() bool {
	return r.cells[0] == "" && !slices.Contains(r.cells[len(r.cells)-r.filled:], "")
}

// repeatsName reports whether adjacent cells after an unnamed index are equal.
func (r sampleRow) repeatsName() bool {
	return len(slices.Compact(slices.Clone(r.cells[len(r.cells)-r.filled:]))) < r.filled
}

func (r sampleRow) cell(i int) string {
	if i < len(r.cells) {
		return r.cells[i]
	}
	return ""
}

func (r sampleRow) hasAny(names []string) bool {
	return slices.ContainsFunc(r.cells, func(cell string) bool { return containsFold(names, cell) })
}

// startsWithData reports whether the first of some rows cannot be their header. Years and dates can
// name columns, unless the cells below them are of the same kind.
func startsWithData(rows []sampleRow) bool {
	below := rows[min(1, len(rows)-1)]
	for i, cell := range rows[0].cells {
		isPeriod := year.MatchString(cell) && (i > 0 || !year.MatchString(below.cell(i))) ||
			date.MatchString(cell) && !date.MatchString(below.cell(i))
		if isValue(cell) && !isPeriod {
			return true
		}
	}
	return false
}

// standsOut reports whether a row has a name above a column of values, and no value between itself
// and the row from. That is the strongest sign of a header.
func standsOut(rows []sampleRow, from, at int) bool {
	if startsWithData(rows[at:]) {
		return false
	}
	for i, name := range rows[at].cells {
		if !strings.ContainsFunc(name, unicode.IsLetter) || slices.Contains([]string{"na", "n/a", "nan", "null", `\n`}, strings.ToLower(name)) {
			continue
		}
		values, others := 0, 0
		for j := from + 1; j < len(rows); j++ {
			switch cell := rows[j].cell(i); {
			case cell == "", j == at:
			case j < at && isValue(cell):
				others = len(rows)
			case isValue(cell):
				values++
			case j > at:
				others++
			}
		}
		if values > others && isValue(rows[at+1].cell(i)) {
			return true
		}
	}
	return false
}

// findHeader returns the index of the header. Any rows above it are a title, details of the export
// or the names of groups of columns. If another row may be the header, rival is its index, and
// otherwise -1: a wrong guess would drop records, or store them under the wrong names.
func findHeader(rows []sampleRow, expected []string) (header, rival int) {
	header, rival = guessHeader(rows)
	for i, row := range rows[:min(len(rows), maxTitleRows)] {
		switch {
		case !row.hasAny(expected):
		case i < header && i != rival && rows[header].hasAny(expected): // a title can repeat a name
		// A value that happens to equal an expected name must not turn its row into the header.
		case i <= header, i == rival, (row.afterEmpty || row.filled > rows[header].filled) && !startsWithData(rows[i:]):
			return i, -1
		}
	}
	return header, rival
}

func guessHeader(rows []sampleRow) (header, rival int) {
	if len(rows) > 1 && rows[0].hasUnnamedIndex() && len(rows[1].cells) == len(rows[0].cells) && rows[1].filled == len(rows[1].cells) &&
		standsOut(rows, 0, 0) && startsWithData(rows[1:]) {
		return 0, -1
	}
	width, top := tableWidth(rows), rows[:min(len(rows), maxTitleRows)]
	first := max(0, slices.IndexFunc(top, func(r sampleRow) bool {
		return 2*r.filled > width || width == 2 && r.cells[0] == "" // pandas does not name its index
	}))
	title := rows[first]
	isTitle := strings.HasPrefix(title.cells[0], "# ") || strings.HasSuffix(title.cells[0], ":") || slices.ContainsFunc(title.cells, date.MatchString)
	widest := 0 // of the rows from first to i
	for i := first + 1; i < len(top); i++ {
		row := rows[i]
		if widest = max(widest, rows[i-1].filled); row.filled < max(widest, width) || startsWithData(rows[i:]) {
			continue
		}
		// A header may lack the name of its first column.
		wider := row.filled > widest+1 || row.filled > widest && title.cells[0] != ""
		switch distinct := standsOut(rows, first, i); {
		case distinct && (wider || isTitle || row.afterEmpty && i == first+1), wider && row.afterEmpty && widest < width:
			return i, -1
		case distinct && (i == first+1 || row.afterEmpty), wider && i == first+1 && isTitle:
			return first, i
		}
	}
	// pandas repeats the name of a group above each of its columns, and leaves the corner empty.
	if below := rows[first+1:]; len(below) > 0 && title.hasUnnamedIndex() && title.repeatsName() && below[0].hasUnnamedIndex() && !startsWithData(below) {
		return first, first + 1
	}
	isSetOff := first == 0 || title.afterEmpty || strings.HasPrefix(rows[first-1].cells[0], "#") || standsOut(rows, first, first)
	// One word above two columns can also be the header of a single column, such as "Doe, Jo".
	isCaption := rows[0].filled == 1 && !rows[0].hasUnnamedIndex() &&
		(len(rows[0].cells) == len(title.cells) || title.filled > 2 || strings.Contains(rows[0].cells[0], " "))
	if !isSetOff && !isCaption {
		return first, 0
	}
	return first, -1
}

// tableWidth returns the typical number of cells in use. The first rows may be titles, so it
// considers the second half of the rows.
func tableWidth(rows []sampleRow) int {
	var filled []int
	for _, row := range rows[len(rows)/2:] {
		filled = append(filled, row.filled)
	}
	slices.Sort(filled)
	return filled[len(filled)/2]
}

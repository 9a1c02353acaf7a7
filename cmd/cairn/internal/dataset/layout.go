package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
)

const (
	headRows     = 100 // the rows from which a layout is detected
	maxTitleRows = 30  // the rows among which the header must be, not counting empty ones
)

// layout describes how a text is divided into a title, a header and cells.
type layout struct {
	separator byte
	header    int // the line on which it starts, or NoHeader
	padded    bool
}

// sampleRow is a row from the start of a file that is not empty.
type sampleRow struct {
	line       int
	cells      []string // without surrounding white space
	filled     int      // the cells that are not empty
	afterEmpty bool     // the previous row is empty
}

// reading is the interpretation of a file's first rows with one separator.
type reading struct {
	separator byte
	rows      []sampleRow // starting with the header
	expected  bool        // the header has a name that the user has referred to
	regular   int         // the rows that are as wide as the header, if it has several cells
	err       error       // for the first row, if it is malformed
}

// findLayout determines the layout from the head of a file, which may be the complete file.
func findLayout(head string, complete bool, ext string, o Options) (layout, error) {
	if end := strings.LastIndexAny(head, "\r\n"); !complete && end > 0 {
		head = head[:end]
	}
	separators := textfile.Separators
	if declared, ok := textfile.SeparatorLine(lineAt(head, 1)); ok || o.Separator != 0 {
		separators = string(cmp.Or(o.Separator, declared))
	}
	usual := map[string]byte{".tsv": '\t', ".tab": '\t', ".psv": '|'}[ext]
	var readings []reading
	for _, separator := range []byte(separators) {
		readings = append(readings, readWith(separator, head, o))
	}
	compare := func(a, b reading) int { return slices.Compare(b.rank(usual), a.rank(usual)) }
	slices.SortStableFunc(readings, compare)
	best := readings[0]
	switch {
	case best.err != nil && !best.expected:
		return layout{}, best.err
	case len(best.rows) == 0:
		return layout{}, errors.New("the file has no header")
	}
	header := best.rows[0]
	text := lineAt(head, header.line)
	switch {
	case strings.ContainsFunc(text, func(r rune) bool { return r < '\t' && r != rune(best.separator) }):
		return layout{}, fmt.Errorf("line %d: the file is binary, and not CSV, JSON or Parquet", header.line)
	case len(readings) > 1 && best.regular > 0 && compare(best, readings[1]) == 0:
		return layout{}, fmt.Errorf("line %d: the separator may be %q or %q: pass --separator", header.line, best.separator, readings[1].separator)
	case o.Header == NoHeader:
		return layout{separator: best.separator, header: NoHeader}, nil
	case o.Header == 0 && !best.expected && slices.ContainsFunc(header.cells, isValue):
		return layout{}, fmt.Errorf("line %d: %s looks like data rather than a header: pass --header none, or --header with the header's line number",
			header.line, textfile.Quote(text))
	}
	outsideQuotes := quotedCell.ReplaceAllString(text, "x")
	padded := header.filled > 1 && strings.Count(outsideQuotes, string(best.separator)+" ") >= header.filled-1
	return layout{best.separator, header.line, padded}, nil
}

// rank returns the evidence for a reading, with the strongest first.
func (r reading) rank(usual byte) []int {
	if len(r.rows) == 0 {
		return nil
	}
	points := map[bool]int{true: 1}
	return []int{points[r.expected], r.regular, points[r.separator == usual], len(r.rows[0].cells)}
}

func lineAt(text string, number int) string {
	for lines := textfile.LinesOf(text); ; {
		if line, _, err := lines.Next(); err != nil || lines.Number == number {
			return string(line)
		}
	}
}

var (
	quotedCell = regexp.MustCompile(`"[^"]*"`)
	number     = regexp.MustCompile(`^[-+]?\d[\d.,]*$`)
	year       = regexp.MustCompile(`^(19|20)\d\d$`)
	email      = regexp.MustCompile(`^\S+@\S+\.\pL+$`)
)

// isValue reports whether a cell is unlikely to be the name of a column.
func isValue(cell string) bool {
	return number.MatchString(cell) && !year.MatchString(cell) || email.MatchString(cell)
}

// isName reports whether a cell is likely to be the name of a column.
func isName(cell string) bool {
	first, _ := utf8.DecodeRuneInString(cell)
	return !unicode.IsDigit(first) && first != '#' && !strings.HasSuffix(cell, ":") && !isValue(cell)
}

func (r sampleRow) hasOnlyNames() bool {
	return !slices.ContainsFunc(r.cells, func(cell string) bool { return !isName(cell) })
}

func (r sampleRow) hasAny(names []string) bool {
	return slices.ContainsFunc(r.cells, func(cell string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, cell) })
	})
}

func readWith(separator byte, head string, o Options) reading {
	r := reading{separator: separator}
	if r.rows, r.err = sampleRows(separator, head, o.Header); len(r.rows) == 0 {
		return r
	}
	if o.Header == 0 {
		r.rows = r.rows[findHeader(r.rows, o.Expected):]
	}
	r.expected = r.rows[0].hasAny(o.Expected)
	for _, row := range r.rows {
		if len(row.cells) > 1 && len(row.cells) == len(r.rows[0].cells) {
			r.regular++
		}
	}
	return r
}

// sampleRows returns the first rows from a line on. It omits malformed rows, which readTable will
// report. The first row is an exception, because it would be taken for a title.
func sampleRows(separator byte, head string, from int) (rows []sampleRow, first error) {
	in := textfile.Rows{Lines: textfile.LinesOf(head), Separator: separator, Padded: separator != ' ', LiteralQuotes: true}
	if _, declared := textfile.SeparatorLine(lineAt(head, 1)); declared {
		from = max(from, 2)
	}
	_ = in.Lines.SkipTitle(from, func(string) {}) // at the end of the text, Next fails too
	for afterEmpty := false; len(rows) < headRows; {
		row := sampleRow{line: in.Lines.Number + 1, afterEmpty: afterEmpty}
		cells, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil && len(rows) == 0 {
			first = cmp.Or(first, fmt.Errorf("line %d: %w", row.line, err))
		}
		if afterEmpty = !textfile.HasText(cells); afterEmpty {
			continue
		}
		for _, cell := range cells {
			if row.cells = append(row.cells, strings.TrimSpace(cell)); !textfile.IsBlank(cell) {
				row.filled++
			}
		}
		rows = append(rows, row)
	}
	return rows, first
}

// findHeader returns the index of the header. The rows above it are a title, details of the export
// or the names of groups of columns, which all fill fewer columns than the table does.
func findHeader(rows []sampleRow, expected []string) int {
	width := tableWidth(rows)
	rows = rows[:min(len(rows), maxTitleRows)]
	isWide := func(r sampleRow) bool {
		return 2*r.filled > width || r.filled == 1 && width == 2 && r.cells[0] == "" // pandas
	}
	first := max(slices.IndexFunc(rows, isWide), 0)
	if next := slices.IndexFunc(rows[first+1:], func(r sampleRow) bool { return r.filled >= width && r.hasOnlyNames() }); next >= 0 {
		next += first + 1
		title, header := rows[first], rows[next]
		isDetails := header.afterEmpty && (title.filled < width && title.cells[0] != "" || !title.hasOnlyNames())
		isGroups := next == first+1 && title.filled < width-1
		isComment := strings.HasPrefix(title.cells[0], "# ") && len(title.cells) != len(header.cells)
		if isDetails && header.hasAny(expected) || (isDetails || isGroups || isComment) && !title.hasAny(expected) {
			first = next
		}
	}
	if !rows[first].hasAny(expected) {
		// A value that happens to equal an expected name must not turn its row into the header.
		for i, row := range rows {
			if row.hasAny(expected) && (i < first || (row.afterEmpty || row.filled > rows[first].filled) && row.hasOnlyNames()) {
				return i
			}
		}
	}
	return first
}

// tableWidth returns the number of columns in use. It considers only rows of the length that
// accounts for the most cells, so that a malformed row does not count.
func tableWidth(rows []sampleRow) (width int) {
	count, usual := map[int]int{}, len(rows[0].cells)
	for _, row := range rows {
		n := len(row.cells)
		if count[n]++; count[n] > 1 && n*count[n] > usual*count[usual] {
			usual = n
		}
	}
	for _, row := range rows {
		if len(row.cells) == usual {
			width = max(width, row.filled)
		}
	}
	return width
}

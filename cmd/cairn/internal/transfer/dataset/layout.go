package dataset

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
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
	marked    bool // see IsMarked
	declared  bool // the first line declares the separator
}

// reading is the interpretation of a file's first rows with one separator.
type reading struct {
	separator byte
	title     []sampleRow // the rows above the header, unless the user has chosen it
	rows      []sampleRow // starting with the header
	expected  bool        // the header has a name that the user has referred to
	regular   int         // the rows that are as wide as the header, if it has several cells
	rival     int         // the line of another row that may be the header, or 0
	err       error       // for the first row, if it is malformed
}

// findLayout determines the layout from the head of a file, which may be the complete file.
func findLayout(head string, complete bool, ext string, o Options) (layout, error) {
	if hasMark(head, o) {
		return layout{separator: ',', header: 1, marked: true}, nil
	}
	// The first row of COPY may have any text but NUL, so it is no evidence of another layout.
	if o.Quoting == textfile.PostgresText && o.Header == NoHeader && !strings.Contains(head, "\x00") {
		return layout{separator: cmp.Or(o.Separator, '\t'), header: NoHeader}, nil
	}
	if end := strings.LastIndexAny(head, "\r\n"); !complete && end > 0 {
		head = head[:end]
	}
	separators := textfile.Separators
	declared, ok := textfile.SeparatorLine(lineAt(head, 1))
	if ok || o.Separator != 0 {
		separators = string(cmp.Or(o.Separator, declared))
	} else if o.Quoting == textfile.PostgresText {
		separators = "\t"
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
		return layout{separator: best.separator, header: NoHeader, declared: ok}, nil
	case best.rival == 0 && len(header.cells) == 1 && o.Separator == 0 && !best.expected && strings.Contains(header.cells[0], "  "):
		return layout{}, fmt.Errorf("line %d: columns of fixed width are not supported: save the file as CSV", header.line)
	}
	if err := best.checkHeader(o, "line", func(number int) string { return lineAt(head, number) }); err != nil {
		return layout{}, err
	}
	outsideQuotes := quotedCell.ReplaceAllString(text, "x")
	padded := o.Quoting != textfile.PostgresText && header.filled > 1 && strings.Count(outsideQuotes, string(best.separator)+" ") >= header.filled-1
	return layout{separator: best.separator, header: header.line, padded: padded}, nil
}

// skipTitle removes the rows above the header.
func (r *reading) skipTitle(o Options) {
	if o.Header == 0 && o.Quoting != textfile.PostgresText {
		header, rival := findHeader(r.rows, o.Expected)
		if rival >= 0 {
			r.rival = r.rows[rival].line
		}
		r.title, r.rows = r.rows[:header], r.rows[header:]
	}
	r.expected = r.rows[0].hasAny(o.Expected)
}

// checkHeader fails if the header is in doubt. textOf returns a line or row, as unit specifies.
func (r *reading) checkHeader(o Options, unit string, textOf func(number int) string) error {
	switch at, records := r.rows[0].line, findRecords(r.title, r.rows[0]); {
	case r.rival != 0:
		a, b := min(at, r.rival), max(at, r.rival)
		return fmt.Errorf("%s: the header may be %s, or %s in %s: pass --header with its %s number",
			Position{unit, a}, textfile.Quote(textOf(a)), textfile.Quote(textOf(b)), Position{unit, b}, unit)
	case records != 0:
		return fmt.Errorf("%s: %s may start another table, above the header %s in %s: save each table in its own file, or pass --header %d to skip it",
			Position{unit, records}, textfile.Quote(textOf(records)), textfile.Quote(textOf(at)), Position{unit, at}, at)
	case o.Header != 0 || r.expected:
	case startsWithData(r.rows), slices.Contains(r.rows[0].cells, textfile.PostgresNull):
		return fmt.Errorf("%s: %s looks like data rather than a header: pass --header none, or --header with the header's %s number",
			Position{unit, at}, textfile.Quote(textOf(at)), unit)
	case o.Quoting == textfile.PostgresText && (len(r.rows) == 1 || !standsOut(r.rows, 0, 0)):
		return fmt.Errorf("%s: %s may be data, because COPY writes no header by default: pass --header none, or --header %d",
			Position{unit, at}, textfile.Quote(textOf(at)), at)
	}
	return nil
}

// rank returns the evidence for a reading, with the strongest first.
func (r *reading) rank(usual byte) []int {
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

var quotedCell = regexp.MustCompile(`"[^"]*"`)

func isComment(r sampleRow) bool {
	return strings.HasPrefix(r.cells[0], "# ") || strings.HasPrefix(r.cells[0], "##") || r.cells[0] == "#" && r.filled == 1
}

func readWith(separator byte, head string, o Options) reading {
	r := reading{separator: separator}
	if r.rows, r.err = sampleRows(separator, head, o); len(r.rows) == 0 {
		return r
	}
	r.skipTitle(o)
	for _, row := range r.rows {
		if n := len(r.rows[0].cells); n > 1 && len(row.cells) >= n && !textfile.HasText(row.cells[n:]) {
			r.regular++
		}
	}
	return r
}

// sampleRows returns the first rows from a line on. It omits malformed rows, which readCSV will
// report. The first row is an exception, because it would be taken for a title.
func sampleRows(separator byte, head string, o Options) (rows []sampleRow, first error) {
	in := textfile.Rows{Lines: textfile.LinesOf(head), Separator: separator, Padded: separator != ' ', Quoting: cmp.Or(o.Quoting, textfile.LenientQuotes)}
	in.Null = o.Null
	from := o.Header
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
		row.setCells(cells)
		// Of a block of comments at the start, only the last line can be the header.
		if o.Header == 0 && o.Quoting != textfile.PostgresText && len(rows) == 1 && isComment(rows[0]) && isComment(row) {
			rows = rows[:0]
		}
		rows = append(rows, row)
	}
	return rows, first
}

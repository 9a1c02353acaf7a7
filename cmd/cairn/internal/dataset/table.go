package dataset

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
)

// tableReader converts the rows of CSV to records.
type tableReader struct {
	rows    textfile.Rows
	charset *textfile.Charset
	note    func(string)

	line   int      // on which the current row starts
	header []string // empty for a column without a name
	names  []string // the header, with generated names for those columns
	named  int      // the number of columns up to the last one with a name

	// sawExact is set once a row was as wide as the header. A further, empty cell is then a sign of
	// shifted columns, rather than of a program that ends each row with a separator.
	sawExact   bool
	notedShort bool
	sawTotal   bool // a row has started with one of totalLabels
}

func readTable(in *bufio.Reader, l layout, charset *textfile.Charset, note func(string), fn func(*Record) error) error {
	t := &tableReader{charset: charset, note: note, rows: textfile.Rows{
		Lines: &textfile.Lines{In: in, Limit: MaxRecord}, Separator: l.separator, Padded: l.padded, LiteralQuotes: l.separator == '\t',
	}}
	err := t.readHeader(l.header)
	// Only the last row can have the totals, so the reader stays one row ahead.
	previous, current, next := new(Record), new(Record), new(Record)
	if err == nil {
		err = t.read(current)
	}
	for ; err == nil; previous, current, next = current, next, previous {
		err = t.read(next)
		t.checkTotals(previous, current, errors.Is(err, io.EOF) || next.NotData != "")
		if err := fn(current); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("line %d: %w", t.line, err)
}

// nextRow returns the next row that is not empty, in UTF-8.
func (t *tableReader) nextRow() (cells []string, err error) {
	for err == nil && !textfile.HasText(cells) {
		t.line = t.rows.Lines.Number + 1
		cells, err = t.rows.Next()
	}
	for i := 0; i < len(cells) && err == nil; i++ {
		cells[i], err = t.charset.Decode(cells[i], t.line)
	}
	return cells, err
}

func (t *tableReader) readHeader(line int) error {
	if line == NoHeader {
		return nil
	}
	if err := t.rows.Lines.SkipTitle(line, t.note); err != nil {
		return err
	}
	cells, err := t.nextRow()
	if err != nil {
		return err
	}
	seen := map[string]bool{}
	for i, cell := range cells {
		written := strings.TrimSpace(cell)
		name := cmp.Or(written, generatedName(i))
		if seen[name] {
			return fmt.Errorf("the column %s appears twice: rename one, or pass --header if this is not the header", textfile.Quote(name))
		}
		if seen[name] = true; written != "" {
			t.named = i + 1
		}
		t.header, t.names = append(t.header, written), append(t.names, name)
	}
	return nil
}

func generatedName(index int) string { return "column" + strconv.Itoa(index+1) }

// repeatsHeader reports whether a row is the header of another file that was appended.
func (t *tableReader) repeatsHeader(cells []string) bool {
	return t.named > 1 && slices.EqualFunc(cells, t.header, func(cell, name string) bool {
		if rest, marked := strings.CutPrefix(cell, textfile.ByteOrderMark); marked {
			cell = strings.Trim(rest, `"`)
		}
		return strings.TrimSpace(cell) == name
	})
}

func (t *tableReader) read(r *Record) error {
	cells, err := t.nextRow()
	for ; err == nil && t.repeatsHeader(cells); cells, err = t.nextRow() {
		t.note(fmt.Sprintf("ignored: line %d, which repeats the header", t.line))
	}
	if err != nil {
		return err
	}
	if t.names == nil {
		for i := range cells {
			t.names = append(t.names, generatedName(i))
		}
		t.header, t.named = t.names, len(cells)
	}
	*r = Record{Fields: r.Fields[:0], Position: Position{"line", t.line}, Table: true, Regional: t.rows.Separator == ';'}
	for i, name := range t.names {
		f := Field{Name: name, Kind: Cell}
		if i < len(cells) {
			f.Text = cells[i]
		}
		if t.header[i] != "" || !f.IsEmpty() {
			r.Fields = append(r.Fields, f)
		}
	}
	return t.checkWidth(r, cells)
}

// checkWidth accepts a row without its last cells, which some programs omit if they are empty.
func (t *tableReader) checkWidth(r *Record, cells []string) error {
	switch n := len(cells); {
	case n > len(t.names) && textfile.HasText(cells[t.named:]), n > len(t.names) && t.sawExact:
		return fmt.Errorf("the row has %d cells, but the header has %d: put quotes around a cell that contains %q", n, len(t.names), t.rows.Separator)
	case n >= t.named:
		t.sawExact = t.sawExact || n == len(t.names)
	case n == 1:
		r.NotData = "lines without a separator"
	case !t.rows.Terminated() && !t.notedShort:
		return fmt.Errorf("the file is truncated: the last row has %d of %d cells", n, t.named)
	case !t.notedShort:
		t.notedShort = true
		t.note(fmt.Sprintf("warning: line %d has %d of %d cells; the last columns of such rows are read as empty", t.line, n, t.named))
	}
	return nil
}

var totalLabels = []string{"total", "totals", "grand total", "sum", "summe", "gesamt", "totale", "totaal", "итого", "合计", "合計"}

// checkTotals marks a last row that has the totals of the others. Its label alone is not enough,
// because "Total" is also a name, and a category in statistics.
func (t *tableReader) checkTotals(previous, r *Record, last bool) {
	at := slices.IndexFunc(r.Fields, func(f Field) bool { return !f.IsEmpty() })
	if t.sawTotal || at < 0 || r.Fields[at].Text[0] < 'A' {
		return
	}
	label := strings.TrimRight(r.Fields[at].Text, ": ")
	t.sawTotal = slices.ContainsFunc(totalLabels, func(l string) bool { return len(l) == len(label) && strings.EqualFold(l, label) })
	if !t.sawTotal || !last {
		return
	}
	differs := false
	for i, f := range r.Fields {
		if i > at && strings.ContainsFunc(f.Text, unicode.IsLetter) && !strings.ContainsFunc(f.Text, unicode.IsDigit) {
			return
		}
		above, _ := previous.Lookup(f.Name)
		differs = differs || f.IsEmpty() && !above.IsEmpty() || i == at && strings.ContainsFunc(above.Text, unicode.IsDigit)
	}
	if differs {
		r.NotData = "rows of totals"
	} else {
		t.note(fmt.Sprintf("warning: %s starts with %s, but is read as a record", r.Position, textfile.Quote(label)))
	}
}

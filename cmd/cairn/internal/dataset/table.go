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
	isName map[string]bool
	named  int // the number of columns up to the last one with a name

	// sawExact is set once a row was as wide as the header. A further, empty cell is then a sign of
	// shifted columns, rather than of a program that ends each row with a separator.
	sawExact     bool
	notedShort   bool
	notedUnnamed bool
	totalLabel   string // of the last row that may have had totals
}

func readTable(in *bufio.Reader, l layout, charset *textfile.Charset, note func(string), fn func(*Record) error) error {
	t := &tableReader{charset: charset, note: note, rows: textfile.Rows{
		Lines: &textfile.Lines{In: in, Limit: MaxRecord}, Separator: l.separator, Padded: l.padded, Quoting: l.quoting,
	}}
	if l.separator == '\t' { // most writers of TSV do not escape quotes
		t.rows.Quoting = cmp.Or(l.quoting, textfile.LenientQuotes)
	}
	err := t.readHeader(l)
	// Only the last row can have the totals, so the reader stays one row ahead.
	previous, current, next := new(Record), new(Record), new(Record)
	if err == nil {
		err = t.read(current)
	}
	for ; err == nil; previous, current, next = current, next, previous {
		if err = t.read(next); err == nil {
			t.classify(previous, current, next)
		} else {
			t.classify(previous, current, nil)
		}
		if err := fn(current); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	if errors.As(err, new(textfile.QuoteError)) {
		err = fmt.Errorf("%w (--quote none and --quote backslash read other conventions)", err)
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

func (t *tableReader) readHeader(l layout) error {
	switch {
	case l.header == NoHeader && l.declared:
		return t.rows.Lines.SkipTitle(2, t.note)
	case l.header == NoHeader:
		return nil
	}
	if err := t.rows.Lines.SkipTitle(l.header, t.note); err != nil {
		return err
	}
	cells, err := t.nextRow()
	if err != nil {
		return err
	}
	t.isName = map[string]bool{}
	for i, cell := range cells {
		written := strings.TrimSpace(cell)
		name := cmp.Or(written, generatedName(i))
		if t.isName[name] {
			return fmt.Errorf("the column %s appears twice: rename one, or pass --header if this is not the header", textfile.Quote(name))
		}
		if t.isName[name] = true; written != "" {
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
	if t.named > 1 && len(cells) == len(t.header) && !slices.ContainsFunc(cells, func(cell string) bool { return !t.isName[cell] }) &&
		slices.Equal(slices.Sorted(slices.Values(cells)), slices.Sorted(slices.Values(t.header))) {
		return errors.New("the row repeats the header in another order: load the two parts as separate files")
	}
	t.checkLineBreaks(cells)
	return t.checkWidth(r, cells)
}

// checkWidth accepts a row without its last cells, which some programs omit if they are empty.
func (t *tableReader) checkWidth(r *Record, cells []string) error {
	switch n := len(cells); {
	case n > len(t.names) && textfile.HasText(cells[t.named:]), n > len(t.names) && t.sawExact:
		return fmt.Errorf("the row has %d cells, but the header has %d: put quotes around a cell that contains %q, or pass --header",
			n, len(t.names), t.rows.Separator)
	case n >= t.named:
		t.sawExact = t.sawExact || n == len(t.names)
		if !t.notedUnnamed && textfile.HasText(cells[t.named:]) {
			t.notedUnnamed = true
			t.note(fmt.Sprintf("warning: line %d has text after the last named column; check that its cells are not shifted", t.line))
		}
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

// checkLineBreaks detects two stray quotes that have joined rows: the result has as many separators
// as its lines would have as rows.
func (t *tableReader) checkLineBreaks(cells []string) {
	breaks := t.rows.Lines.Number - t.line
	if breaks == 0 || t.named < 2 || t.rows.Quoting == textfile.DoubledQuotes {
		return
	}
	separator := string(t.rows.Separator)
	for line := range strings.Lines(strings.Join(cells, separator)) {
		if strings.Count(line, separator) != len(t.names)-1 {
			return
		}
	}
	t.note(fmt.Sprintf("warning: quotes join lines %d to %d into one row; if they are separate rows, pass --quote none", t.line, t.line+breaks))
}

package dataset

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// csvReader converts the rows of a text to records.
type csvReader struct {
	table
	rows    textfile.Rows
	charset textfile.Charset

	line      int // on which the current row starts
	rawHeader string

	// sawExact is set once a row was as wide as the header. A further, empty cell is then a sign of
	// shifted columns, rather than of a program that ends each row with a separator.
	sawExact bool
	plain    bool // the format is that of COPY
	// declared is set if the user has chosen the convention for quotes and backslashes.
	declared bool
	marked   bool // see IsMarked
}

func readCSV(in *bufio.Reader, l layout, charset textfile.Charset, o Options, fn func(*Record) error) error {
	t := &csvReader{
		notes: newNotes(o), plain: o.Quoting == textfile.PostgresText,
		charset: charset,
		rows: textfile.Rows{
			Lines: &textfile.Lines{In: in, Limit: MaxRecord}, Separator: l.separator, Padded: l.padded,
			Quoting: o.Quoting, Null: o.Null, KeepText: o.Reject != nil,
		},
		declared: o.Quoting != "" || l.marked, marked: l.marked,
	}
	if l.separator == '\t' { // most writers of TSV do not escape quotes
		t.rows.Quoting = cmp.Or(o.Quoting, textfile.LenientQuotes)
	}
	if err := t.readHeader(l); err != nil {
		return t.fail(err)
	}
	return eachRecord(t.read, fn)
}

func (t *csvReader) position() Position { return Position{"line", t.line} }

func (t *csvReader) fail(err error) error { return fmt.Errorf("%s: %w", t.position(), err) }

// nextRow returns the next row that is not empty, in UTF-8, or else the cause why that row is
// malformed. Reading cannot continue after err.
func (t *csvReader) nextRow() (cells []string, malformed, err error) {
	for err == nil && !t.isRow(cells) {
		t.line = t.rows.Lines.Number + 1
		cells, err = t.rows.Next()
	}
	if _, ok := errors.AsType[textfile.QuoteError](err); ok {
		if t.rows.KeepText {
			t.rows.Resync()
		}
		return nil, fmt.Errorf("%w (--quote none, --quote backslash and --quote postgres read other conventions)", err), nil
	}
	for _, cell := range cells {
		if malformed = t.charset.Check(cell); malformed != nil {
			return nil, malformed, nil
		}
	}
	return cells, nil, err
}

// isRow reports whether a line is more than spacing. COPY also writes rows of empty strings.
func (t *csvReader) isRow(cells []string) bool {
	return textfile.HasText(cells) || t.marked && len(cells) > 1 || t.plain && (len(cells) > 1 || len(cells) == 1 && len(t.names) <= 1)
}

func (t *csvReader) readHeader(l layout) error {
	switch {
	case l.header == NoHeader && l.declared:
		return t.rows.Lines.SkipTitle(2, t.add)
	case l.header == NoHeader:
		return nil
	}
	if err := t.rows.Lines.SkipTitle(l.header, t.add); err != nil {
		return err
	}
	cells, malformed, err := t.nextRow()
	if t.setHeader(cells); t.marked {
		for i, cell := range cells {
			t.names[i] = cmp.Or(unguard(cell), t.names[i])
		}
	}
	t.rawHeader = t.rows.Text()
	return cmp.Or(err, malformed)
}

func (t *csvReader) read(r *Record) error {
	cells, malformed, err := t.nextRow()
	for t.skipsHeader(cells, t.position()) {
		cells, malformed, err = t.nextRow()
	}
	if err == nil {
		err = t.checkOrder(cells)
	}
	if err != nil {
		return t.fail(err)
	}
	*r = Record{
		Fields: r.Fields[:0], Position: t.position(), Table: true, Regional: t.rows.Separator == ';',
		malformed: malformed, csv: t, raw: t.rows.Text(),
	}
	if malformed != nil {
		return nil
	}
	if t.names == nil {
		t.setHeader(t.columnNames(len(cells)))
	}
	if err := cmp.Or(t.checkLineBreaks(cells), t.checkEscapes(cells)); err != nil {
		return t.fail(err)
	}
	if r.malformed = t.checkWidth(r, cells); r.malformed == nil {
		t.setFields(r, cells)
	}
	return nil
}

func (t *csvReader) setFields(r *Record, cells []string) {
	nulls := t.rows.Nulls
	for i, name := range t.names {
		f := Field{Name: name, Kind: Cell}
		if len(nulls) > 0 && nulls[0] == i {
			f.Kind, nulls = Null, nulls[1:]
		} else if i < len(cells) && t.marked {
			f = markedField(name, cells[i], t.rows.Quoted[i])
		} else if i < len(cells) {
			f.Text = cells[i]
		}
		if t.header[i] != "" || !f.IsEmpty() {
			r.Fields = append(r.Fields, f)
		}
	}
}

// checkWidth fails if a row does not match the header. Some programs omit the last cells if they
// are empty, but a lost separator or a stray line break leaves a short row too, with shifted
// values.
func (t *csvReader) checkWidth(r *Record, cells []string) error {
	switch n := len(cells); {
	case t.plain && n != len(t.names):
		return fmt.Errorf("the row has %d cells, but the table has %d columns", n, len(t.names))
	case t.plain && !t.rows.Terminated():
		return t.lose("line end", "the last row may be truncated, because it lacks the line end that COPY always writes")
	case n > len(t.names) && textfile.HasText(cells[t.named:]), n > len(t.names) && t.sawExact:
		return fmt.Errorf("the row has %d cells, but the header has %d: put quotes around a cell that contains %q, or pass --header",
			n, len(t.names), t.rows.Separator)
	case n >= t.named:
		t.sawExact = t.sawExact || n == len(t.names)
		t.noteUnnamed(cells, r.Position)
	case n == 1:
		r.NotData = "lines without a separator"
	case !t.rows.Terminated() && !t.seen["short"]:
		return fmt.Errorf("the file is truncated: the last row has %d of %d cells", n, t.named)
	case t.rows.KeepText:
		return fmt.Errorf("the row has %d of %d cells: with --partial and without --rejects, its last columns are read as empty", n, t.named)
	default:
		return t.lose("short", "a row has only %d of %d cells, and reading its last columns as empty may misplace its values", n, t.named)
	}
	return nil
}

// checkEscapes looks for the signs of PostgreSQL's text format. They do not select that format,
// because other files have them too, and decoding would corrupt a path such as C:\new.
func (t *csvReader) checkEscapes(cells []string) error {
	if !t.rows.Backslash || t.declared {
		return nil
	}
	hasTabs := t.rows.Separator == '\t'
	switch hasNull := t.rows.Null == "" && slices.Contains(cells, textfile.PostgresNull); {
	case hasNull && hasTabs:
		return errors.New(`\N may be null or text: pass --quote postgres for the text format of PostgreSQL's COPY, ` +
			`--null '\N' to read only that as null, or --quote none to store it as text`)
	case hasNull && t.first("null"):
		t.addf(`note: line %d has \N, which is stored as written; --null '\N' reads it as null`, t.line)
	case hasTabs && slices.ContainsFunc(cells, textfile.LooksEscaped) && t.first("escapes"):
		t.addf("note: line %d has backslashes, which are stored as written; --quote postgres decodes the escapes of COPY", t.line)
	}
	return nil
}

// checkLineBreaks detects two stray quotes that have joined rows: each line of the result has the
// separators of a row. Prose can have as many commas by chance, so it needs further evidence.
func (t *csvReader) checkLineBreaks(cells []string) error {
	if t.rows.Lines.Number == t.line || t.named < 2 || t.declared {
		return nil
	}
	separator := string(t.rows.Separator)
	for line := range strings.Lines(strings.Join(cells, separator)) {
		first, _, _ := strings.Cut(line, separator)
		if strings.Count(line, separator) != len(t.names)-1 || separator != "\t" && !isValue(first) {
			return nil
		}
	}
	return fmt.Errorf("quotes join the lines up to %d, which may be separate rows: pass --quote none if they are, and otherwise --quote double",
		t.rows.Lines.Number)
}

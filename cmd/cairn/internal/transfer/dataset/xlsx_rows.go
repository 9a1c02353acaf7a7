package dataset

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// The limits of Excel.
const (
	maxSheetRows    = 1 << 20
	maxSheetColumns = 1 << 14
)

// sheetRows reads the rows of a sheet that have values.
type sheetRows struct {
	*notes
	book   *workbook
	xml    *xmlStream
	header int // the number of the last row that is not data

	row, column int      // of the current cell, from 1
	cells       []Field  // without names, up to the last one with a value
	texts       []string // of cells
}

func (w *workbook) rowsOf(s sheet, o Options) (*sheetRows, error) {
	in, err := w.open(s.part, maxSheetSize)
	return &sheetRows{notes: newNotes(o), book: w, xml: in}, err
}

func (r *sheetRows) position() Position { return Position{"row", max(r.row, 1)} }

// next returns io.EOF only after it has verified the checksum of the sheet.
func (r *sheetRows) next() error {
	for r.texts = r.texts[:0]; !textfile.HasText(r.texts); {
		e, err := r.xml.find()
		if e.Name.Local == "row" {
			err = r.readRow(e)
		}
		if errors.Is(err, io.EOF) {
			return err
		} else if err != nil {
			return fmt.Errorf("%s: %w", r.position(), err)
		}
	}
	return nil
}

func (r *sheetRows) readRow(row xml.StartElement) error {
	number, _ := strconv.Atoi(attribute(row, "r")) // optional, as for a cell
	if r.row = max(number, r.row+1); r.row > maxSheetRows {
		return fmt.Errorf("the sheet exceeds the limit of %d rows", maxSheetRows)
	}
	r.cells, r.texts, r.column = r.cells[:0], r.texts[:0], 0
	size := 0
	for e := range r.xml.children {
		if e.Name.Local != "c" {
			continue
		}
		if err := r.advance(attribute(e, "r")); err != nil {
			return err
		}
		f, err := r.readCell(e)
		if size += len(f.Text); size > MaxRecord {
			err = textfile.TooLong(MaxRecord)
		}
		if err != nil {
			return cmp.Or(r.xml.err, err)
		}
		if gap := r.column - 1 - len(r.cells); f.Text != "" {
			r.cells = append(append(r.cells, make([]Field, gap)...), f)
			r.texts = append(append(r.texts, make([]string, gap)...), f.Text)
		}
	}
	return r.xml.err
}

// advance moves to the cell with a name such as B7, or else to the next one.
func (r *sheetRows) advance(name string) error {
	column := r.column + 1
	if name != "" {
		column, _ = parseCellName(name)
	}
	if column <= r.column || column > maxSheetColumns {
		return corruptWorkbook("the cell %s is out of order, or beyond the limit of %d columns", textfile.Quote(name), maxSheetColumns)
	}
	r.column = column
	return nil
}

// parseCellName returns 0 for a part of the name that is missing.
func parseCellName(name string) (column, row int) {
	for name = strings.ToUpper(name); name != "" && name[0] >= 'A' && name[0] <= 'Z' && column <= maxSheetColumns; name = name[1:] {
		column = 26*column + int(name[0]-'A') + 1
	}
	row, _ = strconv.Atoi(name)
	return column, row
}

// loseCell fails unless the user has accepted that the current cell cannot be read exactly.
func (r *sheetRows) loseCell(cause string) error {
	if r.row < r.header { // a title
		return nil
	}
	name := strconv.Itoa(r.row)
	for n := r.column; n > 0; n = (n - 1) / 26 {
		name = string(rune('A'+(n-1)%26)) + name
	}
	return r.lose(cause, "cell %s %s", name, cause)
}

func (r *sheetRows) readCell(cell xml.StartElement) (f Field, err error) {
	const recalculate = " (open and save the workbook in a spreadsheet program)"
	text, isFormula, hasResult := "", false, false
	for e := range r.xml.children {
		switch e.Name.Local {
		case "v":
			text, hasResult = cmp.Or(r.xml.text(), text), true
		case "is":
			text, hasResult = r.xml.richText(), true
		case "f":
			isFormula = true
		}
	}
	switch kind, value := attribute(cell, "t"), strings.TrimSpace(text); {
	case hasResult && (kind == "str" || kind == "inlineStr"):
		f = Field{Kind: String, Text: text}
	case value == "" && isFormula:
		err = r.loseCell("has a formula without a saved result, which is read as null" + recalculate)
	case value == "":
	case kind == "s":
		f.Kind = String
		f.Text, err = r.book.strings.get(value)
	case kind == "b":
		f = Field{Kind: Bool, Text: strconv.FormatBool(isTrue(value))}
	case kind == "d":
		f = Field{Kind: String, Time: true, Text: value}
	case kind == "e": // such as #N/A, which a CSV file would have as text too
		f = Field{Kind: String, Text: value}
	case isFormula && value == "0" && r.book.uncalculated:
		f, err = r.readNumber(cell, value)
		err = cmp.Or(err, r.loseCell("has a formula whose saved result 0 may be a placeholder"+recalculate))
	default:
		return r.readNumber(cell, value)
	}
	return f, err
}

func (r *sheetRows) readNumber(cell xml.StartElement, value string) (Field, error) {
	var format numberFormat
	if style, _ := strconv.Atoi(cmp.Or(attribute(cell, "s"), "0")); style >= 0 && style < len(r.book.formats) {
		format = r.book.formats[style]
	}
	f, problem, err := r.book.number(value, format)
	if problem != "" {
		err = r.loseCell(problem)
	}
	return f, err
}

package dataset

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// sheetReader converts the rows of a sheet to records.
type sheetReader struct {
	table
	rows   *sheetRows
	null   string
	merged *mergedCells
}

func (w *workbook) readSheet(s sheet, o Options, fn func(*Record) error) error {
	rows, err := w.rowsOf(s, o)
	if err != nil {
		return err
	}
	header, err := w.findHeader(s, o)
	if err != nil {
		return err
	}
	rows.header = header
	merged, err := w.mergedCells(s, header)
	if err != nil {
		return err
	}
	t := &sheetReader{notes: rows.notes, rows: rows, null: o.Null, merged: merged}
	for rows.row < rows.header {
		if err := rows.next(); err != nil {
			return err
		}
		if rows.row < rows.header {
			t.addf("ignored: %s above the header: %s", rows.position(), textfile.Quote(joinCells(rows.texts)))
		}
	}
	t.setHeader(rows.texts)
	return eachRecord(t.read, fn)
}

func joinCells(cells []string) string { return strings.Trim(strings.Join(cells, ","), ",") }

// findHeader returns the number of the header's row, or NoHeader.
func (w *workbook) findHeader(s sheet, o Options) (int, error) {
	rows, err := w.sample(s, o.Header, headRows)
	switch {
	case err != nil:
		return 0, err
	case len(rows) == 0:
		return 0, fmt.Errorf("the sheet %s is empty from row %d on", textfile.Quote(s.name), max(o.Header, 1))
	case o.Header == NoHeader:
		return NoHeader, nil
	}
	r := reading{rows: rows}
	r.skipTitle(o)
	return r.rows[0].line, r.checkHeader(o, "row", func(number int) string {
		return joinCells(rows[slices.IndexFunc(rows, func(row sampleRow) bool { return row.line == number })].cells)
	})
}

// sample returns up to limit rows from a row on, as a rectangle around their values.
func (w *workbook) sample(s sheet, from, limit int) (rows []sampleRow, err error) {
	in, err := w.rowsOf(s, Options{}.ForSurvey())
	left, right := math.MaxInt, 0
	for size := 0; err == nil && len(rows) < limit && size < bufferSize; {
		previous := in.row
		if err = in.next(); err == nil && in.row >= from {
			row := sampleRow{line: in.row, afterEmpty: in.row > previous+1}
			row.setCells(in.texts)
			left = min(left, slices.IndexFunc(row.cells, func(cell string) bool { return cell != "" }))
			rows, right, size = append(rows, row), max(right, len(row.cells)), size+len(strings.Join(in.texts, ","))
		}
	}
	for i, row := range rows {
		rows[i].cells = append(row.cells, make([]string, right-len(row.cells))...)[left:]
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return rows, err
}

func (t *sheetReader) read(r *Record) error {
	err := t.rows.next()
	for err == nil && t.skipsHeader(t.rows.texts, t.rows.position()) {
		err = t.rows.next()
	}
	if err != nil {
		return err
	}
	*r = Record{Fields: r.Fields[:0], Position: t.rows.position(), Table: true}
	if err := t.checkOrder(t.rows.texts); err != nil {
		return fmt.Errorf("%s: %w", r.Position, err)
	}
	t.noteUnnamed(t.rows.texts, r.Position)
	cells := t.merged.fill(t.rows.cells, t.rows.row, t.header)
	if len(cells) > len(t.names) {
		t.names = t.columnNames(2 * len(cells))
	}
	for i, name := range t.names[:max(len(cells), t.named)] {
		var f Field
		if i < len(cells) && cells[i].Text != t.null {
			f = cells[i]
		}
		if f.Name = name; i < t.named && t.header[i] != "" || !f.IsEmpty() {
			r.Fields = append(r.Fields, f)
		}
	}
	return nil
}

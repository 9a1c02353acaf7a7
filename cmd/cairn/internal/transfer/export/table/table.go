// Package table writes hashes and JSON objects as a table in CSV or Parquet, with a row for each
// key and a column for each field.
//
// Both formats need the columns before the first row, and a source is read only once.
// A Table therefore saves the rows in a temporary file while it collects the
// columns, and then converts that file.
package table

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

const (
	maxRowSize = 32 << 20 // bytes; twice the size of a record that cairn load accepts
	maxColumns = 16_384   // as in a spreadsheet
	maxHeader  = 4 << 20  // bytes of all column names
	bufferSize = 64 << 10
)

// Options describes the columns of a table.
type Options struct {
	KeyColumn string   // the name of the column for the keys; empty to omit it
	Columns   []string // the fields to write, in order; nil for all
	// Verbatim disables the guard against formulas in CSV, and the conversion of text in Parquet.
	Verbatim bool
	// EmptyAsNull specifies whether fields with empty text are null. For nil, see nulledColumns.
	EmptyAsNull *bool
	Terminal    bool   // control characters in CSV are escaped
	TempDir     string // empty for the system's
	// Losses accepts a table from which cairn load would read other names or values, or
	// that omits expiry times.
	Losses *loss.Policy
}

// Table collects rows. Close must be called.
type Table struct {
	Options
	columnSet
	key, db *column
	spool   *spool
	indexes map[int][]*index // by database

	rows, expiring int64
	firstExpiring  string
	lastDB         int
	severalDBs     bool
	notes          []string

	// These fields hold the current row until its last part arrives.
	row      []*column
	rowSize  int
	document []byte
}

// New returns an empty table.
func New(o Options) (*Table, error) {
	t := &Table{Options: o, indexes: map[int][]*index{}}
	t.key, t.db = t.newColumn(o.KeyColumn), t.newColumn("_db")
	err := t.selectFields(o.Columns)
	if err == nil {
		t.spool, err = newSpool(o.TempDir)
	}
	return t, err
}

// Close frees the temporary file.
func (t *Table) Close() error { return t.spool.file.Close() }

// Holds reports whether keys of a type can be rows.
func Holds(typ string) bool { return typ == record.TypeHash || typ == record.TypeJSON }

// IsRow reports whether a record belongs to a hash or to a document that is an object.
func IsRow(r *record.Record) bool {
	return r.Type == record.TypeHash || r.Type == record.TypeJSON && r.Text[0] == '{'
}

// Add adds a record for which IsRow is true. The parts of a value must be consecutive.
func (t *Table) Add(r *record.Record) (err error) {
	if r.Type == record.TypeHash {
		err = t.addHash(r)
	} else {
		err = t.addDocument(r)
	}
	if err != nil || r.More {
		return err
	}
	t.severalDBs = t.severalDBs || t.rows > 0 && r.DB != t.lastDB
	t.lastDB = r.DB
	t.countExpiry(r.Key, r.ExpireAt)
	t.put(t.key, value{kindVerbatim, r.Key})
	t.put(t.db, value{kindNumber, strconv.Itoa(r.DB)})
	if r.Type != record.TypeHash || isPacked(t.row, t.rowSize) {
		t.orderLike(t.row)
	}
	t.rows, t.row, t.rowSize = t.rows+1, t.row[:0], 0
	return t.spool.endRow()
}

var errRowSize = fmt.Errorf("a row of a table is limited to %d MiB: narrow --match, or export JSON Lines", maxRowSize>>20)

func (t *Table) addHash(r *record.Record) error {
	indexes := t.indexesOf(r)
	if !r.More {
		for _, x := range indexes {
			x.rows++
		}
	}
	for _, e := range r.Elements {
		cells := len(t.row)
		if err := t.addField(e.Name, hashValue(indexes, e)); err != nil {
			return err
		}
		if len(t.row) > cells {
			t.countExpiry(r.Key, e.ExpireAt)
		}
	}
	return nil
}

func (t *Table) addDocument(r *record.Record) error {
	switch t.document = r.JoinDocument(t.document); {
	case len(t.document) > maxRowSize:
		return errRowSize
	case r.More:
		return nil
	}
	for name, v := range (value{kindObject, string(t.document)}).children {
		if err := t.addField(name, v); err != nil {
			return err
		}
	}
	return nil
}

func (t *Table) addField(name string, v value) error {
	c, err := t.field(name, t.row)
	if c == nil || c.lastRow > t.rows { // HSCAN can repeat a field
		return err
	}
	if t.rowSize += len(v.text); t.rowSize > maxRowSize {
		return errRowSize
	}
	if t.EmptyAsNull != nil && *t.EmptyAsNull && v.text == "" {
		v = value{}
	}
	t.row = append(t.row, c)
	t.put(c, v)
	return nil
}

func (t *Table) put(c *column, v value) {
	if c.lastRow = t.rows + 1; v.kind != kindNull {
		c.observe(v)
		t.spool.put(c.id, v)
	}
}

// Summary describes a table that has been written.
type Summary struct {
	Columns []string `json:"columns"`
	// GuardedCells counts the CSV cells that have received a leading apostrophe.
	GuardedCells int64    `json:"guarded_cells"`
	Notes        []string `json:"notes,omitempty"`
	Bytes        int64    `json:"-"`
}

// Write writes the table as record.CSV or record.Parquet. It can be called once.
func (t *Table) Write(ctx context.Context, format record.Format, out io.Writer) (s Summary, err error) {
	if err := t.applyIndexes(); err != nil {
		return s, err
	}
	if err := t.checkExpiry(); err != nil {
		return s, err
	}
	unnamed := where(t.fields, func(c *column) bool { return c.name == "" || !utf8.ValidString(c.name) })
	if err := t.checkColumns("a column cannot have an empty or binary name, so these fields would be renamed: %s", unnamed); err != nil {
		return s, err
	}
	columns, counted := t.header(), &countingWriter{Writer: out}
	if len(columns) == 0 {
		return s, errNoColumns
	}
	for _, c := range columns {
		s.Columns = append(s.Columns, c.name)
	}
	t.noteOmissions()
	if format == record.Parquet {
		err = t.writeParquet(ctx, columns, counted)
	} else {
		s.GuardedCells, err = t.writeCSV(ctx, columns, counted)
	}
	s.Notes, s.Bytes = t.notes, counted.bytes
	return s, err
}

// eachRow calls fn with the values of each row, indexed by column.id.
func (t *Table) eachRow(ctx context.Context, fn func(row []value) error) error {
	return t.spool.each(t.rows, t.count, func(row []value) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return fn(row)
	})
}

type countingWriter struct {
	io.Writer
	bytes int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.bytes += int64(n)
	return n, err
}

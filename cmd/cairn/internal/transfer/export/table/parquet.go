package table

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// The writer holds one row group in memory, and an uncompressed page of each column. Sizes are in
// bytes.
const (
	rowGroupSize = 32 << 20
	allPagesSize = 16 << 20
	chunkSize    = 4 << 10 // the least memory for a column's pages
)

// mayNullEmptyText reports whether null can stand for the empty text of a column without loss,
// because it has no other nulls. A document can hold null, so its empty strings always remain.
func (t *Table) mayNullEmptyText(c *column) bool {
	return t.EmptyAsNull == nil && !t.Verbatim && c.emptyCells && !c.emptyStrings && c.values == t.rows && !c.binary
}

// nulledColumns returns the columns whose empty text is written as null. cairn load stores an empty
// CSV cell as empty text, which other programs read as null. A missing field or a binary value
// shows that the source was not CSV, so text columns then keep their empty text.
func (t *Table) nulledColumns(columns []*column, shapes []shape) (nulled []*column) {
	likeCSV := !slices.ContainsFunc(t.fields, func(c *column) bool { return c.binary || c.cells && c.values < t.rows })
	for i, c := range columns {
		if t.mayNullEmptyText(c) && (shapes[i].isTyped() || likeCSV) {
			nulled = append(nulled, c)
		}
	}
	return nulled
}

// inferShapes returns the shape of each column.
func (t *Table) inferShapes(ctx context.Context, columns []*column) ([]shape, error) {
	in, shapes := inference{verbatim: t.Verbatim}, make([]shape, len(columns))
	for i, c := range columns {
		shapes[i] = shape{name: c.name, indexedAsText: c.indexedAsText}
	}
	return shapes, t.eachRow(ctx, func(row []value) error {
		for i, c := range columns {
			if v := row[c.id]; v.text != "" || !t.mayNullEmptyText(c) {
				in.observe(&shapes[i], v, 0)
			}
		}
		return nil
	})
}

func (t *Table) writeParquet(ctx context.Context, columns []*column, out io.Writer) error {
	shapes, err := t.inferShapes(ctx, columns)
	if err != nil {
		return err
	}
	var l layout
	var fields []*field
	nulled := t.nulledColumns(columns, shapes)
	for i, c := range columns {
		first := l.leaves
		fields = append(fields, l.field(&shapes[i], []string{c.name}, c.binary))
		l.notations[first].Empty = slices.Contains(nulled, c)
	}
	t.noteColumns("empty text is written as null in %s, which only cairn load reverses; --no-empty-as-null keeps it", nulled)
	notations, err := json.Marshal(l.notations)
	if err != nil {
		return err
	}

	// Every reader supports Snappy, the PLAIN encoding and the first version of pages.
	w := parquet.NewGenericWriter[any](out, append(l.options,
		parquet.NewSchema("schema", groupOf(fields)), parquet.KeyValueMetadata(dataset.NotationsKey, string(notations)),
		parquet.Compression(&parquet.Snappy), parquet.DefaultEncoding(&parquet.Plain),
		parquet.DataPageVersion(1), parquet.DataPageStatistics(false),
		parquet.PageBufferSize(min(max(allPagesSize/l.leaves, chunkSize), parquet.DefaultPageBufferSize)),
		parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(chunkSize)))...)
	s := shredder{writer: w, columns: make([][]parquet.Value, l.leaves)}
	err = t.eachRow(ctx, func(row []value) error {
		for _, c := range nulled {
			if row[c.id].text == "" {
				row[c.id] = value{}
			}
		}
		for i, c := range columns {
			s.add(fields[i], row[c.id], levels{})
		}
		return s.endRow()
	})
	if err != nil {
		return err
	}
	return w.Close()
}

// shredder divides rows into the values of leaf columns, as in the Dremel paper.
type shredder struct {
	writer  *parquet.GenericWriter[any]
	columns [][]parquet.Value
	size    int // of the current row group, approximately
}

type levels struct {
	repetition, definition int
	lists                  int // around the value
}

func (s *shredder) add(f *field, v value, at levels) {
	if v.kind == kindNull {
		s.addNull(f, at)
		return
	}
	switch at.definition++; {
	case f.children == nil:
		converted, _ := f.convert(v) // inferShapes has checked it
		s.addLeaf(f, converted, at)
		s.size += len(v.text)
	case !f.isList:
		members := make([]value, len(f.children))
		for name, member := range v.children {
			members[f.positions[name]] = member
		}
		for i, member := range members {
			s.add(f.children[i], member, at)
		}
	case v.text == "[]":
		s.addNull(f, at)
	default:
		at.definition++
		at.lists++
		for _, element := range v.children {
			s.add(f.children[0], element, at)
			at.repetition = at.lists
		}
	}
}

func (s *shredder) addNull(f *field, at levels) {
	if f.children == nil {
		s.addLeaf(f, parquet.NullValue(), at)
	}
	for _, child := range f.children {
		s.addNull(child, at)
	}
}

func (s *shredder) addLeaf(f *field, v parquet.Value, at levels) {
	s.columns[f.leaf] = append(s.columns[f.leaf], v.Level(at.repetition, at.definition, f.leaf))
	s.size++
}

func (s *shredder) endRow() error {
	for i, w := range s.writer.ColumnWriters() {
		if _, err := w.WriteRowValues(s.columns[i]); err != nil {
			return err
		}
		clear(s.columns[i])
		s.columns[i] = s.columns[i][:0]
	}
	if s.size < rowGroupSize {
		return nil
	}
	s.size = 0
	return s.writer.Flush()
}

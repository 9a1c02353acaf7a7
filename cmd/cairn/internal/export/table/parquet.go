package table

import (
	"context"
	"io"

	"github.com/parquet-go/parquet-go"
)

// The writer holds one row group in memory, and an uncompressed page of each column. Sizes are in
// bytes.
const (
	rowGroupSize = 32 << 20
	allPagesSize = 16 << 20
	chunkSize    = 4 << 10 // the least memory for a column's pages
)

// inferShapes returns the shape of each column.
//
// cairn load stores the empty cells of a CSV file as empty text. They do not prevent a type if the
// column has no nulls, because null can then stand for them.
func (t *Table) inferShapes(ctx context.Context, columns []*column) ([]shape, error) {
	in, shapes := inference{verbatim: t.Verbatim}, make([]shape, len(columns))
	return shapes, t.eachRow(ctx, func(row []value) error {
		for i, c := range columns {
			if v := row[c.id]; v.text != "" || v.kind == kindString || c.values < t.rows || t.Verbatim {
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
	var nulled []*column
	var fields []*field
	for i, c := range columns {
		if shapes[i].name = c.name; c.empty > 0 && !c.binary && shapes[i].isTyped() {
			nulled = append(nulled, c)
		}
		fields = append(fields, l.field(&shapes[i], []string{c.name}, c.binary))
	}
	t.noteColumns("empty text is written as null in %s; --verbatim keeps it", nulled)

	// Every reader supports Snappy, the PLAIN encoding and the first version of pages.
	w := parquet.NewWriter(out, append(l.options,
		parquet.NewSchema("schema", groupOf(fields)),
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
	writer  *parquet.Writer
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
		i := 0
		for _, member := range v.children {
			s.add(f.children[i], member, at)
			i++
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

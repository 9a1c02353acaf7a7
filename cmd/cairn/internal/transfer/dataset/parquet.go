package dataset

import (
	"bytes"
	"fmt"
	"io"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// A Parquet file is a sequence of row groups, followed by a footer that describes them. A row group
// has a chunk of compressed pages for each leaf of the schema (see apache/parquet-format).
//
// parquet-go decodes only the metadata. Its reader of rows holds a decoded page of every column in
// memory, where DuckDB writes pages of 100 MB, and allocates whatever a corrupt count specifies.

const (
	parquetMagic          = "PAR1"
	encryptedParquetMagic = "PARE"
)

// IsParquet reports whether a file is in the Parquet format, given its first 8 bytes. Unlike in a
// table whose first column is PARENT, a control character follows the magic.
func IsParquet(head []byte) bool {
	if !bytes.HasPrefix(head, []byte(parquetMagic)) && !bytes.HasPrefix(head, []byte(encryptedParquetMagic)) {
		return false
	}
	// 0x15 and 0x1c are field headers of Thrift, and 0 is part of an encrypted module's length.
	return bytes.ContainsAny(head[4:min(len(head), 8)], "\x00\x15\x1c")
}

// parquetError is the panic with which decoding fails, which keeps error results out of the calls
// for each value. It never leaves readParquet.
type parquetError struct{ err error }

func abortIf(err error) {
	if err != nil {
		panic(parquetError{err})
	}
}

func abortf(format string, args ...any) { abortIf(fmt.Errorf(format, args...)) }

func corruptIf(invalid bool, cause string) {
	if invalid {
		abortCorrupt(cause)
	}
}

func abortCorrupt(cause string) { abortf("the Parquet file is corrupt: %s", cause) }

// readParquet reads a file, keeping up to memory bytes of its pages in memory.
func readParquet(file *io.SectionReader, memory int, o Options, fn func(*Record) error) (err error) {
	if err := o.allowOnly("a Parquet file"); err != nil {
		return err
	}
	pages := &pageStore{free: memory}
	defer pages.close()
	r := &rowAssembler{note: o.Note, record: Record{Table: true, Position: Position{Unit: "row"}}}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case parquetError:
			if err = p.err; r.current != nil {
				err = fmt.Errorf("%s: column %s: %w", r.record.Position, textfile.Quote(r.current.label), err)
			}
		default:
			panic(p)
		}
	}()
	footer := readFooter(file)
	notes := newNotes(o)
	root := parseSchema(footer.Schema, notes)
	footer.validate(root.leaves, file.Size())
	footer.applyUnits(root, notes)
	footer.applyNotations(root)
	r.index, r.record.nestedTimes = footer.rangeIndex(root, notes), root.nestedTimes()
	for _, group := range footer.RowGroups {
		for i, c := range root.leaves {
			c.start(file, &group.Columns[i].Meta, pages)
		}
		for range group.NumRows {
			if err := fn(r.next(root)); err != nil {
				return err
			}
		}
		for _, c := range root.leaves {
			corruptIf(r.peek(c) != endOfChunk, "the column has more rows than its row group")
		}
	}
	return nil
}

package table

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
)

// spool holds rows in a temporary file. Numbers are unsigned varints:
//
//	row:   size value...
//	value: column kind size text
type spool struct {
	file *os.File
	out  *bufio.Writer
	row  []byte
}

func newSpool(dir string) (*spool, error) {
	f, err := os.CreateTemp(dir, "cairn-export-*")
	if err != nil {
		return nil, spoolError(err)
	}
	_ = os.Remove(f.Name()) // frees the space even if the process is killed
	return &spool{file: f, out: bufio.NewWriterSize(f, bufferSize)}, nil
}

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("failed to save the rows in a temporary file (--scratch selects the directory): %w", err)
}

func (s *spool) put(column int, v value) {
	for _, n := range [...]int{column, int(v.kind), len(v.text)} {
		s.row = binary.AppendUvarint(s.row, uint64(n))
	}
	s.row = append(s.row, v.text...)
}

func (s *spool) endRow() error {
	s.out.Write(binary.AppendUvarint(s.out.AvailableBuffer(), uint64(len(s.row))))
	_, err := s.out.Write(s.row)
	s.row = s.row[:0]
	return spoolError(err)
}

// each reads the rows from the start. fn may modify its argument, which is reused.
func (s *spool) each(rows int64, columns int, fn func(row []value) error) error {
	if err := s.out.Flush(); err != nil {
		return spoolError(err)
	}
	in, row := bufio.NewReaderSize(io.NewSectionReader(s.file, 0, math.MaxInt64), bufferSize), make([]value, columns)
	for range rows {
		size, sizeErr := binary.ReadUvarint(in)
		s.row = slices.Grow(s.row[:0], int(size))[:size]
		if _, err := io.ReadFull(in, s.row); cmp.Or(sizeErr, err) != nil {
			return spoolError(cmp.Or(sizeErr, err))
		}
		decodeRow(row, s.row)
		if err := fn(row); err != nil {
			return err
		}
	}
	return nil
}

func decodeRow(row []value, p []byte) {
	text, at := string(p), 0
	next := func() int {
		n, size := binary.Uvarint(p[at:])
		at += size
		return int(n)
	}
	for clear(row); at < len(p); {
		column, k, size := next(), next(), next()
		row[column] = value{kind(k), text[at : at+size]}
		at += size
	}
}

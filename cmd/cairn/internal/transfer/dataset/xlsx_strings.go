package dataset

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/xml"
	"os"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

const sharedStringMemory = 16 << 20 // bytes

// sharedStrings is a workbook's table of strings. Writers add a string at its first use, so the
// frequent ones are near the start. Those stay in memory, and the others are in temporary files.
type sharedStrings struct {
	free   int // bytes of memory
	cached []string
	count  int

	texts *os.File
	spans *os.File // the offset and the length of each text, as 32-bit integers
}

const stringSpanSize = 8

func (s *sharedStrings) load(x *xmlStream) error {
	const overhead = 32 // of a string in memory
	var texts, spans bufio.Writer
	offset := uint64(0) // below maxSheetSize
	err := x.each("si", func(xml.StartElement) (err error) {
		text := x.richText()
		s.count++
		if s.texts == nil {
			if s.free -= len(text) + overhead; s.free >= 0 {
				s.cached = append(s.cached, text)
				return nil
			}
			if s.texts, err = TempFile(); err != nil {
				return err
			}
			if s.spans, err = TempFile(); err != nil {
				return err
			}
			texts.Reset(s.texts)
			spans.Reset(s.spans)
		}
		spans.Write(binary.BigEndian.AppendUint64(spans.AvailableBuffer(), offset<<32|uint64(len(text))))
		offset += uint64(len(text))
		_, err = texts.WriteString(text)
		return err
	})
	return cmp.Or(err, texts.Flush(), spans.Flush())
}

func (s *sharedStrings) get(index string) (string, error) {
	i, err := strconv.Atoi(index)
	switch {
	case err != nil || i < 0 || i >= s.count:
		return "", corruptWorkbook("there is no shared string %s", textfile.Quote(index))
	case i < len(s.cached):
		return s.cached[i], nil
	}
	var span [stringSpanSize]byte
	if _, err := s.spans.ReadAt(span[:], int64(i-len(s.cached))*stringSpanSize); err != nil {
		return "", err
	}
	text := make([]byte, binary.BigEndian.Uint32(span[4:]))
	_, err = s.texts.ReadAt(text, int64(binary.BigEndian.Uint32(span[:])))
	return string(text), err
}

func (s *sharedStrings) close() {
	s.texts.Close() // a nil file only returns an error
	s.spans.Close()
}

package dataset

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	maxFooter      = 64 << 20 // bytes
	maxOpenStructs = 1 << 17  // bounds both the length of lists and the nesting of the metadata
)

var (
	errEncrypted     = errors.New("the Parquet file is encrypted: write it again without encryption")
	errMetadataLimit = errors.New("the Parquet file is corrupt, or has too many row groups or columns")
)

// parquetFooter is format.FileMetaData without the statistics, which take most of its memory.
type parquetFooter struct {
	Schema    []format.SchemaElement `thrift:"2,required"`
	NumRows   int64                  `thrift:"3,required"`
	RowGroups []struct {
		Columns []struct {
			FilePath string        `thrift:"1,optional"`
			Meta     chunkMetadata `thrift:"3,required"`
		} `thrift:"1,required"`
		NumRows int64 `thrift:"3,required"`
	} `thrift:"4,required"`
	Metadata   []keyValue                 `thrift:"5,optional"`
	Encryption format.EncryptionAlgorithm `thrift:"8,optional"`
}

type keyValue struct {
	Key   string `thrift:"1,required"`
	Value string `thrift:"2,optional"`
}

// metadata returns the value of a key, or "".
func (f *parquetFooter) metadata(key string) string {
	for _, m := range f.Metadata {
		if m.Key == key {
			return m.Value
		}
	}
	return ""
}

type chunkMetadata struct {
	Type             format.Type             `thrift:"1,required"`
	Codec            format.CompressionCodec `thrift:"4,required"`
	NumValues        int64                   `thrift:"5,required"`
	Size             int64                   `thrift:"7,required"`
	DataOffset       int64                   `thrift:"9,required"`
	DictionaryOffset int64                   `thrift:"11,optional"`
}

func (m *chunkMetadata) offset() int64 {
	if m.DictionaryOffset > 0 {
		return min(m.DictionaryOffset, m.DataOffset)
	}
	return m.DataOffset
}

func readFooter(file *io.SectionReader) *parquetFooter {
	var tail [8]byte // the footer's size, and the magic
	end := file.Size() - int64(len(tail))
	if end > 0 {
		readAt(file, tail[:], end)
	}
	size := int64(binary.LittleEndian.Uint32(tail[:]))
	switch magic := string(tail[4:]); {
	case magic == encryptedParquetMagic:
		abortIf(errEncrypted)
	case magic != parquetMagic:
		abortf("the Parquet file is truncated: it does not end with a footer")
	case size > end:
		abortCorrupt("the footer is larger than the file")
	case size > maxFooter:
		abortf("the Parquet footer is larger than %d MiB: write the file with larger row groups", maxFooter>>20)
	}
	footer := new(parquetFooter)
	decodeThrift(new(bufio.Reader), io.NewSectionReader(file, end-size, size), footer, "the footer is invalid")
	if footer.Encryption.Value != nil {
		abortIf(errEncrypted)
	}
	return footer
}

// validate checks the row groups against the schema, and against the size of the file.
func (f *parquetFooter) validate(columns []*parquetColumn, size int64) {
	rows := int64(0)
	for _, group := range f.RowGroups {
		rows += group.NumRows
		corruptIf(group.NumRows < 0 || group.NumRows > 0 && len(columns) == 0, "a row group has an invalid number of rows")
		corruptIf(len(group.Columns) != len(columns), "a row group does not match the schema")
		for i, chunk := range group.Columns {
			if chunk.FilePath != "" {
				abortf("the Parquet file has only the metadata of other files: load those instead")
			}
			m := chunk.Meta
			corruptIf(m.Type != columns[i].physical, "a row group does not match the schema")
			corruptIf(m.NumValues < group.NumRows, "a column has fewer rows than its row group")
			corruptIf(m.offset() < 0 || m.Size < 0 || m.Size > size-m.offset(), "a column is outside the file")
		}
	}
	// Early versions of parquet-rs did not set the total.
	corruptIf(f.NumRows != rows && f.NumRows != 0, "the row groups do not add up to the number of rows")
}

// decodeThrift decodes the struct that in starts with, and returns its size.
func decodeThrift(buffer *bufio.Reader, in *io.SectionReader, v any, cause string) int64 {
	buffer.Reset(in)
	err := thrift.NewDecoder(&boundedThrift{thriftReader: new(thrift.CompactProtocol).NewReader(buffer), size: in.Size()}).Decode(v)
	abortIfInvalid(err, cause)
	read, _ := in.Seek(0, io.SeekCurrent)
	return read - int64(buffer.Buffered())
}

// abortIfInvalid reports a decoder's error as corruption, unless it is an I/O error.
func abortIfInvalid(err error, cause string) {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		abortIf(failed)
	}
	corruptIf(err != nil, cause)
}

// thriftReader names the embedded field, which would otherwise hide the method Reader.
type thriftReader = thrift.Reader

// boundedThrift rejects the sizes and the nesting that would make the decoder exhaust memory.
type boundedThrift struct {
	thriftReader
	size int64 // of the input
	open int64 // structs that were announced, and have not ended
}

func (r *boundedThrift) announce(t thrift.Type, n int32) error {
	switch t {
	case thrift.MAP, thrift.SET: // not used by Parquet
		return errors.ErrUnsupported
	case thrift.STRUCT:
		if r.open += int64(n); r.open > maxOpenStructs {
			abortIf(errMetadataLimit)
		}
	}
	return nil
}

func (r *boundedThrift) ReadField() (thrift.Field, error) {
	f, err := r.thriftReader.ReadField()
	if err != nil || f.Type == thrift.STOP {
		r.open--
		return f, err
	}
	return f, r.announce(f.Type, 1)
}

func (r *boundedThrift) ReadList() (thrift.List, error) {
	l, err := r.thriftReader.ReadList()
	if err != nil {
		return l, err
	}
	if l.Type == thrift.LIST || int64(l.Size) > r.size {
		return l, errors.ErrUnsupported
	}
	return l, r.announce(l.Type, l.Size)
}

func (r *boundedThrift) ReadBytes() ([]byte, error) {
	n, err := r.ReadLength()
	if err != nil {
		return nil, err
	}
	if int64(n) > min(r.size, maxFooter) {
		return nil, io.ErrUnexpectedEOF
	}
	p := make([]byte, n)
	_, err = io.ReadFull(r.Reader(), p)
	return p, err
}

func (r *boundedThrift) ReadString() (string, error) {
	p, err := r.ReadBytes()
	return string(p), err
}

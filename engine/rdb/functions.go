package rdb

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
)

// Function libraries have the same encoding in a file, in a FUNCTION DUMP payload and in the store:
// opFunction2 followed by the code, for each library.

// AppendLibrary appends a library's code to a sequence of encoded libraries.
func AppendLibrary(libraries, code []byte) []byte {
	return appendString(append(libraries, opFunction2), code)
}

// Libraries decodes a sequence of libraries and returns the code of each.
func Libraries(libraries []byte) (codes [][]byte, err error) { return decodeLibraries(nil, libraries) }

func decodeLibraries(t *engine.Txn, libraries []byte) (codes [][]byte, err error) {
	r := reader{txn: t, rest: libraries, maxLen: int64(maxPayload)}
	for len(r.rest) > 0 {
		if r.rest[0] != opFunction2 {
			return nil, ErrFormat
		}
		r.rest = r.rest[1:]
		code, err := r.string()
		if err != nil {
			return nil, err
		}
		codes = append(codes, append([]byte(nil), code...))
	}
	return codes, nil
}

// DumpLibraries returns the FUNCTION DUMP payload for encoded libraries.
func DumpLibraries(libraries []byte) []byte {
	return appendFooter(append([]byte(nil), libraries...), 0, Version)
}

// LoadLibraries decodes a FUNCTION DUMP payload from Cairn or Redis. The memory for decompression
// is charged to t, unless that is nil.
func LoadLibraries(t *engine.Txn, payload []byte) (codes [][]byte, err error) {
	body := len(payload) - footerLen
	if body < 0 || binary.LittleEndian.Uint64(payload[body+2:]) != checksum(payload[:body+2]) ||
		!isKnown(int(binary.LittleEndian.Uint16(payload[body:]))) {
		return nil, ErrChecksum
	}
	return decodeLibraries(t, payload[:body])
}

// library reads a function library from a file.
func (f *File) library() (Entry, error) {
	f.beginCapture(f.limit)
	if err := f.walk("s"); err != nil {
		return Entry{}, err
	}
	r := reader{rest: f.endCapture(), maxLen: int64(f.limit)}
	code, err := r.string()
	return Entry{Part: PartFunctions, Command: []string{"FUNCTION", "LOAD", "REPLACE", string(code)}}, err
}

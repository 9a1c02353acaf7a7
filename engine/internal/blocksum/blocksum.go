// Package blocksum verifies the checksums of Pebble's blocks. Pebble's own function needs the whole
// block in memory, and tries every bit flip after a mismatch, which takes seconds in a large block.
package blocksum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"

	"github.com/cockroachdb/pebble/v2/sstable/block"
)

// ErrMismatch indicates that a block does not match its checksum.
var ErrMismatch = errors.New("checksum mismatch")

// maxRead is the size of a Reader's largest read.
const maxRead = 32 << 10

const sumLen = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Check verifies p, a block with its trailer that was read at offset.
func Check(p []byte, offset int64) error { return finish(0, p, offset) }

// finish verifies a block that ends with p. crc covers the bytes before p.
func finish(crc uint32, p []byte, offset int64) error {
	if n := len(p) - sumLen; n >= 0 {
		const mask = 0xa282ead8 // from LevelDB's table format
		if bits.RotateLeft32(crc32.Update(crc, castagnoli, p[:n]), 17)+mask == binary.LittleEndian.Uint32(p[n:]) {
			return nil
		}
	}
	return fmt.Errorf("%w in the block at offset %d", ErrMismatch, offset)
}

// Reader verifies blocks of any size in constant memory.
type Reader struct {
	File io.ReaderAt
	buf  [maxRead]byte
}

// buffered is implemented by files that can return bytes without copying them.
type buffered interface {
	// Buffered returns the range [from, to), or nil if it has to be read.
	Buffered(from, to int64) []byte
}

// Check reads and verifies a block.
func (r *Reader) Check(h block.Handle) error {
	var crc uint32
	at, end := int64(h.Offset), int64(h.Offset+h.Length+block.TrailerLen)
	if f, ok := r.File.(buffered); ok {
		if p := f.Buffered(at, end); p != nil {
			return Check(p, at)
		}
	}
	for p := r.buf[:maxRead-sumLen]; end-at > maxRead; at += int64(len(p)) {
		if _, err := r.File.ReadAt(p, at); err != nil {
			return err
		}
		crc = crc32.Update(crc, castagnoli, p)
	}
	p := r.buf[:max(end-at, 0)]
	if _, err := r.File.ReadAt(p, at); err != nil {
		return err
	}
	return finish(crc, p, int64(h.Offset))
}

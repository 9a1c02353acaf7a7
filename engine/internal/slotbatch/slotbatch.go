// Package slotbatch encodes and verifies the batches in which slots are transferred between stores.
//
// Format of a batch:
//
//	0  crc     4  CRC-32C of the remaining bytes, little endian
//	4  format  1  the source's data format; the target upgrades to it if necessary
//	5  operations, in Pebble's batch format:
//	   kind(1) key length(uvarint) key, and except for a deletion: length(uvarint) value
//
// The kind is 0 for a deletion, 1 for a write, and 15 for a range deletion, whose value is its
// exclusive end. Keys and values are in their stored form (see package keys), with three exceptions
// that make them portable between stores:
//
//   - Keys and counters use logical database numbers.
//   - Counters are stored under 'a' instead of 'c'.
//   - A range deletion of an entire slot starts after 'a'.
package slotbatch

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// HeaderLen is the offset of the first operation.
	HeaderLen = 5
	// baseFormat is the format byte of batches that do not depend on the data format.
	baseFormat = 1
	// targetBytes is the size at which a batch is emitted. Applying one holds the publish lock
	// for about a millisecond.
	targetBytes = 256 << 10
	// MaxBytes is the maximum size of a batch.
	MaxBytes = logrecord.MaxTxnBytes
	// maxOpHeader is the maximum encoded size of an operation, excluding its key and value.
	maxOpHeader = 1 + 2*binary.MaxVarintLen32
)

var (
	// ErrInvalid indicates that a batch is malformed, or contains forbidden operations.
	ErrInvalid = errors.New("engine: not a batch that can be imported")
	// ErrVersion indicates that a batch has an unknown data format.
	ErrVersion = errors.New("engine: batch of an unknown format version")
)

// Format returns the data format that a store needs in order to import the batch.
func Format(b []byte) int {
	if len(b) < HeaderLen {
		return 0
	}
	return int(b[4])
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Writer packs operations into batches.
type Writer struct {
	buf  []byte
	emit func([]byte) error
	// Format returns the data format that the batches carry. If it is nil, they carry format 1.
	Format func() int
}

// NewWriter returns a writer that passes each batch to emit. A batch is valid until emit returns.
func NewWriter[B ~[]byte](emit func(B) error) *Writer {
	return &Writer{emit: func(b []byte) error { return emit(b) }}
}

// Len returns the size of the batch that has not been emitted yet.
func (w *Writer) Len() int { return len(w.buf) }

// Add appends an operation. db replaces the database in the key of a slot.
func (w *Writer) Add(kind writeset.Kind, key, val []byte, db uint8) error {
	if size := len(w.buf) + maxOpHeader + len(key) + len(val); size > targetBytes && len(w.buf) > HeaderLen {
		if err := w.Flush(); err != nil {
			return err
		}
	}
	if len(w.buf) == 0 {
		if w.buf == nil {
			w.buf = make([]byte, 0, targetBytes)
		}
		w.buf = append(w.buf, 0, 0, 0, 0, baseFormat)
	}
	at := len(w.buf) + 1 + keys.UvarintLen(uint64(len(key)))
	w.buf = writeset.AppendOp(w.buf, kind, key, val)
	if kind != writeset.OpDeleteRange && key[0] != keys.NodePrefix[0] {
		keys.SetDB(w.buf[at:at+len(key)], db)
	}
	return nil
}

// Flush emits the current batch, unless it is empty.
func (w *Writer) Flush() error {
	if len(w.buf) <= HeaderLen {
		return nil
	}
	if w.Format != nil {
		w.buf[4] = byte(w.Format())
	}
	binary.LittleEndian.PutUint32(w.buf, crc32.Checksum(w.buf[4:], castagnoli))
	err := w.emit(w.buf)
	if cap(w.buf) > 2*targetBytes {
		w.buf = nil
	}
	w.buf = w.buf[:0]
	return err
}

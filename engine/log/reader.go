package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const readBufferSize = 256 << 10

// reader reads the records of one segment file up to a limit. Its memory use is bounded by the file
// size: a length that exceeds the file is rejected before anything is allocated.
type reader struct {
	file  vfs.File
	seg   *segment // used only to convert positions
	pos   int64    // position of the next record
	limit int64    // nothing at or after this position is read
	buf   []byte   // file contents starting at bufAt
	bufAt int64
	slots []uint16
}

func newReader(file vfs.File, start uint64, from uint64, limit int64) *reader {
	seg := &segment{start: start}
	return &reader{file: file, seg: seg, pos: seg.position(from), limit: limit}
}

// peek returns n bytes starting at pos, or io.ErrUnexpectedEOF if they extend past the end of the
// file or the limit.
func (r *reader) peek(pos int64, n int) ([]byte, error) {
	if pos >= r.bufAt && pos+int64(n) <= r.bufAt+int64(len(r.buf)) {
		return r.buf[pos-r.bufAt:][:n], nil
	}
	if pos+int64(n) > r.limit {
		return nil, io.ErrUnexpectedEOF
	}
	want := int(min(max(int64(n), readBufferSize), r.limit-pos))
	if cap(r.buf) < want || cap(r.buf) > max(want, readBufferSize) {
		r.buf = make([]byte, 0, max(want, 64<<10))
	}
	got, err := r.file.ReadAt(r.buf[:want], pos)
	r.buf, r.bufAt = r.buf[:got], pos
	switch {
	case got >= n:
		return r.buf[:n], nil
	case err == nil || errors.Is(err, io.EOF):
		return nil, io.ErrUnexpectedEOF
	}
	return nil, err
}

// next returns the record at pos and advances. It returns io.EOF at the limit, and one of the
// errors in record.go if the bytes are not a valid record. Any other error is an I/O error.
func (r *reader) next() (Record, recordHeader, error) {
	rec, h, err := r.at(r.pos)
	if err == nil {
		r.pos += int64(h.length)
	}
	return rec, h, err
}

// at is like next, but reads at any position and does not advance.
func (r *reader) at(pos int64) (Record, recordHeader, error) {
	if pos >= r.limit {
		return Record{}, recordHeader{}, io.EOF
	}
	b, err := r.peek(pos, recordHeaderSize)
	if err != nil {
		return Record{}, recordHeader{}, mapTruncation(err)
	}
	h, err := decodeRecordHeader(b, r.seg.offset(pos), r.limit-pos)
	if err != nil {
		return Record{}, h, err
	}
	if b, err = r.peek(pos, int(h.length)); err != nil {
		return Record{}, h, mapTruncation(err)
	}
	if !h.checksumOK(b) {
		return Record{}, h, errChecksum
	}
	rec := h.record(b, r.slots[:0])
	r.slots = rec.Slots
	return rec, h, nil
}

func mapTruncation(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return err
}

// isInvalidRecord reports whether err means that the bytes were read but are not a valid record.
func isInvalidRecord(err error) bool {
	return slices.Contains([]error{errTruncated, errLength, errChecksum, errOffset, errLink, errFields}, err)
}

// trailingData describes the data after the end of a log.
type trailingData struct {
	dirty  bool   // contains non-zero bytes
	synced uint64 // highest synced offset in any record found there
}

// scanRest scans the file from pos for non-zero bytes and for intact records at any position,
// because records may survive after a lost page.
func (r *reader) scanRest(pos int64) (trailingData, error) {
	var found trailingData
	chunk := make([]byte, readBufferSize)
	for pos < r.limit {
		n, err := r.file.ReadAt(chunk[:min(int64(len(chunk)), r.limit-pos)], pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return found, err
		}
		if n == 0 {
			break
		}
		b := chunk[:n]
		if !isZero(b) {
			found.dirty = true
			synced, err := r.scanChunk(b, pos)
			if err != nil {
				return found, err
			}
			found.synced = max(found.synced, synced)
		}
		if n < recordHeaderSize {
			break
		}
		// A header may span two chunks.
		pos += int64(n - recordHeaderSize + 1)
	}
	return found, nil
}

// scanChunk searches b, which starts at file position pos, for intact records, and returns their
// highest synced offset.
func (r *reader) scanChunk(b []byte, pos int64) (synced uint64, err error) {
	for from := 0; ; {
		i := r.findHeader(b[from:], pos+int64(from))
		if i < 0 {
			return synced, nil
		}
		_, h, err := r.at(pos + int64(from+i))
		from += i + 1
		if err == nil {
			synced = max(synced, h.synced)
		} else if !isInvalidRecord(err) {
			return synced, err
		}
	}
}

// search returns the first position at or after pos that may hold a record header, or the limit.
func (r *reader) search(pos int64) (int64, error) {
	chunk := make([]byte, readBufferSize)
	for pos+recordHeaderSize <= r.limit {
		n, err := r.file.ReadAt(chunk[:min(int64(len(chunk)), r.limit-pos)], pos)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		if n < recordHeaderSize {
			break
		}
		if i := r.findHeader(chunk[:n], pos); i >= 0 {
			return pos + int64(i), nil
		}
		// A header may span two chunks.
		pos += int64(n - recordHeaderSize + 1)
	}
	return r.limit, nil
}

// findHeader returns the index of the first candidate header in b, which starts at file position
// pos, or -1. A candidate is recognised by an offset field that matches its position.
func (r *reader) findHeader(b []byte, pos int64) int {
	for i := 0; i+recordHeaderSize <= len(b); i++ {
		if binary.LittleEndian.Uint64(b[i+8:]) == r.seg.offset(pos+int64(i)) {
			return i
		}
	}
	return -1
}

// isZero reports whether all bytes of b are zero. Recovery passes it the preallocated tail of the
// log, so it uses a vectorized comparison instead of a loop.
func isZero(b []byte) bool {
	return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1])
}

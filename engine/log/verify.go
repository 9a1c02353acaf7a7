package log

import (
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
)

// ReadVerified is like ReadRaw, but from must be the start of a record, and the reader verifies the
// records in constant memory. It returns the records before a corrupt one, and then ErrCorrupt. It
// may return the beginning of the corrupt record, but never all of it.
func (l *Log) ReadVerified(from uint64) (*RawReader, error) {
	r, err := l.ReadRaw(from)
	if err == nil {
		r.verifier = &verifier{start: from}
	}
	return r, err
}

// verifier verifies records that arrive in pieces.
type verifier struct {
	start  uint64 // offset of the current record
	seen   int    // bytes of that record so far
	header [recordHeaderSize]byte
	h      recordHeader // valid once the header is complete
	crc    uint32
	err    error
}

// add verifies the next bytes of a log that ends at end.
func (v *verifier) add(p []byte, end uint64) (err error) {
	for len(p) > 0 {
		if v.seen < recordHeaderSize {
			n := copy(v.header[v.seen:], p)
			if p, v.seen = p[n:], v.seen+n; v.seen < recordHeaderSize {
				return nil
			}
			if v.h, err = decodeRecordHeader(v.header[:], v.start, int64(end-v.start)); err != nil {
				return err
			}
			v.crc = crc32.Checksum(v.header[4:], castagnoli)
		}
		n := min(len(p), int(v.h.length)-v.seen)
		v.crc = crc32.Update(v.crc, castagnoli, p[:n])
		if p, v.seen = p[n:], v.seen+n; v.seen == int(v.h.length) {
			if v.crc != v.h.crc {
				return errChecksum
			}
			v.start, v.seen = v.h.end(), 0
		}
	}
	return nil
}

func (r *RawReader) readVerified(p []byte) (int, error) {
	v, from := r.verifier, r.off
	if v.err != nil {
		return 0, v.err
	}
	n, err := r.read(p)
	reason := v.add(p[:n], r.l.End())
	if reason == nil && (errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, fs.ErrNotExist)) {
		reason = errTruncated
	}
	if reason == nil {
		return n, err
	}
	var start uint64
	if start, _, v.err = r.l.locate(v.start); v.err == nil { // otherwise dropped concurrently
		v.err = r.l.noteCorruption(start, v.start, reason)
	}
	if r.off = max(from, v.start); r.off == from {
		return 0, v.err
	}
	return int(r.off - from), nil
}

// noteCorruption records and returns the error for the invalid record at off, in the segment that
// begins at start.
func (l *Log) noteCorruption(start, off uint64, reason error) error {
	defer l.o.OnReadError(l.segmentPath(start))
	return l.recordCorruption(start, off, reason)
}

func (l *Log) recordCorruption(start, off uint64, reason error) error {
	e := &CorruptionError{
		File:   l.segmentPath(start),
		Offset: off,
		Pos:    (&segment{start: start}).position(off),
		Synced: l.Synced(),
		Reason: reason.Error(),
		kind:   ErrCorrupt,
	}
	for {
		if last := l.corruption.Load(); last != nil && last.Offset >= off || l.corruption.CompareAndSwap(last, e) {
			return e
		}
	}
}

// Corruption returns the corruption with the highest offset that a reader has found since Open. It
// returns nil if there is none, or if its segment has been dropped.
func (l *Log) Corruption() *CorruptionError {
	if e := l.corruption.Load(); e != nil && e.Offset >= l.Start() {
		return e
	}
	return nil
}

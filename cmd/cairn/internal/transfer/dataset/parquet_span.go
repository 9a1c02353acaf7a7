package dataset

import (
	"encoding/binary"
	"io"
)

const (
	spanWindow = 8 << 10 // bytes
	lengthSize = 4       // bytes
	shortPage  = "a page ends before its last value"
)

// span is the unread part of a page, which is either in memory or in a file.
type span struct {
	buf     []byte
	file    io.ReaderAt // nil if buf is everything
	at, end int64       // the part of file that follows buf
	window  []byte      // the memory of buf, for reuse
}

func (s *span) size() int { return len(s.buf) + int(s.end-s.at) }

// take consumes n bytes, which are valid until the next call.
func (s *span) take(n int) []byte {
	if uint(n) > uint(len(s.buf)) {
		s.fill(n)
	}
	p := s.buf[:n]
	s.buf = s.buf[n:]
	return p
}

func (s *span) fill(n int) {
	corruptIf(n < 0 || n > s.size(), shortPage)
	checkRecordSize(n)
	n = min(max(n, spanWindow), s.size())
	if len(s.window) < n || len(s.window) > 4*n { // a large value must not pin its memory
		s.window = make([]byte, n)
	}
	start := s.at - int64(len(s.buf))
	s.buf, s.at = readAt(s.file, s.window[:n], start), start+int64(n)
}

// prefix returns an independent span of the next n bytes.
func (s *span) prefix(n int) span {
	corruptIf(n < 0 || n > s.size(), shortPage)
	if s.file == nil {
		return span{buf: s.buf[:n]}
	}
	start := s.at - int64(len(s.buf))
	return span{file: s.file, at: start, end: start + int64(n)}
}

// cut is like prefix, but consumes the bytes.
func (s *span) cut(n int) span {
	p, buffered := s.prefix(n), min(n, len(s.buf))
	s.buf, s.at = s.buf[buffered:], s.at+int64(n-buffered)
	return p
}

func (s *span) length() int { return int(binary.LittleEndian.Uint32(s.take(lengthSize))) }

func (s *span) uvarint() (v uint64) {
	for shift := 0; ; shift += 7 {
		corruptIf(shift >= 64, "an integer is too long")
		b := s.take(1)[0]
		if v |= uint64(b&0x7f) << shift; b < 0x80 {
			return v
		}
	}
}

// zigzag returns a signed integer in two's complement.
func (s *span) zigzag() uint64 {
	v := s.uvarint()
	return v>>1 ^ -(v & 1)
}

// readAt fills p, and returns it.
func readAt(file io.ReaderAt, p []byte, at int64) []byte {
	if n, err := file.ReadAt(p, at); n < len(p) {
		abortIfInvalid(err, "it ends unexpectedly")
	}
	return p
}

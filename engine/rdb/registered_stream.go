package rdb

import (
	"cmp"
	"io"
)

// This file writes and reads the string fields of registered types that may not fit in memory.

// Extents implements types.RDBWriter.
func (f fieldWriter) Extents(size uint64, compress bool, each func(yield func(offset uint64, p []byte) bool) error) error {
	e := extentWriter{size: size, compress: compress && size > 0}
	stored := size
	if e.compress {
		counter := e
		if err := counter.run(each); err != nil {
			return err
		}
		stored = counter.stored
	}
	if !f.begin(moduleString, int(min(stored, 1<<31-1))) {
		return nil
	}
	if e.w = f.w; e.compress {
		f.w.buf = append(f.w.buf, encLZF)
		f.w.length(stored)
	}
	f.w.length(size)
	return e.run(each)
}

// extentWriter encodes a string that is zero outside of its extents. Only the gaps are compressed,
// so the compressed length, which precedes the data, follows from the positions of the extents.
type extentWriter struct {
	w            *writer // nil if the bytes are only counted
	compress     bool
	size, offset uint64
	stored       uint64
}

var zeros [4 << 10]byte

func (e *extentWriter) run(each func(yield func(offset uint64, p []byte) bool) error) error {
	err := each(func(offset uint64, p []byte) bool {
		ok := e.gap(offset-e.offset) && e.literal(p)
		e.offset = offset + uint64(len(p))
		return ok
	})
	if err == nil {
		e.gap(e.size - e.offset)
	}
	return err
}

// emit appends p n times, and reports whether to continue.
func (e *extentWriter) emit(p []byte, n uint64) bool {
	if e.stored += n * uint64(len(p)); e.w == nil {
		return true
	}
	for ; n > 0; n-- {
		if e.w.err != nil || !e.w.fits(len(p)) {
			return false
		}
		e.w.raw(p)
	}
	return true
}

func (e *extentWriter) literal(p []byte) bool {
	if !e.compress {
		return e.emit(p, 1)
	}
	for len(p) > 0 {
		n := min(len(p), lzfLiteral)
		if !e.emit([]byte{byte(n - 1)}, 1) || !e.emit(p[:n], 1) {
			return false
		}
		p = p[n:]
	}
	return true
}

func (e *extentWriter) gap(n uint64) bool {
	const minRun, maxRun = lzfLong + 2, lzfLong + 2 + 255
	if !e.compress {
		return e.emit(zeros[:], n/uint64(len(zeros))) && e.literal(zeros[:n%uint64(len(zeros))])
	}
	if n <= minRun {
		return e.literal(zeros[:n])
	}
	// One zero, and then back-references that repeat the preceding byte.
	runs, rest := (n-1)/maxRun, (n-1)%maxRun
	if !e.literal(zeros[:1]) || !e.emit([]byte{lzfLong << 5, maxRun - minRun, 0}, runs) {
		return false
	}
	if rest < minRun {
		return e.literal(zeros[:rest])
	}
	return e.emit([]byte{lzfLong << 5, byte(rest - minRun), 0}, 1)
}

// maxFieldHead is the maximum length of a string field's tag, encoding and lengths.
const maxFieldHead = 1 + 3*maxLengthLen

// textHead reads the lengths of a string. ok is false if they are malformed, or if the string is
// encoded as an integer.
func (r *reader) textHead() (t longText, ok bool) {
	n, encoding, err := r.length()
	if err != nil || encoding != encLZF {
		return longText{stored: n, size: n}, err == nil && encoding == 0
	}
	t.compressed = true
	if t.stored, err = r.number(); err == nil {
		t.size, err = r.number()
	}
	return t, err == nil && t.size > 0 && t.size/lzfRatio <= t.stored
}

// longField reports whether the next field of a module is a string that is too long for a payload.
// If so, head is the length of the bytes that precede its body.
func (f *File) longField() (t longText, head int, ok bool) {
	// The input may be a connection, so the peeks must not wait for bytes beyond the file's end.
	// The first length of a long string, which follows the tag and any encoding, has the 32-bit or
	// 64-bit encoding.
	p := f.peek(3)
	if len(p) < 3 || p[0] != moduleString {
		return t, 0, false
	}
	if p = p[1:]; p[0] == encLZF {
		p = p[1:]
	}
	if p[0] != len32 && p[0] != len64 {
		return t, 0, false
	}
	p = f.peek(maxFieldHead)
	r := reader{rest: p[1:]}
	t, ok = r.textHead()
	return t, len(p) - len(r.rest), ok && t.size > uint64(f.maxPayload)
}

// Stream implements types.RDBReader.
func (f *fieldReader) Stream() (size uint64, content io.Reader) {
	s := &fieldStream{f: f}
	if f.err == nil && len(f.r.rest) == 0 && f.file != nil {
		if text, head, ok := f.file.longField(); ok {
			s.text, s.inFile, f.err = text, true, f.file.take(uint64(head))
			return text.size, s
		}
	}
	if !f.begin(moduleString) {
		return 0, s
	}
	r := f.r
	text, ok := r.textHead()
	if !ok || !text.compressed {
		s.out, f.err = f.r.string()
		return uint64(len(s.out)), s
	}
	if s.in, f.err = r.take(text.stored); f.err != nil {
		return 0, s
	}
	f.r, s.text = r, text
	return text.size, s
}

// fieldStream decodes a string field in parts.
type fieldStream struct {
	f      *fieldReader
	text   longText
	inFile bool
	in     []byte // the remaining serialized bytes, unless inFile
	out    []byte // decoded bytes; those before next are kept for back-references
	next   int
}

func (s *fieldStream) Read(p []byte) (int, error) {
	for s.f.err == nil && s.next == len(s.out) {
		if s.text.stored == 0 {
			return 0, io.EOF
		}
		s.f.err = s.fill()
	}
	if s.f.err != nil {
		return 0, s.f.err
	}
	n := copy(p, s.out[s.next:])
	s.next += n
	return n, nil
}

// fill decodes the next part.
func (s *fieldStream) fill() (err error) {
	s.next = min(len(s.out), lzfWindow)
	s.out = s.out[:copy(s.out, s.out[len(s.out)-s.next:])]
	var used int
	if s.inFile {
		s.out, err = s.f.file.readText(&s.text, s.out)
	} else if s.out, used, err = s.text.decode(s.out, s.in); err == nil {
		s.in = s.in[used:]
	}
	// The caller stops reading after size bytes, so both lengths must run out together.
	return cmp.Or(err, checkFormat((s.text.size == 0) == (s.text.stored == 0)))
}

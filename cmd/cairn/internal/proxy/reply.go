package proxy

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"strconv"

	"github.com/cairndb/cairn/server/resp"
)

// parseHeader returns how many payload bytes and how many nested values follow the first line of a
// value.
func parseHeader(line []byte) (payload, nested int, ok bool) {
	if len(line) < len("_\r\n") {
		return 0, 0, false
	}
	switch line[0] {
	case '+', '-', ':', ',', '#', '(', '_':
		return 0, 0, true
	}
	length, ok := resp.ParseInt(line[1 : len(line)-2])
	if !ok || length < 0 || length > math.MaxInt>>16 {
		return 0, 0, length == -1
	}
	switch n := int(length); line[0] {
	case '$', '=', '!':
		return n + 2, 0, true
	case '*', '~', '>':
		return 0, n, true
	case '%':
		return 0, 2 * n, true
	case '|': // attributes precede the value that they describe
		return 0, 2*n + 1, true
	}
	return 0, 0, false
}

func firstLine(b []byte) []byte { return b[:bytes.IndexByte(b, '\n')+1] }

// copyValues streams n values from r to w.
func copyValues(w io.Writer, r *bufio.Reader, n int) error {
	for n > 0 {
		buffered, _ := r.Peek(r.Buffered())
		size, left := skipValues(buffered, n)
		if size == 0 {
			payload, nested, err := copyLine(w, r)
			if err != nil {
				return err
			}
			size, left = payload, n-1+nested
		}
		if err := copyBytes(w, r, size); err != nil {
			return err
		}
		n = left
	}
	return nil
}

// skipValues advances over n values for as long as b has complete headers. It returns the bytes
// covered, which may exceed len(b), and the number of values that follow them.
func skipValues(b []byte, n int) (size, left int) {
	for n > 0 && size < len(b) {
		line := firstLine(b[size:])
		payload, nested, ok := parseHeader(line)
		if !ok {
			break
		}
		size, n = size+len(line)+payload, n-1+nested
	}
	return size, n
}

// copyLine copies the first line of a value. A script can make a status or an error of any length.
func copyLine(w io.Writer, r *bufio.Reader) (payload, nested int, err error) {
	for first := true; ; first = false {
		line, err := r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return 0, 0, err
		}
		if first {
			var ok bool
			if payload, nested, ok = parseHeader(line); !ok {
				return 0, 0, errMalformedReply
			}
		}
		if _, writeErr := w.Write(line); writeErr != nil || err == nil {
			return payload, nested, writeErr
		}
	}
}

func copyBytes(w io.Writer, r *bufio.Reader, n int) error {
	if s, ok := w.(*spool); ok {
		s.grow(n)
	}
	for n > 0 {
		if _, err := r.Peek(1); err != nil {
			return err
		}
		b, _ := r.Peek(min(n, r.Buffered()))
		if _, err := w.Write(b); err != nil {
			return err
		}
		_, _ = r.Discard(len(b))
		n -= len(b)
	}
	return nil
}

// value is a complete, encoded reply or element. Its methods return zero values for other types
// than they expect.
type value []byte

func (v value) isError() bool { return len(v) > 0 && v[0] == '-' }

// err returns an error reply as a replyError.
func (v value) err() error {
	if v.isError() {
		return replyError(v.text())
	}
	return nil
}

// text returns the contents of a scalar.
func (v value) text() []byte {
	line := firstLine(v)
	switch payload, _, ok := parseHeader(line); {
	case !ok:
		return nil
	case payload == 0:
		return line[1 : len(line)-2]
	case v[0] == '=':
		return bytes.TrimPrefix(v[len(line):len(v)-2], []byte("txt:"))
	}
	return v[len(line) : len(v)-2]
}

func (v value) int() int64 {
	n, _ := resp.ParseInt(v.text())
	return n
}

// elements returns the elements of an aggregate. A map alternates between names and values.
func (v value) elements() []value {
	line := firstLine(v)
	_, n, _ := parseHeader(line)
	all, rest := make([]value, n), v[len(line):]
	for i := range all {
		size, _ := skipValues(rest, 1)
		all[i], rest = rest[:size], rest[size:]
	}
	return all
}

func (v value) element(i int) value {
	if all := v.elements(); i < len(all) {
		return all[i]
	}
	return nil
}

// fields indexes a map, or an array that alternates between names and values.
func (v value) fields() map[string]value {
	m := map[string]value{}
	for all := v.elements(); len(all) > 1; all = all[2:] {
		m[string(all[0].text())] = all[1]
	}
	return m
}

func appendHeader(b []byte, kind byte, n int64) []byte {
	return append(strconv.AppendInt(append(b, kind), n, 10), '\r', '\n')
}

func writeHeader(w *bufio.Writer, kind byte, n int64) {
	w.Write(appendHeader(w.AvailableBuffer(), kind, n))
}

func writeBulk(w *bufio.Writer, b []byte) {
	writeHeader(w, '$', int64(len(b)))
	w.Write(b)
	w.WriteString("\r\n")
}

// maxFraming bounds the bytes that encoding adds to an argument.
const maxFraming = 16

func writeRequest(w *bufio.Writer, args [][]byte) {
	b := appendHeader(w.AvailableBuffer(), '*', int64(len(args)))
	for _, arg := range args {
		if len(b)+len(arg)+maxFraming <= cap(b) {
			b = append(append(appendHeader(b, '$', int64(len(arg))), arg...), '\r', '\n')
			continue
		}
		w.Write(b)
		writeBulk(w, arg)
		b = w.AvailableBuffer()
	}
	w.Write(b)
}

// sizeOf returns the memory of a request, which exceeds its encoded size.
func sizeOf(args [][]byte) int {
	size := len(args) * argBytes
	for _, arg := range args {
		size += len(arg)
	}
	return size
}

func words(all ...string) [][]byte {
	args := make([][]byte, len(all))
	for i, word := range all {
		args[i] = []byte(word)
	}
	return args
}

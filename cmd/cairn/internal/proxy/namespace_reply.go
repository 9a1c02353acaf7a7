package proxy

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"

	"github.com/cairndb/cairn/server/command"
)

// keyNames streams one value, and removes a namespace's prefix wherever that value names a key.
type keyNames func(*stripper)

// keyNamesOf returns nil if a command's reply names no key.
func keyNamesOf(cmd *command.Command) keyNames {
	switch cmd.Name {
	case "blpop", "brpop", "lmpop", "blmpop", "bzpopmin", "bzpopmax", "zmpop", "bzmpop":
		return (*stripper).entry
	case "xread", "xreadgroup":
		return (*stripper).entries
	case "ts.info":
		return (*stripper).seriesInfo
	}
	if cmd.Group == "stream" { // only NOGROUP does
		return (*stripper).unchanged
	}
	return nil
}

// stripper does nothing after its first error.
type stripper struct {
	out    *bufio.Writer
	in     *bufio.Reader
	prefix []byte
	err    error
}

// copyReply streams a reply to the client.
func (s *session) copyReply(in *bufio.Reader, names keyNames) error {
	if names == nil {
		return copyValues(s.out, in, 1)
	}
	st := &stripper{out: s.out, in: in, prefix: s.namespace.prefix}
	if st.kind() == '-' {
		st.errorLine()
	} else {
		names(st)
	}
	return st.err
}

// errorLine copies an error, which can quote a key.
func (st *stripper) errorLine() {
	var line []byte
	line, st.err = st.in.ReadSlice('\n')
	st.out.Write(bytes.Replace(line, append([]byte("'"), st.prefix...), []byte("'"), 1))
	for errors.Is(st.err, bufio.ErrBufferFull) {
		line, st.err = st.in.ReadSlice('\n')
		st.out.Write(line)
	}
}

// kind returns the type of the next value.
func (st *stripper) kind() byte {
	if st.err == nil {
		var b []byte
		if b, st.err = st.in.Peek(1); st.err == nil {
			return b[0]
		}
	}
	return 0
}

func (st *stripper) unchanged() { st.copyTo(st.out) }

func (st *stripper) copyTo(w io.Writer) {
	if st.err == nil {
		st.err = copyValues(w, st.in, 1)
	}
}

// each copies an aggregate's header, and calls fn for its elements. Other values are only copied.
func (st *stripper) each(fn func(i int)) {
	if kind := st.kind(); kind != '*' && kind != '%' {
		st.unchanged()
		return
	}
	var n int
	_, n, st.err = copyLine(st.out, st.in)
	for i := 0; i < n && st.err == nil; i++ {
		fn(i)
	}
}

// key copies a key or a null.
func (st *stripper) key() {
	if st.kind() != '$' {
		st.unchanged()
		return
	}
	var size int // includes the final CRLF
	if size, _, st.err = copyLine(io.Discard, st.in); st.err != nil {
		return
	}
	start, err := st.in.Peek(min(size, len(st.prefix)))
	if bytes.Equal(start, st.prefix) {
		_, _ = st.in.Discard(len(start))
		size -= len(start)
	}
	writeHeader(st.out, '$', int64(max(size-2, -1)))
	st.err = cmp.Or(err, copyBytes(st.out, st.in, size))
}

func (st *stripper) keyIf(isKey bool) {
	if isKey {
		st.key()
	} else {
		st.unchanged()
	}
}

// entry copies an array that starts with a key.
func (st *stripper) entry() { st.each(func(i int) { st.keyIf(i == 0) }) }

// entries copies a map from keys, or its form in RESP2, an array of entries.
func (st *stripper) entries() {
	if st.kind() == '%' {
		st.each(func(i int) { st.keyIf(i%2 == 0) })
	} else {
		st.each(func(int) { st.entry() })
	}
}

func (st *stripper) seriesInfo() {
	var field bytes.Buffer
	st.each(func(i int) {
		switch name := string(value(field.Bytes()).text()); {
		case i%2 == 0:
			field.Reset()
			st.copyTo(io.MultiWriter(st.out, &field))
		case name == "rules":
			st.entries()
		default:
			st.keyIf(name == "sourceKey" || name == "keySelfName")
		}
	})
}

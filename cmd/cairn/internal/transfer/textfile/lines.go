// Package textfile reads text files as editors and spreadsheets save them: with any line end, in
// several encodings, and as rows of cells.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// EndOfText is the Ctrl-Z that some Windows programs append to a file.
const EndOfText = "\x1a"

// Lines reads lines that end in LF, CRLF or CR.
type Lines struct {
	In     *bufio.Reader
	Limit  int // the maximum length of a line or row, in bytes
	Number int // of the last line
	buf    []byte
	replay *Lines // if set, precedes In
}

// LinesOf returns a reader of the lines of a text.
func LinesOf(text string) *Lines {
	return &Lines{In: bufio.NewReader(strings.NewReader(text)), Limit: len(text)}
}

// TooLong returns the error for a record of more than limit bytes.
func TooLong(limit int) error { return fmt.Errorf("the record is longer than %d MiB", limit>>20) }

// Next returns a line, which is valid until the next call, and its end, which is empty if the file
// ends without one.
func (l *Lines) Next() (line []byte, end string, err error) {
	const window = 1 << 10 // bounds the search for an LF in a file that has none
	if l.replay != nil {
		if line, end, err = l.replay.Next(); err == nil {
			l.Number++
			return line, end, nil
		}
		l.replay = nil
	}
	l.buf = l.buf[:0]
	for end == "" {
		if _, err := l.In.Peek(1); err != nil {
			if len(l.buf) == 0 || !errors.Is(err, io.EOF) {
				return nil, "", err
			}
			break
		}
		p, _ := l.In.Peek(min(l.In.Buffered(), window))
		if at := bytes.IndexByte(p, '\n'); at >= 0 {
			p, end = p[:at], "\n"
		}
		if at := bytes.IndexByte(p, '\r'); at >= 0 {
			p, end = p[:at], "\r"
		}
		if len(l.buf)+len(p) > l.Limit {
			return nil, "", TooLong(l.Limit)
		}
		l.buf = append(l.buf, p...)
		_, _ = l.In.Discard(len(p) + len(end))
	}
	if end == "\r" {
		if p, _ := l.In.Peek(1); string(p) == "\n" {
			end = "\r\n"
			_, _ = l.In.Discard(1)
		}
	}
	l.Number++
	return l.buf, end, nil
}

// Head returns the start of a text without consuming it. It waits only for the given number of
// lines or bytes, because a pipe may be slow. The error is io.EOF if that is the complete text.
func Head(in *bufio.Reader, lines, size int) (head []byte, err error) {
	size = min(size, in.Size())
	for err == nil && len(head) < size && lines > 0 {
		seen := len(head)
		head, err = in.Peek(min(max(seen+1, in.Buffered()), size))
		lines -= bytes.Count(head[seen:], []byte{'\n'})
	}
	return head, err
}

// Quote formats a text of any length for a message.
func Quote(text string) string {
	const maxLen = 80 // bytes
	if len(text) > maxLen {
		return strconv.Quote(text[:maxLen]) + "…"
	}
	return strconv.Quote(text)
}

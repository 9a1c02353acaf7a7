package dataset

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// isJSONLines reports whether more lines of a text look like complete objects than like parts of a
// larger value.
func isJSONLines(head []byte) bool {
	balance := 0
	for line := range bytes.FieldsFuncSeq(head, func(r rune) bool { return r == '\r' || r == '\n' }) {
		switch line = bytes.TrimRight(line, " \t"); {
		case len(line) == 0:
		case line[0] == '{' && line[len(line)-1] == '}':
			balance++
		case bytes.ContainsAny(line[:1], " \t}]"), line[len(line)-1] == '[':
			balance--
		}
	}
	return balance > 0 && bytes.TrimSpace(head)[0] != '['
}

// lines reads each line separately, so that a missing quote or bracket affects only its own line.
func (r *jsonReader) lines() error {
	lines, text := textfile.Lines{In: r.in, Limit: MaxRecord}, new(bytes.Reader)
	r.in = bufio.NewReader(text)
	for {
		r.line = lines.Number + 1
		line, end, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return r.fail(err)
		}
		text.Reset(line)
		r.in.Reset(text)
		for start, more := 0, r.hasMore(); more; {
			cause := r.expect('{', aRecord)
			if cause == nil {
				cause = r.parseRecord()
			}
			if more = cause == nil && r.hasMore(); more {
				cause = r.expect('{', "the end of the line")
			}
			stop := len(line)
			if more = more && cause == nil; more {
				stop -= text.Len() + r.in.Buffered()
			}
			r.record.Position, r.record.raw, start = Position{"line", r.line}, string(line[start:stop])+end, stop
			if err := r.emit(cause); err != nil {
				return err
			}
		}
	}
}

func (r *jsonReader) hasMore() bool {
	_, err := r.peek()
	return err == nil
}

package dataset

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
	"github.com/cairndb/cairn/engine/json"
)

var errTooDeep = fmt.Errorf("the record is nested deeper than %d levels", json.MaxDepth)

// jsonReader splits a sequence of objects, or of arrays of objects, into records. A Decoder of
// package encoding/json would neither count lines nor bound the size of a value.
type jsonReader struct {
	in      *bufio.Reader
	charset *textfile.Charset
	fn      func(*Record) error

	line    int  // of the next byte
	afterCR bool // an LF continues the previous line end

	text, parsed, compact []byte // buffers for the current value
	record                Record
}

func readJSON(in *bufio.Reader, charset *textfile.Charset, o Options, fn func(*Record) error) error {
	r := &jsonReader{in: in, charset: charset, fn: fn, line: 1}
	for {
		c, err := r.peek()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			err = r.fail(err)
		case o.Records != "":
			err = r.descend(o.Records)
		case c == '[':
			err = r.items('[', ']', r.object)
		default:
			err = r.object()
		}
		if err != nil {
			return err
		}
	}
}

// fail adds the current line to an error.
func (r *jsonReader) fail(err error) error {
	if errors.Is(err, io.EOF) {
		err = errors.New("the file is truncated: an array or object is not closed")
	}
	return fmt.Errorf("line %d: %w", r.line, err)
}

func (r *jsonReader) countLine(c byte) {
	if c == '\r' || c == '\n' && !r.afterCR {
		r.line++
	}
	r.afterCR = c == '\r'
}

// peek skips white space, comments and the marks between concatenated files, and returns the next
// byte.
func (r *jsonReader) peek() (byte, error) {
	const skipped = " \t\r\n\x1e" + textfile.ByteOrderMark + textfile.EndOfText
	for comment := false; ; {
		p, err := r.in.Peek(2)
		if len(p) == 0 || err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		c := p[0]
		r.countLine(c)
		comment = comment && c != '\r' && c != '\n' || c == '#' || string(p) == "//" || string(p) == "``"
		if !comment && strings.IndexByte(skipped, c) < 0 {
			return c, nil
		}
		_, _ = r.in.Discard(1)
	}
}

// expect checks the next byte without consuming it.
func (r *jsonReader) expect(want byte, what string) error {
	c, err := r.peek()
	if err == nil && c != want {
		p, _ := r.in.Peek(r.in.Buffered())
		p, _, _ = bytes.Cut(p, []byte{'\n'})
		err = fmt.Errorf("expected %s, found %s", what, textfile.Quote(string(p)))
	}
	if err != nil {
		return r.fail(err)
	}
	return nil
}

func (r *jsonReader) consume(want byte) error {
	err := r.expect(want, `"`+string(want)+`"`)
	_, _ = r.in.Discard(1)
	return err
}

// items calls read for each item of an array or object. It accepts a comma after the last one.
func (r *jsonReader) items(open, end byte, read func() error) error {
	err := r.consume(open)
	for comma := false; err == nil; comma = !comma {
		switch c, failed := r.peek(); {
		case failed != nil:
			return r.fail(failed)
		case c == end:
			return r.consume(end)
		case comma:
			err = r.consume(',')
		default:
			err = read()
		}
	}
	return err
}

// descend reads the records of the array at a path inside the next object.
func (r *jsonReader) descend(path string) error {
	line, found := r.line, false
	err := r.items('{', '}', func() error {
		if err := r.expect('"', "the name of a member"); err != nil {
			return err
		}
		name, err := r.value()
		if err = cmp.Or(err, r.consume(':')); err != nil {
			return err
		}
		if name.Text == path {
			found = true
			return r.items('[', ']', r.object)
		}
		if rest, ok := strings.CutPrefix(path, name.Text+"."); ok {
			found = true
			return r.descend(rest)
		}
		_, err = r.value()
		return err
	})
	if err == nil && !found {
		return fmt.Errorf("line %d: --records: the object has no member %s", line, textfile.Quote(path))
	}
	return err
}

// object reads one record.
func (r *jsonReader) object() error {
	if err := r.expect('{', `a record such as {"id":1}`); err != nil {
		return err
	}
	r.record.Position, r.record.Fields = Position{"line", r.line}, r.record.Fields[:0]
	v, err := r.value()
	if err != nil {
		return err
	}
	for f := range v.Children {
		if len(r.record.Fields) == textfile.MaxCells {
			return fmt.Errorf("%s: the record has more than %d members", r.record.Position, textfile.MaxCells)
		}
		r.record.Fields = append(r.record.Fields, f)
	}
	return r.fn(&r.record)
}

// value reads a value, and validates it by the rules of a node.
func (r *jsonReader) value() (Field, error) {
	if _, err := r.peek(); err != nil {
		return Field{}, r.fail(err)
	}
	line := r.line
	cause := r.scan()
	if cause == nil {
		var text string
		if text, cause = r.charset.Decode(string(r.compact), line); cause == nil {
			if len(text) != len(r.compact) {
				r.text = bytes.ToValidUTF8(r.text, []byte("?"))
			}
			if _, r.parsed, cause = json.ParseInto(r.parsed[:0], r.text, json.Exact); cause == nil {
				return fieldOf("", gjson.Parse(text)), nil
			}
		}
	}
	return Field{}, r.explain(line, cause)
}

// explain returns the error for the invalid value that starts on a line. A missing bracket makes a
// value extend over the following ones, so a syntax error takes precedence over cause.
func (r *jsonReader) explain(line int, cause error) error {
	_, err := json.Parse(bytes.ToValidUTF8(r.text, []byte("?")))
	syntax, _ := errors.AsType[*json.SyntaxError](err)
	switch {
	case errors.Is(cause, errTooDeep):
	case syntax != nil && !strings.HasPrefix(syntax.Reason, "EOF"):
		cause = fmt.Errorf("invalid JSON in %s: %s (line %d)", textfile.Quote(string(r.text)), syntax.Reason, line+syntax.Line-1)
	case errors.Is(cause, io.EOF):
		cause = fmt.Errorf("the file is truncated in the record %s", textfile.Quote(string(r.compact)))
	}
	return fmt.Errorf("line %d: %w", line, cause)
}

// scan copies a value to r.text, and without its white space to r.compact. It checks only what it
// needs to find the end.
func (r *jsonReader) scan() error {
	r.text, r.compact = r.text[:0], r.compact[:0]
	for depth, inString, escaped := 0, false, false; len(r.text) < MaxRecord; {
		c, err := r.in.ReadByte()
		if err != nil {
			return err
		}
		if depth == 0 && !inString && (c == ',' || c == '}' || c == ']') { // follows a literal
			return r.in.UnreadByte()
		}
		r.countLine(c)
		closed := false
		switch {
		case escaped:
			escaped = false
		case c == '"':
			closed, inString = inString, !inString
		case inString:
			escaped = c == '\\'
		case c == '{' || c == '[':
			if depth++; depth > json.MaxDepth {
				return errTooDeep
			}
		case c == '}' || c == ']':
			closed, depth = true, depth-1
		}
		if r.text = append(r.text, c); c > ' ' || inString {
			r.compact = append(r.compact, c)
		}
		if closed && depth == 0 {
			return nil
		}
	}
	return fmt.Errorf("%w; if it contains an array of records, name that with --records", textfile.TooLong(MaxRecord))
}

// ParseJSON returns the value that the text of f holds as JSON.
func (f Field) ParseJSON() (Field, error) {
	if _, err := json.Parse([]byte(f.Text)); err != nil {
		return f, err
	}
	return fieldOf(f.Name, gjson.Parse(strings.TrimSpace(f.Text))), nil
}

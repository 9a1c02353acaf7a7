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

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/json"
)

var errTooDeep = fmt.Errorf("the record is nested deeper than %d levels", json.MaxDepth)

// jsonReader splits a sequence of objects, or of arrays of objects, into records. A Decoder of
// package encoding/json would neither count lines nor bound the size of a value.
type jsonReader struct {
	in      *bufio.Reader
	charset textfile.Charset
	fn      func(*Record) error
	rejects bool // Options.Reject is set

	line    int  // of the next byte
	afterCR bool // an LF continues the previous line end

	text, parsed, compact []byte // buffers for the current value
	hasCapitals           bool   // outside its strings, as in NaN
	complete              bool   // its end was found
	record                Record
}

func newJSONReader(in *bufio.Reader, charset textfile.Charset, o Options, fn func(*Record) error) *jsonReader {
	return &jsonReader{in: in, charset: charset, fn: fn, rejects: o.Reject != nil, line: 1}
}

// sequence reads all values. path is as Options.Records.
func (r *jsonReader) sequence(path string) error {
	for {
		c, err := r.peek()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			err = r.fail(err)
		case path != "":
			err = r.descend(path)
		case c == '[':
			err = r.items('[', ']', r.element)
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
			return r.items('[', ']', r.element)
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

const aRecord = `a record such as {"id":1}`

// element reads an element of an array, whose commas also delimit a value that is not an object.
func (r *jsonReader) element() error {
	cause := r.expect('{', aRecord)
	if cause == nil {
		return r.object()
	}
	r.record.Position = Position{"line", r.line}
	if !r.rejects || r.scan() != nil || len(r.text) == 0 {
		return cause
	}
	r.record.raw = string(r.text)
	return r.emit(cause)
}

// object reads one record.
func (r *jsonReader) object() error {
	if err := r.expect('{', aRecord); err != nil {
		return err
	}
	cause := r.parseRecord()
	if !r.complete {
		return cause
	}
	return r.emit(cause)
}

// emit passes the record on. If it is malformed, failure wraps the cause with a line number.
func (r *jsonReader) emit(failure error) error {
	r.record.malformed = errors.Unwrap(failure)
	return r.fn(&r.record)
}

func (r *jsonReader) parseRecord() error {
	r.record.Position, r.record.Fields = Position{"line", r.line}, r.record.Fields[:0]
	v, err := r.value()
	if err != nil {
		return err
	}
	for f := range v.Children {
		if len(r.record.Fields) == textfile.MaxCells {
			return r.fail(fmt.Errorf("the record has more than %d members", textfile.MaxCells))
		}
		r.record.Fields = append(r.record.Fields, f)
	}
	return nil
}

// value reads a value, and validates it by the rules of a node.
func (r *jsonReader) value() (Field, error) {
	if _, err := r.peek(); err != nil {
		return Field{}, r.fail(err)
	}
	line := r.line
	cause := r.scan()
	if r.complete = cause == nil; r.rejects {
		r.record.raw = string(r.text)
	}
	if r.hasCapitals {
		r.text, r.compact = quoteNonFinite(r.text), quoteNonFinite(r.compact)
	}
	if cause == nil {
		text := string(r.compact)
		if cause = r.charset.Check(text); cause == nil {
			if _, r.parsed, cause = json.ParseInto(r.parsed[:0], r.text, json.Exact); cause == nil {
				return fieldOf("", gjson.Parse(text)), nil
			}
		}
	}
	return Field{}, r.explain(line, cause)
}

// NonFiniteNames are the spellings of the numbers that JSON lacks.
var NonFiniteNames = [][]byte{[]byte("NaN"), []byte("Infinity"), []byte("-Infinity")}

// quoteNonFinite turns the numbers that Python and DuckDB write, but JSON lacks, into strings.
func quoteNonFinite(text []byte) []byte {
	result, copied := make([]byte, 0, len(text)+len(text)/3), 0
	for i, inString := 0, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && i >= copied:
			for _, name := range NonFiniteNames {
				if c == name[0] && bytes.HasPrefix(text[i:], name) {
					result, copied = json.AppendQuoted(append(result, text[copied:i]...), name), i+len(name)
				}
			}
		}
	}
	return append(result, text[copied:]...)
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
		cause = fmt.Errorf("the record %s is truncated", textfile.Quote(string(r.compact)))
	}
	return fmt.Errorf("line %d: %w", line, cause)
}

// scan copies a value to r.text, and without its white space to r.compact. It checks only what it
// needs to find the end.
func (r *jsonReader) scan() error {
	r.text, r.compact, r.hasCapitals = r.text[:0], r.compact[:0], false
	for state := (scanState{}); len(r.text) < MaxRecord; {
		if _, err := r.in.Peek(1); err != nil {
			return err
		}
		block, _ := r.in.Peek(min(r.in.Buffered(), MaxRecord-len(r.text)))
		n, done := r.scanBlock(block, &state)
		r.text = append(r.text, block[:n]...)
		if _, _ = r.in.Discard(n); state.depth > json.MaxDepth {
			return errTooDeep
		} else if done {
			return nil
		}
	}
	return fmt.Errorf("%w; if it contains an array of records, name that with --records", textfile.TooLong(MaxRecord))
}

// scanState is the position within a value that spans blocks.
type scanState struct {
	depth             int
	inString, escaped bool
}

// structural marks the bytes that scanBlock cannot skip.
var structural = func() (marks [256]bool) {
	for c := range marks {
		marks[c] = c <= ' ' || strings.IndexByte(`"\{}[],NI`, byte(c)) >= 0
	}
	return marks
}()

// scanBlock appends the part of a block that belongs to the value to r.compact, and returns its
// length in the block.
func (r *jsonReader) scanBlock(block []byte, s *scanState) (n int, done bool) {
	copied := 0
	for ; n < len(block) && !done; n++ {
		for !s.escaped && !r.afterCR && n < len(block)-1 && !structural[block[n]] {
			n++
		}
		c := block[n]
		if done = s.depth == 0 && !s.inString && (c == ',' || c == '}' || c == ']'); done { // follows a literal
			break
		}
		r.countLine(c)
		switch {
		case s.escaped:
			s.escaped = false
		case c == '"':
			done, s.inString = s.inString && s.depth == 0, !s.inString
		case s.inString:
			s.escaped = c == '\\'
		case c <= ' ':
			r.compact, copied = append(r.compact, block[copied:n]...), n+1
		case c == '{' || c == '[':
			s.depth++
			done = s.depth > json.MaxDepth
		case c == '}' || c == ']':
			s.depth--
			done = s.depth == 0
		case c == 'N' || c == 'I':
			r.hasCapitals = true
		}
	}
	r.compact = append(r.compact, block[copied:n]...)
	return n, done
}

// ParseJSON returns the value that the text of f holds as JSON.
func (f Field) ParseJSON() (Field, error) {
	if _, err := json.Parse([]byte(f.Text)); err != nil {
		return f, err
	}
	return fieldOf(f.Name, gjson.Parse(strings.TrimSpace(f.Text))), nil
}

package record

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// maxLine bounds a line or row. It holds the largest element, 512 MiB, in base64.
const maxLine = 1 << 30

// ErrIncomplete means that JSON Lines has the first line of an export but not the last. All of its
// records have been read.
var ErrIncomplete = errors.New("the export is truncated: it has its first line but not its last")

// Reader reads the records of a file. It verifies that the parts of a value are complete and in
// order.
type Reader struct {
	// Now returns the time at which a "ttl" starts.
	Now func() time.Time

	source interface {
		// next returns the next record as a JSON object, or io.EOF.
		next() (node, error)
	}
	lines    textfile.Lines
	start    int // the line on which the last record starts
	notes    []string
	previous *Record // the last record, if more parts must follow
	open     int     // the exports that have started but not ended
}

// Line returns the number of the line on which the last record starts.
func (r *Reader) Line() int { return r.start }

// Notes returns notes for the user about how the file was interpreted.
func (r *Reader) Notes() []string { return r.notes }

func (r *Reader) note(text string) {
	const maxNotes = 10
	if len(r.notes) < maxNotes && !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

// Next returns the next record, or io.EOF. An error about a record names its line.
func (r *Reader) Next() (*Record, error) {
	rec, err := r.next()
	switch {
	case !errors.Is(err, io.EOF):
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", r.start, err)
		}
		return rec, nil
	case r.previous != nil:
		return nil, fmt.Errorf("the export is truncated after part %d of %s", r.previous.Part, textfile.Quote(r.previous.Key))
	case r.open > 0:
		return nil, ErrIncomplete
	}
	return nil, io.EOF
}

func (r *Reader) next() (*Record, error) {
	n, err := r.source.next()
	if err != nil {
		return nil, err
	}
	d := decoder{now: r.Now(), ignored: func(name string) { r.note("ignored: the unknown member " + textfile.Quote(name)) }}
	o := d.object(&n, members...)
	switch o.get("export").text {
	case "first":
		r.open++
	case "last":
		r.open--
	case "failed":
		return nil, errors.New("the export is truncated: cairn export failed here")
	}
	rec := d.record(o)
	switch p := r.previous; {
	case d.err != nil:
		return nil, d.err
	case p != nil && (rec.Part != p.Part+1 || rec.Key != p.Key || rec.DB != p.DB || rec.Type != p.Type || (rec.Dump == "") != (p.Dump == "")):
		return nil, fmt.Errorf("expected part %d of %s: keep the parts of a value together and in order", p.Part+1, textfile.Quote(p.Key))
	case p == nil && rec.Part > 1:
		return nil, fmt.Errorf("part %d of %s lacks the parts before it: keep them together and in order", rec.Part, textfile.Quote(rec.Key))
	}
	if r.previous = nil; rec.More {
		r.previous = rec
	}
	return rec, nil
}

// jsonSource reads JSON Lines. An object may also span lines, as in the default output of jq.
type jsonSource struct{ *Reader }

func (s jsonSource) next() (node, error) {
	var text []byte
	for {
		if len(text) == 0 {
			s.start = s.lines.Number + 1
		}
		line, _, err := s.lines.Next()
		switch {
		case errors.Is(err, io.EOF) && len(text) > 0:
			return node{}, fmt.Errorf("the file is truncated: %w", errUnfinished)
		case err != nil:
			return node{}, err
		case len(text)+len(line) > maxLine:
			return node{}, textfile.TooLong(maxLine)
		}
		if len(text) == 0 {
			line = bytes.Trim(line, " \t"+textfile.ByteOrderMark+textfile.EndOfText)
			if len(line) == 0 || isComment(line) {
				continue
			}
			if string(line) != "{" {
				return s.parse(line)
			}
		}
		if text = append(append(text, line...), '\n'); bytes.HasPrefix(line, []byte("}")) {
			return s.parse(text)
		}
	}
}

func isComment(line []byte) bool { return line[0] == '#' || bytes.HasPrefix(line, []byte("//")) }

func (s jsonSource) parse(text []byte) (node, error) {
	if text[0] == '[' {
		return node{}, errors.New("expected one object per line, found an array: convert the file with jq -c '.[]'")
	}
	n, err := parseJSON(text)
	if errors.Is(err, errUnfinished) {
		err = fmt.Errorf("the line is truncated: %w", err)
	}
	if err == nil && n.kind != kindObject {
		err = fmt.Errorf(`expected an object such as {"key":"a","value":"1"}, found %s`, n.describe())
	}
	return n, err
}

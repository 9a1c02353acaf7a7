package mapping

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// recordNumber is the field of a template that stands for the number of the record.
const recordNumber = "#"

// template builds the names of keys.
type template struct {
	prefix string
	parts  []templatePart
}

// templatePart is a reference to a field, and the text that follows it.
type templatePart struct {
	field, text string
	found       bool // some record has the field
}

func parseTemplate(text string) (template, error) {
	pieces := strings.Split(text, "#{")
	t := template{prefix: pieces[0]}
	for _, piece := range pieces[1:] {
		field, text, closed := strings.Cut(piece, "}")
		if field = strings.TrimSpace(field); !closed || field == "" {
			return t, errors.New("#{ must be followed by the name of a field and }")
		}
		t.parts = append(t.parts, templatePart{field, text, field == recordNumber})
	}
	if len(t.parts) == 0 {
		return t, errors.New("all records would have the same key: refer to a field, as in 'product:#{id}', or to the record's number, #{#}")
	}
	return t, nil
}

func (t *template) fields() (names []string) {
	for _, p := range t.parts {
		if p.field != recordNumber {
			names = append(names, p.field)
		}
	}
	return names
}

// unknownField returns a field that none of the records so far has had, or "".
func (t *template) unknownField() string {
	for _, p := range t.parts {
		if !p.found {
			return p.field
		}
	}
	return ""
}

// forget starts the search for unknown fields again.
func (t *template) forget() {
	for i, p := range t.parts {
		t.parts[i].found = p.field == recordNumber
	}
}

// expand appends the key of a record. It is not complete if any of its fields is missing or empty.
func (t *template) expand(dst []byte, r *dataset.Record, number int64) (key []byte, complete bool, err error) {
	dst, complete = append(dst, t.prefix...), true
	for i := range t.parts {
		p := &t.parts[i]
		if p.field == recordNumber {
			dst = append(strconv.AppendInt(dst, number, 10), p.text...)
			continue
		}
		f, found := r.Lookup(p.field)
		if f.Kind == dataset.Array || f.Kind == dataset.Object {
			return dst, false, ValueError(fmt.Sprintf("--key: %s is %s, not a single value: select one with a path such as #{customer.id} or #{tags.0}",
				textfile.Quote(p.field), textfile.Quote(f.Text)))
		}
		p.found, complete = p.found || found, complete && !f.IsEmpty()
		dst = append(append(dst, f.KeyText()...), p.text...)
	}
	return dst, complete, nil
}

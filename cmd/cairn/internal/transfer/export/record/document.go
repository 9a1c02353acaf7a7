package record

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// Each part of a large JSON document is valid JSON. A part ends between two children, and closes
// the arrays and objects that are open there. The next part opens them again, and
// Record.Continues is their number:
//
//	{"a":{"b":[1,2]}}
//	{"a":{"b":[3],"c":4},"d":5}    continues 3

// splitter tracks the position in a compact JSON text.
type splitter struct {
	open             []container
	inString, escape bool
	stringStart      int // in Builder.text
}

type container struct {
	closer byte
	name   []byte // of an object's current member, with quotes and the colon
}

// Document receives consecutive pieces of a JSON document's text, which must be valid and compact.
func (b *Builder) Document(p []byte) error {
	s := &b.splitter
	for _, c := range p {
		switch {
		case s.escape:
			s.escape = false
		case s.inString:
			s.inString, s.escape = c != '"', c == '\\'
		case c == '"':
			s.inString, s.stringStart = true, len(b.text)
		case c == '[' || c == '{':
			s.open = append(s.open, container{closer: c + (']' - '[')})
		case len(s.open) == 0:
		case c == ']' || c == '}':
			s.open = s.open[:len(s.open)-1]
		case c == ':':
			top := &s.open[len(s.open)-1]
			top.name = append(append(top.name[:0], b.text[s.stringStart:]...), c)
		case c == ',' && len(b.text)-b.size >= b.limit:
			if err := b.splitDocument(); err != nil {
				return err
			}
			continue
		}
		b.text = append(b.text, c)
	}
	return nil
}

func (b *Builder) splitDocument() error {
	open := b.splitter.open
	for i := range open {
		b.text = append(b.text, open[len(open)-1-i].closer)
	}
	b.r.Text, b.text = string(b.text), b.text[:0]
	err := b.split()
	for i, c := range open {
		if b.text = append(b.text, c.closer-(']'-'[')); i < len(open)-1 {
			b.text = append(b.text, c.name...)
		}
	}
	// The repeated member names do not count toward the part's size. Otherwise long names would
	// leave no space for data.
	b.r.Continues, b.size = len(open), len(b.text)
	return err
}

// JoinDocument merges a part from a Builder into text, which is the result for the previous part.
// The first part overwrites text.
func (r *Record) JoinDocument(text []byte) []byte {
	if r.Continues == 0 {
		return append(text[:0], r.Text...)
	}
	at := 0
	for open, inString := 0, false; open < r.Continues; at++ {
		switch c := r.Text[at]; {
		case c == '\\':
			at++
		case c == '"':
			inString = !inString
		case !inString && (c == '[' || c == '{'):
			open++
		}
	}
	return append(append(text[:len(text)-r.Continues], ','), r.Text[at:]...)
}

// appendDocument appends compact JSON with its control characters escaped. They can only be inside
// strings.
func appendDocument(dst []byte, text string) []byte {
	for {
		at := strings.IndexFunc(text, isControl)
		if at < 0 {
			return append(dst, text...)
		}
		r, size := utf8.DecodeRuneInString(text[at:])
		dst, text = fmt.Appendf(append(dst, text[:at]...), `\u%04x`, r), text[at+size:]
	}
}

// IndentedDocument returns a JSON document, or a part of it, for people to read.
func (r *Record) IndentedDocument() []byte {
	var out bytes.Buffer
	_ = json.Indent(&out, appendDocument(nil, r.Text), "", "  ") // the text is valid
	return out.Bytes()
}

// appendNode appends n as compact JSON. Numbers keep their spelling, so 1.0 remains a float.
func appendNode(dst []byte, n node) []byte {
	switch n.kind {
	case kindNull:
		return append(dst, "null"...)
	case kindString:
		return appendString(dst, n.text)
	case kindLiteral:
		return append(dst, n.text...)
	case kindArray:
		return appendArray(dst, n.items, appendNode)
	}
	dst = append(dst, '{')
	for i, member := range n.items {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendNode(append(appendString(dst, member.name), ':'), member)
	}
	return append(dst, '}')
}

func (d *decoder) document(r *Record, o object) {
	value := o.get("value")
	if !slices.ContainsFunc(o, func(n node) bool { return n.name == "value" }) { // null is a document
		d.expected(value, "a JSON document")
	}
	r.Text, r.Continues = string(appendNode(nil, *value)), int(d.integer(o.get("continues"), 1, math.MaxInt32))
	if (r.Continues > 0) != (r.Part > 1) {
		d.fail(`"continues" belongs to each part of a document after the first, and to no other`)
	}
	for range r.Continues {
		if len(value.items) == 0 {
			d.fail(`the value does not start with the %d nested arrays or objects of "continues"`, r.Continues)
			return
		}
		value = &value.items[0]
	}
}

// ExtendDocument calls yield with the commands that add a later part to a JSON document.
func (r *Record) ExtendDocument(yield func(args []string) error) error {
	n, err := parseJSON([]byte(r.Text))
	if err != nil {
		return err
	}
	return extend(r.Key, "$", n, r.Continues, yield)
}

var pathEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// extend adds the children of n to the container at path. If depth is above 1, the first of them
// continues that container's last child.
func extend(key, path string, n node, depth int, yield func(args []string) error) (err error) {
	pathOf := func(child node) string {
		if n.kind == kindArray {
			return path + "[-1]"
		}
		return path + `["` + pathEscaper.Replace(child.name) + `"]`
	}
	children := n.items
	if depth > 1 {
		err, children = extend(key, pathOf(children[0]), children[0], depth-1, yield), children[1:]
	}
	const maxElements = 1024
	for len(children) > 0 && err == nil {
		args, count := []string{"JSON.ARRAPPEND", key, path}, min(len(children), maxElements)
		if n.kind == kindObject { // JSON.MERGE would drop the members that are null
			args, count = []string{"JSON.SET", key, pathOf(children[0])}, 1
		}
		for _, child := range children[:count] {
			args = append(args, string(appendNode(nil, child)))
		}
		err, children = yield(args), children[count:]
	}
	return err
}

package dataset

import (
	"bytes"
	"encoding/base64"
	stdjson "encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/json"
)

// rowAssembler builds records from the columns of a Parquet file. The first leaf of a node decides
// its structure, and the levels of all other leaves must agree. The parameter rep of its methods is
// the repetition level that the next value must have.
type rowAssembler struct {
	note    func(string)
	record  Record
	index   *rangeIndex
	current *parquetColumn // for errors

	text            []byte // of all fields, so that a row takes one allocation
	ends            []int  // of each field in text
	scratch, parsed []byte
}

func (r *rowAssembler) next(root *schemaNode) *Record {
	r.record.Number++
	fields := r.record.Fields[:0]
	r.text, r.ends = r.text[:0], r.ends[:0]
	for _, n := range root.children {
		kind := r.value(n, 0)
		if notation := n.leaves[0].notation; kind == Null && notation != nil && notation.Empty {
			kind = Cell
		}
		fields = append(fields, Field{Name: n.name, Kind: kind, Time: kind == String && n.leaves[0].isTime})
		r.ends = append(r.ends, len(r.text))
		checkRecordSize(len(r.text))
	}
	text, start := string(r.text), 0
	for i, end := range r.ends {
		f := &fields[i]
		if f.Text, start = text[start:end], end; f.Kind == Object && f.Text[0] != '{' {
			*f = fieldOf(f.Name, gjson.Parse(f.Text))
		}
	}
	if r.index != nil {
		fields = append(fields, r.index.field(r.record.Number))
	}
	r.record.Fields = fields
	return &r.record
}

func checkRecordSize(size int) {
	if size > MaxRecord {
		abortIf(textfile.TooLong(MaxRecord))
	}
}

// peek returns the levels of a column's next value.
func (r *rowAssembler) peek(c *parquetColumn) levels {
	if r.current = c; !c.peeked {
		c.readLevels()
	}
	return c.next
}

// consume advances all leaves of a node past the given levels.
func (r *rowAssembler) consume(n *schemaNode, want levels) {
	for _, c := range n.leaves {
		corruptIf(r.peek(c) != want, "the column does not match the structure of the row")
		c.peeked = false
	}
}

// value appends a node's next value in the form of Field.Text.
func (r *rowAssembler) value(n *schemaNode, rep int) Kind {
	switch {
	case n.optional && r.peek(n.leaves[0]).def < n.def:
		r.consume(n, levels{n.def - 1, rep})
		return Null
	case n.shape == leafNode:
		r.consume(n, levels{n.def, rep})
		return r.scalar(n.leaves[0])
	case n.shape == listNode:
		r.items(n, rep, '[', ']')
		return Array
	case n.shape == mapNode:
		r.items(n, rep, '{', '}')
		return Object
	}
	before := byte('{')
	for _, child := range n.children {
		r.text, before = append(json.AppendQuoted(append(r.text, before), []byte(child.name)), ':'), ','
		r.nested(child, rep)
	}
	r.text = append(r.text, '}')
	return Object
}

// items appends a list or a map.
func (r *rowAssembler) items(n *schemaNode, rep int, before, end byte) {
	if r.peek(n.leaves[0]).def <= n.def {
		r.consume(n, levels{n.def, rep})
		r.text = append(r.text, before, end)
		return
	}
	for item, more := n.children[0], true; more; more = r.peek(n.leaves[0]).rep == rep {
		if r.text = append(r.text, before); n.shape == mapNode {
			start := len(r.text)
			if r.nested(item.children[0], rep); r.text[start] != '"' {
				r.quote(start)
			}
			r.text = append(r.text, ':')
			r.nested(item.children[1], rep)
		} else {
			r.nested(item, rep)
		}
		before, rep = ',', n.rep+1
	}
	r.text = append(r.text, end)
}

// nested appends a node's next value as JSON.
func (r *rowAssembler) nested(n *schemaNode, rep int) {
	switch start := len(r.text); r.value(n, rep) {
	case Null:
		r.text = append(r.text, "null"...)
	case String, Cell:
		r.quote(start)
	case Binary:
		r.scratch = base64.StdEncoding.AppendEncode(r.scratch[:0], r.text[start:])
		r.text = json.AppendQuoted(r.text[:start], r.scratch)
	}
	checkRecordSize(len(r.text))
}

// quote converts the text from start to a JSON string.
func (r *rowAssembler) quote(start int) {
	r.scratch = append(r.scratch[:0], r.text[start:]...)
	r.text = json.AppendQuoted(r.text[:start], r.scratch)
}

func (r *rowAssembler) scalar(c *parquetColumn) Kind {
	start := len(r.text)
	r.text = c.format(r.text, c.decode())
	if n := c.notation; n != nil && (n.Style != "" || n.Words != nil) {
		text, kind := n.apply(c, string(r.text[start:]))
		if r.text = append(r.text[:start], text...); kind != c.kind {
			return kind
		}
	}
	switch text := r.text[start:]; {
	case c.kind == Object:
		r.compactJSON(start, c.depth)
	case c.kind == Number && text[len(text)-1] > '9': // NaN or infinity
		return String
	case c.kind == Binary && !c.noted && len(text) > 0:
		// Some writers do not annotate strings. A guess for each value would mix text and base64.
		if c.noted = true; c.depth == 1 && utf8.Valid(text) && !bytes.ContainsFunc(text, unicode.IsControl) {
			flag := shell.Quote(strings.ReplaceAll(c.label, ",", `\,`) + "=text")
			r.note(fmt.Sprintf("note: %s is binary, which JSON stores as base64; --type %s reads it as text", textfile.Quote(c.label), flag))
		}
	}
	return c.kind
}

// compactJSON removes the white space of the text from start. It validates the text by the rules of
// a node, inside as many arrays as there are values around it in the record.
func (r *rowAssembler) compactJSON(start, depth int) {
	b := bytes.NewBuffer(r.scratch[:0])
	b.WriteString(strings.Repeat("[", depth))
	err := stdjson.Compact(b, r.text[start:])
	b.WriteString(strings.Repeat("]", depth))
	if r.scratch = b.Bytes(); err == nil {
		_, r.parsed, err = json.ParseInto(r.parsed[:0], r.scratch, json.Exact)
	}
	if err != nil {
		abortf("invalid JSON in %s: %w", textfile.Quote(string(r.text[start:])), err)
	}
	r.text = append(r.text[:start], r.scratch[depth:len(r.scratch)-depth]...)
}

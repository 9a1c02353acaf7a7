package document

import (
	"cmp"
	"io"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/types"
)

// This file converts the text of a large document to pages, from the leaves up, without holding the
// text or the value in memory.

// restoreBytes is the approximate amount of text that is parsed at a time.
const restoreBytes = 128 << 10

// restore sets the value of a new document to a JSON text. Numbers must be shorter than window.
func (d *Document) restore(text io.Reader, window int) error {
	r := restorer{d: d, in: text, window: window, buf: make([]byte, 2*window)}
	var v json.Value
	if short := r.value(); short != nil {
		v = r.parse(short, 0)
	} else {
		v = r.large(0)
	}
	if r.skipSpace(); len(r.rest) > 0 {
		r.fail(types.ErrRDBFormat)
	}
	if r.err == nil {
		d.setRoot(d.fit(v, d.limits.root))
		d.changed = true
	}
	return cmp.Or(r.err, d.err)
}

type restorer struct {
	splitter
	d *Document
	// text holds the items that have not been parsed yet. It is empty while a large child is read.
	text    []byte
	encoded []byte
}

// parse parses a value that is inside depth containers. The result is valid until the next call.
func (r *restorer) parse(text []byte, depth int) (v json.Value) {
	var err error
	v, r.encoded, err = json.ParseInto(r.encoded[:0], text, json.Exact)
	if err != nil || depth+v.Depth() > json.MaxDepth {
		r.fail(types.ErrRDBFormat)
		return json.Value{}
	}
	return v
}

// large stores a value that exceeds the window and is inside depth containers. It returns the value
// to store in the parent.
func (r *restorer) large(depth int) json.Value {
	t := growingTree{r: r}
	switch {
	case r.accept('"'):
		t.last = empty(json.String)
		r.pieces(func(quoted string) { t.add(r.parse([]byte(quoted), 0)) })
	case depth < json.MaxDepth && r.accept('['):
		t.last = empty(json.Array)
		r.items(&t, '[', ']', depth)
	case depth < json.MaxDepth && r.accept('{'):
		t.last = empty(json.Object)
		r.items(&t, '{', '}', depth)
	default:
		r.fail(types.ErrRDBFormat)
	}
	return t.finish()
}

// items adds the rest of an array or object to t.
func (r *restorer) items(t *growingTree, opening, closing byte, depth int) {
	if r.accept(closing) {
		return
	}
	flush := func() {
		if len(r.text) > 0 {
			r.text[0] = opening // instead of the first comma
			t.add(r.parse(append(r.text, closing), depth))
			r.text = r.text[:0]
		}
	}
	var name []byte
	for first := true; first || r.accept(','); first = false {
		if opening == '{' {
			name = r.name(name[:0])
			r.expect(':')
		}
		if short := r.value(); short != nil {
			if r.text = append(r.text, ','); opening == '{' {
				r.text = append(append(r.text, name...), ':')
			}
			if r.text = append(r.text, short...); len(r.text) >= r.window {
				flush()
			}
			continue
		}
		flush()
		var step json.Step
		if opening == '{' {
			step.Name = slices.Clone(r.parse(name, 0).Bytes())
		}
		if child := r.large(depth + 1); r.err == nil {
			t.add(item(t.last, step, child))
		}
	}
	r.expect(closing)
	flush()
}

// nameCopies is the number of copies of a name that are in memory while its page is built.
const nameCopies = 4

// name consumes a member's name, and appends its text with the quotes. Unlike a value, a name
// cannot be divided among pages.
func (r *restorer) name(text []byte) []byte {
	if r.skipSpace(); len(r.rest) == 0 || r.rest[0] != '"' {
		r.fail(types.ErrRDBFormat)
		return text
	}
	if short := r.value(); short != nil {
		return append(text, short...)
	}
	r.expect('"')
	text = append(text, '"')
	size := 0
	r.pieces(func(quoted string) {
		if piece := r.parse([]byte(quoted), 0); piece.Exists() {
			size += piece.Len()
		}
		if size > engine.MaxElement {
			r.fail(engine.ErrElement)
		}
		// The charge is not refunded, because the name's page stays in the cache.
		if r.fail(r.d.txn.Charge(nameCopies * len(quoted))); r.err == nil {
			text = append(text, quoted[1:len(quoted)-1]...)
		}
	})
	return append(text, '"')
}

// growingTree builds a value from its items, in order.
type growingTree struct {
	r      *restorer
	root   *page // nil until there is a second leaf
	leaves []child
	last   json.Value // the unwritten last leaf; initially an empty string, array or object
	count  uint64     // number of object members in leaves
}

// add appends the items of v, which is in memory.
func (t *growingTree) add(v json.Value) {
	if t.r.err != nil || v.Len() == 0 {
		return
	}
	d := t.r.d
	for leaf := range d.divide(v, d.limits.fill()) {
		if t.last.Len() > 0 {
			t.writeLast()
		}
		t.last, _ = json.Decode(leaf.Encode(nil), (*pager)(d))
	}
	t.r.fail(d.err)
}

func (t *growingTree) writeLast() {
	d := t.r.d
	if t.root == nil {
		t.root = d.allocate()
	}
	t.leaves = append(t.leaves, d.write(d.allocate(), encodeLeaf(treeLeaf, t.last), t.count))
	if t.last.Kind() != json.Object {
		return
	}
	// Reject duplicate names, because the earlier value is already stored. No server writes a
	// document with duplicate names.
	for c := t.last.Cursor(0); c.Next(); {
		if _, repeated := d.lookUp(t.root.number, c.Name); repeated {
			t.r.fail(types.ErrRDBFormat)
		}
	}
	d.index(t.root.number, t.last, t.count)
	t.count += uint64(t.last.Len())
}

// finish returns the value, which is in memory if it has only one leaf.
func (t *growingTree) finish() json.Value {
	if t.root == nil || t.r.err != nil {
		return t.last
	}
	t.writeLast()
	v := t.r.d.writeRoot(t.root, treeLeaf+1, t.last.Kind(), t.leaves)
	t.r.fail(t.r.d.err)
	return v
}

package jsoncmd

import (
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/server/command"
)

// query describes a read that replies with one element for each match. The error fields give the
// reply when there is no key or no usable match; nil means a null reply. Redis's choice between an
// error and null differs from command to command.
type query struct {
	kind json.Kind // the kind that reply accepts; Invalid for any
	// noKey is the error for a missing key if the path is a JSONPath. With a legacy path, the reply
	// is null.
	noKey error
	// noMatch and otherKind are the errors for a legacy path that matches nothing, or a value of
	// another kind. If otherKind is nil, the error is WRONGTYPE.
	noMatch, otherKind error
	// streams is set if the reply for one match can be large.
	streams bool
	reply   func(r *request, v json.Value) error
}

// run runs a command whose arguments are a key and an optional path.
func (q *query) run(r *request) error {
	if err := r.maxArgs(3); err != nil {
		return err
	}
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	return q.answer(r, p)
}

func (q *query) accepts(v json.Value) bool { return q.kind == json.Invalid || v.Kind() == q.kind }

func (q *query) answer(r *request, p jsonpath.Path) error {
	switch {
	case !r.doc.Exists() && p.Legacy():
		return r.nullUnless(nil)
	case !r.doc.Exists():
		return r.nullUnless(q.noKey)
	case !p.Legacy():
		return q.answerAll(r, p)
	}
	v, err := r.first(p)
	switch {
	case err != nil:
		return err
	case !v.Exists():
		return r.nullUnless(q.noMatch)
	case !q.accepts(v) && q.otherKind != nil:
		return q.otherKind
	case !q.accepts(v):
		return wrongKind(kindNames[q.kind], v.Kind())
	case q.streams:
		r.StreamReply()
	}
	return q.reply(r, v)
}

func (q *query) answerAll(r *request, p jsonpath.Path) error {
	begin, n := len(r.Out.Buf), 0
	// A streamed reply needs its length first, which takes another evaluation.
	stream := r.StartStreaming != nil
	if stream {
		budget := r.eval.Budget
		if err := r.each(p, func(json.Location, json.Value) error { n++; return nil }); err != nil || r.doc.Err() != nil {
			return err
		}
		r.eval.Budget = budget
		r.Out.Array(n)
		r.StreamReply()
	}
	err := r.each(p, func(_ json.Location, v json.Value) error {
		n++
		if !q.accepts(v) {
			r.Out.Null()
		} else if err := q.reply(r, v); err != nil {
			return err
		}
		return r.checkReply(0)
	})
	if err == nil && !stream {
		r.InsertHeader(begin, '*', n)
	}
	return err
}

var (
	strlen  = query{kind: json.String, noKey: errNoKey, noMatch: errNoPath, reply: replyLen}
	arrlen  = query{kind: json.Array, noKey: errNoKey, noMatch: errNoPath, otherKind: errNoArray, reply: replyLen}
	objlen  = query{kind: json.Object, noKey: errNoObject, reply: replyLen}
	objkeys = query{kind: json.Object, noKey: errNoKey, otherKind: errNoObject, streams: true, reply: replyNames}
	asRESP  = query{noMatch: errNoPath, streams: true, reply: replyTree}
	kinds   = query{reply: replyKind}
	sizes   = query{noMatch: errNoPath, reply: replySize}
)

func replyLen(r *request, v json.Value) error {
	r.Out.Int(int64(v.Len()))
	return nil
}

func replyKind(r *request, v json.Value) error {
	r.Out.BulkString(kindNames[v.Kind()])
	return nil
}

func replyNames(r *request, v json.Value) error {
	r.Out.Array(v.Len())
	for c := v.Cursor(0); c.Next(); {
		r.Out.Bulk(c.Name)
		if err := r.checkReply(0); err != nil {
			return err
		}
	}
	return nil
}

// replyTree replies with v in the form of JSON.RESP.
func replyTree(r *request, v json.Value) error {
	switch v.Kind() {
	case json.Null:
		r.Out.Null()
	case json.Bool:
		r.Out.Simple(v.String())
	case json.String:
		r.Out.BulkHeader(int64(v.Len()))
		for _, leaf := range v.Leaves(0) {
			r.Out.Raw(leaf.Bytes())
		}
		r.Out.Raw(crlf)
	case json.Array:
		r.Out.Array(1 + v.Len())
		r.Out.Simple("[")
	case json.Object:
		r.Out.Array(1 + 2*v.Len())
		r.Out.Simple("{")
	default:
		r.replyNumber(v)
	}
	for c := v.Cursor(0); c.Next(); {
		if v.Kind() == json.Object {
			r.Out.Bulk(c.Name)
		}
		if err := replyTree(r, c.Value); err != nil {
			return err
		}
	}
	return r.checkReply(0)
}

// replyNumber replies with an integer, or with a double if v is not an int64.
func (r *request) replyNumber(v json.Value) {
	if v.Kind() == json.Int {
		r.Out.Int(v.Int())
	} else {
		r.Out.Double(v.Float())
	}
}

func typeOf(r *request) error {
	if r.Out.Proto3 {
		r.Out.Array(1)
	}
	return kinds.run(r)
}

func debugMemory(r *request) error {
	if err := r.maxArgs(4); err != nil {
		return err
	}
	p, err := r.openPath(3)
	switch {
	case err != nil:
		return err
	case r.doc.Exists() && !p.IsRoot():
		return sizes.answer(r, p)
	case p.Legacy():
		r.Out.Int(int64(r.doc.Size()))
	case r.doc.Exists():
		r.Out.Array(1)
		r.Out.Int(int64(r.doc.Size()))
	default:
		r.Out.Array(0)
	}
	return nil
}

func replySize(r *request, v json.Value) error {
	r.Out.Int(r.storedSize(v))
	return r.budgetError()
}

// storedSize returns the encoded size of v in bytes, including the parts stored in pages.
func (r *request) storedSize(v json.Value) (size int64) {
	if !r.doc.Paged() || v.Kind() < json.String || v.Len() == 0 {
		return int64(v.EncodedLen())
	}
	for _, leaf := range v.Leaves(0) {
		if size += int64(leaf.EncodedLen()); !r.eval.Spend(1) {
			break
		}
		for c := leaf.Cursor(0); !leaf.Packed() && c.Next() && r.eval.Spend(1); {
			size += r.storedSize(c.Value)
			if !c.Value.Paged() { // already counted in the leaf's size
				size -= int64(c.Value.EncodedLen())
			}
		}
	}
	return size
}

func debugHelp(c *command.Ctx) {
	c.Out.Array(2)
	c.Out.BulkString("MEMORY <key> [path] - returns the stored size of a value in bytes")
	c.Out.BulkString("HELP                - returns this list")
}

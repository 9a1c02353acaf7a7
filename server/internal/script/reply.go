package script

import (
	"bytes"
	"context"
	"math"
	"strconv"

	"github.com/cairndb/cairn/server/internal/lua"
	"github.com/cairndb/cairn/server/resp"
)

// toLua converts a reply to a Lua value. The reply comes from the server itself, and must be
// complete and valid.
func toLua(t *lua.Thread, reply []byte) lua.Value {
	r := replyReader{t, reply}
	return r.value()
}

type replyReader struct {
	t    *lua.Thread
	left []byte
}

// line consumes a line, and returns its type byte and its text without the line ending.
func (r *replyReader) line() (kind byte, text []byte) {
	end := bytes.IndexByte(r.left, '\r')
	kind, text = r.left[0], r.left[1:end]
	r.left = r.left[end+len("\r\n"):]
	return kind, text
}

func (r *replyReader) value() lua.Value {
	kind, text := r.line()
	switch kind {
	case '+':
		return r.tagged("ok", r.string(text))
	case '-':
		return r.tagged("err", r.string(text))
	case ':':
		n, _ := strconv.ParseInt(string(text), 10, 64)
		return lua.Number(float64(n))
	case ',':
		f, _ := strconv.ParseFloat(string(text), 64)
		return r.tagged("double", lua.Number(f))
	case '(':
		return r.tagged("big_number", r.string(text))
	case '#':
		return lua.Bool(string(text) == "t")
	case '_':
		return lua.Nil
	}
	n, _ := strconv.Atoi(string(text))
	if n < 0 {
		return lua.False
	}
	switch kind {
	case '$':
		return r.string(r.bytes(n))
	case '=':
		return r.verbatim(r.bytes(n))
	case '%':
		return r.table("map", n, r.value)
	case '~':
		return r.table("set", n, func() lua.Value { return lua.True })
	case '|': // attributes are discarded
		for range 2 * n {
			r.value()
		}
		return r.value()
	}
	array := r.t.NewTable(n, 0)
	for i := range n {
		array.SetInt(i+1, r.value())
	}
	return array.Value()
}

func (r *replyReader) bytes(n int) []byte {
	b := r.left[:n]
	r.left = r.left[n+len("\r\n"):]
	return b
}

func (r *replyReader) string(b []byte) lua.Value {
	if len(b) == 1 {
		return character(b[0])
	}
	return r.t.NewString(string(b))
}

func (r *replyReader) verbatim(b []byte) lua.Value {
	parts := r.t.NewTable(0, 2)
	parts.SetString("format", r.string(b[:3]))
	parts.SetString("string", r.string(b[4:]))
	return r.tagged("verbatim_string", parts.Value())
}

func (r *replyReader) table(name string, n int, value func() lua.Value) lua.Value {
	fields := r.t.NewTable(0, n)
	for range n {
		key := r.value()
		if v := value(); !key.IsNil() {
			fields.Set(key, v)
		}
	}
	return r.tagged(name, fields.Value())
}

func (r *replyReader) tagged(name string, v lua.Value) lua.Value { return tagged(r.t, name, v).Value() }

// Limits on a script's result, which are needed because a table may contain itself.
const (
	maxDepth = 1000
	maxReply = 1 << 30
)

// replyWriter converts a script's result to a reply.
type replyWriter struct {
	out    *resp.Writer
	proto3 bool            // the script has selected RESP3
	ctx    context.Context // aborts the script
	begin  int
	values int
}

// reply writes v, or an error if v exceeds the limits.
func (w *replyWriter) reply(v lua.Value) {
	w.begin = len(w.out.Buf)
	if !w.value(v, 0) {
		w.out.Buf = w.out.Buf[:w.begin]
		w.out.Error("ERR reached lua stack limit")
	}
}

// value writes v. It returns false if v exceeds the limits or the script has been aborted.
func (w *replyWriter) value(v lua.Value, depth int) bool {
	if depth > maxDepth || len(w.out.Buf)-w.begin > maxReply || w.aborted() {
		return false
	}
	switch v.Kind() {
	case lua.KindString:
		text, _ := v.Str()
		w.out.BulkString(text)
	case lua.KindNumber:
		f, _ := v.Number()
		w.out.Int(integer(f))
	case lua.KindBool:
		switch {
		case w.proto3:
			w.out.Bool(v.Truth())
		case v.Truth():
			w.out.Int(1)
		default:
			w.out.Null()
		}
	case lua.KindTable:
		return w.table(v.Table(), depth)
	default:
		w.out.Null()
	}
	return true
}

// aborted reports whether the script has been aborted. It checks only on every 1024th call.
func (w *replyWriter) aborted() bool {
	if w.values++; w.values%1024 != 0 {
		return false
	}
	return w.ctx.Err() != nil || w.out.Incomplete()
}

// integer truncates f as C does on x86-64: NaN and values out of range become math.MinInt64.
func integer(f float64) int64 {
	if f >= -math.MaxInt64 && f < math.MaxInt64 {
		return int64(f)
	}
	return math.MinInt64
}

// table writes a table as the reply type that one of its fields names, or otherwise as an array.
func (w *replyWriter) table(t *lua.Table, depth int) bool {
	if text, ok := t.GetString("err").Str(); ok {
		w.out.Error(text)
		return true
	}
	if text, ok := t.GetString("ok").Str(); ok {
		w.out.Simple(text)
		return true
	}
	if f, ok := t.GetString("double").Number(); ok {
		w.out.Double(f)
		return true
	}
	if text, ok := t.GetString("big_number").Str(); ok {
		w.out.BigNumber(text)
		return true
	}
	if v := t.GetString("verbatim_string").Table(); v != nil {
		format, ok1 := v.GetString("format").Str()
		text, ok2 := v.GetString("string").Str()
		if ok1 && ok2 {
			w.out.Verbatim((format + "   ")[:3], text)
			return true
		}
	}
	if m := t.GetString("map").Table(); m != nil {
		w.out.Map(size(m))
		return w.each(m, depth, true)
	}
	if m := t.GetString("set").Table(); m != nil {
		w.out.Set(size(m))
		return w.each(m, depth, false)
	}
	return w.array(t, depth)
}

func size(t *lua.Table) (n int) {
	for range t.All() {
		n++
	}
	return n
}

func (w *replyWriter) each(t *lua.Table, depth int, values bool) (ok bool) {
	for key, v := range t.All() {
		if !w.value(key, depth+1) || values && !w.value(v, depth+1) {
			return false
		}
	}
	return true
}

// array writes the elements before the first nil.
func (w *replyWriter) array(t *lua.Table, depth int) bool {
	n := 0
	for !t.GetInt(n + 1).IsNil() {
		n++
	}
	w.out.Array(n)
	for i := range n {
		if !w.value(t.GetInt(i+1), depth+1) {
			return false
		}
	}
	return true
}

package lua

import "fmt"

// Error is an error that a script, or a function that it has called, has raised.
type Error struct {
	// Value is what was raised: a string mostly, and a table by redis.call.
	Value Value
}

// Error returns the text of the value.
func (e *Error) Error() string {
	if s, ok := ToString(e.Value); ok {
		return s
	}
	return "(error object is a " + e.Value.Kind().String() + " value)"
}

// Raise ends the running function with an error of any value. It doesn't return.
func (t *Thread) Raise(v Value) {
	if t.handler.bits == tagFunction {
		if t.vm.nested >= maxNested+maxNested/8 {
			panic(&Error{Value: String("error in error handling")})
		}
		v = t.Call(t.handler, v)
	} else if !t.handler.IsNil() {
		panic(&Error{Value: String("error in error handling")})
	}
	panic(&Error{Value: v})
}

// fail raises a text that begins with the line at which the running function stands, if that is one
// of Lua.
func (t *Thread) fail(text string) { t.Raise(String(t.Where(0) + text)) }

// Errorf raises a text that begins with the line of the function's caller, if that is one of Lua
// (luaL_error).
func (t *Thread) Errorf(format string, args ...any) {
	t.Raise(String(t.Where(1) + fmt.Sprintf(format, args...)))
}

func (t *Thread) tooNested() {
	if t.vm.nested == maxNested {
		t.vm.nested++ // for what handles the error
		t.fail("C stack overflow")
	}
	if t.vm.nested >= maxNested+maxNested/8 {
		panic(&Error{Value: String("error in error handling")})
	}
}

// typeError raises the error of an operation on a value that doesn't have it. The place is that of
// the value on the stack, or noPlace.
func (t *Thread) typeError(action string, v Value, place int) {
	kind := v.Kind().String()
	if name, what := t.nameOf(place); what != "" {
		t.fail("attempt to " + action + " " + what + " '" + name + "' (a " + kind + " value)")
	}
	t.fail("attempt to " + action + " a " + kind + " value")
}

func (t *Thread) compareError(a, b Value) {
	l, r := a.Kind().String(), b.Kind().String()
	if l[2] == r[2] { // as the original, which takes a string and a thread for two of a kind
		t.fail("attempt to compare two " + l + " values")
	}
	t.fail("attempt to compare " + l + " with " + r)
}

// Where returns "user_script:12: ", the line at which the function of a level stands (1 is the
// caller of the running function), for the beginning of a message. It is empty if that is a
// function in Go.
func (t *Thread) Where(level int) string {
	chunk, line, ok := t.Line(level)
	if !ok || line < 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", chunk, line)
}

// Line returns the name of the chunk and the line at which the function of a level stands; line is
// -1 for one in Go, and ok is false if there are less levels. Level 0 is the running function.
func (t *Thread) Line(level int) (chunk string, line int, ok bool) {
	at := t.depth - 1
	for ; level > 0 && at >= 0; at-- {
		level -= 1 + int(t.frames[at].tails)
	}
	switch {
	case level < 0: // a function whose place another one has taken
		return "(tail call)", -1, true
	case at < 0:
		return "", 0, false
	}
	f := &t.frames[at]
	if f.fn.proto == nil {
		return "[C]", -1, true
	}
	return f.fn.proto.chunk, f.line(), true
}

func (f *frame) line() int { return int(f.fn.proto.lines[max(f.pc-1, 0)]) }

// CalledAs returns the name by which the running function was called, "?" if it had none, and
// whether that was as a method, so that its first argument is the object.
func (t *Thread) CalledAs() (name string, method bool) {
	if t.depth < 2 || t.frames[t.depth-1].tails > 0 {
		return "?", false
	}
	caller := &t.frames[t.depth-2]
	if caller.fn.proto == nil {
		return "?", false
	}
	p, pc := caller.fn.proto, int(caller.pc)-1
	switch i := p.code[pc]; i.op() {
	case opCall, opTailCall, opForNext:
		if name, what := p.nameOf(int(i.a()), pc); what != "" {
			return name, what == "method"
		}
	}
	return "?", false
}

// ArgError raises "bad argument #n to 'name' (text)".
func (t *Thread) ArgError(n int, text string) {
	name, method := t.CalledAs()
	if method {
		n--
		if n == 0 {
			t.Errorf("calling '%s' on bad self (%s)", name, text)
		}
	}
	t.Errorf("bad argument #%d to '%s' (%s)", n, name, text)
}

// TypeError raises the error for an argument of another type than expected.
func (t *Thread) TypeError(n int, expected string) {
	got := "no value"
	if n <= t.Top() {
		got = t.Arg(n).Kind().String()
	}
	t.ArgError(n, expected+" expected, got "+got)
}

// CheckAny returns argument n, which may be nil but not missing.
func (t *Thread) CheckAny(n int) Value {
	if n > t.Top() {
		t.ArgError(n, "value expected")
	}
	return t.Arg(n)
}

// CheckString returns argument n, which is a string or a number.
func (t *Thread) CheckString(n int) string {
	s, ok := ToString(t.Arg(n))
	if !ok {
		t.TypeError(n, "string")
	}
	return s
}

// CheckNumber returns argument n, which is a number or a string that stands for one.
func (t *Thread) CheckNumber(n int) float64 {
	f, ok := ToNumber(t.Arg(n))
	if !ok {
		t.TypeError(n, "number")
	}
	return f
}

// CheckInt returns argument n without its fraction, as C converts it to 64 bits.
func (t *Thread) CheckInt(n int) int64 { return ToInt64(t.CheckNumber(n)) }

// CheckTable returns argument n, which is a table.
func (t *Thread) CheckTable(n int) *Table {
	table := t.Arg(n).Table()
	if table == nil {
		t.TypeError(n, "table")
	}
	return table
}

// CheckFunction returns argument n, which is a function.
func (t *Thread) CheckFunction(n int) *Function {
	f := t.Arg(n).Function()
	if f == nil {
		t.TypeError(n, "function")
	}
	return f
}

// OptInt returns argument n without its fraction, or a default when it is missing or nil.
func (t *Thread) OptInt(n int, missing int64) int64 {
	if t.Arg(n).IsNil() {
		return missing
	}
	return t.CheckInt(n)
}

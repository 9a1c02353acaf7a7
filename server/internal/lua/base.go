package lua

import (
	"math"
	"strings"
)

// OpenBase adds the coroutine library, and the functions of Lua's base library that Redis provides,
// to the globals.
func OpenBase(vm *VM) {
	g := vm.globals
	vm.addFunctions(g, map[string]GoFunction{
		"assert": baseAssert, "collectgarbage": baseCollectGarbage, "error": baseError, "gcinfo": baseCollectGarbage,
		"getmetatable": baseGetMetatable, "ipairs": baseIpairs, "load": baseLoad, "loadstring": baseLoadString,
		"next": baseNext, "pcall": basePcall, "rawequal": baseRawEqual, "rawget": baseRawGet, "rawset": baseRawSet,
		"select": baseSelect, "setmetatable": baseSetMetatable, "tonumber": baseToNumber, "tostring": baseToString,
		"type": baseType, "unpack": baseUnpack, "xpcall": baseXpcall,
	})
	vm.ipairs = vm.NewFunction("ipairs", baseNextIndex).Value()
	vm.next = g.GetString("next")
	g.SetString("pairs", vm.NewFunction("pairs", func(t *Thread) int {
		return t.Return(t.vm.next, t.CheckTable(1).Value(), Nil)
	}).Value())
	g.SetString("_VERSION", String("Lua 5.1"))
	g.SetString("_G", g.Value())
	co := vm.NewTable(0, 8)
	vm.addFunctions(co, map[string]GoFunction{
		"create": coroutineCreate, "resume": coroutineResume, "running": coroutineRunning, "status": coroutineStatus,
		"wrap": coroutineWrap, "yield": func(t *Thread) int { return t.Yield(t.Top()) },
	})
	g.SetString("coroutine", co.Value())
}

func (vm *VM) addFunctions(to *Table, functions map[string]GoFunction) {
	for name, f := range functions {
		to.SetString(name, vm.NewFunction(name, f).Value())
	}
}

func baseAssert(t *Thread) int {
	if !t.CheckAny(1).Truth() {
		message := "assertion failed!"
		if !t.Arg(2).IsNil() {
			message = t.CheckString(2)
		}
		t.Errorf("%s", message)
	}
	return t.Top()
}

// baseCollectGarbage does nothing, because scripts may not control the server's memory.
func baseCollectGarbage(t *Thread) int { return t.Return(Number(0)) }

func baseError(t *Thread) int {
	level := int(int32(t.OptInt(2, 1)))
	message := t.Arg(1)
	if s, ok := ToString(message); ok && level > 0 {
		message = t.NewString(t.Where(level) + s)
	}
	t.Raise(message)
	return 0
}

func baseGetMetatable(t *Thread) int {
	meta := t.Meta(t.CheckAny(1))
	if meta == nil {
		return t.Return(Nil)
	}
	if protected := meta.event(eventMetatable); !protected.IsNil() {
		return t.Return(protected)
	}
	return t.Return(meta.Value())
}

func baseSetMetatable(t *Thread) int {
	table, meta := t.CheckTable(1), t.Arg(2)
	if meta.Kind() != KindTable && (!meta.IsNil() || t.Top() < 2) {
		t.ArgError(2, "nil or table expected")
	}
	if !table.meta.event(eventMetatable).IsNil() {
		t.Errorf("cannot change a protected metatable")
	}
	if table.readOnly {
		t.fail(readOnlyText)
	}
	table.meta = meta.Table()
	t.SetTop(1)
	return 1
}

func baseIpairs(t *Thread) int {
	return t.Return(t.vm.ipairs, t.CheckTable(1).Value(), Number(0))
}

// baseNextIndex is the iterator of ipairs.
func baseNextIndex(t *Thread) int {
	i := int(int32(t.CheckInt(2))) + 1
	v := t.CheckTable(1).GetInt(i)
	if v.IsNil() {
		return 0
	}
	return t.Return(number(float64(i)), v)
}

func baseNext(t *Thread) int {
	key, v, ok := t.CheckTable(1).Next(t.Arg(2))
	if !ok {
		t.fail("invalid key to 'next'")
	}
	if key.IsNil() {
		return t.Return(Nil)
	}
	return t.Return(key, v)
}

func basePcall(t *Thread) int {
	t.CheckAny(1)
	n, err := t.TryCallTop(t.Top()-1, all, Nil)
	if err != nil {
		return t.Return(False, err.Value)
	}
	return t.returnAfter(True, n)
}

// returnAfter returns v and the last n values.
func (t *Thread) returnAfter(v Value, n int) int {
	t.Push(Nil)
	copy(t.stack[t.top-n:], t.stack[t.top-n-1:t.top-1])
	t.stack[t.top-n-1] = v
	return n + 1
}

func baseXpcall(t *Thread) int {
	t.CheckAny(2)
	handler := t.Arg(2)
	t.SetTop(1)
	n, err := t.TryCallTop(0, all, handler)
	if err != nil {
		return t.Return(False, err.Value)
	}
	return t.returnAfter(True, n)
}

func baseRawEqual(t *Thread) int { return t.Return(Bool(RawEqual(t.CheckAny(1), t.CheckAny(2)))) }

func baseRawGet(t *Thread) int { return t.Return(t.CheckTable(1).Get(t.CheckAny(2))) }

func baseRawSet(t *Thread) int {
	t.CheckTable(1).Set(t.CheckAny(2), t.CheckAny(3))
	t.SetTop(1)
	return 1
}

func baseSelect(t *Thread) int {
	n := t.Top()
	if s, ok := t.Arg(1).Str(); ok && strings.HasPrefix(s, "#") {
		return t.Return(Number(float64(n - 1)))
	}
	i := int(int32(t.CheckInt(1)))
	if i < 0 {
		i += n
	}
	if i < 1 {
		t.ArgError(1, "index out of range")
	}
	return n - min(i, n)
}

func baseToNumber(t *Thread) int {
	base := int(int32(t.OptInt(2, 10)))
	var f float64
	var ok bool
	if base == 10 {
		f, ok = ToNumber(t.CheckAny(1))
	} else {
		s := t.CheckString(1)
		if base < 2 || base > 36 {
			t.ArgError(2, "base out of range")
		}
		s, _, _ = strings.Cut(s, "\x00")
		f, ok = parseInteger(s, base)
	}
	if !ok {
		return t.Return(Nil)
	}
	return t.Return(Number(f))
}

func baseToString(t *Thread) int {
	v := t.CheckAny(1)
	if v.isString() {
		return t.Return(v)
	}
	if method := t.event(v, eventToString); !method.IsNil() {
		return t.Return(t.Call(method, v))
	}
	return t.Return(t.NewString(t.Text(v)))
}

func baseType(t *Thread) int { return t.Return(String(t.CheckAny(1).Kind().String())) }

// maxResults is PUC-Rio's limit on the stack size of a C function.
const maxResults = 8000

func baseUnpack(t *Thread) int {
	table := t.CheckTable(1)
	first := int(int32(t.OptInt(2, 1)))
	last := int(int32(t.OptInt(3, int64(table.Len()))))
	if first > last {
		return 0
	}
	n := last - first + 1
	if n+t.Top() > maxResults {
		t.Errorf("too many results to unpack")
	}
	for i := range n {
		t.Push(table.GetInt(first + i))
	}
	return n
}

func baseLoadString(t *Thread) int {
	source := t.CheckString(1)
	name := source
	if !t.Arg(2).IsNil() {
		name = t.CheckString(2)
	}
	return t.load(source, name)
}

// baseLoad compiles the concatenated pieces that a reader function returns.
func baseLoad(t *Thread) int {
	next := t.CheckFunction(1).Value()
	name := "=(load)"
	if !t.Arg(2).IsNil() {
		name = t.CheckString(2)
	}
	var source strings.Builder
	for source.Len() <= maxSource {
		piece := t.Call(next)
		s, ok := ToString(piece)
		if !ok && !piece.IsNil() {
			return t.Return(Nil, t.NewString(t.Where(1)+"reader function must return a string"))
		}
		if s == "" {
			break
		}
		t.Charge(len(s))
		source.WriteString(s)
	}
	return t.load(source.String(), name)
}

// maxSource is the maximum length in bytes of a chunk that a script loads.
const maxSource = 1 << 20

func (t *Thread) load(source, name string) int {
	if len(source) > maxSource {
		return t.Return(Nil, t.NewString(ChunkName(name)+": chunk is too long"))
	}
	t.Charge(len(source) * protoBytes)
	p, err := compile([]byte(source), name, t.vm.nested)
	if err != nil {
		return t.Return(Nil, err.(*Error).Value)
	}
	p.setOwner(p)
	return t.Return((&Function{proto: p, id: t.vm.nextID()}).Value())
}

func (p *Proto) setOwner(owner *Proto) {
	p.owner = owner
	for _, nested := range p.protos {
		nested.setOwner(owner)
	}
}

func coroutineCreate(t *Thread) int {
	f := t.Arg(1).Function()
	if f == nil || f.proto == nil {
		t.ArgError(1, "Lua function expected")
	}
	return t.Return(t.NewCoroutine(f).Value())
}

func coroutineResume(t *Thread) int {
	co := t.checkCoroutine()
	n, err := t.Resume(co, t.Top()-1)
	if err != nil {
		return t.Return(False, err.Value)
	}
	return t.returnAfter(True, n)
}

func (t *Thread) checkCoroutine() *Thread {
	co := t.Arg(1).Thread()
	if co == nil {
		t.ArgError(1, "coroutine expected")
	}
	return co
}

func coroutineRunning(t *Thread) int {
	if t == t.vm.main {
		return t.Return(Nil)
	}
	return t.Return(t.Value())
}

func coroutineStatus(t *Thread) int { return t.Return(String(t.checkCoroutine().status.String())) }

func coroutineWrap(t *Thread) int {
	coroutineCreate(t)
	co := t.Arg(t.Top()).Thread()
	return t.Return(t.vm.NewFunction("wrap", func(t *Thread) int {
		n, err := t.Resume(co, t.Top())
		if err != nil {
			if s, ok := ToString(err.Value); ok {
				err.Value = t.NewString(t.Where(1) + s)
			}
			t.Raise(err.Value)
		}
		return n
	}, co.Value()).Value())
}

// parseInteger parses an integer as C's strtoul does: negative values wrap around, and overflow
// yields the maximum value.
func parseInteger(s string, base int) (f float64, ok bool) {
	s = strings.Trim(s, whitespace)
	s, negative := strings.CutPrefix(s, "-")
	if !negative {
		s = strings.TrimPrefix(s, "+")
	}
	if base == 16 && len(s) > 2 && hasPrefixFold(s, "0x") {
		s = s[2:]
	}
	n, overflow := uint64(0), false
	for i := range len(s) {
		digit := digitValue(s[i])
		if digit >= base {
			return 0, false
		}
		if n > (math.MaxUint64-uint64(digit))/uint64(base) {
			overflow = true
		}
		n = n*uint64(base) + uint64(digit)
	}
	switch {
	case overflow:
		n = math.MaxUint64
	case negative:
		n = -n
	}
	return float64(n), s != ""
}

func digitValue(c byte) int {
	switch {
	case isDigit(c):
		return int(c - '0')
	case isNameStart(int(c)) && c != '_':
		return int(c|0x20-'a') + 10
	}
	return 99
}

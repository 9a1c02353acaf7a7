package lua

// Function is a Lua function or a Go function.
type Function struct {
	proto    *Proto // nil for a Go function
	native   GoFunction
	upvalues []*upvalue
	id, mark uint32
}

// GoFunction is a function implemented in Go. Its arguments are t.Arg(1) to t.Arg(t.Top()). It
// pushes its results last, and returns their number:
//
//	func length(t *lua.Thread) int {
//		s := t.CheckString(1)
//		return t.Return(lua.Number(float64(len(s))))
//	}
//
// It must not retain t, because a value that one call stores may be used in another coroutine.
type GoFunction func(t *Thread) int

// upvalue is a variable that closures share with the function that declares it. While that function
// runs, the variable is on its stack.
type upvalue struct {
	at    *Value // points into the stack, or to own
	own   Value
	next  *upvalue // next lower open upvalue
	index int32    // stack index
	mark  uint32
}

// frame is an active call.
type frame struct {
	fn     *Function
	base   int32 // the first argument or register
	ret    int32 // stack index for the results, where the function was
	pc     int32 // the next instruction, saved while another function runs
	wanted int32 // number of results, or all
	tails  int32 // number of frames that tail calls have replaced
	last   bool  // execute returns when this frame returns
	// charged is the VM's total charge when the function started, for a Go function or a function
	// called from Go. Charges made by its callees are excluded.
	charged int64
}

// all requests all results of a call.
const all = -1

const (
	// window is the minimum stack space of a frame. Registers are addressed by one byte, so no
	// access needs a bounds check.
	window = 256
	// maxCalls bounds the depth of all calls, and maxNested that of the calls on the Go stack.
	// Redis stops at the same depths.
	maxCalls   = 19999
	maxNested  = 199
	frameBytes = 48
)

// Thread is a coroutine or the main thread. Go functions access the run through it.
type Thread struct {
	vm      *VM
	stack   []Value
	frames  []frame
	depth   int // frames[depth-1] is running
	top     int // end of the running Go function's values, or of a variable number of results
	open    *upvalue
	handler Value // error handler of the current protected call
	inner   int   // calls from Go since the coroutine was resumed
	coroutine
	id, mark uint32
}

// VM returns the VM of the thread.
func (t *Thread) VM() *VM { return t.vm }

func (t *Thread) base() int { return int(t.frames[t.depth-1].base) }

// Top returns the number of values in the function's frame: its arguments, followed by the values
// that it has pushed.
func (t *Thread) Top() int { return t.top - t.base() }

// Arg returns value i, counting from 1, or nil if there are fewer values.
func (t *Thread) Arg(i int) Value {
	if at := t.base() + i - 1; at < t.top {
		return t.stack[at]
	}
	return Nil
}

// Push pushes a value onto the stack.
func (t *Thread) Push(v Value) {
	if t.top == len(t.stack) {
		t.growStack(1)
	}
	t.stack[t.top] = v
	t.top++
}

// SetTop truncates the function's values to n, or pads them with nil.
func (t *Thread) SetTop(n int) {
	end := t.base() + n
	if end > len(t.stack) {
		t.growStack(end - len(t.stack))
	}
	for i := t.top; i < end; i++ {
		t.stack[i] = Nil
	}
	t.top = end
}

// Return pushes results and returns their number. It is the usual last call of a GoFunction.
func (t *Thread) Return(results ...Value) int {
	for _, v := range results {
		t.Push(v)
	}
	return len(results)
}

// growStack grows the stack by at least n values, and relocates the open upvalues.
func (t *Thread) growStack(n int) {
	size := max(2*len(t.stack), len(t.stack)+n)
	t.vm.charge(int64(size) * valueBytes)
	stack := make([]Value, size)
	copy(stack, t.stack)
	t.stack = stack
	for u := t.open; u != nil; u = u.next {
		u.at = &stack[u.index]
	}
}

// end returns the first stack index that the running function does not use.
func (t *Thread) end() int {
	if t.depth == 0 {
		return 0
	}
	f := &t.frames[t.depth-1]
	if f.fn.proto != nil {
		return int(f.base) + f.fn.proto.registers
	}
	return t.top
}

// Call calls f, which may be any callable value, and returns its first result.
func (t *Thread) Call(f Value, args ...Value) Value {
	at, top := t.end(), t.top
	if need := at + 1 + len(args); need > len(t.stack) {
		t.growStack(need - len(t.stack))
	}
	t.stack[at] = f
	copy(t.stack[at+1:], args)
	t.top = at + 1 + len(args)
	t.call(at, len(args), 1)
	t.top = top
	return t.stack[at]
}

// CallTop calls the function below the last n values, with those values as arguments. It replaces
// the function and the arguments with wanted results, or with all results if wanted is negative,
// and returns their number.
func (t *Thread) CallTop(n, wanted int) int {
	at := t.top - n - 1
	count := t.call(at, n, max(wanted, all))
	t.top = at + count
	return count
}

// TryCallTop is like CallTop, but returns the error that the function raises. If handler is not
// nil, it is called with the error value at the point of the error, and its result replaces that
// value. On error, the function and everything above it are popped.
func (t *Thread) TryCallTop(n, wanted int, handler Value) (int, *Error) {
	at := t.top - n - 1
	count, err := t.try(at, n, max(wanted, all), handler)
	t.top = at + count
	return count, err
}

// call calls the function at stack index at with the arguments that follow it. It stores the
// results starting at that index, and returns their number.
func (t *Thread) call(at, args, wanted int) int {
	vm := t.vm
	if vm.nested >= maxNested {
		t.tooNested()
	}
	vm.nested++
	t.inner++
	before := vm.charged
	switch t.begin(at, args, wanted) {
	case entered:
		f := &t.frames[t.depth-1]
		f.last, f.charged = true, before
		t.execute()
	case yielded:
		panic("lua: a coroutine has yielded to Go")
	}
	t.inner--
	vm.nested--
	if t.depth > 0 {
		t.frames[t.depth-1].charged += vm.charged - before
	}
	if wanted == all {
		return t.top - at
	}
	return wanted
}

// try is like call, but returns an error instead of raising it. An abort of the run still
// propagates.
func (t *Thread) try(at, args, wanted int, handler Value) (n int, err *Error) {
	vm := t.vm
	depth, nested, inner, outer := t.depth, vm.nested, t.inner, t.handler
	done := false
	defer func() {
		if done || vm.aborting {
			return
		}
		r := recover()
		e, ok := r.(*Error)
		if !ok {
			panic(r)
		}
		vm.running = t
		t.closeUpvalues(at)
		t.depth, vm.nested, t.inner, t.handler = depth, nested, inner, outer
		t.frames = t.frames[:min(len(t.frames), max(maxCalls, depth))]
		n, err = 0, e
	}()
	t.handler = handler
	n = t.call(at, args, wanted)
	t.handler = outer
	done = true
	return n, nil
}

// callState is the outcome of begin.
type callState uint8

const (
	entered  callState = iota // a Lua function; execute can start at its first instruction
	finished                  // a Go function that has returned and delivered its results
	yielded                   // a Go function that has suspended the coroutine
)

// begin starts a call of the function at stack index at.
func (t *Thread) begin(at, args, wanted int) callState {
	f := t.stack[at]
	if f.bits != tagFunction {
		args = t.insertCallable(at, args)
		f = t.stack[at]
	}
	fn := (*Function)(f.ref)
	if t.depth == len(t.frames) {
		t.growFrames()
	}
	if need := at + 1 + args + window; need > len(t.stack) {
		t.growStack(need - len(t.stack))
	}
	base := at + 1
	if fn.proto == nil {
		t.frames[t.depth] = frame{fn: fn, base: int32(base), ret: int32(at), wanted: int32(wanted), charged: t.vm.charged}
		t.depth++
		t.top = base + args
		n := fn.native(t)
		if n < 0 {
			return yielded
		}
		t.depth--
		t.deliver(t.top-n, n, at, wanted)
		return finished
	}
	if fn.proto.vararg {
		base = t.adjustVarargs(fn.proto, base, args)
	} else {
		for i := args; i < fn.proto.params; i++ {
			t.stack[base+i] = Nil
		}
	}
	t.frames[t.depth] = frame{fn: fn, base: int32(base), ret: int32(at), wanted: int32(wanted)}
	t.depth++
	return entered
}

// insertCallable inserts a value's __call metamethod before it, and returns the new number of
// arguments.
func (t *Thread) insertCallable(at, args int) int {
	f := t.stack[at]
	method := t.event(f, eventCall)
	if method.bits != tagFunction {
		t.typeError("call", f, at)
	}
	if need := at + 2 + args; need > len(t.stack) {
		t.growStack(need - len(t.stack))
	}
	copy(t.stack[at+1:], t.stack[at:at+1+args])
	t.stack[at] = method
	return args + 1
}

// adjustVarargs moves the named parameters above the variable arguments, which are not moved, and
// returns the base of the frame.
func (t *Thread) adjustVarargs(p *Proto, at, args int) int {
	argCount := args
	args = max(args, p.params)
	base := at + args
	if need := base + window; need > len(t.stack) {
		t.growStack(need - len(t.stack))
	}
	stack := t.stack
	for i := argCount; i < p.params; i++ {
		stack[at+i] = Nil
	}
	arg := Nil
	if p.argTable {
		table := t.vm.NewTable(args-p.params, 1)
		copy(table.array, stack[at+p.params:base])
		table.SetString("n", number(float64(args-p.params)))
		arg = table.Value()
	}
	for i := range p.params {
		stack[base+i] = stack[at+i]
		stack[at+i] = Nil
	}
	stack[base+p.params] = arg
	return base
}

// deliver moves n results to the caller's destination, and adjusts their number to wanted.
func (t *Thread) deliver(from, n, to, wanted int) {
	stack := t.stack
	if wanted == all {
		copy(stack[to:], stack[from:from+n])
		t.top = to + n
		return
	}
	copy(stack[to:], stack[from:from+min(n, wanted)])
	for i := n; i < wanted; i++ {
		stack[to+i] = Nil
	}
}

func (t *Thread) growFrames() {
	if t.depth >= maxCalls {
		if t.depth > maxCalls+maxCalls/8 {
			panic(&Error{Value: String("error in error handling")})
		}
		t.appendFrames(maxCalls / 8)
		t.fail("stack overflow")
	}
	t.appendFrames(min(max(len(t.frames), 8), maxCalls-t.depth))
}

func (t *Thread) appendFrames(n int) {
	t.vm.charge(int64(n) * frameBytes)
	frames := make([]frame, len(t.frames)+n)
	copy(frames, t.frames)
	t.frames = frames
}

// capture returns the open upvalue for a stack index, creating it if needed.
func (t *Thread) capture(at int) *upvalue {
	link := &t.open
	for *link != nil && int((*link).index) > at {
		link = &(*link).next
	}
	if u := *link; u != nil && int(u.index) == at {
		return u
	}
	t.vm.charge(upvalueBytes)
	u := &upvalue{at: &t.stack[at], next: *link, index: int32(at)}
	*link = u
	return u
}

// closeUpvalues moves the captured variables at or above stack index from into their upvalues.
func (t *Thread) closeUpvalues(from int) {
	for u := t.open; u != nil && int(u.index) >= from; u = t.open {
		t.open = u.next
		u.own = *u.at
		u.at, u.next = &u.own, nil
	}
}

package lua

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
)

// VM runs scripts, one at a time. During a run, only the Go functions that the script calls may use
// the VM.
type VM struct {
	limits     Limits
	globals    *Table
	stringMeta *Table
	onError    Value
	next       Value // Lua's next function
	ipairs     Value // the iterator that ipairs returns
	main       *Thread
	program    Function // main function of the current run
	results    []Value
	used       int64 // bytes charged by all finished runs

	// See Thread.Pin.
	pinned      []*Function
	pinnedBytes int64

	// State of the current run.
	running  *Thread
	nested   int            // calls on the Go stack
	signal   *atomic.Uint32 // see abortFlag
	aborted  atomic.Uint32  // the signal, unless the context provides one
	aborting bool           // protected calls must not recover the current panic

	// Memory accounting; see budget.go.
	charged, chargeable int64
	borrowed            int // bytes of strings that the caller owns; see Table.ResetList
	mark                uint32
	meter               Meter
	allowance           int64 // bytes that may be in use without a further charge to meter
	meterErr            error // the meter's failure, which has aborted the run

	ids uint32
}

// abortFlag is the bit of a signal that is set when the run must be aborted.
const abortFlag = 1

// Limits bound the resources of a run.
type Limits struct {
	// Bytes is the approximate limit on the memory of reachable values. 0 means 1 GiB.
	Bytes int64
}

// New returns a VM with an empty global table; see OpenBase.
func New(limits Limits) *VM {
	if limits.Bytes == 0 {
		limits.Bytes = 1 << 30
	}
	vm := &VM{limits: limits, chargeable: limits.Bytes}
	vm.globals = vm.NewTable(0, 0)
	vm.reset()
	return vm
}

// reset discards the state of the last run.
func (vm *VM) reset() {
	const maxSlots = 1 << 12  // maximum stack size that is reused
	const maxStale = 16 << 10 // bytes that stale stack slots may retain until they are overwritten
	small := vm.charged+int64(vm.borrowed) <= maxStale
	vm.used += vm.charged
	vm.charged, vm.chargeable, vm.borrowed = 0, vm.limits.Bytes, 0 // first, because a new thread is charged
	vm.aborted.Store(0)
	vm.signal = &vm.aborted
	vm.program = Function{}
	switch {
	case vm.main == nil || vm.aborting || len(vm.main.stack) > maxSlots || len(vm.main.frames) > maxSlots:
		vm.main = vm.newThread()
	case !small:
		clear(vm.main.stack)
		clear(vm.main.frames)
	}
	t := vm.main
	t.open, t.handler, t.depth, t.top, t.inner, t.status = nil, Nil, 0, 0, 0, Running
	vm.running, vm.nested, vm.aborting = t, 0, false
}

func (vm *VM) newThread() *Thread {
	const size = window + 2
	vm.charge(threadBytes + size*valueBytes)
	return &Thread{vm: vm, stack: make([]Value, size), id: vm.nextID()}
}

func (vm *VM) nextID() uint32 {
	vm.ids++
	return vm.ids
}

// Used returns the total number of bytes charged by all runs, including garbage.
func (vm *VM) Used() int64 { return vm.used }

// Globals returns the table of global variables.
func (vm *VM) Globals() *Table { return vm.globals }

// SetStringMeta sets the metatable of all strings.
func (vm *VM) SetStringMeta(meta *Table) { vm.stringMeta = meta }

// NewTable returns a table with capacity for the given numbers of elements and fields.
func (vm *VM) NewTable(elements, fields int) *Table {
	vm.charge(tableBytes)
	t := &Table{vm: vm, id: vm.nextID()}
	if elements > 0 || fields > 0 {
		t.resize(elements, fields)
	}
	return t
}

// NewFunction wraps a Go function. The name is only documentation: error messages use the name by
// which the script calls the function. Values that f captures must be passed as captured, so that
// the budget accounts for them.
func (vm *VM) NewFunction(_ string, f GoFunction, captured ...Value) *Function {
	vm.charge(functionBytes)
	fn := &Function{native: f, id: vm.nextID()}
	for _, v := range captured {
		u := &upvalue{own: v}
		u.at = &u.own
		fn.upvalues = append(fn.upvalues, u)
	}
	return fn
}

// SetErrorHandler sets the function that converts the value of an uncaught error to the one that
// Run returns. It is called at the point of the error, so it can query the thread for line numbers:
// level 1 is the function that raised the error.
func (vm *VM) SetErrorHandler(f func(t *Thread, v Value) Value) {
	vm.onError = vm.NewFunction("error handler", func(t *Thread) int { return t.Return(f(t, t.Arg(1))) }).Value()
}

// Run runs a program and returns its results, which are valid until the next run. The error is an
// *Error with the value that the script raised, a *PanicError, or the cause of ctx if it was
// canceled.
//
// After the run, the VM retains only values that are reachable from the global table (which should
// therefore be read-only), and up to a few KB that no script can reach. Clear the results if they
// may be large and the VM may stay idle.
func (vm *VM) Run(ctx context.Context, p *Proto) (results []Value, err error) {
	vm.program = Function{proto: p, id: vm.nextID()}
	return vm.Call(ctx, &vm.program)
}

// Call is like Run, but calls a function that an earlier run created.
func (vm *VM) Call(ctx context.Context, f *Function, args ...Value) (results []Value, err error) {
	stop := vm.watch(ctx)
	results, err = vm.run(ctx, f, args)
	stop()
	vm.reset()
	return results, err
}

func (vm *VM) run(ctx context.Context, f *Function, args []Value) (results []Value, err error) {
	defer func() {
		if r := recover(); r != nil {
			results = nil
			if _, ok := r.(interruption); ok {
				err = cmp.Or(context.Cause(ctx), vm.meterErr)
			} else {
				vm.aborting = true // so that reset creates a new thread
				err = &PanicError{Reason: r, Stack: debug.Stack()}
			}
		}
	}()
	t := vm.main
	t.stack[0] = f.Value()
	copy(t.stack[1:], args)
	n, failure := t.try(0, len(args), all, vm.onError)
	if failure != nil {
		return nil, failure
	}
	vm.results = append(vm.results[:0], t.stack[:n]...)
	return vm.results, nil
}

// watch aborts the run if ctx is canceled before stop is called.
func (vm *VM) watch(ctx context.Context) (stop func()) {
	if f, ok := ctx.(*Watchdog); ok {
		vm.signal = &f.state
		return func() {}
	}
	if ctx.Done() == nil {
		return func() {}
	}
	unwatch := context.AfterFunc(ctx, func() { vm.aborted.Store(abortFlag) })
	return func() {
		if !unwatch() {
			for vm.aborted.Load() == 0 { // wait for the callback, or it could abort the next run
				runtime.Gosched()
			}
		}
	}
}

// PanicError is the error of a run in which this package, or a Go function that the script called,
// panicked. The VM must not be used again, because shared state may be partly modified.
type PanicError struct {
	Reason any
	Stack  []byte
}

// Error describes the panic.
func (f *PanicError) Error() string { return fmt.Sprintf("the interpreter has failed: %v", f.Reason) }

// interruption is the panic value that aborts a run.
type interruption struct{}

// abort aborts the run, bypassing all protected calls.
func (vm *VM) abort() {
	vm.aborting = true
	panic(interruption{})
}

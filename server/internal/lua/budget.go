package lua

import (
	"cmp"
	"unsafe"
)

// Sizes of the objects that scripts allocate, rounded up to Go's size classes.
const (
	stringBytes   = 16 // excluding the text
	functionBytes = 48
	upvalueBytes  = 48
	threadBytes   = 256
)

// memoryError is raised when the budget is exhausted.
const memoryError = "not enough memory"

// charge deducts bytes from the budget. Garbage is not tracked, so vm.charged only grows. When it
// exceeds vm.chargeable, recount determines how much memory is still in use.
func (vm *VM) charge(bytes int64) {
	vm.charged += bytes
	if vm.charged > vm.chargeable {
		vm.recount(bytes)
	}
}

// recount measures the reachable memory and makes the rest of the budget available. It raises an
// error if less than a sixteenth is left, because the next traversal would be due too soon. pending
// is the size of the allocation that is about to be made.
func (vm *VM) recount(pending int64) {
	// While the allowance is small, counting garbage as in use is cheaper than a traversal.
	if size := 4 * vm.charged; vm.meter != nil && size <= maxUnmeasured && vm.tryAllow(size) {
		vm.chargeable = vm.allowance
		return
	}
	used := vm.inUse()
	left := vm.limits.Bytes - used
	vm.chargeable = vm.charged + max(left, 0)
	if vm.meter != nil && left >= vm.limits.Bytes/16 {
		vm.allow(used + pending)
	}
	if vm.meter != nil {
		vm.chargeable = min(vm.chargeable, vm.charged+max(vm.allowance-used-pending, 0))
	}
	if left < vm.limits.Bytes/16 {
		panic(&Error{Value: String(memoryError)})
	}
}

// Meter accounts for the memory of runs. It is a subset of engine.Meter, which describes the
// methods.
type Meter interface {
	Charge(bytes int) error
	TryCharge(bytes int) bool
	Refund(bytes int)
}

const (
	// freeAllowance is the memory that a run may use before it charges its Meter.
	freeAllowance = 32 << 10
	maxUnmeasured = 1 << 20
)

// SetMeter charges the memory of the next run to m, and aborts the run if m fails. Calling it with
// nil afterwards, when the results are no longer needed, refunds the memory.
func (vm *VM) SetMeter(m Meter) {
	if vm.allowance > freeAllowance {
		vm.meter.Refund(int(vm.allowance - freeAllowance))
	}
	vm.meter, vm.allowance, vm.meterErr = m, freeAllowance, nil
	if vm.chargeable = vm.limits.Bytes; m != nil {
		vm.chargeable = vm.charged + freeAllowance
	}
}

func (vm *VM) tryAllow(size int64) bool {
	if size > vm.allowance && !vm.meter.TryCharge(int(size-vm.allowance)) {
		return false
	}
	vm.allowance = max(vm.allowance, size)
	return true
}

// allow raises the allowance (the memory that the run may use without charging its Meter again) far
// enough above the memory in use that traversals remain rare.
func (vm *VM) allow(used int64) {
	least := used + used/8
	if vm.tryAllow(max(2*used, maxUnmeasured)) || least <= vm.allowance {
		return
	}
	if vm.meterErr = vm.meter.Charge(int(least - vm.allowance)); vm.meterErr != nil {
		vm.abort()
	}
	vm.allowance = least
}

// Charge deducts bytes from the run's budget, and must be called before they are allocated. It
// raises "not enough memory" if the budget is exhausted. Everything that a function has charged
// counts as in use until the function returns.
func (t *Thread) Charge(bytes int) {
	t.vm.charge(int64(bytes))
	t.Step()
}

// Release refunds a charge for memory that a function no longer uses, such as a buffer. Other
// garbage need not be released, because the next traversal detects it.
func (t *Thread) Release(bytes int) { t.vm.charged -= int64(bytes) }

// Pin counts f, and bytes of the host's memory, as in use for the lifetime of the VM. Use it for a
// function that the host will pass to VM.Call.
func (t *Thread) Pin(bytes int, f *Function) {
	t.vm.charge(int64(bytes))
	t.vm.pinned = append(t.vm.pinned, f)
	t.vm.pinnedBytes += int64(bytes)
}

// Retained returns the memory that the VM holds between runs. It traverses all reachable values.
func (vm *VM) Retained() int64 { return vm.inUse() }

// NewString returns s as a Value and charges it to the budget. Use it for strings that a function
// has allocated for the script.
func (t *Thread) NewString(s string) Value {
	t.vm.charge(int64(len(s)) + stringBytes)
	return String(s)
}

// NewTable returns a table with capacity for the given numbers of elements and fields.
func (t *Thread) NewTable(elements, fields int) *Table { return t.vm.NewTable(elements, fields) }

// Step aborts the run if it has been interrupted. It is cheap, and long-running functions call it
// in their loops.
func (t *Thread) Step() {
	if t.vm.signal.Load()&abortFlag != 0 {
		t.vm.abort()
	}
}

// marker traverses all values that a script can reach.
//
// It also clears stale pointers: the ref of a Value that holds a number may still point to the
// previous contents. Each traversal clears these pointers, so any object that one retains was
// charged after the last traversal. Memory retained in this way therefore stays within the budget.
type marker struct {
	vm    *VM
	bytes int64
	todo  []Value                     // marked objects whose contents have not been visited
	seen  map[unsafe.Pointer]struct{} // strings and prototypes, which have no mark field
}

// inUse returns the number of bytes in use.
func (vm *VM) inUse() int64 {
	vm.mark++
	w := &marker{vm: vm, bytes: vm.pinnedBytes, seen: make(map[unsafe.Pointer]struct{})}
	w.table(vm.globals)
	w.table(vm.stringMeta)
	for _, f := range vm.pinned {
		v := f.Value()
		w.value(&v)
	}
	for t := vm.running; t != nil; t = t.resumer {
		w.thread(t)
	}
	w.thread(vm.main)
	for steps := 0; len(w.todo) > 0; steps++ {
		v := w.todo[len(w.todo)-1]
		w.todo = w.todo[:len(w.todo)-1]
		w.contents(v)
		if steps%1024 == 0 && vm.signal.Load()&abortFlag != 0 {
			vm.abort()
		}
	}
	return w.bytes + vm.running.held()
}

// held returns the bytes charged by the Go functions on the call stack, which may hold that memory
// in their own variables.
func (t *Thread) held() (bytes int64) {
	until := t.vm.charged
	for i := t.depth - 1; i >= 0; i-- {
		switch f := &t.frames[i]; {
		case f.fn.proto == nil:
			bytes += until - f.charged
			until = f.charged
		case f.last:
			until = f.charged
		}
	}
	return bytes
}

// value visits the value in a slot.
func (w *marker) value(v *Value) {
	switch {
	case v.bits > maxTag || v.bits < tagTable:
		if v.ref != nil {
			v.ref = nil
		}
	case v.bits >= tagString:
		if n := int64(v.bits - tagString); n > 1 && w.first(v.ref) {
			w.bytes += n + stringBytes
		}
	case v.bits == tagTable:
		w.table((*Table)(v.ref))
	case v.bits == tagFunction:
		if f := (*Function)(v.ref); f.mark != w.vm.mark {
			f.mark = w.vm.mark
			w.todo = append(w.todo, *v)
		}
	case v.bits == tagThread:
		w.thread((*Thread)(v.ref))
	}
}

func (w *marker) first(p unsafe.Pointer) bool {
	if _, ok := w.seen[p]; ok {
		return false
	}
	w.seen[p] = struct{}{}
	return true
}

func (w *marker) table(t *Table) {
	if t != nil && t.mark != w.vm.mark {
		t.mark = w.vm.mark
		w.todo = append(w.todo, t.Value())
	}
}

func (w *marker) thread(t *Thread) {
	if t.mark != w.vm.mark {
		t.mark = w.vm.mark
		w.todo = append(w.todo, t.Value())
	}
}

func (w *marker) contents(v Value) {
	switch v.bits {
	case tagTable:
		t := (*Table)(v.ref)
		w.bytes += tableBytes + int64(len(t.array))*valueBytes + int64(len(t.nodes))*nodeBytes
		w.table(t.meta)
		for i := range t.array {
			w.value(&t.array[i])
		}
		for i := range t.nodes {
			w.value(&t.nodes[i].key)
			w.value(&t.nodes[i].value)
		}
	case tagFunction:
		f := (*Function)(v.ref)
		w.bytes += functionBytes + 8*int64(len(f.upvalues))
		if f.proto != nil {
			if p := cmp.Or(f.proto.owner, f.proto); w.first(unsafe.Pointer(p)) {
				w.bytes += p.bytes
			}
		}
		for _, u := range f.upvalues {
			if u.mark != w.vm.mark {
				u.mark = w.vm.mark
				w.bytes += upvalueBytes
				w.value(u.at)
			}
		}
	case tagThread:
		w.stack((*Thread)(v.ref))
	}
}

// stack visits the used part of a stack, and clears the rest.
func (w *marker) stack(t *Thread) {
	const margin = 16 // a call may be in preparation above the top
	w.bytes += threadBytes + int64(len(t.stack))*valueBytes + int64(len(t.frames))*frameBytes
	used := min(max(t.end(), t.top)+margin, len(t.stack))
	for i := range t.stack[:used] {
		w.value(&t.stack[i])
	}
	clear(t.stack[used:])
	clear(t.frames[t.depth:])
	w.value(&t.handler)
}

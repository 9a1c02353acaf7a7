package lua

import "math"

// execute runs the function in the top frame, and the Lua functions that it calls, until a frame
// marked as last returns. It returns false if the coroutine yields instead.
//
// Hot state is cached in local variables. They become invalid when another function may have been
// called, because the stack and the frames can then move; "continue frames" reloads them. Before
// such a call, f.pc must be set to the next instruction. Errors also derive their line from f.pc.
func (t *Thread) execute() bool {
	vm := t.vm
frames:
	for {
		f := &t.frames[t.depth-1]
		fn := f.fn
		code, constants := fn.proto.code, fn.proto.constants
		base := int(f.base)
		regs := (*[window]Value)(t.stack[base:])
		pc := int(f.pc)
		for {
			i := code[pc]
			pc++
			switch i.op() {
			case opMove:
				regs[i.a()] = regs[i.b()]
			case opConstant:
				regs[i.a()] = constants[i.x()].Value
			case opBool:
				regs[i.a()].bits = tagFalse + uint64(i.b())
				if i.c() != 0 {
					pc++
				}
			case opNil:
				for r := int(i.a()); r <= int(i.b()); r++ {
					regs[uint8(r)] = Nil
				}
			case opGetUpvalue:
				regs[i.a()] = *fn.upvalues[i.b()].at
			case opSetUpvalue:
				*fn.upvalues[i.b()].at = regs[i.a()]
			case opGetGlobal:
				k := &constants[i.x()]
				if n := vm.globals.findString(k.Value, k.hash); n != nil && !n.value.IsNil() {
					regs[i.a()] = n.value
					continue
				}
				f.pc = int32(pc)
				v := t.index(vm.globals.Value(), k.Value, noIndex)
				t.stack[base+int(i.a())] = v
				continue frames
			case opSetGlobal:
				k := &constants[i.x()]
				if n := vm.globals.findString(k.Value, k.hash); n != nil && !vm.globals.readOnly && !n.value.IsNil() {
					n.value = regs[i.a()]
					continue
				}
				f.pc = int32(pc)
				t.setIndex(vm.globals.Value(), k.Value, regs[i.a()], noIndex)
				continue frames

			case opGetTable:
				of, key := &regs[i.b()], &regs[i.c()]
				if of.bits == tagTable {
					t := (*Table)(of.ref)
					if key.bits > maxTag {
						x := key.float()
						if n := int(x) - 1; uint(n) < uint(len(t.array)) && float64(n+1) == x {
							if v := &t.array[n]; !v.IsNil() || t.meta == nil {
								regs[i.a()] = *v
								continue
							}
						}
					}
					if v := t.Get(*key); !v.IsNil() || t.meta == nil {
						regs[i.a()] = v
						continue
					}
				}
				f.pc = int32(pc)
				v := t.index(*of, *key, base+int(i.b()))
				t.stack[base+int(i.a())] = v
				continue frames
			case opGetField:
				of, k := &regs[i.b()], &constants[i.x()]
				if of.bits == tagTable {
					t := (*Table)(of.ref)
					if n := t.findString(k.Value, k.hash); n != nil && !n.value.IsNil() {
						regs[i.a()] = n.value
						continue
					} else if t.meta == nil {
						regs[i.a()] = Nil
						continue
					}
				}
				f.pc = int32(pc)
				v := t.index(*of, k.Value, base+int(i.b()))
				t.stack[base+int(i.a())] = v
				continue frames
			case opGetInt:
				of, x := &regs[i.b()], i.x()
				if of.bits == tagTable {
					t := (*Table)(of.ref)
					if v := t.GetInt(x); !v.IsNil() || t.meta == nil {
						regs[i.a()] = v
						continue
					}
				}
				f.pc = int32(pc)
				v := t.index(*of, number(float64(x)), base+int(i.b()))
				t.stack[base+int(i.a())] = v
				continue frames

			case opSetTable:
				of, key := &regs[i.a()], &regs[i.b()]
				if of.bits == tagTable && key.bits > maxTag {
					t := (*Table)(of.ref)
					x := key.float()
					if n := int(x) - 1; uint(n) < uint(len(t.array)) && float64(n+1) == x && !t.readOnly {
						if to := &t.array[n]; !to.IsNil() || t.meta == nil {
							*to = regs[i.c()]
							continue
						}
					}
				}
				f.pc = int32(pc)
				t.setIndex(*of, *key, regs[i.c()], base+int(i.a()))
				continue frames
			case opSetField:
				of, k := &regs[i.a()], &constants[i.x()]
				if of.bits == tagTable {
					t := (*Table)(of.ref)
					if n := t.findString(k.Value, k.hash); n != nil && !t.readOnly && (!n.value.IsNil() || t.meta == nil) {
						t.absent = 0
						n.value = regs[i.c()]
						continue
					}
				}
				f.pc = int32(pc)
				t.setIndex(*of, k.Value, regs[i.c()], base+int(i.a()))
				continue frames
			case opSetInt:
				of, x := &regs[i.a()], i.x()
				if of.bits == tagTable {
					t := (*Table)(of.ref)
					if uint(x-1) < uint(len(t.array)) && !t.readOnly && (t.meta == nil || !t.array[x-1].IsNil()) {
						t.array[x-1] = regs[i.c()]
						continue
					}
				}
				f.pc = int32(pc)
				t.setIndex(*of, number(float64(x)), regs[i.c()], base+int(i.a()))
				continue frames

			case opNewTable:
				f.pc = int32(pc)
				regs[i.a()] = vm.NewTable(byteSize(i.b()), byteSize(i.c())).Value()
			case opSelf:
				of, k := regs[i.b()], &constants[i.x()]
				regs[i.a()+1] = of
				if of.bits == tagTable {
					if n := (*Table)(of.ref).findString(k.Value, k.hash); n != nil && !n.value.IsNil() {
						regs[i.a()] = n.value
						continue
					}
				} else if of.isString() {
					if v := vm.stringMethod(k); !v.IsNil() {
						regs[i.a()] = v
						continue
					}
				}
				f.pc = int32(pc)
				v := t.index(of, k.Value, base+int(i.b()))
				t.stack[base+int(i.a())] = v
				continue frames

			case opAdd:
				if l, r := &regs[i.b()], &regs[i.c()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() + r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], regs[i.c()])
				continue frames
			case opSub:
				if l, r := &regs[i.b()], &regs[i.c()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() - r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], regs[i.c()])
				continue frames
			case opMul:
				if l, r := &regs[i.b()], &regs[i.c()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() * r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], regs[i.c()])
				continue frames
			case opDiv:
				if l, r := &regs[i.b()], &regs[i.c()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() / r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], regs[i.c()])
				continue frames
			case opMod, opPow:
				if l, r := &regs[i.b()], &regs[i.c()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(arithmetic(i.op(), l.float(), r.float()))
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], regs[i.c()])
				continue frames
			case opAddK:
				if l, r := &regs[i.b()], &constants[i.x()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() + r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], constants[i.x()].Value)
				continue frames
			case opSubK:
				if l, r := &regs[i.b()], &constants[i.x()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() - r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], constants[i.x()].Value)
				continue frames
			case opMulK:
				if l, r := &regs[i.b()], &constants[i.x()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(l.float() * r.float())
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], constants[i.x()].Value)
				continue frames
			case opDivK, opModK, opPowK:
				if l, r := &regs[i.b()], &constants[i.x()]; l.bits > maxTag && r.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(arithmetic(i.op()-opAddK+opAdd, l.float(), r.float()))
					continue
				}
				f.pc = int32(pc)
				t.arithmetic(i, regs[i.b()], constants[i.x()].Value)
				continue frames

			case opMinus:
				if v := &regs[i.b()]; v.bits > maxTag {
					regs[i.a()].bits = ^math.Float64bits(-v.float())
					continue
				}
				f.pc = int32(pc)
				t.minus(i, regs[i.b()])
				continue frames
			case opNot:
				result := tagFalse
				if !regs[i.b()].Truth() {
					result = tagTrue
				}
				regs[i.a()].bits = result
			case opLength:
				if v := &regs[i.b()]; v.bits == tagTable {
					regs[i.a()].bits = ^math.Float64bits(float64((*Table)(v.ref).Len()))
					continue
				}
				f.pc = int32(pc)
				t.length(i, regs[i.b()])
				continue frames
			case opConcat:
				f.pc = int32(pc)
				v := t.concat(base+int(i.b()), int(i.c())-int(i.b())+1)
				t.stack[base+int(i.a())] = v
				continue frames

			case opJump:
				pc += i.x()
				if i.x() < 0 && vm.signal.Load()&abortFlag != 0 {
					vm.abort()
				}
			case opEqual:
				l, r := &regs[i.b()], &regs[i.c()]
				equal := false
				if l.bits == tagTable && r.bits == tagTable && l.ref != r.ref || l.bits == tagUserdata {
					f.pc = int32(pc)
					equal = t.equal(*l, *r)
					if equal == (i.a() != 0) {
						t.frames[t.depth-1].pc += int32(i.x())
					}
					continue frames
				}
				if RawEqual(*l, *r) == (i.a() != 0) {
					pc += i.x()
				}
			case opEqualK:
				if l, r := &regs[i.b()], &constants[i.c()]; (l.bits == r.bits && l.bits < tagTable || RawEqual(*l, r.Value)) == (i.a() != 0) {
					pc += i.x()
				}
			case opLess:
				l, r := &regs[i.b()], &regs[i.c()]
				if l.bits > maxTag && r.bits > maxTag {
					if (l.float() < r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.less(*l, *r) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opLessEqual:
				l, r := &regs[i.b()], &regs[i.c()]
				if l.bits > maxTag && r.bits > maxTag {
					if (l.float() <= r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.lessEqual(*l, *r) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opLessK:
				l, r := &regs[i.b()], &constants[i.c()]
				if l.bits > maxTag {
					if (l.float() < r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.less(*l, r.Value) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opLessEqualK:
				l, r := &regs[i.b()], &constants[i.c()]
				if l.bits > maxTag {
					if (l.float() <= r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.lessEqual(*l, r.Value) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opGreaterK:
				l, r := &constants[i.c()], &regs[i.b()]
				if r.bits > maxTag {
					if (l.float() < r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.less(l.Value, *r) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opGreaterEqual:
				l, r := &constants[i.c()], &regs[i.b()]
				if r.bits > maxTag {
					if (l.float() <= r.float()) == (i.a() != 0) {
						pc += i.x()
					}
					continue
				}
				f.pc = int32(pc)
				if t.lessEqual(l.Value, *r) == (i.a() != 0) {
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opTest:
				if regs[i.a()].Truth() == (i.c() != 0) {
					pc += i.x()
				}
			case opTestSet:
				if v := &regs[i.b()]; v.Truth() == (i.c() != 0) {
					regs[i.a()] = *v
					pc += i.x()
				}

			case opCall:
				if vm.signal.Load()&abortFlag != 0 {
					vm.abort()
				}
				f.pc = int32(pc)
				at := base + int(i.a())
				args := int(i.b()) - 1
				if args < 0 {
					args = t.top - at - 1
				}
				if t.begin(at, args, int(i.c())-1) == yielded {
					return false
				}
				continue frames
			case opTailCall:
				if vm.signal.Load()&abortFlag != 0 {
					vm.abort()
				}
				f.pc = int32(pc)
				at := base + int(i.a())
				args := int(i.b()) - 1
				if args < 0 {
					args = t.top - at - 1
				}
				switch t.begin(at, args, all) {
				case entered:
					t.replaceCaller()
				case yielded:
					return false
				}
				continue frames
			case opReturn:
				if t.open != nil {
					t.closeUpvalues(base)
				}
				n := int(i.b()) - 1
				from := base + int(i.a())
				if n < 0 {
					n = t.top - from
				}
				t.depth--
				if n == 1 && f.wanted == 1 {
					t.stack[f.ret] = t.stack[from]
				} else {
					t.deliver(from, n, int(f.ret), int(f.wanted))
				}
				if f.last {
					return true
				}
				continue frames

			case opForPrep:
				f.pc = int32(pc)
				t.prepareFor(regs, i.a())
				pc += i.x()
			case opForLoop:
				step := regs[i.a()+2].float()
				index := regs[i.a()].float() + step
				limit := regs[i.a()+1].float()
				if step > 0 && index <= limit || !(step > 0) && limit <= index {
					pc += i.x()
					regs[i.a()].bits = ^math.Float64bits(index)
					regs[i.a()+3].bits = ^math.Float64bits(index)
					if vm.signal.Load()&abortFlag != 0 {
						vm.abort()
					}
				}
			case opForNext:
				if vm.signal.Load()&abortFlag != 0 {
					vm.abort()
				}
				f.pc = int32(pc)
				if t.step(regs, i) {
					if regs[i.a()+3].bits != tagNil {
						pc += i.x()
					}
					continue
				}
				at := base + int(i.a())
				copy(t.stack[at+3:at+6], t.stack[at:at+3])
				t.call(at+3, 2, int(i.c()))
				if v := t.stack[at+3]; !v.IsNil() {
					t.stack[at+2] = v
					t.frames[t.depth-1].pc += int32(i.x())
				}
				continue frames
			case opSetList:
				f.pc = int32(pc)
				n := int(i.b())
				if n == 0 {
					n = t.top - base - int(i.a()) - 1
				}
				to := (*Table)(regs[i.a()].ref)
				to.setList(i.x(), t.stack[base+int(i.a())+1:][:n])
			case opClose:
				t.closeUpvalues(base + int(i.a()))
			case opClosure:
				f.pc = int32(pc)
				regs[i.a()] = t.closure(fn, base, fn.proto.protos[i.x()]).Value()
			case opVararg:
				f.pc = int32(pc)
				t.varargs(f, base+int(i.a()), int(i.b())-1)
				continue frames
			}
		}
	}
}

// replaceCaller completes a tail call by moving the top frame over its caller's.
func (t *Thread) replaceCaller() {
	f, caller := &t.frames[t.depth-1], &t.frames[t.depth-2]
	if t.open != nil {
		t.closeUpvalues(int(caller.base))
	}
	from, to := int(f.ret), int(caller.ret)
	copy(t.stack[to:], t.stack[from:int(f.base)+f.fn.proto.params+1])
	caller.fn = f.fn
	caller.base = f.base - int32(from-to)
	caller.pc = 0
	caller.tails++
	t.depth--
}

// closure is a function that is allocated together with a few upvalues.
type closure struct {
	Function
	inline [2]*upvalue
}

// closure instantiates a prototype.
func (t *Thread) closure(outer *Function, base int, p *Proto) *Function {
	t.vm.charge(functionBytes + 8*int64(len(p.captures)))
	var f *Function
	if n := len(p.captures); n <= len(closure{}.inline) {
		c := &closure{proto: p, id: t.vm.nextID()}
		f, c.upvalues = &c.Function, c.inline[:n]
	} else {
		f = &Function{proto: p, id: t.vm.nextID(), upvalues: make([]*upvalue, n)}
	}
	if len(p.captures) > 0 {
		for i, c := range p.captures {
			if c.register {
				f.upvalues[i] = t.capture(base + int(c.index))
			} else {
				f.upvalues[i] = outer.upvalues[c.index]
			}
		}
	}
	return f
}

// varargs copies the variable arguments of a frame.
func (t *Thread) varargs(f *frame, to, wanted int) {
	n := int(f.base-f.ret) - 1 - f.fn.proto.params
	from := int(f.base) - n
	if need := to + max(n, wanted) + 1; need > len(t.stack) {
		t.growStack(need - len(t.stack))
	}
	t.deliver(from, n, to, wanted)
}

// prepareFor validates the operands of a numeric for loop, and subtracts one step from the index.
func (t *Thread) prepareFor(regs *[window]Value, at uint8) {
	for i, operand := range [...]string{"initial value", "limit", "step"} {
		v := &regs[at+uint8(i)]
		f, ok := ToNumber(*v)
		if !ok {
			t.fail("'for' " + operand + " must be a number")
		}
		*v = Number(f)
	}
	regs[at] = number(regs[at].float() - regs[at+2].float())
}

// step is the fast path for one iteration of a loop over pairs or ipairs. It reports whether it
// applied.
func (t *Thread) step(regs *[window]Value, i instruction) bool {
	a := i.a()
	if regs[a].bits != tagFunction || regs[a+1].bits != tagTable {
		return false
	}
	table := (*Table)(regs[a+1].ref)
	var key, v Value
	switch regs[a].ref {
	case t.vm.next.ref:
		ok := false
		if key, v, ok = table.Next(regs[a+2]); !ok {
			return false // let next raise the error
		}
	case t.vm.ipairs.ref:
		if !regs[a+2].isNumber() {
			return false
		}
		n := int(int32(ToInt64(regs[a+2].float()))) + 1
		if v = table.GetInt(n); !v.IsNil() {
			key = number(float64(n))
		}
	default:
		return false
	}
	for r := a + 5; r < a+3+i.c(); r++ {
		regs[r] = Nil
	}
	regs[a+2], regs[a+3], regs[a+4] = key, key, v
	return true
}

// setList stores values in the array part, after the first offset elements.
func (t *Table) setList(offset int, values []Value) {
	if last := offset + len(values); last > len(t.array) {
		t.resize(last, len(t.nodes))
	}
	copy(t.array[offset:], values)
}

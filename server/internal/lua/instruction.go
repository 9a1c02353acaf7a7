package lua

// instruction is a bytecode instruction. Registers are the function's window of the stack.
//
//	 63            32 31    24 23    16 15     8 7      0
//	+----------------+--------+--------+--------+--------+
//	|       x        |   c    |   b    |   a    |   op   |
//	+----------------+--------+--------+--------+--------+
//
// a, b and c are registers or small numbers. x is signed, and is a constant index or a jump offset
// relative to the next instruction. A comparison therefore needs no separate jump.
type instruction uint64

type opcode uint8

// In the comments, R is a register, K a constant, U an upvalue and G the table of globals. A jump
// adds x to the index of the next instruction.
const (
	opMove       opcode = iota // R[a] = R[b]
	opConstant                 // R[a] = K[x]
	opBool                     // R[a] = b ~= 0; if c ~= 0, skip the next instruction
	opNil                      // R[a] ... R[b] = nil
	opGetUpvalue               // R[a] = U[b]
	opSetUpvalue               // U[b] = R[a]
	opGetGlobal                // R[a] = G[K[x]]
	opSetGlobal                // G[K[x]] = R[a]
	opGetTable                 // R[a] = R[b][R[c]]
	opGetField                 // R[a] = R[b][K[x]], a string
	opGetInt                   // R[a] = R[b][x]
	opSetTable                 // R[a][R[b]] = R[c]
	opSetField                 // R[a][K[x]] = R[c], for a string
	opSetInt                   // R[a][x] = R[c]
	opNewTable                 // R[a] = {}, sized for b elements and c fields (see sizeByte)
	opSelf                     // R[a+1] = R[b]; R[a] = R[b][K[x]], a string

	// The arithmetic operators, followed by their variants with a constant, in the order of events.
	opAdd // R[a] = R[b] + R[c]
	opSub
	opMul
	opDiv
	opMod
	opPow
	opAddK // R[a] = R[b] + K[x]
	opSubK
	opMulK
	opDivK
	opModK
	opPowK

	opMinus  // R[a] = -R[b]
	opNot    // R[a] = not R[b]
	opLength // R[a] = #R[b]
	opConcat // R[a] = R[b] .. ... .. R[c]

	opJump         // jump
	opEqual        // if (R[b] == R[c]) == (a ~= 0), jump
	opLess         // if (R[b] < R[c]) == (a ~= 0), jump
	opLessEqual    // if (R[b] <= R[c]) == (a ~= 0), jump
	opEqualK       // if (R[b] == K[c]) == (a ~= 0), jump
	opLessK        // if (R[b] < K[c]) == (a ~= 0), jump; K[c] is a number here and below
	opLessEqualK   // if (R[b] <= K[c]) == (a ~= 0), jump
	opGreaterK     // if (K[c] < R[b]) == (a ~= 0), jump
	opGreaterEqual // if (K[c] <= R[b]) == (a ~= 0), jump
	opTest         // if R[a] counts as true == (c ~= 0), jump
	opTestSet      // if R[b] counts as true == (c ~= 0), R[a] = R[b] and jump

	opCall     // R[a] ... = R[a](R[a+1] ...), with b-1 arguments (0: up to the top), for c-1 results (0: all)
	opTailCall // return R[a](R[a+1] ...), with b-1 arguments (0: up to the top)
	opReturn   // return R[a] ..., b-1 values (0: up to the top)
	opForPrep  // R[a] ... R[a+2] are numbers; R[a] -= R[a+2]; jump
	opForLoop  // R[a] += R[a+2]; if it is not past R[a+1], R[a+3] = R[a] and jump
	opForNext  // R[a+3] ... = R[a](R[a+1], R[a+2]), c results; if the first isn't nil, R[a+2] = R[a+3] and jump
	opSetList  // R[a][x+i] = R[a+i] for 1 <= i <= b (0: up to the top)
	opClose    // close the upvalues in R[a] and above
	opClosure  // R[a] = a closure of prototype x
	opVararg   // R[a] ... = the variable arguments, b-1 of them (0: all)
)

func encode(op opcode, a, b, c, x int) instruction {
	return instruction(op) | instruction(uint8(a))<<8 | instruction(uint8(b))<<16 | instruction(uint8(c))<<24 | instruction(uint32(x))<<32
}

func (i instruction) op() opcode { return opcode(i) }
func (i instruction) a() uint8   { return uint8(i >> 8) }
func (i instruction) b() uint8   { return uint8(i >> 16) }
func (i instruction) c() uint8   { return uint8(i >> 24) }
func (i instruction) x() int     { return int(int64(i) >> 32) }

func (i *instruction) setOp(op opcode) { *i = *i&^0xff | instruction(op) }
func (i *instruction) setA(a int)      { *i = *i&^(0xff<<8) | instruction(uint8(a))<<8 }
func (i *instruction) setB(b int)      { *i = *i&^(0xff<<16) | instruction(uint8(b))<<16 }
func (i *instruction) setC(c int)      { *i = *i&^(0xff<<24) | instruction(uint8(c))<<24 }
func (i *instruction) setX(x int)      { *i = *i&(1<<32-1) | instruction(uint32(x))<<32 }

// jumps reports whether the instruction may jump by x.
func (op opcode) jumps() bool {
	return opJump <= op && op <= opTestSet || opForPrep <= op && op <= opForNext
}

// sizeByte encodes a table size in eight bits, as eeeeexxx for (1xxx) * 2^(eeeee-1), rounded up.
// The rounding is observable through #t.
func sizeByte(n int) int {
	exponent := 0
	for n >= 16 {
		n = (n + 1) >> 1
		exponent++
	}
	if n < 8 {
		return n
	}
	return (exponent+1)<<3 | n - 8
}

// byteSize decodes the result of sizeByte.
func byteSize(b uint8) int {
	if exponent := b >> 3; exponent > 0 {
		return (int(b&7) + 8) << (exponent - 1)
	}
	return int(b)
}

// Proto is a compiled function. It is immutable, and any number of VMs may run it concurrently.
type Proto struct {
	code      []instruction
	constants []constant
	protos    []*Proto
	captures  []capture
	params    int
	vararg    bool
	argTable  bool // has the parameter arg, a table of the variable arguments
	registers int
	bytes     int64 // approximate memory use, including that of nested functions
	// owner is the top-level function of a chunk that a script has loaded. A nested function can
	// outlive it, and then accounts for the chunk's memory.
	owner *Proto

	// Debug information for error messages.
	chunk     string
	lines     []int32 // source line of each instruction
	locals    []localVariable
	upvalues  []string
	firstLine int
}

// constant is a literal, with its hash if it is a string.
type constant struct {
	Value
	hash uint32
}

// capture specifies the source of a new closure's upvalue: a register or an upvalue of the
// enclosing function.
type capture struct {
	register bool
	index    uint8
}

// localVariable is a name and the range of instructions in which it is in scope.
type localVariable struct {
	name       string
	start, end int32
}

package lua

import (
	"fmt"
	"strings"
)

// parser parses statements and expressions, and emits their code through a builder in one pass.
type parser struct {
	lexer
	b      *builder
	levels int
}

// Compile compiles a program. Error messages refer to it as ChunkName(name).
func Compile(source []byte, name string) (*Proto, error) { return compile(source, name, 0) }

// compile is like Compile, but starts within levels nested calls, which PUC-Rio counts together
// with syntactic nesting.
func compile(source []byte, name string, levels int) (proto *Proto, err error) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case syntaxError:
			proto, err = nil, &Error{Value: String(string(r))}
		default:
			panic(r)
		}
	}()
	p := &parser{lexer: lexer{source: source, chunk: strings.Clone(ChunkName(name)), line: 1}, levels: levels}
	b := p.open(0)
	b.proto.vararg, b.canVararg = true, true
	p.advance()
	p.chunk()
	p.expect(tokenEOF)
	proto = p.close()
	proto.bytes = int64(len(source)) * protoBytes
	return proto, nil
}

// CompileBytes returns the approximate memory that Compile needs for a source of this length.
func CompileBytes(length int) int { return length * protoBytes }

// protoBytes is the approximate memory use of a compiled program per byte of source.
const protoBytes = 16

// ChunkName returns the name of a chunk for error messages: the text after a leading "=" or "@", or
// otherwise the first line in the form [string "..."].
func ChunkName(name string) string {
	const maxLen = 79 // total bytes, including a space and a quote at each end
	name, _, _ = strings.Cut(name, "\x00")
	if rest, ok := strings.CutPrefix(name, "="); ok {
		return rest[:min(len(rest), maxLen)]
	}
	if rest, ok := strings.CutPrefix(name, "@"); ok {
		if avail := maxLen - len(" '...' "); len(rest) > avail {
			return "..." + rest[len(rest)-avail:]
		}
		return rest
	}
	line, more := name, false
	if i := strings.IndexAny(name, "\r\n"); i >= 0 {
		line, more = name[:i], true
	}
	if avail := maxLen - len(` [string "..."] `); len(line) > avail {
		line, more = line[:avail], true
	}
	if more {
		line += "..."
	}
	return `[string "` + line + `"]`
}

// open starts a new function.
func (p *parser) open(line int) *builder {
	p.b = &builder{
		proto:  &Proto{chunk: p.lexer.chunk, registers: 2, firstLine: line},
		outer:  p.b,
		parser: p, strings: make(map[string]int), numbers: make(map[float64]int), others: make(map[uint64]int),
	}
	return p.b
}

// close finishes the current function.
func (p *parser) close() *Proto {
	b := p.b
	b.closeLocals(0)
	b.emit(opReturn, 0, 1, 0, 0)
	p.b = b.outer
	return b.proto
}

func (p *parser) failHere(text string) { p.failNear(text, p.tok.token) }

func (b *builder) failLimit(limit int, items string) {
	where := "main function"
	if b.proto.firstLine > 0 {
		where = fmt.Sprintf("function at line %d", b.proto.firstLine)
	}
	b.parser.fail(fmt.Sprintf("%s has more than %d %s", where, limit, items))
}

func (p *parser) enterLevel() {
	p.levels++
	if p.levels > maxLevels {
		p.fail("chunk has too many syntax levels")
	}
}

func (p *parser) leaveLevel() { p.levels-- }

// consume skips the current token if it is t.
func (p *parser) consume(t token) bool {
	if p.tok.token != t {
		return false
	}
	p.advance()
	return true
}

func (p *parser) check(t token) {
	if p.tok.token != t {
		p.failHere("'" + t.text() + "' expected")
	}
}

func (p *parser) expect(t token) {
	p.check(t)
	p.advance()
}

// expectEnd is like expect, for the token that closes a construct opened at line.
func (p *parser) expectEnd(end, begin token, line int) {
	if p.tok.token != end && line != p.line {
		p.failHere(fmt.Sprintf("'%s' expected (to close '%s' at line %d)", end.text(), begin.text(), line))
	}
	p.expect(end)
}

func (p *parser) expectName() string {
	p.check(tokenName)
	name := p.tok.text
	p.advance()
	return name
}

// endsBlock reports whether the current token ends a block.
func (p *parser) endsBlock() bool {
	switch p.tok.token {
	case tokenElse, tokenElseif, tokenEnd, tokenEOF, tokenUntil:
		return true
	}
	return false
}

// chunk parses statements up to the end of a block. Nothing may follow a return or a break.
func (p *parser) chunk() {
	p.enterLevel()
	for last := false; !last && !p.endsBlock(); {
		last = p.statement()
		p.consume(';')
		p.b.free = len(p.b.active)
	}
	p.leaveLevel()
}

func (p *parser) scopedBlock() {
	var bl block
	p.b.enter(&bl, false)
	p.chunk()
	p.b.leave()
}

// statement parses a statement and reports whether it must be the last of its block.
func (p *parser) statement() (last bool) {
	line := p.line
	switch p.tok.token {
	case tokenIf:
		p.ifStatement(line)
	case tokenWhile:
		p.whileStatement(line)
	case tokenDo:
		p.advance()
		p.scopedBlock()
		p.expectEnd(tokenEnd, tokenDo, line)
	case tokenFor:
		p.forStatement(line)
	case tokenRepeat:
		p.repeatStatement(line)
	case tokenFunction:
		p.functionStatement(line)
	case tokenLocal:
		p.advance()
		if p.consume(tokenFunction) {
			p.localFunction()
		} else {
			p.localStatement()
		}
	case tokenReturn:
		p.returnStatement()
		return true
	case tokenBreak:
		p.advance()
		p.breakLoop()
		return true
	default:
		p.expressionStatement()
	}
	return false
}

// condition parses a condition and returns the jumps that are taken when it is false.
func (p *parser) condition() (whenFalse int) {
	e := p.expression()
	if e.kind == exprNil {
		e.kind = exprFalse
	}
	p.b.goIfTrue(&e)
	return e.whenFalse
}

func (p *parser) ifStatement(line int) {
	ends := noJump
	whenFalse := p.thenBlock()
	for p.tok.token == tokenElseif {
		p.b.join(&ends, p.b.jump())
		p.b.patchHere(whenFalse)
		whenFalse = p.thenBlock()
	}
	if p.tok.token == tokenElse {
		p.b.join(&ends, p.b.jump())
		p.b.patchHere(whenFalse)
		p.advance()
		p.scopedBlock()
	} else {
		p.b.join(&ends, whenFalse)
	}
	p.b.patchHere(ends)
	p.expectEnd(tokenEnd, tokenIf, line)
}

// thenBlock parses "if condition then block" or "elseif condition then block".
func (p *parser) thenBlock() (whenFalse int) {
	p.advance()
	whenFalse = p.condition()
	p.expect(tokenThen)
	p.scopedBlock()
	return whenFalse
}

func (p *parser) whileStatement(line int) {
	b := p.b
	p.advance()
	begin := b.label()
	exit := p.condition()
	var bl block
	b.enter(&bl, true)
	p.expect(tokenDo)
	p.scopedBlock()
	b.patch(b.jump(), begin)
	p.expectEnd(tokenEnd, tokenWhile, line)
	b.leave()
	b.patchHere(exit)
}

// repeatStatement parses a repeat loop, whose condition is in the scope of the body's locals.
func (p *parser) repeatStatement(line int) {
	b := p.b
	begin := b.label()
	var loop, scope block
	b.enter(&loop, true)
	b.enter(&scope, false)
	p.advance()
	p.chunk()
	p.expectEnd(tokenUntil, tokenRepeat, line)
	exit := p.condition()
	p.breakLoop()
	b.patchHere(exit)
	b.leave()                // close this iteration's upvalues
	b.patch(b.jump(), begin) // a separate jump, because conditional ones do not check for an abort
	b.leave()
}

func (p *parser) breakLoop() {
	bl, captured := p.b.block, false
	for bl != nil && !bl.loop {
		captured = captured || bl.captured
		bl = bl.outer
	}
	if bl == nil {
		p.failHere("no loop to break")
	}
	if captured {
		p.b.emit(opClose, bl.actives, 0, 0, 0)
	}
	p.b.join(&bl.breaks, p.b.jump())
}

func (p *parser) forStatement(line int) {
	var bl block
	p.b.enter(&bl, true)
	p.advance()
	name := p.expectName()
	switch p.tok.token {
	case '=':
		p.numericFor(name, line)
	case ',', tokenIn:
		p.genericFor(name)
	default:
		p.failHere("'=' or 'in' expected")
	}
	p.expectEnd(tokenEnd, tokenFor, line)
	p.b.leave()
}

func (p *parser) numericFor(name string, line int) {
	b := p.b
	base := b.free
	for _, hidden := range []string{"(for index)", "(for limit)", "(for step)", name} {
		b.declare(hidden)
	}
	p.expect('=')
	p.toNext()
	p.expect(',')
	p.toNext()
	if p.consume(',') {
		p.toNext()
	} else {
		b.emit(opConstant, b.free, 0, 0, b.numberConstant(1))
		b.reserve(1)
	}
	b.activate(3)
	p.expect(tokenDo)
	prepare := b.emit(opForPrep, base, 0, 0, noJump)
	p.forBody(1)
	b.patchHere(prepare)
	loop := b.emit(opForLoop, base, 0, 0, noJump)
	b.fixLine(line)
	b.patch(loop, prepare+1)
}

func (p *parser) toNext() {
	e := p.expression()
	p.b.toNext(&e)
}

func (p *parser) genericFor(name string) {
	b := p.b
	base := b.free
	for _, hidden := range []string{"(for generator)", "(for state)", "(for control)", name} {
		b.declare(hidden)
	}
	names := 1
	for ; p.consume(','); names++ {
		b.declare(p.expectName())
	}
	p.expect(tokenIn)
	line := p.line
	last, n := p.expressions()
	p.adjust(3, n, &last)
	b.reserve(3) // space to call the generator
	b.free -= 3
	b.activate(3)
	p.expect(tokenDo)
	prepare := b.jump()
	p.forBody(names)
	b.patchHere(prepare)
	loop := b.emit(opForNext, base, 0, names, noJump)
	b.fixLine(line)
	b.patch(loop, prepare+1)
}

// forBody parses the body of a for loop with the given number of variables.
func (p *parser) forBody(names int) {
	var bl block
	p.b.enter(&bl, false)
	p.b.activate(names)
	p.b.reserve(names)
	p.scopedBlock()
	p.b.leave()
}

func (p *parser) functionStatement(line int) {
	p.advance()
	variable := p.variable(p.expectName())
	for p.tok.token == '.' {
		p.field(&variable)
	}
	method := p.tok.token == ':'
	if method {
		p.field(&variable)
	}
	f := p.function(method, line)
	p.b.store(&variable, &f)
	p.b.fixLine(line) // attribute the definition to its first line
}

func (p *parser) localFunction() {
	b := p.b
	b.declare(p.expectName())
	variable := newExpr(exprLocal, b.free)
	b.reserve(1)
	b.activate(1)
	f := p.function(false, p.line)
	b.store(&variable, &f)
	b.proto.locals[b.active[len(b.active)-1]].start = int32(b.pc())
}

func (p *parser) localStatement() {
	names := 0
	for more := true; more; more = p.consume(',') {
		p.b.declare(p.expectName())
		names++
	}
	last, n := newExpr(exprVoid, 0), 0
	if p.consume('=') {
		last, n = p.expressions()
	}
	p.adjust(names, n, &last)
	p.b.activate(names)
}

// adjust makes a list of n expressions produce wanted values. The last expression is not yet in a
// register.
func (p *parser) adjust(wanted, n int, last *expr) {
	b := p.b
	missing := wanted - n
	if last.kind == exprCall || last.kind == exprDots {
		missing = max(missing+1, 0) // the last expression supplies them
		b.setResults(last, missing)
		if missing > 1 {
			b.reserve(missing - 1)
		}
		return
	}
	if last.kind != exprVoid {
		b.toNext(last)
	}
	if missing > 0 {
		register := b.free
		b.reserve(missing)
		b.emitNil(register, missing)
	}
}

func (p *parser) returnStatement() {
	b := p.b
	p.advance()
	if p.endsBlock() || p.tok.token == ';' {
		b.emit(opReturn, 0, 1, 0, 0)
		return
	}
	last, n := p.expressions()
	switch {
	case last.kind == exprCall || last.kind == exprDots:
		b.setResults(&last, -1)
		if last.kind == exprCall && n == 1 {
			b.proto.code[last.info].setOp(opTailCall)
		}
		b.emit(opReturn, len(b.active), 0, 0, 0)
	case n == 1:
		b.emit(opReturn, b.toAny(&last), 2, 0, 0)
	default:
		b.toNext(&last)
		b.emit(opReturn, len(b.active), n+1, 0, 0)
	}
}

func (p *parser) expressionStatement() {
	e := p.suffixed()
	if e.kind == exprCall {
		p.b.proto.code[e.info].setC(1)
		return
	}
	p.assignment(&target{expr: e}, 1)
}

// target is a variable on the left side of an assignment, linked to the preceding ones.
type target struct {
	expr
	before *target
}

// assignment parses the rest of an assignment after its n-th variable. The values are stored from
// last to first.
func (p *parser) assignment(to *target, n int) {
	b := p.b
	if !to.isVariable() {
		p.failHere("syntax error")
	}
	if p.consume(',') {
		next := &target{expr: p.suffixed(), before: to}
		if next.kind == exprLocal {
			b.keepIndexed(to, next.info)
		}
		if n > maxLevels-p.levels {
			b.failLimit(maxLevels-p.levels, "variables in assignment")
		}
		p.assignment(next, n+1)
	} else {
		p.expect('=')
		last, values := p.expressions()
		if values == n {
			b.setOneResult(&last)
			b.store(&to.expr, &last)
			return
		}
		p.adjust(n, values, &last)
		if values > n {
			b.free -= values - n
		}
	}
	e := newExpr(exprRegister, b.free-1)
	b.store(&to.expr, &e)
}

// keepIndexed copies a local variable that is about to be assigned, if an earlier target uses it as
// its table or key.
func (b *builder) keepIndexed(to *target, register int) {
	copied := false
	for ; to != nil; to = to.before {
		if to.kind < exprIndexed || to.kind > exprElement {
			continue
		}
		if to.info == register {
			to.info, copied = b.free, true
		}
		if to.kind == exprIndexed && to.key == register {
			to.key, copied = b.free, true
		}
	}
	if copied {
		b.emit(opMove, b.free, register, 0, 0)
		b.reserve(1)
	}
}

package filter

import (
	"bytes"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/types"
)

type kind uint8

const (
	kindMissing kind = iota
	kindNull
	kindNumber // including Booleans
	kindString
	kindList  // a literal
	kindArray // of JSON; its items are decoded when needed, so that they take no memory
	kindObject
)

type value struct {
	kind   kind
	number float64
	text   []byte // a string's bytes, or the JSON text of an array
	items  []value
}

func number(f float64) value { return value{kind: kindNumber, number: f} }

func boolean(b bool) value {
	if b {
		return number(1)
	}
	return number(0)
}

// maxNumberLen bounds the cost of converting a string to a number.
const maxNumberLen = 255

// parseNumber parses text up to its first zero byte, as Redis does. A number that overflows is
// infinite.
func parseNumber(text []byte) (float64, bool) {
	f, ok := types.ParseLimit(text)
	return f, ok && len(text) > 0
}

// float returns v as a number, which is 0 if it has no numeric meaning.
func (v *value) float() float64 {
	if v.kind != kindString || len(v.text) > maxNumberLen {
		return v.number
	}
	if f, ok := parseNumber(v.text); ok {
		return f
	}
	return 0
}

func (v *value) truthy() bool {
	switch v.kind {
	case kindNumber:
		return v.number != 0
	case kindString:
		return len(v.text) > 0
	default:
		return v.kind != kindNull
	}
}

func (v *value) equals(w value) bool {
	switch {
	case v.kind == kindString && w.kind == kindString:
		return bytes.Equal(v.text, w.text)
	case v.kind == kindNull || w.kind == kindNull:
		return v.kind == w.kind
	}
	return w.kind != kindObject && v.float() == w.float()
}

func (v *value) in(w *value) bool {
	switch w.kind {
	case kindList:
		return slices.ContainsFunc(w.items, v.equals)
	case kindArray:
		return anyItem(w.text, v.equals)
	default:
		return v.kind == kindString && w.kind == kindString && bytes.Contains(w.text, v.text)
	}
}

// Match reports whether the expression is true for an element's attributes. It is false if there
// are none, or if any selector names a member that is missing or is an object.
func (f *Filter) Match(attributes []byte) bool {
	if len(attributes) == 0 || !f.selectMembers(attributes) {
		return false
	}
	stack := f.stack[:0]
	for i := range f.program {
		switch in, top := &f.program[i], len(stack)-1; in.op {
		case opLiteral:
			stack = append(stack, in.literal)
		case opSelector:
			stack = append(stack, f.selected[in.selector])
		case opNot:
			stack[top] = boolean(!stack[top].truthy())
		default:
			stack[top-1] = apply(in.op, &stack[top-1], &stack[top])
			stack = stack[:top]
		}
	}
	f.stack = stack
	return stack[0].truthy()
}

func apply(op opcode, a, b *value) value {
	switch op {
	case opEqual:
		return boolean(a.equals(*b))
	case opNotEqual:
		return boolean(!a.equals(*b))
	case opIn:
		return boolean(a.in(b))
	case opAnd:
		return boolean(a.truthy() && b.truthy())
	case opOr:
		return boolean(a.truthy() || b.truthy())
	default:
		return applyNumeric(op, a.float(), b.float())
	}
}

func applyNumeric(op opcode, x, y float64) value {
	switch op {
	case opPower:
		return number(math.Pow(x, y))
	case opMultiply:
		return number(x * y)
	case opDivide:
		return number(x / y)
	case opModulo:
		return number(math.Mod(x, y))
	case opAdd:
		return number(x + y)
	case opSubtract:
		return number(x - y)
	case opLess:
		return boolean(x < y)
	case opLessEqual:
		return boolean(x <= y)
	case opGreater:
		return boolean(x > y)
	default:
		return boolean(x >= y)
	}
}

package jsonpath

import (
	"bytes"
	"cmp"
	"math/big"

	"github.com/cairndb/cairn/engine/json"
)

// holds reports whether current satisfies c. The result is meaningless if the budget is used up.
func (e *Evaluator) holds(c *condition, current json.Value) bool {
	if !e.Spend(1) {
		return false
	}
	switch c.op {
	case opOr, opAnd:
		decisive := c.op == opOr
		for _, term := range c.terms {
			if e.holds(term, current) == decisive {
				return decisive
			}
		}
		return !decisive
	case opNot:
		return !e.holds(c.terms[0], current)
	case opCall:
		return e.value(&c.left, current).Bool()
	}
	if c.hasCall() { // as in RFC 9535, and unlike between two paths, missing values are equal
		a, b := e.value(&c.left, current), e.value(&c.right, current)
		if !a.Exists() && !b.Exists() {
			return c.op == opEqual || c.op == opLessOrEqual
		}
		return e.compare(c.op, a, b)
	}
	return e.some(&c.left, current, func(a json.Value) bool {
		return c.op == opExists || e.some(&c.right, current, func(b json.Value) bool { return e.compare(c.op, a, b) })
	})
}

// some reports whether any value of the operand passes the test.
func (e *Evaluator) some(o *operand, current json.Value, test func(json.Value) bool) (found bool) {
	switch {
	case o.literal.Exists():
		return test(o.literal)
	case o.absolute && o.query.Static():
		v := e.value(o, current)
		return v.Exists() && test(v)
	}
	e.subquery(o, current, func(_ json.Location, v json.Value) bool {
		found = test(v)
		return !found
	})
	return found
}

func (e *Evaluator) subquery(o *operand, current json.Value, visit visitor) {
	if o.absolute {
		current = e.root
	}
	e.walk(o.query.segments, current, visit)
}

// value returns the result of a literal, a call or a static subquery. An absolute operand is
// evaluated only once, because it is the same for every candidate of the filter.
func (e *Evaluator) value(o *operand, current json.Value) json.Value {
	result, cached := e.absolute[o]
	switch {
	case cached:
		return result
	case o.literal.Exists():
		return o.literal
	case o.function == nil:
		e.subquery(o, current, func(_ json.Location, v json.Value) bool {
			result = v
			return false
		})
	case e.Spend(1):
		result = o.function.eval(e, o.args, current)
	}
	if o.absolute {
		if e.absolute == nil {
			e.absolute = map[*operand]json.Value{}
		}
		e.absolute[o] = result
	}
	return result
}

func (e *Evaluator) compare(op operator, a, b json.Value) bool {
	var order int
	switch texts := a.Kind() == json.String && b.Kind() == json.String; {
	case op == opMatch:
		return e.matches(a, b, goRegexp)
	case a.Kind().IsNumber() && b.Kind().IsNumber():
		order = compareNumbers(a, b)
	case texts && op != opEqual:
		if !e.Spend(min(a.Len(), b.Len()) / bytesPerStep) {
			return false
		}
		order = compareStrings(a, b)
	default:
		return op != opLess && e.Equal(a, b)
	}
	return order == 0 && op != opLess || order < 0 && op != opEqual
}

// compareNumbers compares exactly, also integers that a float64 cannot represent.
func compareNumbers(a, b json.Value) int {
	const exactIntegers = 1 << 53
	x, y := a.Float(), b.Float()
	if x != y || x > -exactIntegers && x < exactIntegers {
		return cmp.Compare(x, y)
	}
	return exact(a).Cmp(exact(b))
}

func exact(v json.Value) *big.Float {
	switch v.Kind() {
	case json.Int:
		return new(big.Float).SetInt64(v.Int())
	case json.Uint:
		return new(big.Float).SetUint64(v.Uint())
	}
	return big.NewFloat(v.Float())
}

func compareStrings(a, b json.Value) int {
	for i := 0; ; {
		x, y := textAt(a, i), textAt(b, i)
		n := min(len(x), len(y))
		if n == 0 {
			return cmp.Compare(len(x), len(y))
		}
		if order := bytes.Compare(x[:n], y[:n]); order != 0 {
			return order
		}
		i += n
	}
}

// textAt returns the bytes of the string s from the offset i to the end of their leaf.
func textAt(s json.Value, i int) []byte {
	for first, leaf := range s.Leaves(i) {
		return leaf.Bytes()[i-first:]
	}
	return nil
}

package expr

import (
	"math"
)

// MaxResultBytes limits the strings and lists that the functions of one evaluation produce in
// total, intermediate results included.
const MaxResultBytes = 16 << 20

var errTooLarge = errorf("Expression processes more than %d bytes of strings", MaxResultBytes)

// Eval evaluates the expression. get returns the value of a property, or false if the row lacks it,
// which is an error everywhere but in exists().
func (e *Expr) Eval(get func(name string) (Value, bool)) (Value, error) {
	ev := evaluation{get: get, budget: MaxResultBytes}
	v := e.root.eval(&ev)
	if ev.err != nil {
		return Value{}, ev.err
	}
	return v, nil
}

// evaluation is the state of one Eval. After its first error, values are arbitrary.
type evaluation struct {
	get     func(name string) (Value, bool)
	budget  int
	lenient bool // see Test
	err     error
}

func (ev *evaluation) fail(err error) Value {
	if ev.err == nil {
		ev.err = err
	}
	return Value{}
}

// spend takes n bytes from the budget, and reports whether the evaluation may continue.
func (ev *evaluation) spend(n int) bool {
	if ev.budget -= n; ev.budget < 0 {
		ev.fail(errTooLarge)
	}
	return ev.err == nil
}

func (ev *evaluation) number(v Value) float64 {
	f, ok := v.Float()
	if !ok {
		ev.fail(errorf("Error converting %s to number", describe(v)))
	}
	return f
}

// describe names a value in an error.
func describe(v Value) string {
	if v.Kind == String {
		return "string '" + v.Str[:min(len(v.Str), 100)] + "'"
	}
	return [...]string{Null: "null", Number: "a number", List: "a list"}[v.Kind]
}

func boolValue(b bool) Value {
	if b {
		return NumberValue(1)
	}
	return NumberValue(0)
}

type node interface{ eval(ev *evaluation) Value }

type literal Value

func (n literal) eval(*evaluation) Value { return Value(n) }

type property string

func (n property) eval(ev *evaluation) Value {
	v, ok := ev.get(string(n))
	if !ok && ev.lenient {
		return ev.fail(errMissing)
	}
	if !ok {
		return ev.fail(errorf("Could not find the value for a parameter name, "+
			"consider using EXISTS if applicable for %.100s", string(n)))
	}
	return v
}

type not struct{ operand node }

func (n not) eval(ev *evaluation) Value { return boolValue(!ev.holds(n.operand)) }

type sign struct {
	factor  float64
	operand node
}

func (n sign) eval(ev *evaluation) Value {
	return NumberValue(n.factor * ev.number(n.operand.eval(ev)))
}

type exists struct{ operand node }

func (n exists) eval(ev *evaluation) Value {
	if name, ok := n.operand.(property); ok {
		v, found := ev.get(string(name))
		return boolValue(found && v.Kind != Null)
	}
	return boolValue(n.operand.eval(ev).Kind != Null)
}

// conditional is case(). It evaluates only the branch that it returns.
type conditional struct{ condition, then, otherwise node }

func (n conditional) eval(ev *evaluation) Value {
	if ev.holds(n.condition) {
		return n.then.eval(ev)
	}
	return n.otherwise.eval(ev)
}

// operator is a binary operator. Either arithmetic or compare is set, except for && and ||.
type operator struct {
	token      string
	precedence int
	arithmetic func(a, b float64) float64
	compare    func(a, b float64) bool
}

// operators lists the binary operators. A token precedes any token that is a prefix of it.
var operators = []operator{
	{token: "||", precedence: 1},
	{token: "&&", precedence: 2},
	{token: "==", precedence: 3, compare: func(a, b float64) bool { return a == b }},
	{token: "!=", precedence: 3, compare: func(a, b float64) bool { return a != b }},
	{token: "<=", precedence: 4, compare: func(a, b float64) bool { return a <= b }},
	{token: ">=", precedence: 4, compare: func(a, b float64) bool { return a >= b }},
	{token: "<", precedence: 4, compare: func(a, b float64) bool { return a < b }},
	{token: ">", precedence: 4, compare: func(a, b float64) bool { return a > b }},
	{token: "+", precedence: 5, arithmetic: func(a, b float64) float64 { return a + b }},
	{token: "-", precedence: 5, arithmetic: func(a, b float64) float64 { return a - b }},
	{token: "*", precedence: 6, arithmetic: func(a, b float64) float64 { return a * b }},
	{token: "/", precedence: 6, arithmetic: divide},
	{token: "%", precedence: 6, arithmetic: math.Mod},
	{token: "^", precedence: 7, arithmetic: math.Pow},
}

// divide returns NaN for any division by zero, as Redis does.
func divide(a, b float64) float64 {
	if b == 0 {
		return math.NaN()
	}
	return a / b
}

type binary struct {
	op          *operator
	left, right node
}

func (n *binary) eval(ev *evaluation) Value {
	switch {
	case ev.err != nil:
		return Value{}
	case n.op.arithmetic != nil:
		return NumberValue(n.op.arithmetic(ev.number(n.left.eval(ev)), ev.number(n.right.eval(ev))))
	case n.op.compare != nil:
		return boolValue(ev.unlessMissing(n.op.compareValues(ev, n.left.eval(ev), n.right.eval(ev))))
	case n.op.token == "||":
		return boolValue(ev.holds(n.left) || ev.holds(n.right))
	}
	return boolValue(ev.holds(n.left) && ev.holds(n.right))
}

// compareValues compares a number with a string numerically. Null is less than all other values.
func (o *operator) compareValues(ev *evaluation, a, b Value) bool {
	switch {
	case a.Kind == Null || b.Kind == Null:
		return o.compare(float64(a.Kind), float64(b.Kind))
	case a.Kind != Number && b.Kind != Number:
		return o.compare(float64(Compare(a, b)), 0)
	case o.token != "==" && o.token != "!=":
		return o.compare(ev.number(a), ev.number(b))
	}
	return o.compare(floatOrNaN(a), floatOrNaN(b))
}

func floatOrNaN(v Value) float64 {
	if f, ok := v.Float(); ok {
		return f
	}
	return math.NaN()
}

type call struct {
	name     string
	function function
	args     []node
}

func (n *call) eval(ev *evaluation) Value {
	args := make([]Value, len(n.args))
	for i, arg := range n.args {
		args[i] = arg.eval(ev)
		if types := n.function.types; i < len(types) && types[i] == 's' && args[i].Kind != String {
			ev.fail(errorf("Invalid type for argument %d in function '%s': expected a string, got %s",
				i, n.name, describe(args[i])))
		}
		if ev.err != nil {
			return Value{}
		}
	}
	return n.function.run(ev, args)
}

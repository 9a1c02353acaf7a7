package expr

import "slices"

// Test evaluates the expression as a condition on a record that may lack properties. Unlike in
// Eval, a missing property only makes the innermost condition around it false. The conditions are
// comparisons, the operands of !, && and ||, and the first argument of case().
func (e *Expr) Test(get func(name string) (Value, bool)) (bool, error) {
	ev := evaluation{get: get, budget: MaxResultBytes, lenient: true}
	holds := ev.holds(e.root)
	return holds && ev.err == nil, ev.err
}

// errMissing is the error of a lenient evaluation until the enclosing condition clears it.
const errMissing Error = "missing property"

// holds evaluates n as a condition.
func (ev *evaluation) holds(n node) bool {
	return ev.err == nil && ev.unlessMissing(n.eval(ev).Truthy())
}

// unlessMissing ends a condition that started without an error.
func (ev *evaluation) unlessMissing(result bool) bool {
	if ev.err == error(errMissing) {
		ev.err = nil
		return false
	}
	return result
}

// ToleratesMissing reports whether Test can be true where Eval fails on a missing property.
// optional selects the properties that can be missing.
func (e *Expr) ToleratesMissing(optional func(name string) bool) bool {
	return slices.ContainsFunc(e.properties, optional) && !isConjunction(e.root)
}

// isConjunction reports whether n is false if any condition in it is.
func isConjunction(n node) bool {
	switch n := n.(type) {
	case *binary:
		if n.op.token == "&&" {
			return isConjunction(n.left) && isConjunction(n.right)
		}
		return n.op.token != "||" && !hasCondition(n.left) && !hasCondition(n.right)
	default:
		return !hasCondition(n)
	}
}

func hasCondition(n node) bool {
	switch n := n.(type) {
	case *binary:
		return n.op.arithmetic == nil || hasCondition(n.left) || hasCondition(n.right)
	case *call:
		return slices.ContainsFunc(n.args, hasCondition)
	case sign:
		return hasCondition(n.operand)
	case exists:
		return hasCondition(n.operand)
	case not, conditional:
		return true
	}
	return false
}

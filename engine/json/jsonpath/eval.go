package jsonpath

import (
	"errors"

	"github.com/cairndb/cairn/engine/json"
)

// ErrBudget means that an evaluation has used up [Evaluator.Budget].
var ErrBudget = errors.New("jsonpath: the evaluation exceeds its budget")

const (
	// seekCost is the cost, in steps, of finding a child of a paged array or object.
	seekCost = 256
	// bytesPerStep is the number of bytes that can be compared in one step.
	bytesPerStep = 64
)

// Evaluator evaluates paths, one at a time. Reusing it saves allocations.
type Evaluator struct {
	// Budget is the number of steps that remain. A step is about the work of visiting one value. The
	// limit is needed even for a small document, because each ".." or nested filter multiplies the
	// work.
	Budget int64

	root     json.Value
	at       json.Location
	absolute map[*operand]json.Value // the results of operands that do not depend on "@"
	patterns map[patternKey]pattern
}

// visitor receives a match, and returns false to stop the evaluation.
type visitor = func(at json.Location, v json.Value) bool

// Each calls visit for each match of p in root, in order, until visit returns false. A value can
// match more than once. The location is valid only during the call. The only error is ErrBudget.
func (e *Evaluator) Each(p Path, root json.Value, visit func(at json.Location, v json.Value) bool) error {
	e.root, e.at = root, e.at[:0]
	if root.Exists() {
		e.walk(p.segments, root, visit)
	}
	e.root, e.absolute, e.patterns = json.Value{}, nil, nil
	if e.Budget < 0 {
		return ErrBudget
	}
	return nil
}

// Spend subtracts steps from the budget, and reports whether it sufficed. A visitor calls it to
// account for its own work.
func (e *Evaluator) Spend(steps int) bool {
	e.Budget -= int64(steps)
	return e.Budget >= 0
}

// Equal is json.Equal within the budget. It returns false if the budget does not suffice.
func (e *Evaluator) Equal(a, b json.Value) bool {
	return e.Spend(1) && a.Kind() == b.Kind() && a.Len() == b.Len() && e.spendOn(a) && e.spendOn(b) && json.Equal(a, b)
}

// spendOn spends the steps for reading all of v.
func (e *Evaluator) spendOn(v json.Value) bool {
	if v.Kind() < json.Array {
		return e.Spend(1 + v.Len()/bytesPerStep)
	}
	for c := v.Cursor(0); c.Next(); {
		if !e.Spend(1+len(c.Name)/bytesPerStep) || !e.spendOn(c.Value) {
			return false
		}
	}
	return true
}

// walk visits the matches of the segments in v. Like the methods below, it reports whether to
// continue. Each call descends one level, so the depth of the document bounds the recursion.
func (e *Evaluator) walk(segments []segment, v json.Value, visit visitor) bool {
	switch {
	case !e.Spend(1):
		return false
	case len(segments) == 0:
		return visit(e.at, v)
	case v.Kind() < json.Array:
		return true
	}
	s := &segments[0]
	if !e.apply(&s.selector, segments[1:], v, visit) {
		return false
	}
	for i := range s.union {
		if !e.apply(&s.union[i], segments[1:], v, visit) {
			return false
		}
	}
	if !s.descend || v.Packed() {
		return true
	}
	return e.children(nil, segments, v, visit)
}

func (e *Evaluator) enter(step json.Step, rest []segment, child json.Value, visit visitor) bool {
	if !child.Exists() {
		return true
	}
	e.at = append(e.at, step)
	more := e.walk(rest, child, visit)
	e.at = e.at[:len(e.at)-1]
	return more
}

// apply evaluates the rest of the path on each child of the container v that matches selector s.
func (e *Evaluator) apply(s *selector, rest []segment, v json.Value, visit visitor) bool {
	switch {
	case !e.Spend(1):
		return false
	case s.kind >= byWildcard:
		return e.children(s.filter, rest, v, visit)
	case (s.kind == byName) != (v.Kind() == json.Object):
		return true
	case s.kind == byName:
		return e.seek(v, v.Len()) && e.Spend(len(s.name)/bytesPerStep) &&
			e.enter(json.Step{Name: s.name}, rest, v.Member(s.name), visit)
	case s.kind == bySlice && s.step < 0:
		return e.reverseSlice(s, rest, v, visit)
	case s.kind == bySlice:
		return e.slice(s, rest, v, visit)
	}
	i := fromStart(s.start, v.Len())
	return i < 0 || i >= v.Len() || e.seek(v, i) && e.enter(json.Step{Index: i}, rest, v.Index(i), visit)
}

// seek spends the steps for finding the child i of v.
func (e *Evaluator) seek(v json.Value, i int) bool {
	switch {
	case v.Paged():
		i = seekCost
	case v.Packed():
		i = 0
	}
	return e.Spend(i)
}

// fromStart resolves a negative index, which counts from the end.
func fromStart(i, length int) int {
	if i < 0 {
		return i + length
	}
	return i
}

// children evaluates the rest of the path on each child of v that passes filter, which may be nil.
func (e *Evaluator) children(filter *condition, rest []segment, v json.Value, visit visitor) bool {
	for c := v.Cursor(0); c.Next() && e.Budget >= 0; {
		step := json.Step{Index: c.Index}
		if v.Kind() == json.Object { // so that a member has the same step however it was selected
			step = json.Step{Name: c.Name}
		}
		if (filter == nil || e.holds(filter, c.Value)) && !e.enter(step, rest, c.Value, visit) {
			return false
		}
	}
	return e.Budget >= 0
}

func (e *Evaluator) slice(s *selector, rest []segment, v json.Value, visit visitor) bool {
	next, end := max(fromStart(s.start, v.Len()), 0), min(fromStart(s.end, v.Len()), v.Len())
	if next >= end || s.step == 0 {
		return true
	}
	for c := v.Cursor(next); next < end && e.seek(v, next); c = v.Cursor(next) {
		for next < end && next-c.Index <= seekCost {
			if !c.Next() || !e.Spend(1) {
				return false
			}
			if c.Index < next {
				continue
			}
			if next += s.step; !e.enter(json.Step{Index: c.Index}, rest, c.Value, visit) {
				return false
			}
		}
	}
	return e.Budget >= 0
}

// reverseSlice applies a slice with a negative step. A cursor only moves forward, so the elements
// are collected in blocks, each of which costs one seek.
func (e *Evaluator) reverseSlice(s *selector, rest []segment, v json.Value, visit visitor) bool {
	next, lowest := min(fromStart(s.start, v.Len()), v.Len()-1), max(fromStart(s.end, v.Len())+1, 0)
	var block []json.Value
	for stride := -s.step; next >= lowest; block = block[:0] {
		first := next - min(next-lowest, seekCost)/stride*stride
		if !e.seek(v, first) {
			return false
		}
		for c := v.Cursor(first); c.Index < next; {
			if !c.Next() || !e.Spend(1) {
				return false
			}
			if (c.Index-first)%stride == 0 {
				block = append(block, c.Value)
			}
		}
		for i := len(block) - 1; i >= 0; i, next = i-1, next-stride {
			if !e.enter(json.Step{Index: next}, rest, block[i], visit) {
				return false
			}
		}
	}
	return true
}

// Package jsonpath parses and evaluates the two path syntaxes of Redis's JSON commands: JSONPath,
// which starts with "$", and legacy paths such as ".a.b" or "a[0]". Both have the same selectors;
// they differ only in how a command replies. Where Redis differs from RFC 9535, the package follows
// Redis. The package is not a stable API.
//
// Evaluation collects nothing, so its memory does not depend on the number of matches. Its time is
// limited by [Evaluator.Budget].
package jsonpath

import "github.com/cairndb/cairn/engine/json"

// Path is a parsed path. It refers to the text from which it was parsed. The zero Path is "$".
type Path struct {
	segments []segment
	legacy   bool
}

// segment applies its selectors to a value or, after "..", also to all descendants of the value.
type segment struct {
	selector
	union   []selector // the selectors after the first
	descend bool
}

type selectorKind uint8

const (
	byName selectorKind = iota
	byIndex
	bySlice
	byWildcard
	byFilter
)

type selector struct {
	kind             selectorKind
	name             []byte
	start, end, step int // an index is in start
	filter           *condition
}

type operator uint8

const (
	opOr operator = iota
	opAnd
	opNot
	opExists
	opCall // of a function that is a condition
	opEqual
	opLess
	opLessOrEqual
	opMatch
)

// condition is a node of a filter. Logical operators have terms, and the others have operands.
type condition struct {
	op          operator
	terms       []*condition
	left, right operand
}

func (c *condition) hasCall() bool { return c.left.function != nil || c.right.function != nil }

// operand is a literal, a function call, or else a subquery.
type operand struct {
	literal  json.Value
	function *function
	args     []operand
	query    Path
	absolute bool // the query or call does not depend on "@"
	position int  // offset in the path's text
}

// Legacy reports whether p has the legacy syntax.
func (p Path) Legacy() bool { return p.legacy }

// IsRoot reports whether p is "$" or ".".
func (p Path) IsRoot() bool { return len(p.segments) == 0 }

// Static reports whether p consists of single names and indexes, and so matches at most one value.
func (p Path) Static() bool {
	for i := range p.segments {
		if s := &p.segments[i]; s.descend || len(s.union) > 0 || s.kind > byIndex {
			return false
		}
	}
	return true
}

// CutMember splits a static path other than the root into the path of the parent and the name of
// the member. ok is false if p ends with an index.
func (p Path) CutMember() (parent Path, name []byte, ok bool) {
	last := len(p.segments) - 1
	return Path{p.segments[:last], p.legacy}, p.segments[last].name, p.segments[last].kind == byName
}

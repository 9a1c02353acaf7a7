package table

import (
	"math/bits"
	"slices"
	"strings"
)

// Arrays and objects beyond these limits are written as JSON.
const (
	maxNestedSize   = 1 << 20 // bytes of one value
	maxNestedDepth  = 16
	maxNestedShapes = 4096 // in all columns
	maxMemberName   = 1024 // bytes
	// maxListCost limits an array's bytes times its leaf columns, each of which stores a null element.
	maxListCost = 16 << 20
)

// shape is the evidence for the Parquet type of a column, or of the values at a path inside it.
type shape struct {
	name     string
	kinds    uint16 // a bit for each kind of value
	excluded uint64 // a bit for each of scalarTypes
	decimal  decimal
	longest  int // bytes

	// children has one shape for the elements of arrays, or one for each member of objects. It is
	// nil unless all values are arrays, or all are objects with the same members. A STRUCT could not
	// distinguish a missing member from null.
	children []*shape
	isList   bool
}

// inference collects shapes.
type inference struct {
	verbatim bool
	nested   int // the number of shapes below columns
}

func (in *inference) observe(s *shape, v value, depth int) {
	if v.kind == kindNull {
		return
	}
	first := s.kinds == 0
	s.kinds, s.longest = s.kinds|1<<v.kind, max(s.longest, len(v.text))
	if in.verbatim && v.kind < kindBool {
		v.kind = kindVerbatim
	}
	for rest := s.candidates(); rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest)
		if _, ok := scalarTypes[i].convert(v); !ok {
			s.excluded |= 1 << i
		}
	}
	s.decimal.observe(v)
	nests := (first || s.children != nil) && depth < maxNestedDepth && len(v.text) <= maxNestedSize && v.isContainer()
	if nests && first {
		s.isList, s.children = v.text[0] == '[', in.childrenOf(v)
	}
	if !nests || s.children == nil || !in.observeChildren(s, v, depth+1) {
		s.children = nil
	}
}

// childrenOf returns empty shapes for a container, or nil if readers would reject or rename its
// members.
func (in *inference) childrenOf(v value) (children []*shape) {
	if v.text[0] == '[' && in.nested < maxNestedShapes {
		in.nested++
		return []*shape{{}}
	}
	for name := range v.children {
		if name == "" || len(name) > maxMemberName || in.nested+len(children) >= maxNestedShapes ||
			slices.ContainsFunc(children, func(s *shape) bool { return strings.EqualFold(s.name, name) }) {
			return nil
		}
		children = append(children, &shape{name: strings.Clone(name)})
	}
	in.nested += len(children)
	return children
}

// observeChildren reports whether a container has the structure of the earlier ones.
func (in *inference) observeChildren(s *shape, v value, depth int) bool {
	if s.isList != (v.text[0] == '[') {
		return false
	}
	i := 0
	for name, child := range v.children {
		if i == len(s.children) || s.children[i].name != name {
			return false
		}
		if in.observe(s.children[i], child, depth); !s.isList {
			i++
		}
	}
	return s.isList || i == len(s.children)
}

func (s *shape) leaves() (n int) {
	for _, child := range s.children {
		n += child.leaves()
	}
	return max(n, 1)
}

func (s *shape) candidates() uint64 { return (1<<len(scalarTypes) - 1) &^ s.excluded }

// isTyped reports whether the values have a type other than text or JSON.
func (s *shape) isTyped() bool {
	return s.kinds != 0 && (s.children != nil || s.candidates() != 0 || !s.decimal.rejected)
}

// scalarType returns the type of a shape without children.
func (s *shape) scalarType() scalarType {
	switch {
	case s.kinds == 0:
	case s.candidates() != 0:
		return scalarTypes[bits.TrailingZeros64(s.candidates())]
	case !s.decimal.rejected:
		return s.decimal.scalarType()
	case s.kinds >= 1<<kindBool && s.kinds&(1<<kindCell|1<<kindNumeric) == 0:
		return jsonType // distinguishes 1 from "1"
	}
	return textType
}

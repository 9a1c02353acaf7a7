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

// Objects with different members are a map, and are written as JSON, beyond DuckDB's limits for a
// STRUCT.
const (
	maxOptionalMembers = 200
	maxSparsity        = 10 // members of the STRUCT for each member of the average object
)

// shape is the evidence for the Parquet type of a column, or of the values at a path inside it.
type shape struct {
	name     string
	kinds    uint16 // a bit for each kind of value
	excluded uint64 // a bit for each of scalarTypes
	decimal  decimal
	spelling spelling
	isText   bool // a value is text, or inside it, so its spelling must be kept
	longest  int  // bytes

	finite        bool // a value is neither NaN nor an infinity, which alone could be words
	hasNaN        bool
	numbers       bool // a value has the syntax of a number
	plainCells    bool // a field of a hash is neither an array nor an object
	indexedAsText bool

	// children has one shape for the elements of arrays, or one for each member of objects. It is
	// nil unless all values are arrays, or all are objects.
	children         []*shape
	isList           bool
	positions        map[string]int // in children, by name
	objects, members int            // observed in all
	lastObject       int            // of the parent that has this member; detects a repeated name
}

// inference collects shapes.
type inference struct {
	verbatim bool
	inHash   bool // the current value is a field of a hash, or inside one
	nested   int  // the number of shapes below columns
}

func (in *inference) observe(s *shape, v value, depth int) {
	if v.kind == kindNull {
		return
	}
	first, inHash := s.kinds == 0, v.inHash()
	if depth == 0 {
		in.inHash = inHash
	}
	s.kinds, s.longest = s.kinds|1<<v.kind, max(s.longest, len(v.text))
	if in.verbatim && v.kind < kindBool {
		v.kind = kindVerbatim
	}
	for rest := s.candidates(); rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros64(rest)
		switch _, ok := scalarTypes[i].convert(v); {
		case !ok:
			s.excluded |= 1 << i
		case scalarTypes[i].class == classFloat:
			s.spelling.observeFloat(v.text)
		case scalarTypes[i].class == classTime:
			s.spelling.observeTime(v)
		}
	}
	s.isText = s.isText || in.inHash || v.kind == kindString
	s.decimal.observe(v, in.inHash)
	s.finite = s.finite || !isNonFinite(v)
	s.hasNaN = s.hasNaN || strings.EqualFold(v.text, "NaN")
	if !s.numbers {
		_, s.numbers = splitNumber(v)
	}
	isContainer := !s.plainCells && (v.kind >= kindBool || len(v.text) <= maxNestedSize) && v.isContainer()
	s.plainCells = s.plainCells || inHash && !isContainer
	nests := (first || s.children != nil) && depth < maxNestedDepth && len(v.text) <= maxNestedSize && isContainer
	// JSON has several ways to write these characters, of which a nested type keeps none.
	nests = nests && !(inHash && (strings.Contains(v.text, `\u`) || strings.Contains(v.text, `\/`)))
	if nests && first {
		s.isList, s.children = v.text[0] == '[', []*shape{}
	}
	if !nests || !in.observeChildren(s, v, depth+1) {
		in.nested -= s.descendants()
		s.children, s.positions = nil, nil
	}
}

// child returns the shape of a member, or of the elements. It returns nil at a limit, or if readers
// would reject or rename the member.
func (in *inference) child(s *shape, name string) *shape {
	if i, ok := s.positions[name]; ok {
		return s.children[i]
	}
	if s.isList != (name == "") || len(name) > maxMemberName || in.nested == maxNestedShapes ||
		slices.ContainsFunc(s.children, func(c *shape) bool { return strings.EqualFold(c.name, name) }) {
		return nil
	}
	if in.nested++; s.positions == nil {
		s.positions = map[string]int{}
	}
	c := &shape{name: strings.Clone(name)}
	s.positions[c.name], s.children = len(s.children), append(s.children, c)
	return c
}

// observeChildren reports whether a container fits the structure of the earlier ones. In a hash,
// objects with different members come from a MAP, because cairn load stores a STRUCT completely.
func (in *inference) observeChildren(s *shape, v value, depth int) bool {
	if s.isList != (v.text[0] == '[') || s.isList && in.child(s, "") == nil {
		return false
	}
	s.objects++
	position := 0
	for name, item := range v.children {
		child := in.child(s, name)
		if child == nil || !s.isList && (child.lastObject == s.objects || in.inHash && s.positions[name] != position) {
			return false
		}
		position++
		s.members, child.lastObject = s.members+1, s.objects
		in.observe(child, item, depth)
	}
	return s.isList || s.members == s.objects*len(s.children) || !in.inHash && len(s.children) <= maxOptionalMembers
}

// isNested reports whether the values are written as a LIST or a STRUCT.
func (s *shape) isNested() bool {
	if s.isList {
		return len(s.children) > 0 && s.longest*s.leaves() <= maxListCost
	}
	return len(s.children) > 0 && s.members*maxSparsity >= s.objects*len(s.children)
}

func (s *shape) descendants() (n int) {
	for _, child := range s.children {
		n += 1 + child.descendants()
	}
	return n
}

func (s *shape) leaves() (n int) {
	for _, child := range s.children {
		n += child.leaves()
	}
	return max(n, 1)
}

func (s *shape) candidates() uint64 { return (1<<len(scalarTypes) - 1) &^ s.excluded }

// isTyped reports whether the values have a type other than text.
func (s *shape) isTyped() bool { return s.scalarType().node != textType.node }

// isCode reports whether an index declares numbers as text. cairn load also does so for integers
// that are too long for a NUMERIC field.
func (s *shape) isCode() bool {
	const doubleDigits = 15
	return s.indexedAsText && s.numbers && s.longest <= doubleDigits
}

// scalarType returns the type of a shape that is not nested.
func (s *shape) scalarType() scalarType {
	if !s.finite || s.isCode() {
		return textType
	}
	if s.candidates() != 0 {
		if t, spelled := s.spelling.complete(scalarTypes[bits.TrailingZeros64(s.candidates())]); spelled || !s.isText {
			return t
		}
	}
	switch {
	case !s.decimal.rejected:
		return s.decimal.scalarType()
	case !s.plainCells && (s.kinds >= 1<<kindBool || s.kinds == 1<<kindCell):
		return jsonType // distinguishes 1 from "1"
	}
	return textType
}

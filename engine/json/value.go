package json

import (
	"bytes"
	"encoding/binary"
	"iter"
	"math"
)

// MaxDepth is the maximum number of nested arrays and objects.
const MaxDepth = 128

// Kind is the type of a value.
type Kind uint8

// The kinds of values. Invalid is the kind of the zero Value, which stands for a missing value.
// Uint is used only above the range of Int.
const (
	Invalid Kind = iota
	Null
	Bool
	Int
	Uint
	Float
	String
	Array
	Object
)

// IsNumber reports whether k is Int, Uint or Float.
func (k Kind) IsNumber() bool { return k >= Int && k <= Float }

// Value is an immutable view of a JSON value, which is either in memory or in the pages of a
// [Pager]. If a page cannot be read, look-ups return Invalid values and iterations end early; the
// Pager's owner reports the error.
type Value struct {
	body  []byte // the bytes of a string, the items of a container, or the number of a root page
	pager Pager
	n     uint64 // the bits of a number, or the length
	kind  Kind
	tag   byte // the short form for a container, and tagString for any string in memory
}

// Pager reads the strings, arrays and objects that are divided into leaves. A leaf is a value of
// the same kind that is in memory, although its children may be in pages.
type Pager interface {
	// Leaf returns the leaf of v that has the byte, element or member i, and the index of the
	// leaf's first one. The leaf is Invalid after an error.
	Leaf(v Value, i int) (leaf Value, first int)
	// Member returns the member of the object v with the name, or an Invalid value.
	Member(v Value, name []byte) Value
}

// Step selects the member Name of an object, or the element Index of an array. The kind of the
// container determines which field applies.
type Step struct {
	Name  []byte
	Index int
}

// Location is the path from a root to one of its descendants. It is empty for the root.
type Location []Step

// NullValue returns null.
func NullValue() Value { return Value{kind: Null} }

// BoolValue returns true or false.
func BoolValue(b bool) Value {
	if b {
		return Value{kind: Bool, tag: tagTrue}
	}
	return Value{kind: Bool, tag: tagFalse}
}

// IntValue returns an integer.
func IntValue(n int64) Value { return Value{kind: Int, tag: tagInt, n: uint64(n)} }

// UintValue returns an integer, which is an Int if it fits.
func UintValue(n uint64) Value {
	if n <= math.MaxInt64 {
		return IntValue(int64(n))
	}
	return Value{kind: Uint, tag: tagUint, n: n}
}

// FloatValue returns a float. f must be finite.
func FloatValue(f float64) Value { return Value{kind: Float, tag: tagFloat, n: math.Float64bits(f)} }

// StringValue returns a string that refers to s, which must be UTF-8.
func StringValue(s []byte) Value {
	return Value{kind: String, tag: tagString, n: uint64(len(s)), body: s}
}

// ArrayValue returns an array that refers to the encodings of count values.
func ArrayValue(items []byte, count int) Value {
	return Value{kind: Array, tag: tagArray, n: uint64(count), body: items}
}

// ObjectValue returns an object that refers to count members with distinct names. Each is written
// with AppendName and Value.Encode.
func ObjectValue(items []byte, count int) Value {
	return Value{kind: Object, tag: tagObject, n: uint64(count), body: items}
}

// PagedValue returns a reference to a string, array or object in pages.
func PagedValue(kind Kind, length int, root uint64, pager Pager) Value {
	tag := tagPagedString + byte(kind-String)
	return Value{kind: kind, tag: tag, n: uint64(length), body: binary.AppendUvarint(nil, root), pager: pager}
}

// Kind returns the type of v.
func (v Value) Kind() Kind { return v.kind }

// Exists reports whether v is not Invalid.
func (v Value) Exists() bool { return v.kind != Invalid }

// Bool reports whether v is true.
func (v Value) Bool() bool { return v.tag == tagTrue }

// Int returns the value of an Int.
func (v Value) Int() int64 { return int64(v.n) }

// Uint returns the value of a Uint.
func (v Value) Uint() uint64 { return v.n }

// Float returns the float64 that is nearest to a number of any kind.
func (v Value) Float() float64 {
	switch v.kind {
	case Int:
		return float64(int64(v.n))
	case Uint:
		return float64(v.n)
	}
	return math.Float64frombits(v.n)
}

// Len returns the number of bytes of a string, of elements of an array or of members of an object,
// and otherwise 0. It reads no pages.
func (v Value) Len() int {
	if v.kind < String {
		return 0
	}
	return int(v.n)
}

// Paged reports whether v is a reference to pages.
func (v Value) Paged() bool { return v.tag >= tagPagedString }

// Page returns the root page of a value that is Paged.
func (v Value) Page() uint64 {
	page, _ := binary.Uvarint(v.body)
	return page
}

// Leaves iterates over the parts of a string, array or object, each with the index of its first
// item. It starts with the part that has the item from. A value in memory has one part, the value
// itself. The parts of a string may divide a character.
func (v Value) Leaves(from int) iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		for i := from; i < v.Len(); {
			leaf, first := v.leaf(i)
			if i >= first+leaf.Len() || !yield(first, leaf) {
				return
			}
			i = first + leaf.Len()
		}
	}
}

func (v *Value) leaf(i int) (leaf Value, first int) {
	if v.Paged() {
		return v.pager.Leaf(*v, i)
	}
	return *v, 0
}

// Bytes returns the content of a string, which must not be modified. It copies a string that is in
// pages; use Leaves to avoid that.
func (v Value) Bytes() []byte {
	if !v.Paged() {
		return v.body
	}
	var all []byte
	for _, leaf := range v.Leaves(0) {
		all = append(all, leaf.body...)
	}
	return all
}

// Member returns the member with the name. It is Invalid if v is not an object or has none.
func (v Value) Member(name []byte) Value {
	switch {
	case v.kind != Object:
		return Value{}
	case v.Paged():
		return v.pager.Member(v, name)
	}
	for c := v.Cursor(0); c.Next(); {
		if bytes.Equal(c.Name, name) {
			return c.Value
		}
	}
	return Value{}
}

// Index returns the element i. It is Invalid if v is not an array or i is not in [0, Len).
func (v Value) Index(i int) Value {
	if v.kind != Array || i < 0 {
		return Value{}
	}
	if c := v.Cursor(i); c.Next() {
		return c.Value
	}
	return Value{}
}

// Child returns the child that s selects, or an Invalid value.
func (v Value) Child(s Step) Value {
	if v.kind == Object {
		return v.Member(s.Name)
	}
	return v.Index(s.Index)
}

// At returns the descendant at a location, or an Invalid value.
func (v Value) At(at Location) Value {
	for _, s := range at {
		v = v.Child(s)
	}
	return v
}

// Cursor iterates over the children of an array or object, in order:
//
//	for c := v.Cursor(0); c.Next(); { use(c.Step, c.Value) }
type Cursor struct {
	// Step has the index of the current child and, in an object, its name.
	Step
	// Value is the current child.
	Value Value

	parent Value
	rest   []byte // the items of the current leaf that follow the current child
	tag    byte   // of the current leaf
}

// Cursor returns a cursor that is positioned before the child from, which must not be negative. A
// value that is not an array or object has no children.
func (v Value) Cursor(from int) Cursor {
	return Cursor{parent: v, Index: from - 1, Value: Value{pager: v.pager}}
}

// Next advances to the next child, and reports whether there is one.
func (c *Cursor) Next() bool {
	c.Index++
	if len(c.rest) == 0 && !c.seek() {
		return false
	}
	c.read()
	return c.Value.kind != Invalid
}

func (c *Cursor) read() {
	switch c.tag {
	case tagObject:
		c.Name, c.rest = cutName(c.rest)
		fallthrough
	case tagArray:
		c.rest = c.Value.decode(c.rest)
	default:
		c.Value.kind, c.Value.tag, c.Value.body = Float, tagFloat, nil
		c.Value.n = math.Float64bits(unpackFloat(c.tag, c.rest))
		c.rest = c.rest[floatWidth(c.tag):]
	}
}

// seek moves to the child at Index, in whichever leaf has it.
func (c *Cursor) seek() bool {
	if c.parent.kind < Array || c.Index >= int(c.parent.n) {
		return false
	}
	leaf, first := c.parent.leaf(c.Index)
	skip := c.Index - first
	if skip >= leaf.Len() {
		return false
	}
	c.rest, c.tag = leaf.body, leaf.tag
	if leaf.Packed() {
		c.rest = c.rest[skip*floatWidth(c.tag):]
		return true
	}
	for ; skip > 0 && len(c.rest) > 0; skip-- {
		c.read()
	}
	return true
}

// Depth returns the nesting of v: 0 for a scalar, and 1 for an array or object of scalars.
func (v Value) Depth() int {
	if v.kind < Array {
		return 0
	}
	below := 0
	for c := v.Cursor(0); !v.Packed() && c.Next(); {
		if c.Value.kind >= Array {
			below = max(below, c.Value.Depth())
		}
	}
	return 1 + below
}

package json

import (
	"math"
	"slices"
)

// Slice returns the bytes, elements or members [from, to) of a string, array or object in memory.
// The result shares memory with v.
func (v Value) Slice(from, to int) Value {
	start, end := v.span(from, to)
	v.body, v.n = v.body[start:end:end], uint64(to-from)
	return v
}

// Splice returns a copy of a string, array or object in memory, in which the content of insert
// replaces the items [from, to). insert is Invalid, or in memory and of the same kind. The names
// of an object must remain distinct. A packed array stays packed if that changes no element.
func (v Value) Splice(from, to int, insert Value) Value {
	if insert.Len() > 0 && v.tag != insert.tag {
		if to-from == v.Len() {
			return insert
		}
		if packed, ok := insert.packedAs(v); ok {
			insert = packed
		} else {
			v, insert = v.unpacked(), insert.unpacked()
		}
	}
	start, end := v.span(from, to)
	v.body = slices.Concat(v.body[:start], insert.body, v.body[end:])
	v.n = uint64(v.Len() - (to - from) + insert.Len())
	return v
}

// span returns the offsets in the body at which the items from and to start.
func (v *Value) span(from, to int) (start, end int) {
	switch {
	case v.kind == String:
		return from, to
	case v.Packed():
		return from * floatWidth(v.tag), to * floatWidth(v.tag)
	case from == v.Len():
		return len(v.body), len(v.body)
	}
	c := Cursor{rest: v.body, tag: v.tag}
	for range from {
		c.read()
	}
	start = len(v.body) - len(c.rest)
	for range to - from {
		c.read()
	}
	return start, len(v.body) - len(c.rest)
}

// packedAs converts the array v to the form of like, if like is packed and holds all elements of v
// exactly.
func (v Value) packedAs(like Value) (_ Value, ok bool) {
	if !like.Packed() {
		return v, false
	}
	like.body, like.n = nil, v.n
	for c := v.Cursor(0); c.Next(); {
		if c.Value.kind != Float {
			return v, false
		}
		start := len(like.body)
		like.body, ok = packFloat(like.body, like.tag, c.Value.Float())
		if !ok || math.Float64bits(unpackFloat(like.tag, like.body[start:])) != c.Value.n {
			return v, false
		}
	}
	return like, true
}

// unpacked returns the array v with a tag for each element.
func (v Value) unpacked() Value {
	if !v.Packed() {
		return v
	}
	var items []byte
	for c := v.Cursor(0); c.Next(); {
		items = c.Value.Encode(items)
	}
	v.tag, v.body = tagArray, items
	return v
}

package json

import (
	"errors"
	"hash/maphash"
	"math"
	"unicode/utf8"
)

var (
	// ErrEncoding means that bytes are not the encoding of a value.
	ErrEncoding = errors.New("json: malformed encoding")
	// ErrDepth means that a value is, or would be, nested deeper than MaxDepth.
	ErrDepth = errors.New("json: recursion limit exceeded")
)

// Validate checks that p is exactly the encoding of one value. It calls paged for each reference to
// pages, with the number of containers around it. If paged is nil, references are invalid.
func Validate(p []byte, paged func(v Value, depth int) error) error {
	v, rest := Decode(p, nil)
	if len(rest) > 0 {
		return ErrEncoding
	}
	return validate(v, 0, paged)
}

func validate(v Value, depth int, paged func(Value, int) error) error {
	ok := true
	switch {
	case v.kind >= Array && depth == MaxDepth:
		return ErrDepth
	case v.Paged() && paged != nil:
		return paged(v, depth)
	case v.Paged(), v.kind == Invalid:
		ok = false
	case v.kind == Uint:
		ok = v.n > math.MaxInt64
	case v.kind == Float:
		ok = !math.IsNaN(v.Float()) && !math.IsInf(v.Float(), 0)
	case v.kind == String:
		ok = utf8.Valid(v.body)
	case v.kind >= Array:
		return validateChildren(v, depth+1, paged)
	}
	if !ok {
		return ErrEncoding
	}
	return nil
}

func validateChildren(v Value, depth int, paged func(Value, int) error) error {
	var names nameFilter
	c := v.Cursor(0)
	c.rest, c.tag = v.body, v.tag
	for range v.n {
		if len(c.rest) == 0 {
			return ErrEncoding
		}
		if c.read(); !utf8.Valid(c.Name) {
			return ErrEncoding
		}
		if err := validate(c.Value, depth, paged); err != nil {
			return err
		}
		if v.kind == Object {
			names.add(uint32(maphash.Bytes(nameSeed, c.Name)))
		}
	}
	if len(c.rest) > 0 {
		return ErrEncoding
	}
	if names.suspect {
		if _, n := withoutDuplicates(v.body, v.Len()); n != v.Len() {
			return ErrEncoding
		}
	}
	return nil
}

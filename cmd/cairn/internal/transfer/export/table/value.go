package table

import (
	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
)

// kind is the type that the database has for a value.
type kind uint8

const (
	kindNull     kind = iota // also a missing field
	kindCell                 // a field of a hash, which can represent any type
	kindString               // a JSON string, which can represent a date or a time
	kindVerbatim             // text that is never converted
	kindNumeric              // a field of a hash that an index reads as a number
	kindBool
	kindNumber
	kindFloat32 // an element of a vector
	kindArray
	kindVector // an array of kindFloat32
	kindObject
)

// value is a field, or a value inside one. Its text is JSON from kindBool on.
type value struct {
	kind kind
	text string
}

func valueOf(v gjson.Result) value {
	switch {
	case v.Type == gjson.Null:
		return value{}
	case v.Type == gjson.String:
		return value{kindString, v.Str}
	case v.Type == gjson.Number:
		return value{kindNumber, v.Raw}
	case v.IsBool():
		return value{kindBool, v.Raw}
	case v.IsArray():
		return value{kindArray, v.Raw}
	}
	return value{kindObject, v.Raw}
}

// children iterates over the members or elements of a value whose text is an object or an array.
func (v value) children(yield func(name string, child value) bool) {
	gjson.Parse(v.text).ForEach(func(name, item gjson.Result) bool {
		child := valueOf(item)
		if v.kind == kindVector {
			child.kind = kindFloat32
		}
		return yield(name.Str, child)
	})
}

// isContainer reports whether v is an array or an object. A field of a hash must have the compact
// form that cairn load stores, so that nothing but its structure is information.
func (v value) isContainer() bool {
	if v.kind != kindCell {
		return v.kind >= kindArray
	}
	_, ok := dataset.ParseContainer(v.text)
	return ok
}

func (v value) inHash() bool { return v.kind == kindCell || v.kind == kindNumeric }

// json returns v as JSON. A field of a hash must be a container.
func (v value) json() []byte {
	if v.kind == kindString {
		return json.AppendQuoted(nil, []byte(v.text))
	}
	return []byte(v.text)
}

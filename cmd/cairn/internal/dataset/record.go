package dataset

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
)

// Kind is the type of a value.
type Kind uint8

// The kinds of values.
const (
	Null Kind = iota
	Cell      // text from a file that has no types
	String
	Binary
	Bool
	Number
	Array
	Object
)

// Field is a named value.
type Field struct {
	Name string
	Kind Kind
	// Text is empty for Null, the content of a Cell, String or Binary, and otherwise valid JSON. It
	// is valid UTF-8 unless the kind is Binary.
	Text string
}

// Record is a row of a table, or a document.
type Record struct {
	Fields []Field
	Position
	Table bool // the file has columns
	// Regional is set if the file's separator suggests a region that writes a decimal comma.
	Regional bool
	// NotData, if not empty, describes in the plural a row that is not one of the table's records.
	NotData string
}

// Position locates a record in its file.
type Position struct {
	Unit   string // "line", or "row" in a file that has no lines
	Number int
}

func (p Position) String() string { return p.Unit + " " + strconv.Itoa(p.Number) }

// IsEmpty reports whether f is null or has only white space.
func (f Field) IsEmpty() bool { return f.Text == "" || f.Kind != Binary && textfile.IsBlank(f.Text) }

// Children iterates over the members of an object, or the elements of an array.
func (f Field) Children(yield func(Field) bool) {
	if f.Kind != Object && f.Kind != Array {
		return
	}
	gjson.Parse(f.Text).ForEach(func(name, value gjson.Result) bool { return yield(fieldOf(name.Str, value)) })
}

func fieldOf(name string, v gjson.Result) Field {
	switch {
	case v.Type == gjson.Null:
		return Field{Name: name}
	case v.Type == gjson.String:
		return Field{name, String, v.Str}
	case v.Type == gjson.Number:
		return Field{name, Number, v.Raw}
	case v.IsBool():
		return Field{name, Bool, v.Raw}
	case v.IsArray():
		return Field{name, Array, v.Raw}
	}
	return Field{name, Object, v.Raw}
}

// Lookup returns the field with a name, or with a path such as customer.id or items.0.sku. Case
// matters only if it distinguishes two names.
func (r *Record) Lookup(path string) (Field, bool) {
	for i := len(r.Fields) - 1; i >= 0; i-- { // as on a node, the last of repeated names counts
		if r.Fields[i].Name == path {
			return r.Fields[i], true
		}
	}
	if f, ok := lookup(slices.Values(r.Fields), false, path, func(a, b string) bool { return a == b }); ok {
		return f, true
	}
	return lookup(slices.Values(r.Fields), false, path, strings.EqualFold)
}

func lookup(fields iter.Seq[Field], isArray bool, path string, equal func(a, b string) bool) (result Field, found bool) {
	index := 0
	for f := range fields {
		if isArray {
			f.Name = strconv.Itoa(index)
			index++
		}
		switch n := len(f.Name); {
		case equal(f.Name, path):
			result, found = f, true
		case n < len(path) && path[n] == '.' && equal(f.Name, path[:n]):
			if child, ok := lookup(f.Children, f.Kind == Array, path[n+1:], equal); ok {
				result, found = child, true
			}
		}
	}
	return result, found
}

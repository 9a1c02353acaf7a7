package dataset

import (
	"encoding/base64"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/json"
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
	// Time is set for a String that the file declares as a date, a time of day or a timestamp. Its
	// text is ISO 8601, "infinity" or "-infinity".
	Time bool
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

	malformed   error      // the cause for Options.Reject
	raw         string     // see Original
	csv         *csvReader // nil for other formats
	partitions  int        // the number of partition columns, which are the last Fields
	nestedTimes []string   // the paths of the members for which Lookup sets Time
}

// PrefersDecimalPoint reports whether the format of the record's file is evidence against a decimal
// comma: it is JSON, or commas separate its cells.
func (r *Record) PrefersDecimalPoint() bool {
	return !r.Table || r.csv != nil && r.csv.rows.Separator == ','
}

func appendObject(dst []byte, fields []Field) []byte {
	dst = append(dst, '{')
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = f.AppendJSON(append(json.AppendQuoted(dst, []byte(f.Name)), ':'))
	}
	return append(dst, '}')
}

// AppendJSON appends the value as JSON. Binary becomes base64.
func (f Field) AppendJSON(dst []byte) []byte {
	switch f.Kind {
	case Null:
		return append(dst, "null"...)
	case Cell, String:
		return json.AppendQuoted(dst, []byte(f.Text))
	case Binary:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), []byte(f.Text)), '"')
	}
	return append(dst, f.Text...)
}

// KeyText returns the value as part of a key. A key must not depend on spaces around a cell, which
// are invisible in a spreadsheet, or on the precision with which a file stores its times.
func (f Field) KeyText() string {
	switch {
	case f.Kind == Cell:
		return strings.TrimSpace(f.Text)
	case f.Time && strings.HasSuffix(f.Text, "0Z") && strings.Contains(f.Text, "."):
		return strings.TrimSuffix(strings.TrimRight(f.Text, "0Z"), ".") + "Z"
	}
	return f.Text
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
		return Field{Name: name, Kind: String, Text: v.Str}
	case v.Type == gjson.Number:
		return Field{Name: name, Kind: Number, Text: v.Raw}
	case v.IsBool():
		return Field{Name: name, Kind: Bool, Text: v.Raw}
	case v.IsArray():
		return Field{Name: name, Kind: Array, Text: v.Raw}
	}
	return Field{Name: name, Kind: Object, Text: v.Raw}
}

// Lookup returns the field with a name, or with a path such as customer.id or items.0.sku. Case
// matters only if it distinguishes two names.
func (r *Record) Lookup(path string) (Field, bool) {
	for i := len(r.Fields) - 1; i >= 0; i-- { // as on a node, the last of repeated names counts
		if r.Fields[i].Name == path {
			return r.Fields[i], true
		}
	}
	f, ok := lookup(slices.Values(r.Fields), false, path, func(a, b string) bool { return a == b })
	if !ok {
		f, ok = lookup(slices.Values(r.Fields), false, path, strings.EqualFold)
	}
	f.Time = f.Time || f.Kind == String && containsFold(r.nestedTimes, path)
	return f, ok
}

func containsFold(names []string, name string) bool {
	return slices.ContainsFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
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

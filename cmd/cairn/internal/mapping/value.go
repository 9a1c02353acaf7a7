package mapping

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
	"github.com/cairndb/cairn/engine/json"
)

// maxDimension is the largest vector that a search index accepts.
const maxDimension = 32768

var booleans = map[string]string{
	"true": "true", "yes": "true", "t": "true", "y": "true", "1": "true",
	"false": "false", "no": "false", "f": "false", "n": "false", "0": "false",
}

// apply converts a value to the column's type.
func (c *column) apply(f dataset.Field) (_ dataset.Field, err error) {
	result := dataset.Field{Name: f.Name}
	isText := f.Kind == dataset.Cell || f.Kind == dataset.String || f.Kind == dataset.Binary
	switch {
	case f.Kind == dataset.Null, c.typ == typeSkip:
	case c.typ == typeText || c.typ == typeTag:
		if result.Kind, result.Text = dataset.String, f.Text; f.Kind == dataset.Array && !c.isElement() {
			return f, nil // the type applies to the elements
		}
		if !utf8.ValidString(f.Text) {
			err = c.mismatch(f, "UTF-8 text")
		}
	case f.IsEmpty():
	case c.typ == typeNumber && f.Kind != dataset.Number:
		if text, ok := parseNumber(f.Text, cmp.Or(c.mark, '.')); ok {
			result.Kind, result.Text = dataset.Number, text
		} else if !isMissing(f.Text) {
			err = c.mismatch(f, "a number")
		}
	case c.typ == typeBoolean:
		result.Kind = dataset.Bool
		if result.Text = booleans[strings.ToLower(strings.TrimSpace(f.Text))]; result.Text == "" {
			err = c.mismatch(f, "true or false")
		}
	case c.typ == typeVector && dimensionOf(f) < 0:
		err = c.mismatch(f, fmt.Sprintf("an array of 1 to %d numbers that fit FLOAT32", maxDimension))
	case isText:
		if result, err = f.ParseJSON(); err != nil {
			err = c.mismatch(f, "JSON ("+err.Error()+")")
		}
	default:
		return f, nil
	}
	return result, err
}

// ValueError reports a value that does not fit its type or the key's template. Examine and Map
// return it for the same records, and can both continue with the next one.
type ValueError string

func (e ValueError) Error() string { return string(e) }

func (c *column) mismatch(f dataset.Field, expected string) error {
	return ValueError(fmt.Sprintf("%s in the column %s is not %s", textfile.Quote(f.Text), textfile.Quote(c.label), expected))
}

// parseVector returns the array in the text of f, or a value that does not exist.
func parseVector(f dataset.Field) json.Value {
	if !strings.HasPrefix(strings.TrimSpace(f.Text), "[") {
		return json.Value{}
	}
	v, _ := json.Parse([]byte(f.Text))
	return v
}

// dimensionOf returns the length of a vector, or -1 if f is not one.
func dimensionOf(f dataset.Field) int {
	v := parseVector(f)
	if !v.Exists() || v.Len() == 0 || v.Len() > maxDimension {
		return -1
	}
	for c := v.Cursor(0); c.Next(); {
		if !c.Value.Kind().IsNumber() || math.Abs(c.Value.Float()) > math.MaxFloat32 {
			return -1
		}
	}
	return v.Len()
}

// appendVector appends a valid vector in the form that an index of hashes reads.
func appendVector(dst []byte, f dataset.Field) []byte {
	for c := parseVector(f).Cursor(0); c.Next(); {
		dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(c.Value.Float())))
	}
	return dst
}

// hash returns the HSET for a record. Arrays and objects become JSON text, and nulls are omitted.
func (m *Mapper) hash(key string, r *dataset.Record) (write []string, err error) {
	write = append(make([]string, 0, 2+2*len(r.Fields)), "HSET", key)
	for _, f := range r.Fields {
		if c := m.profile.root.rewrittenChild(f.Name, false); c != nil {
			if f, err = c.rewrite(f); err != nil {
				return nil, err
			}
			switch {
			case f.Kind != dataset.Array:
			case c.typ == typeVector:
				m.buf = appendVector(m.buf[:0], f)
				f.Kind, f.Text = dataset.Binary, string(m.buf)
			case c.typ == typeTag:
				f.Text = joinTags(f)
			}
		}
		if field := m.indexed[f.Name]; field != nil {
			f = m.conform(field, f, r.Position)
		}
		if f.Kind != dataset.Null {
			write = append(write, f.Name, f.Text)
		}
	}
	return write, nil
}

// joinTags returns the elements of an array in the form that an index of hashes reads.
func joinTags(array dataset.Field) string {
	var tags []string
	for element := range array.Children {
		tags = append(tags, element.Text)
	}
	return strings.Join(tags, ",")
}

// rewrittenChild returns the column of a member or an element, or nil if it is stored unchanged.
func (c *column) rewrittenChild(name string, isElement bool) *column {
	child := c.elements
	if c.rewritten && !isElement {
		child = c.members[name]
	}
	if child == nil || !child.rewritten {
		return nil
	}
	return child
}

// rewrite converts a value, and the values inside it.
func (c *column) rewrite(f dataset.Field) (_ dataset.Field, err error) {
	if c.converted {
		f, err = c.apply(f)
	}
	if err != nil || f.Kind != dataset.Array && f.Kind != dataset.Object || c.typ == typeVector {
		return f, err
	}
	f.Text, err = c.rewriteChildren(f)
	return f, err
}

func (c *column) rewriteChildren(f dataset.Field) (_ string, err error) {
	text := append(make([]byte, 0, len(f.Text)), f.Text[0])
	for child := range f.Children {
		if text, err = c.appendChild(text, child, f.Kind == dataset.Array); err != nil {
			return "", err
		}
	}
	return string(append(text, f.Text[len(f.Text)-1])), nil
}

// appendDocument writes the JSON text of a record to the empty buffer dst.
func appendDocument(dst []byte, root *column, fields []dataset.Field) (_ []byte, err error) {
	dst = append(dst, '{')
	for i := 0; i < len(fields) && err == nil; i++ {
		dst, err = root.appendChild(dst, fields[i], false)
	}
	return append(dst, '}'), err
}

// appendChild appends a member or an element to the open object or array that dst starts with.
func (c *column) appendChild(dst []byte, f dataset.Field, isElement bool) (_ []byte, err error) {
	if child := c.rewrittenChild(f.Name, isElement); child != nil {
		if f, err = child.rewrite(f); err != nil || child.typ == typeSkip {
			return dst, err
		}
	}
	if len(dst) > 1 {
		dst = append(dst, ',')
	}
	if !isElement {
		dst = append(json.AppendQuoted(dst, []byte(f.Name)), ':')
	}
	return f.AppendJSON(dst), nil
}

package mapping

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

var booleans = map[string]string{
	"true": "true", "yes": "true", "t": "true", "y": "true", "1": "true",
	"false": "false", "no": "false", "f": "false", "n": "false", "0": "false",
}

// apply converts a value to the column's type.
func (c *column) apply(f dataset.Field) (_ dataset.Field, err error) {
	result, ok := dataset.Field{Name: f.Name}, false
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
	case f.IsEmpty(), c.explicit && c.isPlaceholder(f):
	case c.typ == typeDate:
		result.Kind = dataset.Number
		if result.Text, ok = parseDate(f.Text, c.order, true); !ok {
			err = c.mismatch(f, "a date such as 2030-01-31 or 2030-01-31T09:30:00+01:00")
		}
	case c.typ == typeGeo:
		result.Kind = dataset.String
		if result.Text, ok = parsePoint(f, c.latFirst); !ok {
			err = c.mismatch(f, "a location with a latitude within ±85.05 (geo reads the longitude first, and geo-latlon the latitude)")
		}
	case c.typ == typeNumber && f.Kind != dataset.Number:
		result.Kind = dataset.Number
		if result.Text, ok = parseNumber(f.Text, cmp.Or(c.mark, '.')); !ok {
			err = c.mismatch(f, "a number")
		}
	case c.typ == typeBoolean:
		result.Kind = dataset.Bool
		if result.Text = booleans[strings.ToLower(strings.TrimSpace(f.Text))]; result.Text == "" {
			err = c.mismatch(f, "true or false")
		}
	case c.typ == typeVector:
		return c.applyVector(f)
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

func (c *column) applyVector(f dataset.Field) (dataset.Field, error) {
	switch _, n := parseVector(f); {
	case n < 0:
		return f, c.mismatch(f, fmt.Sprintf("an array of 1 to %d numbers that fit FLOAT32", vector.MaxDim))
	case n != cmp.Or(c.vectors.dimension, n):
		return f, c.mismatch(f, fmt.Sprintf("a vector of %d numbers, as in the earlier records", c.vectors.dimension))
	case f.Kind == dataset.Array:
		return f, nil
	}
	return f.ParseJSON()
}

// convertField converts a record's field i to its type, and adapts it to the indexes. It returns
// the field's column, or nil if Examine has not seen it.
func (m *Mapper) convertField(i int, f *dataset.Field) (c *column, err error) {
	if c = m.profile.columnAt(i, f.Name); c == nil {
		*f = m.conform(m.bound.members[f.Name], *f)
		return nil, nil
	}
	if c.rewritten {
		*f, err = c.rewrite(*f)
	}
	if c.bound != nil && err == nil {
		*f = m.conform(c.bound, *f)
	}
	return c, err
}

// hash returns the HSET for a record. Arrays and objects become JSON text, and nulls are omitted.
func (m *Mapper) hash(key string, fields []dataset.Field) (write []string, err error) {
	write = append(make([]string, 0, 2+2*len(fields)), "HSET", key)
	for i, f := range fields {
		c, err := m.convertField(i, &f)
		if err != nil {
			return nil, err
		}
		switch {
		case c == nil, !c.rewritten, f.Kind != dataset.Array:
		case c.typ == typeVector && !c.isIndexedAs(schema.Vector): // another type could misread the bytes
			v, _ := parseVector(f)
			f.Text, _ = encodeVector(v, vector.Float32)
		case c.typ == typeTag:
			f.Text, _ = joinTags(f, ',')
		}
		if f.Kind != dataset.Null {
			write = append(write, f.Name, f.Text)
		}
	}
	return write, nil
}

// joinTags returns the elements of an array in the form that an index of hashes reads, and whether
// that form keeps them apart.
func joinTags(array dataset.Field, separator byte) (text string, ok bool) {
	var tags []string
	ok = separator != 0
	for element := range array.Children {
		tags, ok = append(tags, element.Text), ok && strings.IndexByte(element.Text, separator) < 0
	}
	return strings.Join(tags, string([]byte{separator})), ok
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
	if err != nil || !containers.has(f.Kind) || c.typ == typeVector {
		return f, err
	}
	f.Text, err = c.rewriteChildren(f)
	return f, err
}

func (c *column) rewriteChildren(f dataset.Field) (_ string, err error) {
	text := append(make([]byte, 0, len(f.Text)), f.Text[0])
	for child := range f.Children {
		var stored bool
		if child, stored, err = c.rewriteChild(child, f.Kind == dataset.Array); err != nil {
			return "", err
		} else if stored {
			text = appendChild(text, child)
		}
	}
	return string(append(text, f.Text[len(f.Text)-1])), nil
}

// rewriteChild converts a member or an element, and reports whether it is stored.
func (c *column) rewriteChild(f dataset.Field, isElement bool) (_ dataset.Field, stored bool, err error) {
	child := c.rewrittenChild(f.Name, isElement)
	if child == nil {
		return f, true, nil
	}
	f, err = child.rewrite(f)
	return f, child.typ != typeSkip, err
}

// document returns the JSON text of a record.
func (m *Mapper) document(fields []dataset.Field) (string, error) {
	m.buf = append(m.buf[:0], '{')
	for i, f := range fields {
		c, err := m.convertField(i, &f)
		if err != nil {
			return "", err
		}
		if c == nil || c.typ != typeSkip {
			m.buf = appendChild(m.buf, f)
		}
	}
	m.buf = append(m.buf, '}')
	return string(m.buf), nil
}

package mapping

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

// One invalid value excludes its key from an index, so values are adapted to the fields that read
// them. Derived and existing indexes share these rules, so a repeated load stores the same
// keys. A value that cannot be adapted is stored unchanged.

// binding connects a field of an index to the values that it reads.
type binding struct {
	*schema.Field
	index  *searchIndex
	column *column   // nil if Examine has not seen it
	dates  dateOrder // set if the column has dates
	noted  change
}

func (b *binding) isTextual() bool { return b.Type == schema.Text || b.Type == schema.Tag }

// keepsText reports whether the user has declared the values as text, which no index may convert.
func (b *binding) keepsText() bool {
	c := b.column
	return c != nil && c.explicit && (c.typ == typeText || c.typ == typeTag)
}

// fitsAll reports whether the field reads all examined values as they are.
func (b *binding) fitsAll() bool {
	c := b.column
	return b.isTextual() && c.kinds&^texts == 0 || b.Type == schema.Numeric && c.kinds.is(dataset.Number) && c.empty == 0
}

// fitsAllAdapted reports whether the field reads all examined values after Mapper.adapt.
func (b *binding) fitsAllAdapted() bool {
	switch c := b.column; b.Type {
	case schema.Text, schema.Tag:
		return c.kinds&containers == 0
	case schema.Numeric:
		return c.kinds&^(texts|1<<dataset.Number) == 0 && c.inexact.text == "" && !b.keepsText()
	case schema.Vector:
		return b.Vector.Type == vector.Float32 && c.vectors.dimension == b.Vector.Dim && c.typ == typeVector && !c.kinds.has(dataset.Binary)
	}
	return false
}

// change is a set of ways in which values are adapted.
type change uint8

const (
	toNull change = 1 << iota
	toString
	toNumber
	toSeconds
	toPoint
	toTags
	toBlob
	toArray
)

// bindingTree holds bindings by their paths.
type bindingTree struct {
	indexes  []*searchIndex // those with a binding at or below this path
	bindings []*binding
	members  map[string]*bindingTree
	elements *bindingTree
}

func (t *bindingTree) isReadBy(x *searchIndex) bool { return t != nil && slices.Contains(t.indexes, x) }

func (t *bindingTree) add(steps []step, b *binding) {
	if !t.isReadBy(b.index) {
		t.indexes = append(t.indexes, b.index)
	}
	switch {
	case len(steps) == 0:
		t.bindings = append(t.bindings, b)
	case steps[0].elements:
		t.elements = cmp.Or(t.elements, new(bindingTree))
		t.elements.add(steps[1:], b)
	default:
		if t.members == nil {
			t.members = map[string]*bindingTree{}
		}
		name := steps[0].name
		t.members[name] = cmp.Or(t.members[name], new(bindingTree))
		t.members[name].add(steps[1:], b)
	}
}

// conform adapts a value, and the values inside it, to the bindings of t, which may be nil.
func (m *Mapper) conform(t *bindingTree, f dataset.Field) dataset.Field {
	if t == nil || !slices.ContainsFunc(t.indexes, func(x *searchIndex) bool { return x.covers }) {
		return f
	}
	var first *binding
	for _, b := range t.bindings {
		// A document's value has one type, so the first index decides if several disagree.
		if b.index.covers && (first == nil || m.as == AsHash || first.isTextual() && b.isTextual()) {
			first, f = b, m.adapt(b, f)
		}
	}
	if f.Kind == dataset.Cell && len(t.bindings) == 0 { // the index reads values inside the cell
		if parsed, err := f.ParseJSON(); err == nil && containers.has(parsed.Kind) {
			f = parsed
		}
	}
	switch {
	case f.Kind == dataset.Object && t.members != nil:
		return mapChildren(f, func(child dataset.Field) dataset.Field { return m.conform(t.members[child.Name], child) })
	case f.Kind == dataset.Array && t.elements != nil:
		return mapChildren(f, func(child dataset.Field) dataset.Field { return m.conform(t.elements, child) })
	}
	return f
}

// mapChildren replaces the members of an object, or the elements of an array.
func mapChildren(f dataset.Field, replace func(dataset.Field) dataset.Field) dataset.Field {
	text, changed := append(make([]byte, 0, len(f.Text)), f.Text[0]), false
	for child := range f.Children {
		result := replace(child)
		text, changed = appendChild(text, result), changed || result != child
	}
	if changed {
		f.Text = string(append(text, f.Text[len(f.Text)-1]))
	}
	return f
}

// appendChild appends a member or an element to the open object or array that dst starts with.
func appendChild(dst []byte, f dataset.Field) []byte {
	if len(dst) > 1 {
		dst = append(dst, ',')
	}
	if dst[0] == '{' {
		dst = append(json.AppendQuoted(dst, []byte(f.Name)), ':')
	}
	return f.AppendJSON(dst)
}

func (m *Mapper) adapt(b *binding, f dataset.Field) dataset.Field {
	if f.Kind == dataset.Array && m.as != AsHash && (b.isTextual() || b.Type == schema.Numeric) {
		return mapChildren(f, func(element dataset.Field) dataset.Field { return m.adapt(b, element) })
	}
	kind, text, how := b.convert(f, m.as == AsHash)
	if how == 0 {
		return f
	}
	if b.noted&how == 0 {
		b.noted |= how
		m.noteChange(b, how, f.Kind)
	}
	return dataset.Field{Name: f.Name, Kind: kind, Text: text}
}

// convert returns a value in the form that the field reads, or no change.
func (b *binding) convert(f dataset.Field, inHash bool) (dataset.Kind, string, change) {
	switch {
	case f.Kind == dataset.Null:
	case b.Type == schema.Tag && f.Kind == dataset.Array:
		if tags, ok := joinTags(f, b.Separator); ok {
			return dataset.String, tags, toTags
		}
	case b.isTextual():
		if !inHash && (f.Kind == dataset.Number || f.Kind == dataset.Bool && b.Type == schema.Text) {
			return dataset.String, f.Text, toString
		}
	case b.keepsText() && !f.IsEmpty():
	case f.IsEmpty(), f.Kind != dataset.Binary && (f.Text == "[]" || isNaN(f.Text)):
		return dataset.Null, "", toNull
	case b.Type == schema.Numeric && texts.has(f.Kind):
		return b.convertNumber(f.Text, inHash)
	case b.Type == schema.Geo && !coordinatePair.MatchString(f.Text), b.Type == schema.Geo && strings.HasPrefix(f.Text, "["):
		if point, ok := parsePoint(f, false); ok && !hasOtherMembers(f) {
			return dataset.String, point, toPoint
		}
	case b.Type == schema.Vector && (inHash || texts.has(f.Kind)):
		if v, n := parseVector(f); n != b.Vector.Dim {
			break
		} else if !inHash {
			return dataset.Array, f.Text, toArray
		} else if blob, ok := encodeVector(v, b.Vector.Type); ok {
			return dataset.Binary, blob, toBlob
		}
	}
	return 0, "", 0
}

func (b *binding) convertNumber(text string, inHash bool) (dataset.Kind, string, change) {
	if b.dates != 0 {
		if seconds, ok := parseDate(text, b.dates, false); ok {
			return dataset.Number, seconds, toSeconds
		}
	}
	if number := strings.TrimSpace(text); (!inHash || number != text) && (isExactNumber(number) || isInt64(number)) {
		return dataset.Number, number, toNumber
	}
	return 0, "", 0
}

func isInt64(text string) bool {
	n, err := strconv.ParseInt(text, 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == text
}

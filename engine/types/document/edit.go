package document

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/json"
)

// change returns the new version of a value. If it returns false, it must have had no effect.
type change func(v json.Value) (_ json.Value, ok bool)

// edit applies a change to the value at a location.
func (d *Document) edit(at json.Location, fn change) error {
	root, ok := d.editBelow(d.root, at, fn)
	if !ok || d.err != nil {
		return cmp.Or(d.err, ErrNotFound)
	}
	if d.Paged() || root.EncodedLen() > d.limits.page {
		root = d.fit(root, d.limits.root)
	}
	d.setRoot(root)
	d.markDirty()
	d.limitBuffers()
	return d.err
}

func (d *Document) editBelow(v json.Value, at json.Location, fn change) (_ json.Value, ok bool) {
	if len(at) == 0 {
		return fn(v)
	}
	old, i := d.locate(v, at[0])
	if !old.Exists() {
		return v, false
	}
	edited, ok := d.editBelow(old, at[1:], fn)
	if !ok || old.Paged() && edited.Paged() && old.Page() == edited.Page() && old.Len() == edited.Len() {
		return v, ok
	}
	return d.apply(v, splice{from: i, to: i + 1, insert: item(v, at[0], edited), update: true}), true
}

// locate returns the child of v that a step selects, and its position.
func (d *Document) locate(v json.Value, s json.Step) (json.Value, int) {
	if v.Kind() == json.Object {
		return d.member(v, s.Name)
	}
	return v.Index(s.Index), s.Index
}

// item returns a container of the same kind as parent whose only child is v.
func item(parent json.Value, s json.Step, v json.Value) json.Value {
	var items []byte
	if parent.Kind() == json.Object {
		items = json.AppendName(items, s.Name)
	}
	return container(parent.Kind(), v.Encode(items), 1)
}

// Set replaces the value at a location. If only the last step is missing and its parent is an
// object, Set adds the member. The empty location creates or replaces the document, which keeps its
// expiry.
func (d *Document) Set(at json.Location, v json.Value) error {
	if len(at) == 0 { // every value is within the depth limit
		return d.replaceRoot(v)
	}
	if len(at)+v.Depth() > json.MaxDepth {
		return json.ErrDepth
	}
	last := at[len(at)-1]
	return d.edit(at[:len(at)-1], func(parent json.Value) (json.Value, bool) {
		old, i := d.locate(parent, last)
		s := splice{from: i, to: i, insert: item(parent, last, v)}
		if old.Exists() {
			s.to, s.update = i+1, true
			d.release(old, 0)
		} else if parent.Kind() != json.Object {
			return parent, false
		}
		return d.apply(parent, s), true
	})
}

// Delete removes the value at a location from its parent. As in Redis, the last member of an object
// takes the position of a deleted one. The empty location deletes the key.
func (d *Document) Delete(at json.Location) error {
	if !d.Exists() {
		return ErrNotFound
	}
	if len(at) == 0 {
		return d.replaceRoot(json.Value{})
	}
	return d.edit(at[:len(at)-1], func(parent json.Value) (json.Value, bool) {
		old, i := d.locate(parent, at[len(at)-1])
		if !old.Exists() {
			return parent, false
		}
		if parent.Kind() == json.Object && i < parent.Len()-1 {
			return d.replaceWithLast(parent, i), true
		}
		return d.apply(parent, splice{from: i, to: i + 1}), true
	})
}

// replaceWithLast deletes the member i of an object, and moves the last member to its position.
func (d *Document) replaceWithLast(object json.Value, i int) json.Value {
	n := object.Len()
	last := memberAt(object, n-1)
	object = d.apply(object, splice{from: n - 1, to: n, moved: true})
	old := memberAt(object, i)
	if object.Paged() && d.readRoot(object).inner() { // the moved member inherits the ordinal
		ordinal := d.ordinalAt(object.Page(), old, 0)
		d.unindex(object.Page(), old, false)
		d.index(object.Page(), last, ordinal)
	}
	if d.err != nil {
		return object
	}
	d.release(old, 0)
	return d.apply(object, splice{from: i, to: i + 1, insert: last, update: true})
}

// memberAt returns a new object whose only member is a copy of member i of object.
func memberAt(object json.Value, i int) json.Value {
	c := object.Cursor(i)
	c.Next()
	return item(object, c.Step, c.Value)
}

// Span is the value at a location and, in an array, a number of the elements that follow it.
type Span struct {
	At        json.Location
	Following int
}

// Absorb extends s to cover next and returns true, if next starts within s, lies inside one of its
// values, or directly follows it in an array.
func (s *Span) Absorb(next Span) bool {
	last := len(s.At) - 1
	if last < 0 {
		return true
	}
	if len(next.At) <= last || !bytes.Equal(next.At[last].Name, s.At[last].Name) || !hasPrefix(next.At, s.At[:last]) {
		return false
	}
	switch offset := next.At[last].Index - s.At[last].Index; {
	case len(s.At[last].Name) > 0:
	case s.At[last].Index < 0 || offset < 0 || offset > s.Following+1:
		return false
	case len(next.At) > len(s.At):
		return offset <= s.Following
	default:
		s.Following = max(s.Following, offset+next.Following)
	}
	return true
}

// DeleteAll is DeleteSpans for single values.
func (d *Document) DeleteAll(locations []json.Location) (deleted int, err error) {
	spans := make([]Span, len(locations))
	for i, at := range locations {
		spans[i].At = at
	}
	return d.DeleteSpans(spans)
}

// DeleteSpans deletes values, and returns their number. All spans refer to the document as it was
// before the call. It skips duplicates, missing values and values inside deleted ones. Steps into
// arrays must have no Name. DeleteSpans modifies the spans slice.
func (d *Document) DeleteSpans(spans []Span) (deleted int, err error) {
	slices.SortFunc(spans, func(a, b Span) int { return compareLocations(a.At, b.At) })
	disjoint := spans[:0]
	for _, s := range spans {
		if len(disjoint) == 0 || !disjoint[len(disjoint)-1].Absorb(s) {
			disjoint = append(disjoint, s)
		}
	}
	// Deleting from the end keeps the indexes of the remaining spans valid.
	for _, s := range slices.Backward(disjoint) {
		if n, err := d.deleteSpan(s); err == nil {
			deleted += n
		} else if !errors.Is(err, ErrNotFound) {
			return deleted, err
		}
	}
	return deleted, nil
}

func (d *Document) deleteSpan(s Span) (deleted int, err error) {
	if last := len(s.At) - 1; s.Following > 0 && last >= 0 {
		if parent, from := d.root.At(s.At[:last]), s.At[last].Index; parent.Kind() == json.Array && from < parent.Len() {
			n := min(1+s.Following, parent.Len()-from)
			return n, d.DeleteRange(s.At[:last], from, from+n)
		}
	}
	return 1, d.Delete(s.At)
}

func compareLocations(a, b json.Location) int {
	return slices.CompareFunc(a, b, func(x, y json.Step) int {
		if len(x.Name) > 0 || len(y.Name) > 0 {
			return bytes.Compare(x.Name, y.Name)
		}
		return cmp.Compare(x.Index, y.Index)
	})
}

func hasPrefix(at, prefix json.Location) bool {
	return len(at) >= len(prefix) && compareLocations(at[:len(prefix)], prefix) == 0
}

// Insert inserts values into an array, before the element at index. An index equal to the array's
// length appends them.
func (d *Document) Insert(at json.Location, index int, values ...json.Value) error {
	var items []byte
	for _, v := range values {
		if len(at)+1+v.Depth() > json.MaxDepth {
			return json.ErrDepth
		}
		items = v.Encode(items)
	}
	return d.spliceArray(at, splice{from: index, to: index, insert: json.ArrayValue(items, len(values))})
}

// DeleteRange deletes the elements [from, to) of an array. The range must be within the array.
func (d *Document) DeleteRange(at json.Location, from, to int) error {
	return d.spliceArray(at, splice{from: from, to: to})
}

func (d *Document) spliceArray(at json.Location, s splice) error {
	return d.edit(at, func(v json.Value) (json.Value, bool) {
		if v.Kind() != json.Array || s.from < 0 || s.from > s.to || s.to > v.Len() {
			return v, false
		}
		return d.apply(v, s), true
	})
}

// AppendString appends s, which must be UTF-8, to a string.
func (d *Document) AppendString(at json.Location, s []byte) error {
	return d.edit(at, func(v json.Value) (json.Value, bool) {
		if v.Kind() != json.String {
			return v, false
		}
		return d.apply(v, splice{from: v.Len(), to: v.Len(), insert: json.StringValue(s)}), true
	})
}

// Clear removes all children of an array or object.
func (d *Document) Clear(at json.Location) error {
	kind := d.root.At(at).Kind()
	if kind < json.Array {
		return cmp.Or(d.err, ErrNotFound)
	}
	return d.Set(at, empty(kind))
}

// Merge applies a JSON merge patch (RFC 7396) at a location. As with Set, the last step of the
// location may be missing. A null patch deletes the value, unless it is the root, which becomes
// null.
func (d *Document) Merge(at json.Location, patch json.Value) error {
	if len(at)+patch.Depth() > json.MaxDepth {
		return json.ErrDepth
	}
	return d.merge(slices.Clip(at), patch)
}

func (d *Document) merge(at json.Location, patch json.Value) error {
	switch {
	case patch.Kind() == json.Null && len(at) > 0:
		if err := d.Delete(at); !errors.Is(err, ErrNotFound) {
			return err
		}
		return nil
	case patch.Kind() != json.Object || d.root.At(at).Kind() != json.Object:
		patch, _ = withoutNulls(patch)
		return d.Set(at, patch)
	}
	for c := patch.Cursor(0); c.Next(); {
		if err := d.merge(append(at, c.Step), c.Value); err != nil {
			return err
		}
	}
	return nil
}

// withoutNulls returns the result of applying a merge patch to a missing value, and whether that
// differs from the patch.
func withoutNulls(patch json.Value) (_ json.Value, differs bool) {
	if patch.Kind() != json.Object {
		return patch, false
	}
	var items []byte
	count := 0
	add := func(name []byte, v json.Value) { items, count = v.Encode(json.AppendName(items, name)), count+1 }
	for c := patch.Cursor(0); c.Next(); {
		v, changed := withoutNulls(c.Value)
		if !differs && (changed || v.Kind() == json.Null) {
			differs = true
			for earlier := patch.Slice(0, c.Index).Cursor(0); earlier.Next(); {
				add(earlier.Name, earlier.Value)
			}
		}
		if differs && v.Kind() != json.Null {
			add(c.Name, v)
		}
	}
	if !differs {
		return patch, false
	}
	return json.ObjectValue(items, count), true
}

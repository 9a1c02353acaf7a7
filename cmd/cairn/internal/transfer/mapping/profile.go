package mapping

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/server/config"
)

// Limits of a profile, for documents that use data as the names of members. Values beyond them are
// stored unchanged, and are not indexed.
const (
	maxColumns  = 1 << 14
	maxLabelLen = 1024 // bytes
)

// profile is the set of a file's columns. In documents, each path to a value is a column.
type profile struct {
	root      column
	columns   []*column // in the order of their first appearance
	overrides []override
	points    []*pointColumn
	fields    []dataset.Field // the result of fieldsOf
	pending   []*column       // scratch space of add
	recent    []*column       // the columns of the latest records, by the position of their field
	current   *dataset.Record // the one that is being added
	hasCells  bool
	forIndex  bool // collect the evidence that only an index needs
	overflow  bool // a column exceeds the limits
}

// override is an item of --type.
type override struct {
	label string
	notation
	used bool
}

// addOverride adds an item of --type.
func (p *profile) addOverride(item string) error {
	at := strings.LastIndexByte(item, '=')
	parts := strings.Split(strings.TrimSpace(item[at+1:]), ":")
	name, sources := strings.ToLower(parts[0]), parts[1:]
	o := override{label: strings.TrimSpace(item[:max(at, 0)]), notation: cmp.Or(notations[name], notation{typ: valueType(name)})}
	switch {
	case o.label == "" || !slices.Contains(Types, string(o.typ)):
		return fmt.Errorf("--type %s: expected COLUMN=TYPE, with one of the types %s", textfile.Quote(item), strings.Join(Types, ", "))
	case slices.ContainsFunc(p.overrides, func(other override) bool { return other.label == o.label }):
		return fmt.Errorf("--type names %s twice", textfile.Quote(o.label))
	case name == "geo" && len(sources) == 2:
		p.points = append(p.points, &pointColumn{name: o.label, sources: [2]string(sources)})
	case len(sources) > 0:
		return fmt.Errorf("--type %s: expected COLUMN=TYPE, or NAME=geo:LON:LAT with the names of two columns", textfile.Quote(item))
	}
	p.overrides = append(p.overrides, o)
	return nil
}

// member returns the column for a member of an object, or nil if it would exceed the limits.
func (p *profile) member(parent *column, name string) *column {
	if c := parent.members[name]; c != nil {
		return c
	}
	if len(p.columns) >= maxColumns || len(parent.label)+len(name) > maxLabelLen {
		p.overflow = true
		return nil
	}
	name = strings.Clone(name)
	c := &column{parent: parent, name: name, label: name}
	if parent != &p.root {
		c.label = parent.label + "." + name
	}
	c.vectors.named = vectorName.MatchString(c.words()) && !strings.HasSuffix(c.words(), " ids")
	for i := range p.overrides {
		if o := &p.overrides[i]; o.label == c.label || strings.EqualFold(o.label, c.label) && !p.distinguishes(o.label, c.label) {
			c.notation, c.explicit, o.used = o.notation, true, true
			c.added = slices.ContainsFunc(p.points, func(point *pointColumn) bool { return point.name == c.label })
			c.convert()
		}
	}
	if parent.members == nil {
		parent.members = map[string]*column{}
	}
	parent.members[name], p.columns = c, append(p.columns, c)
	return c
}

// distinguishes reports whether an override's label and a column's, which differ only in case, name
// different columns.
func (p *profile) distinguishes(wanted, label string) bool {
	hasOwnType := slices.ContainsFunc(p.overrides, func(o override) bool { return o.label == label })
	isNewColumn := slices.ContainsFunc(p.points, func(point *pointColumn) bool { return point.name == wanted })
	return hasOwnType || isNewColumn || hasLabel(slices.Values(p.current.Fields), wanted)
}

// hasLabel reports whether some fields have a column with exactly that label.
func hasLabel(fields iter.Seq[dataset.Field], label string) bool {
	for f := range fields {
		rest, isInside := label, true // an element has no name, and the label of its array
		if f.Name != "" {
			rest, isInside = strings.CutPrefix(label, f.Name+".")
		}
		if f.Name == label || isInside && hasLabel(f.Children, rest) {
			return true
		}
	}
	return false
}

// columnAt returns the column of a record's field i, or nil. It is called for each field in order.
// Most records have the same fields as the previous one, which saves a lookup.
func (p *profile) columnAt(i int, name string) *column {
	if i == len(p.recent) {
		p.recent = append(p.recent, nil)
	}
	if c := p.recent[i]; c == nil || c.name != name {
		p.recent[i] = p.root.members[name]
	}
	return p.recent[i]
}

// elements returns the column for the elements of an array, or nil if it would exceed the limits.
func (p *profile) elements(array *column) *column {
	if array.elements == nil && len(p.columns) < maxColumns {
		array.elements = &column{parent: array, name: array.name, label: array.label}
		p.columns = append(p.columns, array.elements)
		if array.typ == typeText || array.typ == typeTag {
			array.elements.typ, array.elements.explicit = array.typ, true
			array.elements.convert()
		}
	}
	return array.elements
}

// addNames adds the columns of a record, but not its values.
func (p *profile) addNames(r *dataset.Record) {
	p.current = r
	var add func(parent *column, fields iter.Seq[dataset.Field])
	add = func(parent *column, fields iter.Seq[dataset.Field]) {
		for f := range fields {
			if c := p.member(parent, f.Name); c != nil && f.Kind == dataset.Object {
				add(c, f.Children)
			}
		}
	}
	add(&p.root, slices.Values(r.Fields))
}

// add adds the values of a record. It fails if one of them contradicts an override.
func (p *profile) add(r *dataset.Record) error {
	p.current = r
	fields, err := p.fieldsOf(r)
	if err != nil {
		return err
	}
	// Columns with an override come first, so that a rejected record is no evidence for the others.
	p.pending = p.pending[:0]
	for i, f := range fields {
		c := p.columnAt(i, f.Name)
		if c == nil {
			c = p.member(&p.root, f.Name)
		}
		if len(p.overrides) == 0 || c != nil && c.rewritten {
			if failed := p.addValue(c, f, r); err == nil {
				err = failed
			}
			c = nil
		}
		p.pending = append(p.pending, c)
	}
	for i := 0; i < len(fields) && err == nil && len(p.overrides) > 0; i++ {
		err = p.addValue(p.pending[i], fields[i], r)
	}
	return err
}

func (p *profile) addValue(c *column, f dataset.Field, r *dataset.Record) error {
	if c == nil {
		return nil
	}
	f, err := c.observe(f, r)
	if p.forIndex && err == nil && texts.has(f.Kind) && !f.IsEmpty() {
		c.text.observe(f.Text, r.Position)
		c.dates.observe(f.Text, r.Position)
	}
	if err != nil || !containers.has(f.Kind) || c.typ == typeVector {
		return err
	}
	if v := &c.vectors; v.dimension > 0 && v.fractions && !v.rounded && c.elements != nil && c.elements.kinds.has(dataset.Number) {
		return nil // further small numbers add no evidence
	}
	return p.addChildren(c, f, r)
}

func (p *profile) addChildren(c *column, f dataset.Field, r *dataset.Record) (err error) {
	for child := range f.Children {
		if f.Kind == dataset.Object {
			err = p.addValue(p.member(c, child.Name), child, r)
		} else {
			err = p.addValue(p.elements(c), child, r)
		}
		if err != nil {
			break
		}
	}
	return err
}

// resolve chooses the type of each column. If they are indexed, NaN is a missing number.
func (p *profile) resolve(as string, indexed bool) (err error) {
	for _, point := range p.points {
		if i := slices.Index(point.found[:], false); i >= 0 {
			return p.unknown("--type", point.sources[i])
		}
	}
	for _, o := range p.overrides {
		if !o.used {
			return p.unknown("--type", o.label)
		}
	}
	compareMarks(p.columns)
	for _, c := range p.columns {
		switch {
		case !c.explicit:
			c.omitsNaN = indexed && c.numeric > 0
			c.typ = c.infer(as)
		case c.typ == typeDate && c.order == 0:
			if c.order, err = c.dates.resolve(); err != nil {
				return fmt.Errorf("%w: pass --type with %s or %s", err, c.flag("date-dmy"), c.flag("date-mdy"))
			}
		case c.typ == typeNumber && c.mark == 0:
			if c.mark, err = c.marks.resolve(); err != nil {
				return fmt.Errorf("%w: pass --type with %s or %s", err, c.flag("decimal-point"), c.flag("decimal-comma"))
			}
		}
	}
	return nil
}

// visible returns the columns that a user can refer to in a key.
func (p *profile) visible() []*column {
	return slices.DeleteFunc(slices.Clone(p.columns), func(c *column) bool { return c.members != nil || c.inArray() || c.added })
}

// longestArray returns the label of the array that has the most objects, or "".
func (p *profile) longestArray() (label string) {
	longest := int64(0)
	for _, c := range p.visible() {
		if e := c.elements; e != nil && e.kinds.is(dataset.Object) && e.values > longest {
			longest, label = e.values, c.label
		}
	}
	return label
}

// unknown returns the error for a flag that refers to a column that does not exist.
func (p *profile) unknown(flag, name string) error {
	const maxListed = 100
	var labels, listed []string
	for _, c := range p.visible() {
		labels, listed = append(labels, c.label), append(listed, human.Word(c.label))
	}
	if len(listed) > maxListed {
		listed = append(listed[:maxListed], "…")
	}
	text := fmt.Sprintf("%s: there is no column %s", flag, textfile.Quote(name))
	near := config.Closest(name, labels)
	if near != "" && near != name {
		text += fmt.Sprintf(" (did you mean %s?)", textfile.Quote(near))
	}
	return fmt.Errorf("%s; the columns are: %s", text, strings.Join(listed, ", "))
}

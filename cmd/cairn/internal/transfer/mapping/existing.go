package mapping

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
)

// searchIndex is an index whose prefixes may cover the keys.
type searchIndex struct {
	*schema.Schema
	name    string
	derived bool
	covers  bool // the key of the current record
}

func (x *searchIndex) as() string { return strings.ToLower(x.On.String()) }

func (x *searchIndex) coversAll(t *template) bool { return x.Covers([]byte(t.prefix)) }

// Conform declares an existing index. It must be called before Examine. Map then stores values as
// the index requires. If Options.Index names the index, it is kept and none is derived.
func (m *Mapper) Conform(name string, s *schema.Schema) {
	x := &searchIndex{Schema: s, name: name}
	switch {
	case name == m.index && name != "":
		m.kept, m.indexes = x, slices.Insert(m.indexes, 0, x)
	case x.coversAll(&m.template), slices.ContainsFunc(s.Prefixes, func(p string) bool { return strings.HasPrefix(p, m.template.prefix) }):
		m.indexes = append(m.indexes, x)
	}
	m.profile.forIndex = m.index != "" || len(m.indexes) > 0
}

// prepareIndexes derives or checks the index of Options.Index, and binds all indexes.
func (m *Mapper) prepareIndexes() error {
	if m.index != "" && m.kept == nil {
		x, err := m.deriveIndex()
		if err != nil {
			return err
		}
		m.indexes = append(m.indexes, x) // last, so that it removes no key from an existing index
	}
	all := slices.Clone(m.indexes)
	m.indexes = slices.DeleteFunc(m.indexes, func(x *searchIndex) bool { return x.as() != m.as })
	for _, x := range m.indexes {
		m.bind(x)
	}
	for name, c := range m.profile.root.members {
		c.bound = m.bound.members[name]
	}
	if m.kept != nil {
		return m.checkKept()
	}
	for _, x := range all {
		if len(m.indexes) == 0 && x.On != schema.OnSeries && x.coversAll(&m.template) && !x.Covers(nil) {
			m.note("the index %s has the prefix of these keys, but finds them only with --as %s", textfile.Quote(x.name), x.as())
		}
	}
	return nil
}

// checkKept fails if the options contradict the kept index, and reports the columns that it lacks.
func (m *Mapper) checkKept() error {
	x := m.kept
	conflict := func(format string, args ...any) error {
		return fmt.Errorf("the index %s exists with another definition: %s, choose another name, or drop it with FT.DROPINDEX",
			textfile.Quote(x.name), fmt.Sprintf(format, args...))
	}
	switch {
	case x.as() != m.as:
		return conflict("pass --as %s", x.as())
	case !x.coversAll(&m.template):
		return conflict("start --key with %s", textfile.Quote(x.Prefixes[0]))
	case m.language != "" && m.language != x.Language:
		return conflict("its language is %s; omit --language", x.Language)
	}
	var lacking []*column
	for _, c := range m.indexableColumns() {
		if c.values == 0 || c.isElement() && len(c.parent.fieldTypes(x)) > 0 {
			continue
		}
		switch types, wanted := c.fieldTypes(x), c.definitions(m.as); {
		case len(types) == 0 && c.kinds.is(dataset.Cell) && c.bound.isReadBy(x): // JSON text
		case len(types) == 0 && x.hasAll(c.scalarFields()):
		case len(types) == 0:
			lacking = append(lacking, c)
		case c.explicit && c.typ != typeJSON && wanted != nil && !slices.Contains(types, wanted[0][0]):
			return conflict("%s is %s there; omit its --type", textfile.Quote(c.label), types[0])
		}
	}
	// The user decides, because a new field excludes the stored keys whose values do not fit it.
	if fields := m.deriveFields(lacking, x.Fields); len(fields) > 0 {
		alter := slices.Concat([]string{"FT.ALTER", x.name, "SCHEMA", "ADD"}, slices.Concat(fields...))
		for i, arg := range alter {
			alter[i] = human.Word(arg)
		}
		m.note("the index %s lacks columns; to search them, run this command and repeat the load: %s", textfile.Quote(x.name), strings.Join(alter, " "))
	}
	return nil
}

// hasAll reports whether there are fields, and the index reads the path of each.
func (x *searchIndex) hasAll(fields []indexField) bool {
	for _, wanted := range fields {
		if !slices.ContainsFunc(x.Fields, func(f schema.Field) bool { return f.Identifier == wanted.identifier }) {
			return false
		}
	}
	return len(fields) > 0
}

// fieldTypes returns the types of the fields that an index has for a column or its elements.
func (c *column) fieldTypes(x *searchIndex) (types []string) {
	for _, b := range c.bindings {
		if b.index == x {
			types = append(types, b.Type.String())
		}
	}
	if c.elements != nil && c.typ != typeMixed {
		types = append(types, c.elements.fieldTypes(x)...)
	}
	return types
}

// bind makes Map adapt values to the fields of an index.
func (m *Mapper) bind(x *searchIndex) {
	for i := range x.Fields {
		b := &binding{Field: &x.Fields[i], index: x}
		steps := []step{{name: b.Identifier}}
		if x.On == schema.OnJSON {
			if steps = parseSteps(b.Identifier); steps == nil {
				continue
			}
		}
		c := m.profile.root.find(steps)
		if b.column = c; c != nil && c.dates.mostlyDates() {
			b.dates, _ = c.dates.resolve() // ambiguous dates stay text
		}
		// Adapting a nested value means parsing it again, which complete evidence can rule out.
		if !m.knowsAll(b) || !b.fitsAll() {
			m.bound.add(steps, b)
		}
		if !x.coversAll(&m.template) {
			continue
		}
		if c != nil {
			c.bindings = append(c.bindings, b)
		}
		if text := b.remark(); text != "" && !x.derived {
			m.note("the index %s %s", textfile.Quote(x.name), text)
		}
	}
}

// knowsAll reports whether the evidence covers every value that a field reads, and no other index
// can change those values.
func (m *Mapper) knowsAll(b *binding) bool {
	if b.column == nil || m.sampled || len(m.indexes) > 1 || !b.index.coversAll(&m.template) {
		return false
	}
	for c := b.column; c.parent != nil; c = c.parent {
		// The JSON text in a cell is not examined, and [*] also matches the members of an object.
		if c.parent.kinds.has(dataset.Cell) || c.isElement() && c.parent.kinds.has(dataset.Object) {
			return false
		}
	}
	return true
}

// Rewind makes Map number the records from the start again, after a pass that only checked them.
func (m *Mapper) Rewind() { m.mapped = 0 }

// AcceptedFields returns the names of the fields of an index that are certain to accept every
// result of Map, so that the caller need not check them. It is valid after Prepare.
func (m *Mapper) AcceptedFields(index string) (names []string) {
	for _, c := range m.profile.columns {
		for _, b := range c.bindings {
			conflicts := func(other *binding) bool { return other != b && !(other.isTextual() && b.isTextual()) }
			alone := !slices.ContainsFunc(c.bindings, conflicts)
			for outer := c.parent; outer != nil; outer = outer.parent {
				alone = alone && len(outer.bindings) == 0
			}
			if b.index.name == index && alone && m.knowsAll(b) && b.fitsAllAdapted() {
				names = append(names, b.Name)
			}
		}
	}
	return names
}

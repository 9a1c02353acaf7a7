package table

import (
	"reflect"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// field is a parquet.Field with the means to write its values. All fields are optional.
type field struct {
	parquet.Node
	name      string
	children  []*field
	isList    bool
	positions map[string]int // in children, by name

	leaf    int // the number of the leaf column, if there are no children
	convert func(value) (parquet.Value, bool)
}

func (f *field) Name() string { return f.name }

// Value is called only for rows that are Go values.
func (*field) Value(reflect.Value) reflect.Value { return reflect.Value{} }

// group keeps the order of its fields, which parquet.Group sorts by name.
type group struct {
	parquet.Group
	fields []parquet.Field
}

func (g *group) Fields() []parquet.Field { return g.fields }

func groupOf(fields []*field) *group {
	g := &group{}
	for _, f := range fields {
		g.fields = append(g.fields, f)
	}
	return g
}

// layout converts shapes to fields.
type layout struct {
	leaves    int
	options   []parquet.WriterOption
	notations []dataset.Notation // by leaf
}

func (l *layout) field(s *shape, path []string, binary bool) *field {
	f := &field{name: s.name, isList: s.isList, positions: s.positions}
	switch path = slices.Clip(path); {
	case binary:
		l.addLeaf(f, path[0], binaryType)
	case !s.isNested():
		l.addLeaf(f, path[0], s.scalarType())
	case s.isList:
		f.children = []*field{l.field(s.children[0], append(path, "list", "element"), false)}
		f.Node = parquet.List(f.children[0].Node)
	default:
		for _, member := range s.children {
			f.children = append(f.children, l.field(member, append(path, member.name), false))
		}
		f.Node = groupOf(f.children)
	}
	if f.Leaf() && !hasStatistics(f.Type(), s) {
		f.Node, l.options = parquet.Leaf(unboundedType{f.Type()}), append(l.options, parquet.SkipPageBounds(path...))
	}
	f.Node = parquet.Optional(f.Node)
	return f
}

func (l *layout) addLeaf(f *field, column string, typ scalarType) {
	typ.notation.Column = column
	l.notations = append(l.notations, typ.notation)
	f.Node, f.convert, f.leaf = typ.node, typ.convert, l.leaves
	l.leaves++
}

package dataset

import (
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/json"
)

type nodeShape uint8

const (
	leafNode   nodeShape = iota
	structNode           // the children are the members
	listNode             // the only child is the element
	mapNode              // the only child is a struct of a key and a value
)

// levels locate a value in a nested row. def counts the optional and repeated fields on its path
// that are present, and rep identifies the list that it continues, or is 0 if it starts a row.
type levels struct{ def, rep int }

// schemaNode is a field of a Parquet schema, without the groups that only wrap lists and maps.
type schemaNode struct {
	name     string
	shape    nodeShape
	optional bool
	levels   // def is that of a value that is not null, and rep counts the enclosing lists
	children []*schemaNode
	leaves   []*parquetColumn
}

// schemaParser consumes the elements of a schema, which are in depth-first order.
type schemaParser struct {
	rest   []format.SchemaElement
	leaves []*parquetColumn
	notes  *notes
}

func parseSchema(elements []format.SchemaElement, notes *notes) *schemaNode {
	corruptIf(len(elements) == 0, "the schema is empty")
	p := &schemaParser{rest: elements[1:], leaves: make([]*parquetColumn, 0, len(elements)), notes: notes}
	root := &schemaNode{shape: structNode}
	p.members(root, elements[0].NumChildren.V, 0)
	corruptIf(len(p.rest) > 0, "the schema has fields without a parent")
	if root.leaves = p.leaves; len(root.leaves) > textfile.MaxCells {
		abortf("the file has more than %d columns", textfile.MaxCells)
	}
	root.locate("", 0)
	return root
}

func (p *schemaParser) members(n *schemaNode, count int32, depth int) {
	if depth > 2*json.MaxDepth { // a list takes two groups
		abortIf(errTooDeep)
	}
	var names []string
	for range count {
		child := p.field(n.levels, depth+1)
		names, n.children = append(names, child.name), append(n.children, child)
	}
	makeDistinct(names, p.notes, func(int) string { return "" })
	for i, child := range n.children {
		child.name = names[i]
	}
}

func (p *schemaParser) field(parent levels, depth int) *schemaNode {
	corruptIf(len(p.rest) == 0 || !utf8.ValidString(p.rest[0].Name), "the schema is invalid")
	e, firstLeaf := &p.rest[0], len(p.leaves)
	p.rest = p.rest[1:]
	n := &schemaNode{name: e.Name, levels: parent}
	switch e.RepetitionType.V {
	case format.Required:
	case format.Optional:
		n.optional, n.def = true, n.def+1
	case format.Repeated:
		n.levels = levels{n.def + 1, n.rep + 1}
	default:
		abortCorrupt("the schema is invalid")
	}
	if e.NumChildren.V > 0 {
		n.shape = structNode
		p.members(n, e.NumChildren.V, depth)
		n.unwrap(e)
	} else {
		p.leaves = append(p.leaves, &parquetColumn{parquetType: parquetTypeOf(e, n.rep == 0), present: n.levels})
	}
	if n.leaves = p.leaves[firstLeaf:]; e.RepetitionType.V == format.Repeated {
		return &schemaNode{name: n.name, shape: listNode, levels: parent, children: []*schemaNode{n}, leaves: n.leaves}
	}
	return n
}

// unwrap converts an annotated group to a list or a map, by the backward-compatibility rules in
// the format's LogicalTypes.md.
func (n *schemaNode) unwrap(e *format.SchemaElement) {
	logical := logicalTypeOf(e)
	if _, ok := logical.(*format.VariantType); ok {
		abortf("the column %s has the type VARIANT, which is not supported: cast it to JSON", textfile.Quote(n.name))
	}
	repeated := n.children[0]
	if len(n.children) > 1 || repeated.shape != listNode || repeated.optional {
		return
	}
	item := repeated.children[0]
	isWrapper := item.shape == structNode && len(item.children) == 1
	switch logical.(type) {
	case *format.ListType:
		n.shape, isWrapper = listNode, isWrapper && item.name != "array" && item.name != n.name+"_tuple"
	case *format.MapType:
		// Only a scalar can name a member, so other maps are lists of their entries.
		if n.shape = listNode; len(item.children) == 2 && item.children[0].shape == leafNode {
			n.shape = mapNode
		}
	default:
		return
	}
	if n.children = repeated.children; isWrapper {
		n.children = item.children
	}
}

// locate sets the label and the depth of the leaves, and checks the nesting limit.
func (n *schemaNode) locate(label string, depth int) {
	const maxLabelLen = 256
	if n.shape == leafNode {
		n.leaves[0].label, n.leaves[0].depth = strings.TrimPrefix(label, "."), depth
		return
	}
	if n.shape != mapNode { // counted with its entry
		depth++
	}
	if depth > json.MaxDepth {
		abortIf(errTooDeep)
	}
	for _, child := range n.children {
		if n.shape == structNode {
			child.locate(human.Shorten(label+"."+child.name, maxLabelLen), depth)
		} else {
			child.locate(label, depth)
		}
	}
}

// nestedTimes returns the paths of the times in structs that are outside any list or map.
func (n *schemaNode) nestedTimes() (paths []string) {
	for _, c := range n.leaves {
		if c.isTime && c.sortable && c.depth > 1 {
			paths = append(paths, c.label)
		}
	}
	return paths
}

// logicalTypeOf also translates the converted types of older writers. It returns nil for a field
// that has no annotation, or one that does not affect its values.
func logicalTypeOf(e *format.SchemaElement) format.LogicalTypeValue {
	if e.LogicalType.Value != nil || !e.ConvertedType.Valid {
		return e.LogicalType.Value
	}
	millis, micros := format.TimeUnit{Value: &format.MilliSeconds{}}, format.TimeUnit{Value: &format.MicroSeconds{}}
	switch e.ConvertedType.V {
	case deprecated.UTF8, deprecated.Enum:
		return &format.StringType{}
	case deprecated.Json:
		return &format.JsonType{}
	case deprecated.List:
		return &format.ListType{}
	case deprecated.Map, deprecated.MapKeyValue:
		return &format.MapType{}
	case deprecated.Decimal:
		return &format.DecimalType{Scale: e.Scale.V, Precision: e.Precision.V}
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		return &format.IntType{}
	case deprecated.Date:
		return &format.DateType{}
	case deprecated.TimeMillis:
		return &format.TimeType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimeMicros:
		return &format.TimeType{IsAdjustedToUTC: true, Unit: micros}
	case deprecated.TimestampMillis:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimestampMicros:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}
	}
	return nil
}

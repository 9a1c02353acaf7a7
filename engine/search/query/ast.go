// Package query parses the query language of FT.SEARCH, evaluates a query on a single document, and
// explains and highlights it. The package is not a stable API.
package query

import (
	"math"

	"github.com/cairndb/cairn/engine/search/internal/shape"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

// Options holds the arguments of a command that affect the meaning of its query.
type Options struct {
	Params      map[string][]byte
	Dialect     int // 1 to 4; 0 means 1
	Verbatim    bool
	NoStopWords bool
	InOrder     bool
	Slop        int // -1 allows any distance. Note that the zero value requires adjacent words
	Language    string

	InFields       []string
	NumericFilters []NumericFilter
	GeoFilters     []GeoFilter
	NoKeys         bool // INKEYS has an empty list, so nothing matches

	MaxExpansions int                 // 0 means DefaultMaxExpansions
	MinPrefix     int                 // a shorter prefix, suffix or infix is an error
	Synonyms      map[string][]string // the terms of each group
}

// DefaultMaxExpansions is Redis's default for Options.MaxExpansions.
const DefaultMaxExpansions = 200

// NumericFilter is the FILTER argument of FT.SEARCH. The bounds are inclusive; see ParseBound.
type NumericFilter struct {
	Field    string
	Min, Max float64
}

// GeoFilter is the GEOFILTER argument of FT.SEARCH.
type GeoFilter struct {
	Field            string
	Lon, Lat, Radius float64
	Unit             string // m, km, mi or ft
}

// Query is a parsed query. It is immutable.
type Query struct {
	Root Node // never nil
	KNN  *KNN // selects among the matches of Root; nil without the clause

	MaxExpansions int // the number of terms of a Pattern that are scored separately

	schema   *schema.Schema
	language *text.Language
}

// Policy is the HYBRID_POLICY of a KNN clause.
type Policy uint8

// The policies.
const (
	PolicyAuto    Policy = iota
	PolicyAdHoc          // ADHOC_BF: compute the distance of every match of the filter
	PolicyBatches        // BATCHES: search the vector index under the filter
)

// KNN selects the K documents that are nearest to Vector.
type KNN struct {
	Field, K int
	Vector   []float32
	As       string  // the name of the distance; "__FIELD_score" by default
	EF       int     // EF_RUNTIME of the query, or else of the field
	Epsilon  float64 // 0 unless the query sets it
	Policy   Policy
}

// Node is a pointer to one of the structs below. Field numbers are indexes into Schema.Fields. A
// Weight multiplies the score of its node, and is 1 by default.
type Node interface{ node() }

// All matches every document.
type All struct{}

// None matches no document.
type None struct{}

// And matches if all children do. If it is Positional, the positions of the children must also
// satisfy WithinSlop, or SpansWithinSlop if Query.UsesSpans; a phrase has Slop 0 and InOrder.
//
// The positions of a Term or Pattern are those of its terms in all of its TEXT fields. Those of an
// And or Or are the union over its matching children. Other nodes have none, and a child without
// positions is exempt from the check.
type And struct {
	Children []Node
	Slop     int // -1 allows any distance
	InOrder  bool
	Weight   float64

	phrase bool   // written in quotes, or the terms of a segmented word
	width  uint32 // the positions that a phrase with Chinese or Japanese text takes
}

// Positional reports whether n constrains the positions of its children.
func (n *And) Positional() bool { return n.Slop >= 0 || n.InOrder }

// Or matches if any child does.
type Or struct {
	Children []Node
	Weight   float64
}

// Not matches if Child does not.
type Not struct{ Child Node }

// Optional matches every document, and adds the score of Child where that matches.
type Optional struct {
	Child  Node
	Weight float64
}

// Term matches if one of Fields has one of Texts. Fields ascend, and are TEXT fields or one TAG
// field. Texts are distinct: the word followed by its stems, synonyms and sound, or one tag.
type Term struct {
	Fields []int
	Texts  []string
	Weight float64
}

// Pattern matches if one of Fields has a term that Match accepts. It stands for prefix, suffix,
// infix, wildcard and fuzzy terms. Match rejects stems and the empty term.
type Pattern struct {
	Fields []int
	Prefix string                 // every accepted term starts with it
	Match  func(term string) bool // safe for concurrent use
	Fuzzy  *text.Fuzzy            // if set, it accepts every term that Match accepts
	Weight float64

	label       string // for Explain
	reach       reach
	truncatedAt int // see schema.Field.MaxTermBytes
}

// Range matches if the field has a number in [Min, Max]. Min may exceed Max.
type Range struct {
	Field    int
	Min, Max float64
}

// Geo matches if the field has a point within Meters of a center.
type Geo struct {
	Field            int
	Lon, Lat, Meters float64
}

// earthRadius is the value that Redis uses, in meters.
const earthRadius = 6372797.560856

// Contains reports whether p lies in the circle, by the haversine formula.
func (n *Geo) Contains(p schema.Point) bool {
	const radians = math.Pi / 180
	u := math.Sin((p.Lat - n.Lat) * radians / 2)
	v := math.Sin((p.Lon - n.Lon) * radians / 2)
	a := u*u + math.Cos(n.Lat*radians)*math.Cos(p.Lat*radians)*v*v
	return 2*earthRadius*math.Asin(math.Sqrt(min(a, 1))) <= n.Meters
}

// Shape matches if the field has a shape with the Relation to Query.
type Shape struct {
	Field    int
	Relation shape.Relation
	Query    *shape.Query

	wkt string // for Explain
}

// Missing matches if the document lacks the field.
type Missing struct{ Field int }

// VectorRange matches if the field has a vector within Radius of Vector.
type VectorRange struct {
	Field   int
	Vector  []float32
	Radius  float32
	As      string  // the name under which the distance is yielded; "" if it is not
	Epsilon float64 // of the query, or else of the field
}

func (*All) node()         {}
func (*None) node()        {}
func (*And) node()         {}
func (*Or) node()          {}
func (*Not) node()         {}
func (*Optional) node()    {}
func (*Term) node()        {}
func (*Pattern) node()     {}
func (*Range) node()       {}
func (*Geo) node()         {}
func (*Shape) node()       {}
func (*Missing) node()     {}
func (*VectorRange) node() {}

// Walk calls visit for n and its descendants, parents first. It skips the descendants of a node
// for which visit returns false.
func Walk(n Node, visit func(Node) bool) {
	if !visit(n) {
		return
	}
	switch n := n.(type) {
	case *And:
		for _, c := range n.Children {
			Walk(c, visit)
		}
	case *Or:
		for _, c := range n.Children {
			Walk(c, visit)
		}
	case *Not:
		Walk(n.Child, visit)
	case *Optional:
		Walk(n.Child, visit)
	}
}

// Yielded returns the names of the distances that q yields: those of ranges, then that of KNN.
func (q *Query) Yielded() []string {
	var names []string
	Walk(q.Root, func(n Node) bool {
		if r, ok := n.(*VectorRange); ok && r.As != "" {
			names = append(names, r.As)
		}
		return true
	})
	if q.KNN != nil {
		names = append(names, q.KNN.As)
	}
	return names
}

// FieldsUsed returns the number of fields at the start of the schema that include all that q reads.
func (q *Query) FieldsUsed() int {
	last := -1
	use := func(fields ...int) {
		for _, i := range fields {
			last = max(last, i)
		}
	}
	Walk(q.Root, func(n Node) bool {
		switch n := n.(type) {
		case *Term:
			use(n.Fields...)
		case *Pattern:
			use(n.Fields...)
		case *Range:
			use(n.Field)
		case *Geo:
			use(n.Field)
		case *Shape:
			use(n.Field)
		case *Missing:
			use(n.Field)
		case *VectorRange:
			use(n.Field)
		}
		return true
	})
	if q.KNN != nil {
		use(q.KNN.Field)
	}
	return last + 1
}

// HighlightOptions holds the HIGHLIGHT argument of FT.SEARCH.
type HighlightOptions struct {
	Fields      []string // applied by the caller; empty for all fields
	Open, Close string   // <b> and </b> if both are empty
}

// SummarizeOptions holds the SUMMARIZE argument of FT.SEARCH. Zero values stand for the defaults.
type SummarizeOptions struct {
	Fields    []string // applied by the caller; empty for all fields
	Frags     int      // default 3
	Len       int      // words in a fragment; default 20
	Separator string   // default "... "
}

package schema

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine/search/internal/shape"
)

// ErrShapeLimit matches the Document.Failure of a shape that is too large to be indexed.
var ErrShapeLimit = shape.ErrLimit

// MayExceedShapeLimit reports whether the analysis of r could find a shape that is too large.
func (s *Schema) MayExceedShapeLimit(r Raw) bool {
	for i := range s.Fields {
		if s.Fields[i].Type == GeoShape && len(r[i]) > 0 && len(r[i][0]) >= shape.SmallBytes {
			return true
		}
	}
	return false
}

// parseSystem consumes the optional coordinate system of a GEOSHAPE field.
func (f *Field) parseSystem(a *arguments) {
	for _, system := range []shape.System{shape.Spherical, shape.Flat} {
		if a.keyword(0) == system.String() {
			a.next()
			f.System = system
			return
		}
	}
}

func (a *analyzer) addShape(wkt []byte) {
	s, err := shape.Parse(a.field.System, string(wkt))
	if err != nil {
		if !errors.Is(a.doc.Failure, ErrShapeLimit) {
			a.doc.Failure = fmt.Errorf("Error indexing geoshape: %w", err) // Redis's text
		}
		return
	}
	a.memoryLeft -= vertexCost * s.Vertices()
	a.out.Shape = s.Encode()
	a.scratch = s.AppendTerm(a.scratch[:0])
	a.intern(a.scratch)
}

// markNullShape lets DISJOINT exclude the documents whose field is present but has no shape.
func (a *analyzer) markNullShape() {
	if a.field.Type == GeoShape && !a.field.NoIndex && a.out.Shape == nil {
		a.intern([]byte(shape.NullTerm))
	}
}

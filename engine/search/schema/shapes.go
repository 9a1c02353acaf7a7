package schema

import (
	"github.com/cairndb/cairn/engine/search/internal/shape"
)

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
		a.doc.Failure = errorf("Error indexing geoshape: %v", err)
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

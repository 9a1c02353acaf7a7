package mapping

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
)

// indexedField is a numeric or vector field of an existing index of hashes.
type indexedField struct {
	index           string
	dimension       int // 0 for a number
	noted, excluded bool
}

// Conform makes Map store hashes as a derived index would, where an existing index requires that.
// Otherwise a second load, without Options.Index, would remove keys from the index of the first.
func (m *Mapper) Conform(index string, s *schema.Schema) {
	if s.On != schema.OnHash || !slices.ContainsFunc(s.Prefixes, func(p string) bool { return strings.HasPrefix(m.template.prefix, p) }) {
		return
	}
	for _, f := range s.Fields {
		if f.Type == schema.Numeric || f.Type == schema.Vector && f.Vector.Type.String() == "FLOAT32" {
			m.indexed[f.Identifier] = &indexedField{index: index, dimension: f.Vector.Dim}
		}
	}
}

// conform returns a value in the form that an index accepts, if there is one.
func (m *Mapper) conform(field *indexedField, f dataset.Field, at dataset.Position) dataset.Field {
	_, isNumber := schema.ParseNumber(f.Text)
	switch {
	case f.Kind == dataset.Null, f.Kind == dataset.Binary && len(f.Text) == 4*field.dimension, field.dimension == 0 && isNumber:
		return f
	case f.IsEmpty():
		f.Kind = dataset.Null
	case field.dimension == dimensionOf(f):
		f.Text = string(appendVector(nil, f))
	default:
		if !field.excluded {
			field.excluded = true
			m.note("the index %s excludes keys whose %s is invalid, such as %s in %s",
				textfile.Quote(field.index), textfile.Quote(f.Name), textfile.Quote(f.Text), at)
		}
		return f
	}
	if !field.noted {
		field.noted = true
		m.note("%s is stored as the index %s requires: empty cells are omitted, and vectors are binary", textfile.Quote(f.Name), textfile.Quote(field.index))
	}
	return f
}

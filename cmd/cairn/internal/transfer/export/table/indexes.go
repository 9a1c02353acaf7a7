package table

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

// index is a search index of hashes. It is the only record of a table's schema, because a hash
// stores bytes and omits nulls.
type index struct {
	*schema.Schema
	fields map[string]*schema.Field // the numeric and vector fields
	rows   int64                    // that it covers
}

// AddIndex declares a search index, by the arguments that follow its name in FT.CREATE. It ignores
// a definition that it cannot parse.
func (t *Table) AddIndex(db int, args []string) {
	s, err := schema.Parse(args)
	if err != nil || s.On != schema.OnHash {
		return
	}
	x := &index{Schema: s, fields: map[string]*schema.Field{}}
	for i := range s.Fields {
		if f := &s.Fields[i]; f.Type == schema.Numeric || f.Type == schema.Vector {
			x.fields[f.Identifier] = f
		}
	}
	t.indexes[db] = append(t.indexes[db], x)
}

func (t *Table) indexesOf(r *record.Record) (covering []*index) {
	for _, x := range t.indexes[r.DB] {
		if x.Covers([]byte(r.Key)) {
			covering = append(covering, x)
		}
	}
	return covering
}

// applyIndexes completes the columns from the indexes that cover every row. An index with a filter
// or without a prefix may describe other keys.
func (t *Table) applyIndexes() error {
	for _, x := range t.indexes[t.lastDB] {
		if t.rows == 0 || x.rows < t.rows || x.Filter != "" || slices.Contains(x.Prefixes, "") {
			continue
		}
		var order []*column
		for i := range x.Fields {
			f := &x.Fields[i]
			c, err := t.field(f.Identifier, order)
			if err != nil {
				return err
			}
			if c != nil && !slices.Contains(order, c) {
				c.indexedAsText = c.cells && (f.Type == schema.Text || f.Type == schema.Tag)
				order = append(order, c)
			}
		}
		if !t.fixed && t.widest == 0 {
			t.reorder(order)
		}
	}
	return nil
}

func hashValue(indexes []*index, e record.Element) value {
	for _, x := range indexes {
		switch f := x.fields[e.Name]; {
		case f == nil:
		case f.Type == schema.Numeric:
			return value{kindNumeric, e.Value}
		case len(e.Value) == f.Vector.Dim*f.Vector.Type.Size():
			if v, ok := vectorValue(f.Vector.Type, []byte(e.Value)); ok {
				return v
			}
		}
	}
	return value{kindCell, e.Value}
}

// vectorValue converts a binary vector to an array. It fails if an element is not finite.
func vectorValue(typ vector.Type, blob []byte) (v value, ok bool) {
	elements, err := vector.Decode(nil, typ, blob)
	if err != nil {
		return v, false
	}
	var text []byte
	for i, x := range elements {
		if text = append(text, ','); typ == vector.Float64 { // Decode has rounded it
			v.kind, text = kindArray, json.AppendFloat(text, math.Float64frombits(binary.LittleEndian.Uint64(blob[8*i:])))
		} else {
			v.kind, text = kindVector, strconv.AppendFloat(text, float64(x), 'g', -1, 32)
		}
	}
	v.text = "[" + string(text[1:]) + "]"
	return v, true
}

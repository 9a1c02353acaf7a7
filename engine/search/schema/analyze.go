package schema

import (
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/engine/search/vector"
)

const (
	// MaxTagBytes is the length to which tags are truncated, in documents and in queries.
	MaxTagBytes = 4096
	// MaxLatitude bounds the latitude of a point, as for GEOADD.
	MaxLatitude = 85.05112878

	// valueGap separates the positions of the elements of a JSON array. It is Redis's default for
	// MULTI_TEXT_SLOP.
	valueGap = 100
	// keyProperty is the name of the key in FILTER.
	keyProperty = "__key"
	whitespace  = " \t\n\v\f\r"
)

// Analyze returns the document for a key whose Inputs have the values r. The error is ErrFiltered,
// or describes a value that does not fit its field. Analyze is safe for concurrent use.
func (s *Schema) Analyze(key []byte, r Raw) (*Document, error) {
	return s.AnalyzeWithin(key, r, math.MaxInt)
}

// AnalyzeWithin is like Analyze, but stops with ErrTooLarge as soon as the memory needed to analyze
// and index the document exceeds limit bytes. The outcome depends only on the arguments.
func (s *Schema) AnalyzeWithin(key []byte, r Raw, limit int) (*Document, error) {
	if len(r) != len(s.inputs) {
		return nil, fmt.Errorf("got %d inputs for a schema with %d", len(r), len(s.inputs))
	}
	if !s.Accepts(key, r) {
		return nil, ErrFiltered
	}
	a := analyzers.Get().(*analyzer)
	defer a.release()
	a.schema, a.language, a.position, a.memoryLeft = s, s.language, 0, limit
	a.doc = &Document{
		Key: bytes.Clone(key), Fingerprint: r.Fingerprint(), Score: float32(s.Score),
		Fields: make([]Values, len(s.Fields)),
	}
	if s.On == OnSeries {
		if err := a.addLabels(r[0]); err != nil {
			return nil, err
		}
		return a.doc, nil
	}
	if l := text.FindLanguage(s.scalar(r, s.languageInput).Str); l != nil {
		a.language = l
	}
	if score, ok := s.scalar(r, s.scoreInput).Float(); ok && score >= 0 && score <= math.MaxFloat32 {
		a.doc.Score = float32(score)
	}
	for i := range s.Fields {
		if len(r[i]) == 0 {
			continue
		}
		if err := a.addField(&s.Fields[i], &a.doc.Fields[i], r[i]); err != nil {
			return nil, err
		}
	}
	return a.doc, nil
}

// Accepts reports whether a key whose Inputs have the values r passes the FILTER, if there is one.
func (s *Schema) Accepts(key []byte, r Raw) bool { return s.filter == nil || s.passesFilter(key, r) }

// passesFilter treats an expression that fails, for example on a value of the wrong type, as false.
func (s *Schema) passesFilter(key []byte, r Raw) bool {
	passes, err := s.filter.Test(func(name string) (expr.Value, bool) {
		if name == keyProperty {
			return expr.StringValue(string(key)), true
		}
		i, ok := s.filterInputs[name]
		if !ok {
			return expr.Value{}, false
		}
		v := s.scalar(r, i)
		if i >= 0 && i < len(s.Fields) && s.Fields[i].Type == Numeric {
			if n, ok := v.Float(); ok {
				v = expr.NumberValue(n)
			}
		}
		return v, v.Kind != expr.Null
	})
	return err == nil && passes
}

// scalar returns the first value of an input. It is null if there is none, or if input is -1.
func (s *Schema) scalar(r Raw, input int) expr.Value {
	if input < 0 || len(r[input]) == 0 {
		return expr.Value{}
	}
	if s.On != OnJSON {
		return expr.StringValue(string(r[input][0]))
	}
	switch v, _ := json.Decode(r[input][0], nil); {
	case v.Kind().IsNumber():
		return expr.NumberValue(v.Float())
	case v.Kind() == json.String:
		return expr.StringValue(string(v.Bytes()))
	case v.Kind() == json.Bool && v.Bool(): // as FT.AGGREGATE loads it
		return expr.NumberValue(1)
	case v.Kind() == json.Bool:
		return expr.NumberValue(0)
	case v.Kind() == json.Null || !v.Exists():
		return expr.Value{}
	default:
		return expr.StringValue(v.String())
	}
}

// SortValue returns Values.Sort of a field without truncation. r must be valid.
func (s *Schema) SortValue(r Raw, field int) expr.Value {
	f, out := s.Fields[field], Values{}
	f.NoIndex, f.Sortable, f.UNF = true, true, true
	a := analyzers.Get().(*analyzer)
	defer a.release()
	a.schema, a.memoryLeft = s, math.MaxInt
	_ = a.addField(&f, &out, r[field])
	return out.Sort
}

func (a *analyzer) addField(f *Field, out *Values, values [][]byte) error {
	if f.Type == GeoShape && len(values) > 1 {
		return errorf("The GEOSHAPE field `%.128s` has more than one value", f.Name)
	}
	a.field, a.out = f, out
	out.Present = true
	a.resetTerms()
	for _, p := range values {
		var err error
		if a.schema.On == OnJSON {
			v, _ := json.Decode(p, nil)
			err = a.addMatch(v)
		} else {
			err = a.addString(p)
		}
		if err != nil {
			return err
		}
		if a.exhausted() {
			return ErrTooLarge
		}
	}
	if f.NoIndex {
		out.Numbers, out.Points = nil, nil
	}
	a.markNullShape()
	out.Terms = a.finishTerms()
	return nil
}

// addMatch adds one match of a JSON path, which may be an array of values.
func (a *analyzer) addMatch(v json.Value) error {
	if v.Kind() != json.Array || a.field.Type == GeoShape {
		return a.addScalar(v)
	}
	if a.field.Type == Vector {
		return a.addArrayVector(v)
	}
	for c := v.Cursor(0); !a.exhausted() && c.Next(); {
		if err := a.addScalar(c.Value); err != nil {
			return err
		}
	}
	return nil
}

func (a *analyzer) addScalar(v json.Value) error {
	switch t, kind := a.field.Type, v.Kind(); {
	case kind == json.Null:
		return nil
	case kind == json.String && (t == Text || t == Tag || t == Geo || t == GeoShape):
		return a.addString(v.Bytes())
	case kind == json.Bool && t == Tag:
		return a.addString([]byte(strconv.FormatBool(v.Bool())))
	case kind.IsNumber() && t == Numeric:
		a.addNumber(v.Float())
		return nil
	}
	return errorf("Invalid JSON type for the %s field `%.128s`", a.field.Type, a.field.Name)
}

// addString adds the value of a hash field, or a JSON string.
func (a *analyzer) addString(p []byte) error {
	f := a.field
	switch f.Type {
	case Vector:
		return a.addBlobVector(p)
	case Numeric:
		n, ok := ParseNumber(string(p))
		if !ok {
			return errorf("Invalid numeric value: '%.128s'", p)
		}
		a.addNumber(n)
		return nil
	case Geo:
		point, err := parsePoint(string(p))
		if err != nil {
			return err
		}
		a.memoryLeft -= pointCost
		a.out.Points = append(a.out.Points, point)
	case GeoShape:
		if !f.NoIndex {
			a.addShape(p)
		}
	case Text:
		if !f.NoIndex {
			a.addWords(p)
		}
	case Tag:
		if !f.NoIndex {
			a.addTags(p)
		}
	}
	if a.out.Sort.Kind == expr.Null {
		if f.Normalized() {
			a.scratch = text.AppendLower(a.scratch[:0], p)
			p = a.scratch
		} else if !f.Sortable && len(p) > MaxSortBytes {
			p = p[:f.truncatedSortBytes()]
		}
		a.memoryLeft -= textByteCost * len(p)
		a.out.Sort = expr.StringValue(string(p))
	}
	return nil
}

func (a *analyzer) addNumber(n float64) {
	if n == 0 {
		n = 0 // an index orders numbers by their bits, in which -0 differs
	}
	if len(a.out.Numbers) == 0 {
		a.out.Sort = expr.NumberValue(n)
	}
	a.memoryLeft -= numberCost
	a.out.Numbers = append(a.out.Numbers, n)
}

func (a *analyzer) addVector(v []float32) {
	a.memoryLeft -= vectorCost + dimensionCost*len(v)
	a.out.Vectors = append(a.out.Vectors, v)
}

func (a *analyzer) addBlobVector(p []byte) error {
	o := &a.field.Vector
	if want := o.Dim * o.Type.Size(); len(p) != want {
		return errorf("Could not add vector with blob size %d (expected size %d)", len(p), want)
	}
	v, err := vector.Decode(make([]float32, 0, o.Dim), o.Type, p)
	if err != nil {
		return errorf("Could not add vector to field `%.128s`: %v", a.field.Name, err)
	}
	a.addVector(v)
	return nil
}

func (a *analyzer) addArrayVector(array json.Value) error {
	o := &a.field.Vector
	if array.Len() != o.Dim {
		return errorf("Invalid vector length. Expected %d, got %d", o.Dim, array.Len())
	}
	low, high, integral := -math.MaxFloat32, math.MaxFloat32, false
	switch o.Type {
	case vector.Int8:
		low, high, integral = math.MinInt8, math.MaxInt8, true
	case vector.Uint8:
		low, high, integral = 0, math.MaxUint8, true
	}
	v := make([]float32, 0, o.Dim)
	for c := array.Cursor(0); c.Next(); {
		x := c.Value.Float()
		if !c.Value.Kind().IsNumber() || x < low || x > high || integral && x != math.Trunc(x) {
			return errorf("Invalid vector element at index %d", len(v))
		}
		v = append(v, float32(x))
	}
	a.addVector(v)
	return nil
}

// ParseNumber parses a number in a definition, a document or a query. It accepts infinities, but
// not NaN.
func ParseNumber(s string) (float64, bool) {
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil && !math.IsNaN(n) && !strings.Contains(s, "_")
}

// Valid reports whether p is within the range that can be indexed.
func (p Point) Valid() bool { return math.Abs(p.Lon) <= 180 && math.Abs(p.Lat) <= MaxLatitude }

// parsePoint parses a longitude and a latitude that are separated by a comma or a space.
func parsePoint(s string) (Point, error) {
	s = strings.Trim(s, whitespace)
	lon, lat, found := strings.Cut(s, ",")
	if !found {
		lon, lat, _ = strings.Cut(s, " ")
	}
	x, okX := ParseNumber(strings.Trim(lon, whitespace))
	y, okY := ParseNumber(strings.Trim(lat, whitespace))
	if !okX || !okY {
		return Point{}, errorf("Invalid geo string: '%.128s'", s)
	}
	if p := (Point{x, y}); p.Valid() {
		return p, nil
	}
	return Point{}, errorf("Invalid geo coordinates: %f, %f", x, y)
}

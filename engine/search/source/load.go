package source

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
)

// Projection selects one value of a document.
type Projection struct {
	// Identifier is the name of a schema field, a hash field, a JSON path, or "__key".
	Identifier string
	// As is the name of the column. It defaults to Identifier.
	As string
}

// Name returns the name of the column.
func (p Projection) Name() string {
	if p.As != "" {
		return p.As
	}
	return p.Identifier
}

// Selection describes the values that a query returns for each document.
type Selection struct {
	// All selects every field of a hash, or a JSON document as the column "$". These columns follow
	// those of Fields.
	All    bool
	Fields []Projection
	// Dialect 3 and later return all matches of a JSON path as a JSON array. Earlier ones return the
	// first match.
	Dialect int
	// Scalars names the columns that return only the first match in every dialect.
	Scalars []string
	// Typed returns the NUMERIC fields among Fields, and JSON numbers, as numbers instead of text.
	Typed bool
}

// keyIdentifier selects the name of the key.
const keyIdentifier = "__key"

// PayloadIdentifier selects the PayloadField of a hash. Selection.All omits a declared one.
const PayloadIdentifier = "\x00payload"

// arrayDialect is the first dialect that returns all matches of a path.
const arrayDialect = 3

// Loader reads a Selection from keys. It is safe for concurrent use.
type Loader struct {
	on      schema.Source
	sel     Selection
	columns []column
	names   map[string]bool // the hash fields that Selection.All skips
}

type column struct {
	name    string
	field   []byte // of a hash
	path    jsonpath.Path
	numeric bool
	key     bool // the column has the name of the key
	array   bool // the column has all matches of path, as an array
}

// NewLoader returns a loader for the documents of s. If columns share a name, it uses the
// first. In a JSON index, an identifier that is neither a field nor starts with "$" selects nothing.
func NewLoader(s *schema.Schema, sel Selection) (*Loader, error) {
	l := &Loader{on: s.On, sel: sel, names: make(map[string]bool, len(sel.Fields))}
	for _, p := range sel.Fields {
		c := column{name: p.Name(), field: []byte(p.Identifier)}
		if i, ok := s.Field(p.Identifier); ok {
			f := &s.Fields[i]
			c.field, c.path, c.numeric = []byte(f.Identifier), f.Path, f.Type == schema.Numeric
		} else if p.Identifier == keyIdentifier {
			c.key = true
		} else if p.Identifier == PayloadIdentifier && s.On == schema.OnHash {
			c.field = []byte(PayloadField(s))
		} else if s.On == schema.OnJSON {
			if len(c.field) == 0 || c.field[0] != '$' {
				continue
			}
			var err error
			if c.path, err = schema.ParsePath(p.Identifier); err != nil {
				return nil, fmt.Errorf("invalid JSONPath `%.128s`: %w", p.Identifier, err)
			}
		}
		l.add(c)
	}
	if _, indexed := s.Field(s.PayloadField); s.On == schema.OnHash && s.PayloadField != "" && !indexed {
		l.names[s.PayloadField] = true
	}
	if sel.All && s.On == schema.OnJSON {
		l.add(column{name: "$"}) // the zero Path is the root
	}
	return l, nil
}

func (l *Loader) add(c column) {
	if !l.names[c.name] {
		l.names[c.name] = true
		c.array = l.sel.Dialect >= arrayDialect && !slices.Contains(l.sel.Scalars, c.name)
		l.columns = append(l.columns, c)
	}
}

// Load returns the selected values that the key has. The row is empty if the key is absent or has
// another type.
func (l *Loader) Load(t *engine.Txn, k engine.Key) (expr.Row, error) {
	return l.LoadWithin(t, k, MaxBytes)
}

// LoadWithin is Load with a lower limit than MaxBytes.
func (l *Loader) LoadWithin(t *engine.Txn, k engine.Key, limit int) (expr.Row, error) {
	switch l.on {
	case schema.OnHash:
		return l.loadHash(t, k, budget(limit))
	case schema.OnJSON:
		return l.loadJSON(t, k, budget(limit))
	}
	return nil, nil
}

// WholeKeyExceeds reports whether l selects all of a key whose stored size exceeds limit. It reads
// only the key's header.
func (l *Loader) WholeKeyExceeds(t *engine.Txn, k engine.Key, limit int) bool {
	if !l.sel.All {
		return false
	}
	rec, found, _ := t.Get(k) // the caller's next read reports the error
	return found && rec.Bytes > uint64(limit)
}

func text(s string) expr.Value { return expr.Value{Kind: expr.String, Str: s} }

func number(f float64) expr.Value { return expr.Value{Kind: expr.Number, Num: f} }

func (l *Loader) loadHash(t *engine.Txn, k engine.Key, left budget) (expr.Row, error) {
	h, ok, err := openHash(t, k)
	if !ok {
		return nil, err
	}
	row := make(expr.Row, 0, len(l.columns))
	for i := range l.columns {
		c := &l.columns[i]
		if c.key {
			if !left.spend(len(k.Name)) {
				return nil, ErrTooLarge
			}
			row = append(row, expr.Column{Name: c.name, Value: text(string(k.Name))})
			continue
		}
		stored, found, err := h.Get(c.field)
		switch {
		case err != nil:
			return nil, err
		case !found:
			continue
		case !left.spend(len(stored)):
			return nil, ErrTooLarge
		}
		v := text(string(stored))
		if c.numeric && l.sel.Typed {
			if f, err := strconv.ParseFloat(v.Str, 64); err == nil {
				v = number(f)
			}
		}
		row = append(row, expr.Column{Name: c.name, Value: v})
	}
	if l.sel.All {
		err = h.Each(func(field, value []byte) bool {
			if !l.names[string(field)] && left.spend(len(field)+len(value)) {
				row = append(row, expr.Column{Name: string(field), Value: text(string(value))})
			}
			return left >= 0
		})
	}
	if left < 0 {
		return nil, ErrTooLarge
	}
	return row, err
}

func (l *Loader) loadJSON(t *engine.Txn, k engine.Key, left budget) (expr.Row, error) {
	d := jsonReader{left: left}
	if ok, err := d.open(t, k); !ok {
		return nil, err
	}
	row := make(expr.Row, 0, len(l.columns))
	for i := range l.columns {
		c := &l.columns[i]
		if c.key {
			if !d.left.spend(len(k.Name)) {
				return nil, ErrTooLarge
			}
			row = append(row, expr.Column{Name: c.name, Value: text(string(k.Name))})
			continue
		}
		read := l.firstMatch
		if c.array {
			read = l.allMatches
		}
		v, found, err := read(&d, c)
		if err != nil {
			return nil, err
		}
		if found {
			row = append(row, expr.Column{Name: c.name, Value: v})
		}
	}
	return row, nil
}

func (l *Loader) firstMatch(d *jsonReader, c *column) (value expr.Value, found bool, err error) {
	err = d.each(c.path, func(v json.Value) bool {
		value, found = l.convert(d, v), true
		return false
	})
	return value, found, err
}

func (l *Loader) allMatches(d *jsonReader, c *column) (value expr.Value, found bool, err error) {
	array := []byte{'['}
	err = d.each(c.path, func(v json.Value) bool {
		if found {
			array = append(array, ',')
		}
		array, found = d.print(array, v), true
		return d.left >= 0
	})
	return text(string(append(array, ']'))), found, err
}

// convert returns a string without quotes, a Boolean as 1 or 0, and an array or object as JSON.
func (l *Loader) convert(d *jsonReader, v json.Value) expr.Value {
	switch kind := v.Kind(); {
	case kind == json.Null:
		return expr.Value{}
	case kind == json.String:
		if !d.left.spend(v.Len()) {
			return expr.Value{}
		}
		return text(string(v.Bytes()))
	case kind == json.Bool && v.Bool():
		return l.convert(d, json.IntValue(1))
	case kind == json.Bool:
		return l.convert(d, json.IntValue(0))
	case kind.IsNumber() && l.sel.Typed:
		return number(v.Float())
	case kind == json.Float && v.Float() == math.Trunc(v.Float()) && math.Abs(v.Float()) < 1<<63:
		return text(strconv.FormatInt(int64(v.Float()), 10))
	}
	return text(string(d.print(nil, v)))
}

// print appends the text of v, until the remaining bytes are used up.
func (d *jsonReader) print(dst []byte, v json.Value) []byte {
	json.Format{}.Write(v, 0, func(piece []byte) bool {
		dst = append(dst, piece...)
		return d.left.spend(len(piece))
	})
	return dst
}

package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

var (
	errNoColumns      = errors.New("the table has no columns: no matching hash or JSON object has a field")
	errTooManyColumns = fmt.Errorf("a table is limited to %d columns and %d MiB of names: pass --columns, narrow --match, or export JSON Lines",
		maxColumns, maxHeader>>20)
)

// column describes the values of one field.
type column struct {
	name    string
	id      int
	lastRow int64 // the last row that has the field, from 1

	values        int64 // excluding nulls
	emptyCells    bool  // a hash has empty text
	emptyStrings  bool  // a document has
	binary        bool  // a value is not UTF-8
	cells         bool  // a value has kindCell
	indexedAsText bool  // in a TEXT or TAG field

	// These fields describe what plain CSV cannot express.
	formulas, apostrophes bool // a value needs a guard, or starts like one that has it
	padded                bool // a key has white space at its ends
	typed                 bool // a document has a value whose type its text does not reveal
	ambiguous             bool // a document has a string that looks like an array or an object
	numbers, texts        bool // documents have numbers, or other values
}

func (c *column) observe(v value) {
	if c.values++; v.text == "" {
		c.emptyCells, c.emptyStrings = c.emptyCells || v.inHash(), c.emptyStrings || !v.inHash()
	}
	c.cells = c.cells || v.kind == kindCell
	c.binary = c.binary || !utf8.ValidString(v.text)
	if dataset.NeedsGuard(v.text) {
		c.formulas, c.apostrophes = true, c.apostrophes || v.text[0] == '\''
	}
	switch v.kind {
	case kindVerbatim:
		c.padded = c.padded || strings.TrimSpace(v.text) != v.text
	case kindNumber:
		c.numbers = true
	case kindString:
		_, isContainer := dataset.ParseContainer(v.text)
		c.texts, c.typed, c.ambiguous = true, c.typed || v.isTextLikeLiteral(), c.ambiguous || isContainer
	case kindBool, kindArray, kindObject:
		c.texts, c.typed = true, true
	}
}

// columnSet collects the fields of all rows, in the order that the rows have them.
type columnSet struct {
	count     int // of all columns, including those that are not fields
	fields    []*column
	byName    map[string]*column
	nameBytes int
	widest    int  // the largest number of fields in a row that has kept their order
	fixed     bool // the user has chosen the fields
}

func (s *columnSet) newColumn(name string) *column {
	s.count++
	return &column{name: strings.Clone(name), id: s.count - 1}
}

// selectFields initializes the set, and restricts it to names if there are any.
func (s *columnSet) selectFields(names []string) error {
	s.byName = map[string]*column{}
	for _, name := range names {
		if _, err := s.field(name, s.fields); err != nil {
			return err
		}
	}
	s.fixed = len(names) > 0
	return nil
}

// field returns the column of a field, or nil if it is not selected. A new column is inserted
// after the last one of before, because a hash omits its nulls.
func (s *columnSet) field(name string, before []*column) (*column, error) {
	if c := s.byName[name]; c != nil || s.fixed {
		return c, nil
	}
	if s.nameBytes += len(name); len(s.fields) == maxColumns || s.nameBytes > maxHeader {
		return nil, errTooManyColumns
	}
	c, at := s.newColumn(name), len(s.fields)
	if len(before) > 0 {
		at = slices.Index(s.fields, before[len(before)-1]) + 1
	}
	s.byName[c.name], s.fields = c, slices.Insert(s.fields, at, c)
	return c, nil
}

// orderLike adopts the order of the latest row, if that has more fields than any earlier one.
func (s *columnSet) orderLike(row []*column) {
	if s.fixed || len(row) <= s.widest {
		return
	}
	s.widest = len(row)
	s.reorder(row)
}

// reorder puts distinct columns in the given order, and leaves the others in their positions.
func (s *columnSet) reorder(order []*column) {
	moved := make([]bool, s.count)
	for _, c := range order {
		moved[c.id] = true
	}
	for i, c := range s.fields {
		if moved[c.id] {
			s.fields[i], order = order[0], order[1:]
		}
	}
}

// isPacked reports whether a hash, whose values have size bytes, keeps the order of its fields
// under the default of packed-max-bytes.
func isPacked(row []*column, size int) bool {
	const packedMaxBytes, fieldOverhead = 2 << 10, 4
	for _, c := range row {
		size += len(c.name) + fieldOverhead
	}
	return size < packedMaxBytes
}

// header returns the columns to write. Fields keep their names unless these are binary. All other
// names must differ from theirs in more than case, which SQL ignores.
func (t *Table) header() (columns []*column) {
	if t.KeyColumn != "" {
		if columns = append(columns, t.key); t.severalDBs {
			columns = append(columns, t.db)
		}
	}
	generated, taken := slices.Clone(columns), map[string]bool{}
	for _, c := range t.fields {
		if utf8.ValidString(c.name) {
			taken[strings.ToLower(c.name)] = true
		} else {
			generated = append(generated, c)
		}
	}
	var renamed []*column
	for _, c := range generated {
		original := c.name
		if !utf8.ValidString(c.name) {
			c.name = dataset.EscapeBinary(c.name)
		}
		for base, n := c.name, 2; taken[strings.ToLower(c.name)]; n++ {
			c.name = base + "_" + strconv.Itoa(n)
		}
		if taken[strings.ToLower(c.name)] = true; c.name != original {
			renamed = append(renamed, c)
		}
	}
	t.noteColumns("renamed, because the name is binary or belongs to a field: %s", renamed)
	return append(columns, t.fields...)
}

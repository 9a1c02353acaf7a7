package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/engine/json"
)

// maxIndexed is the number of columns that an index includes without being named in --type.
const maxIndexed = 100

// fieldOptions are the words that FT.CREATE would read as an option of the previous field.
var fieldOptions = []string{
	"WEIGHT", "NOSTEM", "PHONETIC", "SEPARATOR", "CASESENSITIVE", "INDEXEMPTY", "WITHSUFFIXTRIE", "INDEXMISSING", "SORTABLE", "UNF", "NOINDEX",
}

// deriveIndex builds the FT.CREATE command. An invalid value excludes its key from an index, so a
// column is included only if all of its values are valid, or are converted.
func (m *Mapper) deriveIndex() error {
	var words [][2]string // categories are also indexed as text, which a query without fields searches
	var omitted []string
	s, included := fieldList{aliases: map[string]bool{}}, 0
	for _, c := range m.profile.columns {
		if !m.isIndexable(c) {
			continue
		}
		definition := c.definition()
		if definition == nil || included >= maxIndexed && !c.explicit {
			omitted = append(omitted, fmt.Sprintf("%s (%s)", human.Word(c.label), c.typ))
			continue
		}
		if c.typ == typeVector || c.typ == typeNumber && c.empty > 0 {
			c.convert()
		}
		identifier := c.name
		if m.as == AsJSON {
			identifier = c.path()
		} else if c.typ == typeTag && !c.explicit && c.commas && !listName.MatchString(c.words()) {
			definition = append(definition, "SEPARATOR", "|")
		}
		included++
		s.add(identifier, c.label, definition...)
		if c.typ == typeTag && !c.explicit && c.isCategory() && !c.isMost(c.codes) && !c.hasOnlyBooleans() {
			words = append(words, [2]string{identifier, c.label + "_text"})
		}
	}
	for _, w := range words {
		s.add(w[0], w[1], "TEXT")
	}
	if included == 0 {
		return errors.New("--index: no column can be indexed; choose types with --type, or pass --as json for nested values")
	}
	if len(omitted) > 0 {
		m.note("the index omits %s; --type includes a column", human.Shorten(strings.Join(omitted, ", "), 500))
	}
	m.create = []string{"FT.CREATE", m.index, "ON", strings.ToUpper(m.as)}
	if m.template.prefix == "" {
		m.note("the index also covers the other keys of this type, because --key does not start with fixed text")
	} else {
		m.create = append(m.create, "PREFIX", "1", m.template.prefix)
	}
	m.create = append(append(m.create, "SCHEMA"), slices.Concat(s.fields...)...)
	return nil
}

// fieldList is the schema of an index.
type fieldList struct {
	fields  [][]string
	aliases map[string]bool
}

func (s *fieldList) add(identifier, label string, definition ...string) {
	field, at := []string{identifier}, len(s.fields)
	if alias := uniqueAlias(label, s.aliases); alias != identifier {
		field = append(field, "AS", alias)
	}
	if slices.Contains(fieldOptions, strings.ToUpper(identifier)) {
		at = 0
	}
	s.fields = slices.Insert(s.fields, at, append(field, definition...))
}

// isIndexable reports whether a column is stored as values that an index can refer to.
func (m *Mapper) isIndexable(c *column) bool {
	switch {
	case c.typ == typeSkip:
		return false
	case m.as == AsHash:
		return c.parent == &m.profile.root
	case c.typ == typeJSON:
		return false
	}
	for ; c.parent != nil; c = c.parent {
		if c.isElement() && c.parent.typ != typeJSON { // [*] would also match the members of objects
			return false
		}
	}
	return true
}

// definition returns the type of the column's field in an index, or nil if there is none.
func (c *column) definition() []string {
	switch {
	case c.typ == typeText:
		return []string{"TEXT"}
	case c.typ == typeTag, c.typ == typeBoolean:
		return []string{"TAG"}
	case c.typ == typeNumber:
		return []string{"NUMERIC"}
	case c.typ == typeVector && c.dimension > 0:
		return []string{"VECTOR", "HNSW", "6", "TYPE", "FLOAT32", "DIM", strconv.Itoa(c.dimension), "DISTANCE_METRIC", "COSINE"}
	}
	return nil
}

var (
	plainName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	nonWord   = regexp.MustCompile(`[^\pL\pN\pM_]+`)
)

// path returns the JSONPath of the column's values.
func (c *column) path() string {
	switch {
	case c.parent == nil:
		return "$"
	case c.isElement():
		return c.parent.path() + "[*]"
	case plainName.MatchString(c.name):
		return c.parent.path() + "." + c.name
	}
	return c.parent.path() + "[" + string(json.AppendQuoted(nil, []byte(c.name))) + "]"
}

// uniqueAlias returns a name that needs no escapes in a query, and adds it to taken.
func uniqueAlias(label string, taken map[string]bool) string {
	base := cmp.Or(strings.Join(strings.Fields(nonWord.ReplaceAllString(label, " ")), "_"), "field")
	alias := base
	for n := 2; taken[strings.ToLower(alias)]; n++ {
		alias = base + "_" + strconv.Itoa(n)
	}
	taken[strings.ToLower(alias)] = true
	return alias
}

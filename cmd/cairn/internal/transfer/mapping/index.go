package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/text"
)

// maxLabelValue is the length in bytes above which text is unlikely to be searched for as a whole.
const maxLabelValue = 64

// deriveIndex builds the FT.CREATE command.
func (m *Mapper) deriveIndex() (*searchIndex, error) {
	fields := m.deriveFields(m.indexableColumns(), nil)
	if len(fields) == 0 {
		return nil, errors.New("--index: no column can be indexed; choose types with --type, or pass --as json for nested values")
	}
	create := []string{"FT.CREATE", m.index, "ON", strings.ToUpper(m.as)}
	if m.template.prefix == "" {
		m.note("the index also covers the other keys of this type, because --key does not start with fixed text")
	} else {
		create = append(create, "PREFIX", "1", m.template.prefix)
	}
	if language := m.chooseLanguage(); language != "" {
		create = append(create, "LANGUAGE", language)
	}
	// In a table, a stop word can be a whole value, such as the state OR or the name Will.
	create = slices.Concat(create, []string{"STOPWORDS", "0", "SCHEMA"}, slices.Concat(fields...))
	s, err := schema.Parse(create[2:])
	if err != nil {
		return nil, fmt.Errorf("--index: %w", err)
	}
	m.create = create
	return &searchIndex{Schema: s, name: m.index, derived: true}, nil
}

// chooseLanguage returns the LANGUAGE of the index, or "" for the default.
func (m *Mapper) chooseLanguage() string {
	language, cause := text.Chinese, example{}
	for _, c := range m.profile.columns {
		if !c.explicit || c.typ != typeTag {
			if cause = cmp.Or(cause, c.text.cjk); c.text.kana {
				language = "japanese"
			}
		}
	}
	if m.language != "" || cause.text == "" {
		return m.language
	}
	m.note("the index has the language %s because of %s, so it does not stem words; --language selects another", language, cause)
	return language
}

// deriveFields returns the arguments for each field that the columns add to the existing ones.
func (m *Mapper) deriveFields(columns []*column, existing []schema.Field) [][]string {
	s, limit := fieldList{aliases: map[string]*column{}}, schema.MaxFields-len(existing)
	for _, c := range slices.Backward(columns) {
		s.aliases[c.label] = c // a column has the first claim to its own name
	}
	for _, f := range existing {
		s.aliases[f.Name] = nil
	}
	var included, omitted []*column
	for _, c := range columns {
		fits := c.explicit || len(s.fields) < limit-len(m.profile.overrides)
		if fields := c.fields(m.as); fits && fields != nil && s.add(c, c.label, fields[0]) {
			included = append(included, c)
		} else {
			omitted = append(omitted, c)
		}
	}
	for _, c := range included {
		for _, f := range c.fields(m.as)[1:] {
			if len(s.fields) < limit {
				s.add(c, c.label+"_"+strings.ToLower(f.definition[0]), f)
			}
		}
	}
	if len(omitted) > 0 {
		m.note("the index omits %s; --type includes a column", listColumns(omitted))
	}
	if m.profile.overflow {
		m.note("the index omits columns whose names exceed %d bytes, and all after the first %d", maxLabelLen, maxColumns)
	}
	return s.fields
}

// fieldList is the schema of an index.
type fieldList struct {
	fields  [][]string
	aliases map[string]*column // the column that may still use a name, or nil once it is in use
}

// FT.CREATE reads these words as options of the previous field. For valueOptions, only Redis does.
var (
	flagOptions  = []string{"NOSTEM", "CASESENSITIVE", "INDEXEMPTY", "WITHSUFFIXTRIE", "INDEXMISSING", "SORTABLE", "UNF", "NOINDEX"}
	valueOptions = []string{"WEIGHT", "PHONETIC", "SEPARATOR"}
)

// add adds a field, unless both it and an earlier one would have to be the first.
func (s *fieldList) add(c *column, label string, f indexField) bool {
	identifier, at := f.identifier, len(s.fields)
	firstIsFree := at == 0 || !slices.Contains(flagOptions, strings.ToUpper(s.fields[0][0]))
	switch word := strings.ToUpper(identifier); {
	case slices.Contains(flagOptions, word) && !firstIsFree:
		return false
	case slices.Contains(flagOptions, word), slices.Contains(valueOptions, word) && firstIsFree:
		at = 0
	}
	field := []string{identifier}
	if alias := s.claimAlias(c, label); alias != identifier {
		field = append(field, "AS", alias)
	}
	s.fields = slices.Insert(s.fields, at, append(field, f.definition...))
	return true
}

var nonWord = regexp.MustCompile(`[^\pL\pN\pM_]+`)

// claimAlias returns an unused name that needs no escapes in a query.
func (s *fieldList) claimAlias(c *column, label string) string {
	base := cmp.Or(strings.Join(strings.Fields(nonWord.ReplaceAllString(label, " ")), "_"), "field")
	for alias, n := base, 2; ; n++ {
		if owner, known := s.aliases[alias]; !known || owner == c {
			s.aliases[alias] = nil
			return alias
		}
		alias = base + "_" + strconv.Itoa(n)
	}
}

func (m *Mapper) indexableColumns() []*column {
	return slices.DeleteFunc(slices.Clone(m.profile.columns), func(c *column) bool { return !m.isIndexable(c) })
}

// isIndexable reports whether a column is stored as values that an index can refer to.
func (m *Mapper) isIndexable(c *column) bool {
	switch {
	case c.typ == typeSkip:
		return false
	case m.as == AsHash:
		return c.parent == &m.profile.root
	case c.isStructured() && c.kinds&^containers == 0:
		return false
	}
	for ; c.parent != nil; c = c.parent {
		if c.isElement() && !c.parent.isStructured() {
			return false
		}
	}
	return true
}

// isStructured reports whether the values inside a column of documents get fields of their own.
// Otherwise the column's field reads them, which is possible only for an array of scalars.
func (c *column) isStructured() bool {
	return c.typ == typeJSON ||
		c.typ == typeMixed && (c.kinds.has(dataset.Object) || c.elements != nil && c.elements.kinds&containers != 0)
}

// indexField is a field of a schema, without its name.
type indexField struct {
	identifier string
	definition []string // the type and its options
}

// fields returns the fields that find the values of a column, with the main one first.
func (c *column) fields(as string) (fields []indexField) {
	identifier := c.name
	if as == AsJSON {
		if identifier = c.path(); c.isStructured() {
			return c.scalarFields()
		}
	}
	for _, definition := range c.definitions(as) {
		fields = append(fields, indexField{identifier, definition})
	}
	return fields
}

// scalarFields returns a field for each type of scalar in a column of documents. Their paths have
// filters, because an object would exclude its document from the index.
func (c *column) scalarFields() (fields []indexField) {
	add := func(occurs bool, condition, typ string) {
		if occurs {
			fields = append(fields, indexField{c.pathWhere(condition), []string{typ}})
		}
	}
	add(c.kinds&texts != 0, isString, "TEXT")
	add(c.text.wordless, isString, "TAG")
	add(c.kinds.has(dataset.Number), isNumber, "NUMERIC")
	add(c.kinds.has(dataset.Bool), isBoolean, "TAG")
	return fields
}

// definitions returns the type and options of the column's field in an index, or nil if no type
// accepts its values. A second field follows if the first would miss words or whole values.
func (c *column) definitions(as string) [][]string {
	words, tag := []string{"TEXT"}, []string{"TAG"}
	if separator := c.tags().freeSeparator(); as == AsHash && separator != ',' {
		tag = append(tag, "SEPARATOR", string(rune(separator)))
	}
	if c.typ == typeText && !c.explicit && c.text.onlyCodes() && !proseName.MatchString(c.words()) {
		words = append(words, "NOSTEM") // the ticker CARS is no plural of CAR
	}
	short := c.text.longest <= maxLabelValue
	switch typ := c.indexedType(as); {
	case typ == typeMixed && !short, typ == typeText && (c.explicit || !c.text.wordless || !short):
		return [][]string{words}
	case typ == typeMixed && proseName.MatchString(c.words()), typ == typeText:
		return [][]string{words, tag}
	case typ == typeMixed, c.typ == typeTag && !c.explicit && c.hasWords():
		return [][]string{tag, words}
	case typ == typeTag, typ == typeBoolean:
		return [][]string{tag}
	case typ == typeNumber, typ == typeDate:
		return [][]string{{"NUMERIC"}}
	case typ == typeGeo:
		return [][]string{{"GEO"}}
	case typ == typeVector && c.vectors.dimension > 0:
		return [][]string{{"VECTOR", "HNSW", "6", "TYPE", "FLOAT32", "DIM", strconv.Itoa(c.vectors.dimension), "DISTANCE_METRIC", "COSINE"}}
	}
	return nil
}

// indexedType returns the type of the column's values as an index reads them from a key.
func (c *column) indexedType(as string) valueType {
	kinds := c.kinds
	if as == AsJSON { // a field reads one value or an array of them
		if kinds &^= 1 << dataset.Array; c.elements != nil {
			kinds |= c.elements.kinds
		}
	}
	switch {
	case c.typ == typeVector, c.explicit && c.typ != typeJSON:
	case c.vectors.fractions && c.vectors.dimension > 0, c.resemblesVectors():
		return typeSkip // as words, the digits of embeddings would bloat the index
	case as == AsHash && kinds&containers != 0, c.typ == typeEmpty && (as == AsHash || c.empty > 0):
		return typeText
	case as == AsHash && c.typ == typeNumber && c.large.text != "":
		return typeTag
	case kinds.is(dataset.Number):
		return typeNumber
	}
	return c.typ
}

// tags returns the evidence about the values that a TAG field of a hash must not split.
func (c *column) tags() *textEvidence {
	switch {
	case c.elements != nil:
		return &c.elements.text
	case c.explicit, listName.MatchString(c.words()): // commas separate the tags of a cell
		return new(textEvidence)
	}
	return &c.text
}

// hasWords reports whether tags have words that a query without a field name should find.
func (c *column) hasWords() bool {
	return c.text.hasPhrases() && (c.dates.count == 0 || c.dates.others > 0) || c.isCategory() && !c.isMost(c.codes) && !c.hasOnlyBooleans()
}

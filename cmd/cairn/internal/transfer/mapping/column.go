package mapping

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// valueType determines how the values of a column are stored and indexed.
type valueType string

const (
	typeText    valueType = "text"
	typeTag     valueType = "tag"
	typeNumber  valueType = "number"
	typeBoolean valueType = "boolean"
	typeDate    valueType = "date"
	typeGeo     valueType = "geo"
	typeJSON    valueType = "json"
	typeVector  valueType = "vector"
	typeSkip    valueType = "skip"

	// These types are only inferred.
	typeBinary valueType = "binary"
	typeMixed  valueType = "mixed"
	typeEmpty  valueType = "empty"
)

// Types lists the types that Options.Types accepts.
var Types = []string{
	"text", "tag", "number", "decimal-point", "decimal-comma", "boolean", "date", "date-dmy", "date-mdy", "geo", "geo-latlon", "json", "vector", "skip",
}

// notation is a type, and the way in which a file writes its values if that is known.
type notation struct {
	typ      valueType
	mark     byte // the decimal mark
	order    dateOrder
	latFirst bool
}

// notations has the names in Options.Types that are not a valueType.
var notations = map[string]notation{
	"string":        {typ: typeText},
	"bool":          {typ: typeBoolean},
	"numeric":       {typ: typeNumber},
	"decimal-point": {typ: typeNumber, mark: '.'},
	"decimal-comma": {typ: typeNumber, mark: ','},
	"date-dmy":      {typ: typeDate, order: dayFirst},
	"date-mdy":      {typ: typeDate, order: monthFirst},
	"geo-latlon":    {typ: typeGeo, latFirst: true},
}

// kindSet is a set of dataset.Kind.
type kindSet uint8

const (
	texts      kindSet = 1<<dataset.Cell | 1<<dataset.String
	containers kindSet = 1<<dataset.Array | 1<<dataset.Object
)

func (s kindSet) has(k dataset.Kind) bool { return s&(1<<k) != 0 }
func (s kindSet) is(k dataset.Kind) bool  { return s == 1<<k }

// example is a value for a message.
type example struct {
	text string // in quotes; empty if there is no example
	at   dataset.Position
}

// offer keeps the first value that it is called with.
func (e *example) offer(text string, at dataset.Position) {
	if e.text == "" {
		*e = example{textfile.Quote(text), at}
	}
}

func (e example) String() string { return fmt.Sprintf("%s in %s", e.text, e.at) }

// column holds the evidence about the values at one path, and the type that follows from it.
type column struct {
	parent   *column
	members  map[string]*column
	elements *column
	name     string
	label    string // the path as a user writes it, such as customer.id

	notation
	explicit  bool         // the user has chosen the type
	added     bool         // it is a pointColumn
	converted bool         // values are converted to typ
	omitsNaN  bool         // NaN does not keep the column from being numbers
	rewritten bool         // this column, or one below it, is converted
	bindings  []*binding   // of the indexes that cover all keys
	bound     *bindingTree // for a member of the root, its part of Mapper.bound

	kinds         kindSet // of the values that are not empty
	values, empty int64
	first         string
	inexact       example  // the first text that is not exactly a double, other than NaN
	nan           example  // the first NaN
	large         example  // the first integer that an index cannot distinguish from its neighbors
	rounded       example  // the first number that a document cannot store exactly
	missing       example  // the first placeholder for a missing value
	pair          example  // the first location whose coordinates are in an assumed order
	numeric       int64    // the values that --type could convert to numbers
	codes         int64    // the values that are not words
	distinct      []string // up to maxCategories values
	varied        bool     // there are more values, or long ones
	marks         decimalMarks
	dates         dateEvidence
	text          textEvidence
	vectors       vectorEvidence
}

const (
	maxCategories  = 50 // the distinct values of a column that is indexed as tags
	maxCategoryLen = 32 // bytes
)

// convert makes Map convert the column's values.
func (c *column) convert() {
	for c.converted = true; c != nil; c = c.parent {
		c.rewritten = true
	}
}

func (c *column) isElement() bool { return c.parent != nil && c.parent.elements == c }

func (c *column) inArray() bool { return c.parent != nil && (c.isElement() || c.parent.inArray()) }

// flag returns the argument of --type that gives the column a type.
func (c *column) flag(typ valueType) string {
	return shell.Quote(strings.ReplaceAll(c.label, ",", `\,`) + "=" + string(typ))
}

// observe adds a value to the evidence, and returns it as an explicit type converts it.
func (c *column) observe(f dataset.Field, r *dataset.Record) (_ dataset.Field, err error) {
	if c.explicit && !f.IsEmpty() {
		if f, err = c.check(f, r); err != nil {
			return f, err
		}
	}
	if f.IsEmpty() {
		if f.Kind != dataset.Null {
			c.empty++
		}
		return f, nil
	}
	if f.Kind == dataset.String && f.Text == "NaN" { // JSON has no other way to write this number
		c.kinds |= 1 << dataset.Cell
	} else {
		c.kinds |= 1 << f.Kind
	}
	if c.values++; c.values == 1 {
		c.first = strings.Clone(human.Shorten(f.Text, 60))
	}
	switch f.Kind {
	case dataset.Number:
		if c.numeric++; isRounded(f.Text) {
			c.rounded.offer(f.Text, r.Position)
		}
	case dataset.Cell, dataset.String:
		c.observeCell(f.Text, r)
		c.observeText(f.Text)
	}
	if c.large.text == "" && isLargeInteger(f.Text) {
		c.large.offer(f.Text, r.Position)
	}
	c.vectors.observe(f)
	return f, nil
}

// check is like apply, but works before the decimal mark or the order of a date is known.
func (c *column) check(f dataset.Field, r *dataset.Record) (dataset.Field, error) {
	number, ok := "", false
	switch {
	case c.isPlaceholder(f):
		c.missing.offer(f.Text, r.Position)
	case c.typ == typeNumber && c.mark == 0 && f.Kind != dataset.Number:
		number, ok = c.marks.observe(f.Text, r)
	case c.typ == typeDate && c.order == 0:
		number, ok = c.dates.read(f.Text, true, r.Position)
	case c.typ == typeGeo && !c.latFirst && !c.added && c.values == 0 && coordinatePair.MatchString(strings.TrimSpace(f.Text)):
		c.pair.offer(f.Text, r.Position)
	}
	if ok {
		return dataset.Field{Kind: dataset.Number, Text: number}, nil
	}
	return c.apply(f)
}

// isPlaceholder reports whether a value such as "n/a" counts as empty in the column's type.
func (c *column) isPlaceholder(f dataset.Field) bool {
	return (c.typ == typeNumber || c.typ == typeDate || c.typ == typeGeo) && f.Kind != dataset.Number && isMissing(f.Text)
}

func (c *column) observeCell(text string, r *dataset.Record) {
	if c.inexact.text == "" && isExactNumber(text) {
		if c.numeric++; c.marks.point.text == "" && strings.Contains(text, ".") && (r.Regional || c.values <= SampleRecords) {
			c.marks.observe(text, r)
		}
		return
	}
	if isNaN(text) {
		c.nan.offer(text, r.Position)
		return
	}
	c.inexact.offer(text, r.Position)
	if c.values <= SampleRecords && isFormattedNumber(text) {
		c.numeric++
		if _, withPoint := parseNumber(text, '.'); !withPoint {
			c.marks.comma.offer(text, r.Position)
		}
	}
}

func (c *column) observeText(text string) {
	if c.values <= SampleRecords && isCode(text) {
		c.codes++
	}
	if !c.varied && !slices.Contains(c.distinct, text) {
		if c.varied = len(c.distinct) == maxCategories || len(text) > maxCategoryLen; !c.varied {
			c.distinct = append(c.distinct, strings.Clone(text))
		}
	}
}

// isCode reports whether a value is searched for as a whole, like an ID, an address or a time.
func isCode(value string) bool {
	return timestamp.MatchString(value) ||
		!strings.ContainsAny(value, ` ["`) && strings.ContainsAny(value, "0123456789@/") && !hasCJKWord(value)
}

var (
	timestamp = regexp.MustCompile(`^\d+[-/.]\d+[-/.]\d+ \d+:\d\d\S*$`)
	wordStart = regexp.MustCompile(`(\p{Ll})(\p{Lu})`)

	// These expressions match the result of column.words.
	codeName     = regexp.MustCompile(`\b(zip|postal|post ?code|postleitzahl|plz|(tele)?phone|fax|isbn|ean|upc|gtin|version) ?(code|number|no)?$`)
	idName       = regexp.MustCompile(`\b(id|uuid|guid|sku|code|key|isbn|number|no|nr|e ?mail|slug)$`)
	proseName    = regexp.MustCompile(`\b(name|title|description|text|summary|comment|note|product|item)s?$`)
	categoryName = regexp.MustCompile(`\b(category|categories|type|kind|status|brand|colou?r|country|genres?|tags?|labels)$`)
	listName     = regexp.MustCompile(`\b(categories|genres|tags|labels|keywords)$`)
	vectorName   = regexp.MustCompile(`\b(emb|embedding|vec|vector)s?\b`)
)

// words returns the words of the column's name in lower case, such as "zip code" for zipCode.
func (c *column) words() string {
	name := strings.ToLower(wordStart.ReplaceAllString(c.name, "$1 $2"))
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) }), " ")
}

// infer returns the type that suits all values and loses nothing.
func (c *column) infer(as string) valueType {
	name := c.words()
	switch {
	case c.values == 0:
		return typeEmpty
	case c.vectors.isVector(as) && !c.inArray() && !c.kinds.has(dataset.String):
		return typeVector
	case c.kinds.is(dataset.Number), c.kinds == 1<<dataset.Number|1<<dataset.Cell && c.obstacle().text == "":
		return typeNumber
	case c.kinds.is(dataset.Bool):
		return typeBoolean
	case c.kinds.is(dataset.Binary):
		return typeBinary
	case c.kinds.is(dataset.Array), c.kinds.is(dataset.Object):
		return typeJSON
	case c.kinds&^texts != 0:
		return typeMixed
	case codeName.MatchString(name):
		return typeTag
	case c.kinds.is(dataset.Cell) && c.obstacle().text == "":
		return typeNumber
	case proseName.MatchString(name), c.vectors.dimension > 0:
		return typeText
	case idName.MatchString(name), c.isMost(c.codes), c.hasOnlyBooleans(), c.isCategory():
		return typeTag
	}
	return typeText
}

func (c *column) hasOnlyBooleans() bool {
	return !slices.ContainsFunc(c.distinct, func(text string) bool { return booleans[strings.ToLower(text)] == "" }) && !c.varied
}

// isCategory reports whether the values are labels that many records share.
func (c *column) isCategory() bool {
	const minRepeats = 4
	return categoryName.MatchString(c.words()) || !c.varied && (c.isElement() || c.values >= minRepeats*int64(len(c.distinct)))
}

// isMost reports whether a count covers most of the column's first values.
func (c *column) isMost(count int64) bool { return 2*count > min(c.values, SampleRecords) }

// obstacle returns a cell that prevents the column from being a number, if there is one.
func (c *column) obstacle() example {
	switch {
	case c.inexact.text != "":
		return c.inexact
	case c.nan.text != "" && !c.omitsNaN:
		return c.nan
	case c.marks.point.text == "":
		return c.marks.ambiguous
	}
	return example{}
}

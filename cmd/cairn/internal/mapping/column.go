package mapping

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/cairndb/cairn/cmd/cairn/internal/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/textfile"
)

// valueType determines how the values of a column are stored and indexed.
type valueType string

const (
	typeText    valueType = "text"
	typeTag     valueType = "tag"
	typeNumber  valueType = "number"
	typeBoolean valueType = "boolean"
	typeJSON    valueType = "json"
	typeVector  valueType = "vector"
	typeSkip    valueType = "skip"

	// These types are only inferred.
	typeBinary valueType = "binary"
	typeMixed  valueType = "mixed"
	typeEmpty  valueType = "empty"
)

// Types lists the types that Options.Types accepts.
var Types = []string{"text", "tag", "number", "decimal-point", "decimal-comma", "boolean", "json", "vector", "skip"}

var typeSynonyms = map[valueType]valueType{
	"string": typeText, "bool": typeBoolean, "numeric": typeNumber, "decimal-point": typeNumber, "decimal-comma": typeNumber,
}

// kindSet is a set of dataset.Kind.
type kindSet uint8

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

	typ       valueType
	explicit  bool // the user has chosen the type
	mark      byte // the decimal mark of an explicit number
	converted bool // values are converted to typ
	rewritten bool // this column, or one below it, is converted

	kinds         kindSet
	values, empty int64
	first         string
	inexact       example // the first value that would change as a double
	rounded       example // the first number that a document cannot store exactly
	missing       example // the first placeholder for a missing number
	marks         decimalMarks
	numeric       int64    // the values that --type could convert to numbers
	codes         int64    // the values that are not words
	distinct      []string // up to maxCategories values
	commas        bool     // one of the first values has a comma
	varied        bool     // there are more values, or long ones
	dimension     int      // the length of all vectors, or -1 if some value is not such a vector
}

const (
	maxCategories  = 50 // the distinct values of a column that is indexed as tags
	maxCategoryLen = 32 // bytes
	minDimension   = 16 // a shorter array is a vector only if its name suggests that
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
	if f.Kind != dataset.Null {
		c.kinds |= 1 << f.Kind
	}
	if f.IsEmpty() {
		if f.Kind != dataset.Null {
			c.empty++
		}
		return f, nil
	}
	if c.values++; c.values == 1 {
		c.first = strings.Clone(human.Shorten(f.Text, 60))
	}
	switch f.Kind {
	case dataset.Number:
		if isRounded(f.Text) {
			c.rounded.offer(f.Text, r.Position)
		}
		if n, rest := skipDigits(f.Text); n > maxDigits && rest == "" {
			c.inexact.offer(f.Text, r.Position)
		}
	case dataset.Cell, dataset.String:
		c.observeCell(f.Text, r)
		c.observeText(f.Text)
	}
	if c.dimension >= 0 {
		n := dimensionOf(f)
		if n != cmp.Or(c.dimension, n) && c.typ == typeVector {
			return f, c.mismatch(f, fmt.Sprintf("a vector of %d numbers, as in the earlier records", c.dimension))
		}
		if c.dimension = cmp.Or(c.dimension, n); c.dimension != n {
			c.dimension = -1
		}
	}
	return f, nil
}

// check is like apply, but works before the decimal mark is known.
func (c *column) check(f dataset.Field, r *dataset.Record) (dataset.Field, error) {
	switch {
	case c.typ != typeNumber || f.Kind == dataset.Number:
	case isMissing(f.Text):
		c.missing.offer(f.Text, r.Position)
	case c.mark == 0:
		text, ok := c.marks.observe(f.Text, r)
		if !ok {
			return f, c.mismatch(f, "a number")
		}
		return dataset.Field{Kind: dataset.Number, Text: text}, nil
	}
	return c.apply(f)
}

func (c *column) observeCell(text string, r *dataset.Record) {
	if c.inexact.text == "" && isExactNumber(text) {
		if c.numeric++; r.Regional && c.marks.point.text == "" {
			c.marks.observe(text, r)
		}
		return
	}
	c.inexact.offer(text, r.Position)
	if c.values <= SampleRecords && isFormattedNumber(text) {
		c.numeric++
	}
}

func (c *column) observeText(text string) {
	c.commas = c.commas || c.values <= SampleRecords && strings.Contains(text, ",")
	if c.values <= SampleRecords && (timestamp.MatchString(text) || !strings.Contains(text, " ") && strings.ContainsAny(text, "0123456789@/")) {
		c.codes++
	}
	if !c.varied && !slices.Contains(c.distinct, text) {
		if c.varied = len(c.distinct) == maxCategories || len(text) > maxCategoryLen; !c.varied {
			c.distinct = append(c.distinct, strings.Clone(text))
		}
	}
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
func (c *column) infer() valueType {
	name := c.words()
	switch {
	case c.values == 0:
		return typeEmpty
	case (c.dimension >= minDimension || c.dimension > 1 && vectorName.MatchString(name)) && !c.inArray() && !c.kinds.has(dataset.String):
		return typeVector
	case c.kinds.is(dataset.Number):
		return typeNumber
	case c.kinds.is(dataset.Bool):
		return typeBoolean
	case c.kinds.is(dataset.Binary):
		return typeBinary
	case c.kinds.is(dataset.Array), c.kinds.is(dataset.Object):
		return typeJSON
	case c.kinds&^(1<<dataset.Cell|1<<dataset.String) != 0:
		return typeMixed
	case codeName.MatchString(name):
		return typeTag
	case c.kinds.is(dataset.Cell) && c.obstacle().text == "":
		return typeNumber
	case proseName.MatchString(name):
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
	if c.inexact.text == "" && c.marks.point.text == "" {
		return c.marks.ambiguous
	}
	return c.inexact
}

// remark explains a result that may surprise the user, or returns "".
func (c *column) remark(as string, indexed bool) string {
	name := textfile.Quote(c.label)
	switch {
	case c.rounded.text != "" && as == AsJSON:
		return fmt.Sprintf("%s has numbers that a document rounds, such as %s; --type %s keeps all digits", name, c.rounded, c.flag(typeText))
	case c.missing.text != "":
		return fmt.Sprintf("%s has placeholders that are read as empty, such as %s", name, c.missing)
	case c.explicit:
	case as == AsHash && c.converted && c.typ == typeVector:
		return fmt.Sprintf("%s is stored as binary FLOAT32 vectors, as the index requires; --type %s prevents that", name, c.flag(typeJSON))
	case as == AsHash && c.converted && c.empty > 0:
		return fmt.Sprintf("the empty cells of %s are not stored, because they would exclude their keys from the index", name)
	case indexed && c.typ == typeNumber && c.inexact.text != "":
		return fmt.Sprintf("the index rounds numbers of %s such as %s; --type %s keeps them distinct", name, c.inexact, c.flag(typeTag))
	case indexed && c.typ == typeJSON && vectorName.MatchString(c.words()) && !c.isElement():
		return fmt.Sprintf("%s is not indexed as a vector; --type %s shows the cause", name, c.flag(typeVector))
	case !c.isMost(c.numeric), codeName.MatchString(c.words()), idName.MatchString(c.words()):
	case indexed && c.kinds.is(dataset.String):
		return fmt.Sprintf("%s has numbers in strings; for range queries, pass --type %s", name, c.flag(typeNumber))
	case c.kinds.is(dataset.Cell) && c.obstacle().text != "":
		return fmt.Sprintf("%s stays text because of %s; --type %s converts it", name, c.obstacle(), c.flag(typeNumber))
	}
	return ""
}

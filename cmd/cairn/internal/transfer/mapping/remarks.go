package mapping

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/search/schema"
)

func listColumns(columns []*column) string {
	var items []string
	for _, c := range columns {
		items = append(items, fmt.Sprintf("%s (%s)", human.Word(c.label), c.typ))
	}
	return human.Shorten(strings.Join(items, ", "), 500)
}

func (c *column) isIndexedAs(t schema.FieldType) bool {
	return slices.ContainsFunc(c.bindings, func(b *binding) bool { return b.Type == t })
}

// isAdopted reports whether an existing index determines the column's type.
func (c *column) isAdopted() bool { return len(c.bindings) > 0 && !c.bindings[0].index.derived }

// CheckValues fails if Map would change a value, unless the policy accepts that. It is valid after
// Prepare.
func (m *Mapper) CheckValues(policy *loss.Policy) (err error) {
	for _, c := range m.profile.columns {
		becomesText := len(c.bindings) > 0 && c.bindings[0].isTextual()
		if err == nil && m.as == AsJSON && c.rounded.text != "" && !becomesText {
			err = policy.Check(loss.Partial, "%s has numbers that a document rounds, such as %s (--type %s keeps all digits)",
				textfile.Quote(c.label), c.rounded, c.flag(typeText))
		}
		if err == nil {
			err = c.checkInferredType(m.as, policy)
		}
	}
	return err
}

// checkInferredType fails if a value does not fit a type that the user has declared neither with
// --type nor in an existing index.
func (c *column) checkInferredType(as string, policy *loss.Policy) error {
	switch name := textfile.Quote(c.label); {
	case c.explicit || c.isAdopted():
	case c.nan.text != "" && c.isIndexedAs(schema.Numeric):
		return policy.Check(loss.Partial, "%s has values that a numeric field omits, such as %s (--type %s reads them as empty, and --type %s keeps them)",
			name, c.nan, c.flag(typeNumber), c.flag(typeTag))
	case as == AsHash && c.vectors.losesDigits && c.isIndexedAs(schema.Vector):
		return policy.Check(loss.Partial, "%s has numbers that FLOAT32 rounds (--type %s rounds them, and --as json keeps all digits)",
			name, c.flag(typeVector))
	}
	return nil
}

// remark explains a result that may surprise the user, or returns "".
func (c *column) remark(deriving bool) string {
	name, textual := textfile.Quote(c.label), len(c.bindings) > 0 && c.bindings[0].isTextual()
	switch {
	case c.pair.text != "":
		return fmt.Sprintf("%s is read with the longitude first, as in %s; otherwise pass --type %s", name, c.pair, c.flag("geo-latlon"))
	case c.missing.text != "":
		return fmt.Sprintf("%s has placeholders that are read as empty, such as %s", name, c.missing)
	case c.explicit:
	case c.large.text != "" && c.isIndexedAs(schema.Numeric):
		return fmt.Sprintf("the index rounds numbers of %s such as %s; --type %s keeps them distinct", name, c.large, c.flag(typeTag))
	case textual && c.dates.mostlyDates() && c.dates.unsorted.text != "":
		return fmt.Sprintf("%s does not sort by time, because of the form of %s; --type %s converts it", name, c.dates.unsorted, c.flag(typeDate))
	case c.isAdopted():
	case textual && c.large.text != "" && c.typ == typeNumber:
		return fmt.Sprintf("%s is a TAG, because an index rounds numbers such as %s; for range queries, pass --type %s", name, c.large, c.flag(typeNumber))
	case deriving && c.typ != typeVector && c.vectors.dimension >= minDimension && !c.inArray():
		return fmt.Sprintf("%s stays a list of numbers; --type %s indexes it as FLOAT32 vectors, which keep 7 digits", name, c.flag(typeVector))
	case deriving && c.resemblesVectors():
		return fmt.Sprintf("%s is not indexed as a vector; --type %s converts it or shows the cause", name, c.flag(typeVector))
	case !c.isMost(c.numeric), codeName.MatchString(c.words()), idName.MatchString(c.words()):
	case deriving && c.kinds.is(dataset.String):
		return fmt.Sprintf("%s has numbers in strings; for range queries, pass --type %s", name, c.flag(typeNumber))
	case (c.kinds.is(dataset.Cell) || textual) && c.obstacle().text != "":
		return fmt.Sprintf("%s stays text because of %s; --type %s converts it", name, c.obstacle(), c.flag(typeNumber))
	}
	return ""
}

// remark describes how a field of an existing index misreads values that it accepts, or returns "".
func (b *binding) remark() string {
	name := textfile.Quote(b.Name)
	switch c := b.column; {
	case c == nil && b.Type == schema.Geo:
		return fmt.Sprintf("has the location %s, which the records lack; --type NAME=geo:LON:LAT builds one from two columns", name)
	case c == nil:
	case b.Type == schema.Geo && !c.explicit && coordinatePair.MatchString(c.first):
		return fmt.Sprintf("reads %s with the longitude first; otherwise pass --type %s", textfile.Quote(c.first), c.flag("geo-latlon"))
	case b.Type == schema.Text && c.text.cjk.text != "" && !b.index.Segmented() && b.index.LanguageField == "":
		return fmt.Sprintf("does not find the words within %s; that requires a new index with --language chinese or japanese", c.text.cjk)
	case b.Type == schema.Tag && c.tags().contains(b.Separator):
		return fmt.Sprintf("splits values of %s into several tags at %q; a new index can have another SEPARATOR", name, b.Separator)
	case b.Type == schema.Numeric && !c.explicit && c.marks.point.text == "" && c.marks.ambiguous.text != "":
		return fmt.Sprintf("reads %s with a decimal point; otherwise pass --type %s", c.marks.ambiguous, c.flag("decimal-comma"))
	}
	return ""
}

// noteChange reports that values of a kind are adapted to an index.
func (m *Mapper) noteChange(b *binding, how change, from dataset.Kind) {
	omitsNaN := how == toNull && b.column != nil && b.column.nan.text != ""
	if from == dataset.Cell && m.as != AsHash && !omitsNaN && how&(toNull|toNumber|toArray) != 0 {
		return // a cell has no type of its own
	}
	label, text := b.Name, map[change]string{
		toNull:    "empty cells are omitted, as is NaN",
		toString:  "all values are strings",
		toNumber:  "text becomes numbers",
		toSeconds: "dates become Unix time in seconds",
		toPoint:   `locations become "longitude,latitude"`,
		toTags:    fmt.Sprintf("arrays are joined with %q", b.Separator),
		toBlob:    fmt.Sprintf("vectors are binary, with the precision of %s", b.Vector.Type),
		toArray:   "text becomes arrays",
	}[how]
	if how == toNull && m.as != AsHash {
		text = "empty values and NaN become null"
	}
	if c := b.column; c != nil {
		if label = c.label; c.explicit && how&(toTags|toBlob) != 0 && b.index.derived {
			return
		} else if how == toBlob && b.index.derived {
			text += "; --type " + c.flag(typeJSON) + " prevents that"
		} else if omitsNaN && b.index.derived {
			text += "; --type " + c.flag(typeTag) + " prevents that"
		}
	}
	m.note("%s is stored as the index %s requires: %s", textfile.Quote(label), textfile.Quote(b.index.name), text)
}

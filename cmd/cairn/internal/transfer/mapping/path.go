package mapping

import (
	"regexp"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/json"
)

var (
	plainName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	pathStep  = regexp.MustCompile(`^\.?(?:([^.\[*]+)|\[(?:'([^'\\]*)'|("(?:[^"\\]|\\.)*"))\]|(\[\*\]|\[0?:\]|\*))`)
)

// path returns the JSONPath of the column's values.
func (c *column) path() string {
	switch {
	case c.parent == nil:
		return "$"
	case c.isElement() && c.parent.kinds.has(dataset.Object):
		return c.parent.path() + "[0:]" // [*] would also match the members of the objects
	case c.isElement():
		return c.parent.path() + "[*]"
	case plainName.MatchString(c.name):
		return c.parent.path() + "." + c.name
	}
	return c.parent.path() + "[" + string(json.AppendQuoted(nil, []byte(c.name))) + "]"
}

// JSONPath has no test for a type, but values of different types never compare as true.
const (
	isString  = `@>=""`
	isNumber  = `@>=0||@<0`
	isBoolean = `@==true||@==false`
)

// pathWhere returns the JSONPath of those values of the column that satisfy a condition. A filter
// selects among the children of a value, so it applies to the innermost array around the column.
// Without an array, it selects the members of the parent that equal the column's value.
func (c *column) pathWhere(condition string) string {
	if !c.inArray() {
		return c.parent.path() + "[?((" + condition + ")&&@==" + c.path() + ")]"
	}
	element := c
	for !element.isElement() {
		element = element.parent
	}
	rest := strings.TrimPrefix(c.path(), element.path())
	return element.parent.path() + "[?(" + strings.ReplaceAll(condition, "@", "@"+rest) + ")]" + rest
}

// step selects a member of an object, or all elements of an array.
type step struct {
	name     string
	elements bool
}

// parseSteps returns nil for a JSONPath that has other selectors, such as filters.
func parseSteps(path string) (steps []step) {
	for path = strings.TrimPrefix(path, "$"); path != ""; {
		m := pathStep.FindStringSubmatch(path)
		if m == nil {
			return nil
		}
		s := step{name: m[1] + m[2], elements: m[4] != ""}
		if m[3] != "" {
			name, err := json.Parse([]byte(m[3]))
			if err != nil {
				return nil
			}
			s.name = string(name.Bytes())
		}
		steps, path = append(steps, s), path[len(m[0]):]
	}
	return steps
}

// find returns the column at a path below c, or nil.
func (c *column) find(steps []step) *column {
	switch {
	case c == nil || len(steps) == 0:
		return c
	case steps[0].elements:
		return c.elements.find(steps[1:])
	}
	return c.members[steps[0].name].find(steps[1:])
}

package console

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/server/wire"
)

// A small JSON value is shown as text. A large one is shown as a table of its children, which the
// user can open in turn, so the console never requests a large value as a whole.

// Limits on the stored size of JSON values that are requested, in bytes.
const (
	maxDocument = 64 << 10 // the value at the path
	maxChild    = 1 << 10  // each child of a larger value
)

// jsonNode is the value at a JSONPath that has at most one match.
type jsonNode struct {
	conn      *wire.Conn
	key, path string
}

var errPathGone = errors.New("the document no longer has this path")

// ask sends a command with the key and the path, and returns the result for the match.
func (n jsonNode) ask(command ...string) (wire.Value, error) {
	v, err := do(n.conn, append(command, n.key, n.path)...)
	switch {
	case err != nil:
		return v, err
	case len(v.Elems) != 1:
		return v, errPathGone
	}
	return v.Elems[0], nil
}

// text returns the value as JSON, or "" if it is stored in more than limit bytes.
func (n jsonNode) text(limit int64) (string, error) {
	size, err := n.ask("JSON.DEBUG", "MEMORY")
	if err != nil || size.Int() > limit {
		return "", err
	}
	v, err := do(n.conn, "JSON.GET", n.key, n.path)
	return strings.TrimSuffix(strings.TrimPrefix(v.Text, "["), "]"), err
}

// jsonLengths maps each JSON type to the command that returns a value's length, and its unit.
var jsonLengths = map[string]struct{ command, unit string }{
	"object": {"JSON.OBJLEN", "members"},
	"array":  {"JSON.ARRLEN", "elements"},
	"string": {"JSON.STRLEN", "bytes"},
}

// measure returns the value's JSON type, its length, and both as text.
func (n jsonNode) measure() (kind string, length int64, summary string, err error) {
	v, err := n.ask("JSON.TYPE")
	kind = v.Text
	l, hasLength := jsonLengths[kind]
	if err != nil || !hasLength {
		return kind, 0, kind, err
	}
	v, err = n.ask(l.command)
	return kind, v.Int(), fmt.Sprintf("%s of %d %s", kind, v.Int(), l.unit), err
}

func (out *value) readJSON(conn *wire.Conn, key, from string, rows int) error {
	out.Path, out.Length = cmp.Or(out.Path, "$"), -1
	n := jsonNode{conn, key, out.Path}
	out.Command += " " + human.Word(n.path)
	kind, length, summary, err := n.measure()
	if err != nil {
		return err
	}
	out.Facts = append(out.Facts, fact{"value", cellOf(summary, maxCell)})
	switch text, err := n.text(maxDocument); {
	case err != nil:
		return err
	case text != "":
		out.Rows = append(out.Rows, []cell{{Text: text}})
		return nil
	}
	first, _ := strconv.ParseInt(from, 10, 64)
	first = min(max(first, 0), length)
	end := min(first+int64(rows), length)
	var names []string
	switch kind {
	case "array":
		out.Columns = []string{"index", "value"}
		for i := first; i < end; i++ {
			names = append(names, strconv.FormatInt(i, 10))
		}
	case "object":
		out.Columns = []string{"member", "value"}
		if names, err = n.members(length); err != nil {
			return err
		}
		end = min(end, int64(len(names)))
		names = names[min(first, end):end]
	}
	if len(names) == 0 {
		out.Facts = append(out.Facts, fact{"not shown", cell{Text: "too large; read a part of it with JSON.GET"}})
	} else if end < length {
		out.Next = strconv.FormatInt(end, 10)
	}
	for _, name := range names {
		if err := out.addChild(n, name, kind == "object"); err != nil {
			return err
		}
	}
	return nil
}

// members returns an object's names, or nothing if there are too many for one reply. No command
// returns the names in pages.
func (n jsonNode) members(length int64) ([]string, error) {
	const maxMembers = 100_000
	if length > maxMembers {
		return nil, nil
	}
	v, err := n.ask("JSON.OBJKEYS")
	return v.Strings(), err
}

// addChild adds the row of a child. If the child is too large to be shown in the row, its entry in
// Names is its path.
func (out *value) addChild(parent jsonNode, name string, isMember bool) error {
	child, step := parent, []byte(name)
	if isMember {
		step, _ = json.Marshal(name) // cannot fail for a string
	}
	child.path += "[" + string(step) + "]"
	text, err := child.text(maxChild)
	var path []byte
	if err == nil && text == "" {
		path = []byte(child.path)
		_, _, text, err = child.measure()
	}
	out.Names = append(out.Names, path)
	out.Rows = append(out.Rows, []cell{cellOf(name, maxCell), cellOf(text, 8*maxChild)})
	return err
}

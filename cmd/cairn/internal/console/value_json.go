package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/server/wire"
)

// The page shows a document as a tree, and requests one page of one container's children at a
// time, so the console never requests a large value as a whole. Values travel as JSON text and are
// never decoded, which keeps their numbers exact.

const (
	jsonType    = "ReJSON-RL"
	maxDocument = 64 << 10 // stored bytes of a value that is requested for display
	maxPreview  = 300      // bytes of a value's text in its row
	maxMembers  = 100_000  // of an object that is listed; no command returns names in pages
)

// sizeOnly is the prefix of a version that different values of the same size share.
const sizeOnly = "~"

var errNoMatch = httpError{http.StatusConflict, "the document has no value at this path"}

// jsonRef identifies a value in a document.
type jsonRef struct {
	Key   []byte
	DB    int
	Base  string     // the JSONPath of the tree's root, as the user typed it; empty for $
	Steps []jsonStep // from Base to the value
}

// jsonStep selects a child of an object or an array.
type jsonStep struct {
	Member *string `json:"member"` // nil in an array
	Index  int64   `json:"index"`
	Anchor anchor  `json:"anchor"`
}

// jsonRow is a value in the tree.
type jsonRow struct {
	Step    jsonStep `json:"step"`
	Path    string   `json:"path"`
	Kind    string   `json:"kind"`   // as JSON.TYPE returns it
	Length  int64    `json:"length"` // of a container or a string
	Preview string   `json:"preview"`
	// Version is a hash of the text or, above maxDocument, sizeOnly with the kind and size.
	Version string `json:"version"`
}

// jsonPage is a value with some of its children. An object with too many members has none.
type jsonPage struct {
	Value    jsonRow   `json:"value"`
	Children []jsonRow `json:"children"`
}

// jsonNode is the value at a JSONPath that has one match.
type jsonNode struct {
	conn      *wire.Conn
	key, path string
}

// withDocument calls fn with the value at ref.Base.
func (c *Console) withDocument(s *session, r *http.Request, ref jsonRef, fn func(base jsonNode) error) error {
	key, path := string(ref.Key), strings.TrimSpace(ref.Base)
	switch {
	case path == "" || path == ".":
		path = "$"
	case path[0] == '.' || path[0] == '[':
		path = "$" + path
	case path[0] != '$':
		path = "$." + path
	}
	return c.withKey(r.Context(), s, ref.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, kind wire.Value) error {
		if err := (&elementRef{Type: jsonType}).checkType(kind); err != nil {
			return err
		}
		return fn(jsonNode{conn, key, path})
	})
}

// jsonChildren returns a value and one page of its children.
func (c *Console) jsonChildren(s *session, r *http.Request) (any, error) {
	var req struct {
		jsonRef
		From int64
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	for rows := int64(rowsPageSize); ; rows /= 7 { // retry with fewer children if they are large
		out := jsonPage{Children: []jsonRow{}}
		err := c.withDocument(s, r, req.jsonRef, func(n jsonNode) (err error) {
			for _, step := range req.Steps {
				n = n.child(step)
			}
			if out.Value, err = n.row(); err != nil {
				return err
			}
			first := min(max(req.From, 0), out.Value.Length)
			return out.addChildren(n, first, min(first+rows, out.Value.Length))
		})
		if !errors.Is(err, errLargeReply) || rows == 1 {
			return out, err
		}
	}
}

// addChildren adds the children of n in [first, end).
func (p *jsonPage) addChildren(n jsonNode, first, end int64) error {
	var names []string
	if p.Value.Kind == "object" && p.Value.Length <= maxMembers {
		v, err := n.ask("JSON.OBJKEYS")
		if err != nil {
			return err
		}
		names = v.Strings()
		end = min(end, int64(len(names)))
	} else if p.Value.Kind != "array" {
		return nil
	}
	rows, versions, err := n.children(first, end, names)
	for i, a := range anchorsOf(versions, first, p.Value.Length) {
		rows[i].Step.Anchor = a
	}
	p.Children = append(p.Children, rows...)
	return err
}

// children returns the rows in [first, end) and their versions. names is nil for an array.
func (n jsonNode) children(first, end int64, names []string) (rows []jsonRow, versions []string, err error) {
	for i := first; i < end; i++ {
		step := jsonStep{Index: i}
		if names != nil {
			step.Member = &names[i]
		}
		rows = append(rows, jsonRow{Step: step, Path: n.child(step).path})
	}
	rows, err = n.describe(rows)
	for _, row := range rows {
		versions = append(versions, row.Version)
	}
	return rows, versions, err
}

func (n jsonNode) child(step jsonStep) jsonNode {
	selector := strconv.AppendInt(nil, step.Index, 10)
	if step.Member != nil {
		selector = json.AppendQuoted(nil, []byte(*step.Member))
	}
	n.path += "[" + string(selector) + "]"
	return n
}

// ask sends a command with the key and the path, and returns the result for the match.
func (n jsonNode) ask(command ...string) (wire.Value, error) {
	v, err := do(n.conn, append(command, n.key, n.path)...)
	switch {
	case err != nil:
		return v, err
	case len(v.Elems) == 0:
		return v, errNoMatch
	case len(v.Elems) > 1:
		return v, httpError{http.StatusBadRequest, fmt.Sprintf("the path must match one value, but it matches %d", len(v.Elems))}
	}
	return v.Elems[0], nil
}

// text returns the value as JSON, or "" if its stored size exceeds limit.
func (n jsonNode) text(limit int64) (string, error) {
	size, err := n.ask("JSON.DEBUG", "MEMORY")
	if err != nil || size.Int() > limit {
		return "", err
	}
	v, err := do(n.conn, "JSON.GET", n.key, n.path)
	return matchText(v), err
}

// matchText returns the only match in a reply to JSON.GET.
func matchText(v wire.Value) string { return strings.TrimSuffix(strings.TrimPrefix(v.Text, "["), "]") }

// jsonLengths maps a JSON type to the command that returns a value's length.
var jsonLengths = map[string]string{"object": "JSON.OBJLEN", "array": "JSON.ARRLEN", "string": "JSON.STRLEN"}

func (n jsonNode) row() (jsonRow, error) {
	if _, err := n.ask("JSON.TYPE"); err != nil { // checks the number of matches
		return jsonRow{}, err
	}
	rows, err := n.describe([]jsonRow{{Path: n.path}})
	if len(rows) == 0 {
		return jsonRow{}, cmp.Or[error](err, errNoMatch)
	}
	return rows[0], nil
}

// describe completes rows that have a path, in a few round trips. It omits values that no longer
// exist.
func (n jsonNode) describe(rows []jsonRow) ([]jsonRow, error) {
	p, sizes := pipeline{conn: n.conn}, make([]int64, len(rows))
	match := func(v wire.Value) wire.Value { return append(v.Elems, wire.Value{})[0] }
	sendType := func(i int) {
		p.send(func(v wire.Value) { rows[i].Kind = match(v).Text }, "JSON.TYPE", n.key, rows[i].Path)
	}
	sendLength := func(i int) {
		if command := jsonLengths[rows[i].Kind]; command != "" {
			p.send(func(v wire.Value) { rows[i].Length = match(v).Int() }, command, n.key, rows[i].Path)
		}
	}
	sendSize := func(i int) {
		// The node reads a value to measure it. The length is a lower bound that costs nothing.
		if sizes[i] = rows[i].Length; sizes[i] <= maxDocument {
			p.send(func(v wire.Value) { sizes[i] = match(v).Int() }, "JSON.DEBUG", "MEMORY", n.key, rows[i].Path)
		}
	}
	sendText := func(i int) {
		if sizes[i] <= maxDocument {
			p.send(func(v wire.Value) { rows[i].Preview = matchText(v) }, "JSON.GET", n.key, rows[i].Path)
		}
	}
	for _, send := range []func(int){sendType, sendLength, sendSize, sendText} {
		for i := range rows {
			send(i)
		}
		if err := p.wait(); err != nil {
			return nil, err
		}
	}
	for i, row := range rows {
		rows[i].Version = versionOf(row.Preview)
		if row.Preview == "" {
			rows[i].Version = fmt.Sprint(sizeOnly, row.Kind, row.Length, sizes[i])
		}
		if len(row.Preview) > maxPreview {
			rows[i].Preview = human.WholeRunes(row.Preview[:maxPreview]) + "…"
		}
	}
	return slices.DeleteFunc(rows, func(row jsonRow) bool { return row.Kind == "" }), nil
}

// pipeline sends requests together, and passes each reply to the function of its request.
type pipeline struct {
	conn    *wire.Conn
	pending []func(wire.Value)
}

func (p *pipeline) send(handle func(wire.Value), request ...string) {
	p.conn.Send(request...)
	p.pending = append(p.pending, handle)
}

// wait handles all replies. After an error, the connection must not be used again.
func (p *pipeline) wait() error {
	if err := p.conn.Flush(); err != nil {
		return err
	}
	for _, handle := range p.pending {
		v, err := p.conn.Receive()
		if err = cmp.Or(err, v.Err()); err != nil {
			return err
		}
		handle(v)
	}
	p.pending = nil
	return nil
}

// readJSON reads the text of a small document, which the page offers besides the tree.
func (out *value) readJSON(conn *wire.Conn, key, _ string, _ int) error {
	out.Length = -1
	out.Command += " $"
	text, err := jsonNode{conn, key, "$"}.text(maxDocument)
	if text != "" {
		out.Rows = append(out.Rows, []cell{{Text: text}})
	}
	return err
}

package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// maxArrayShift is lower than maxListShift, because each element takes several requests.
const maxArrayShift = 256

// jsonEdit is a change to one value of a document.
type jsonEdit struct {
	jsonRef
	Op      string  // set or remove the value, or add a child to it
	Version string  // set: from jsonElement; remove: of the value's jsonRow
	Member  *string // add: the new member's name, or nil to append to an array
	Text    string  // set, add
}

// jsonElement returns the complete text of a value for editing.
func (c *Console) jsonElement(s *session, r *http.Request) (any, error) {
	var ref jsonRef
	if err := read(r, &ref); err != nil {
		return nil, err
	}
	var out element
	err := c.withDocument(s, r, ref, func(base jsonNode) error {
		n, err := base.resolve(ref.Steps)
		if err == nil {
			out, err = n.element()
		}
		return err
	})
	return out, err
}

func (n jsonNode) element() (element, error) {
	text, err := n.text(maxEditable)
	if errors.Is(err, errLargeReply) || err == nil && (text == "" || len(text) > maxEditable) {
		err = errTooLong
	}
	return element{Text: text, Version: versionOf(text)}, err
}

// resolve follows steps from n. It finds each array element on the way by its anchor, and updates
// the index of its step, so that a further attempt starts its search there.
func (n jsonNode) resolve(steps []jsonStep) (jsonNode, error) {
	for i := range steps {
		step := &steps[i]
		if step.Member == nil {
			index, err := n.locate(*step)
			if err != nil {
				return n, err
			}
			step.Index = index
		}
		n = n.child(*step)
	}
	return n, nil
}

// locate returns the current index of an element of the array n.
func (n jsonNode) locate(step jsonStep) (int64, error) {
	length, err := n.ask("JSON.ARRLEN")
	if err != nil {
		return 0, err
	}
	a, repeated := step.Anchor, step.Anchor.Repeated
	index, err := sequence{length.Int(), maxArrayShift, func(first, end int64) ([]string, error) {
		_, versions, err := n.children(first, end, nil)
		repeated = repeated || slices.Contains(versions[slices.Index(versions, a.Version)+1:], a.Version)
		return versions, err
	}}.locate(a, step.Index)
	if repeated && strings.HasPrefix(a.Version, sizeOnly) {
		return 0, httpError{http.StatusConflict, "the array has several large elements of this size, so the console cannot confirm which one was shown: " +
			"go to the path " + n.child(step).path + " to change the element that is there now"}
	}
	return index, err
}

// editJSON changes one value of a document.
func (c *Console) editJSON(s *session, r *http.Request) (any, error) {
	var req jsonEdit
	if err := readUpTo(r, &req, maxEditBody); err != nil {
		return nil, err
	}
	command := map[string]func(jsonNode) ([]string, error){"set": req.set, "add": req.add, "remove": req.remove}[req.Op]
	if command == nil {
		return nil, httpError{http.StatusBadRequest, fmt.Sprintf("a document has no operation %q", req.Op)}
	}
	if req.Op != "remove" {
		if err := checkJSON(req.Text); err != nil {
			return nil, err
		}
	}
	return struct{}{}, c.withDocument(s, r, req.jsonRef, func(base jsonNode) error {
		return transact(base.conn, base.key, func(wire.Value) ([][]string, error) {
			n, err := base.resolve(req.Steps)
			if err != nil {
				return nil, err
			}
			write, err := command(n)
			return [][]string{write}, err
		})
	})
}

func (req *jsonEdit) set(n jsonNode) ([]string, error) {
	old, err := n.element()
	if err == nil && old.Version != req.Version {
		err = errChanged
	}
	return []string{"JSON.SET", n.key, n.path, req.Text}, err
}

func (req *jsonEdit) add(n jsonNode) ([]string, error) {
	kind, err := n.ask("JSON.TYPE")
	switch {
	case err != nil:
		return nil, err
	case kind.Text == "array" && req.Member == nil:
		return []string{"JSON.ARRAPPEND", n.key, n.path, req.Text}, nil
	case kind.Text != "object" || req.Member == nil:
		return nil, errChanged
	}
	member := n.child(jsonStep{Member: req.Member})
	if _, err := member.ask("JSON.TYPE"); err == nil {
		return nil, alreadyExists(*req.Member)
	} else if !errors.Is(err, errNoMatch) {
		return nil, err
	}
	return []string{"JSON.SET", n.key, member.path, req.Text}, nil
}

func (req *jsonEdit) remove(n jsonNode) ([]string, error) {
	if n.path == "$" {
		return nil, httpError{http.StatusBadRequest, "the root cannot be removed: delete the key instead"}
	}
	row, err := n.row()
	if err != nil {
		return nil, err
	}
	if row.Version != req.Version {
		return nil, errRowGone
	}
	// With the behavior of Redis 8, JSON.DEL of the root's last child would delete the key.
	if only, err := n.isOnlyChildOfRoot(); only || err != nil {
		return []string{"JSON.CLEAR", n.key, "$"}, err
	}
	return []string{"JSON.DEL", n.key, n.path}, nil
}

// isOnlyChildOfRoot compares stored sizes, since a typed path such as $..a does not show its depth.
// A value is always larger than its descendants.
func (n jsonNode) isOnlyChildOfRoot() (bool, error) {
	root, err := jsonNode{n.conn, n.key, "$"}.row()
	if err != nil || root.Length != 1 {
		return false, err
	}
	childSize, err := jsonNode{n.conn, n.key, "$.*"}.ask("JSON.DEBUG", "MEMORY")
	if err != nil {
		return false, err
	}
	size, err := n.ask("JSON.DEBUG", "MEMORY")
	return size.Int() == childSize.Int(), err
}

// checkJSON rejects invalid JSON, and integers that a document would round.
func checkJSON(text string) error {
	if len(text) > maxEditable {
		return errTooLong
	}
	if err := json.Unmarshal([]byte(text), new(json.RawMessage)); err != nil {
		return httpError{http.StatusBadRequest, "invalid JSON: " + err.Error()}
	}
	const maxDigits = 20 // of a 64-bit integer, including its sign
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		number, ok := token.(json.Number)
		if !ok || strings.ContainsAny(string(number), ".eE") {
			continue
		}
		if n, _ := new(big.Int).SetString(string(number[:min(len(number), maxDigits+1)]), 10); !n.IsInt64() && !n.IsUint64() {
			return httpError{http.StatusBadRequest, fmt.Sprintf("the integer %.40s exceeds 64 bits and would be rounded: put it in quotes", number)}
		}
	}
	return nil
}

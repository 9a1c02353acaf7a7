package console

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// The page never edits the text that it displays, which may be truncated. It loads the complete
// element with a version, and sends that version back with the change. A change is applied only if
// the element still has that version, and it keeps the TTLs of the key and of a hash field.

const (
	maxEditable  = 1 << 20         // bytes of a string or an element
	maxEditBody  = 6 * maxEditable // an escaped byte takes up to five bytes of JSON
	maxTTL       = 1 << 40         // seconds; far from overflowing a time in ms
	maxListShift = 4096            // see sequence.maxShift
)

var (
	errKeyGone  = httpError{http.StatusNotFound, "the key no longer exists"}
	errChanged  = httpError{http.StatusConflict, "another client changed the key after it was loaded, so nothing was written: reload it and try again"}
	errTTLRange = httpError{http.StatusBadRequest, "the TTL is out of range: it must be at least one second"}
	errTooLong  = httpError{http.StatusRequestEntityTooLarge, "the console edits values of up to " + human.Bytes(maxEditable)}
)

// elementRef identifies a string, or an element of a collection.
type elementRef struct {
	Key  []byte
	DB   int
	Type string
	Name []byte // a field, a member, a list index or a stream ID; see value.Names
	// Anchor, if set, finds a list element whose index has changed.
	Anchor *anchor
}

// element is the complete content of an elementRef. For a sorted set, it is the score.
type element struct {
	Text string `json:"text"`
	// Escaped is set if Text is quoted, because a text field would alter the value: it is binary,
	// or has carriage returns.
	Escaped bool   `json:"escaped"`
	Version string `json:"version"`
}

// element returns a string or an element for editing.
func (c *Console) element(s *session, r *http.Request) (any, error) {
	var ref elementRef
	if err := read(r, &ref); err != nil {
		return nil, err
	}
	var out element
	key := string(ref.Key)
	err := c.withKey(r.Context(), s, ref.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, kind wire.Value) error {
		if err := ref.checkType(kind); err != nil {
			return err
		}
		text, err := ref.load(conn)
		out = element{Text: text, Version: versionOf(text), Escaped: !human.IsText(text) || strings.Contains(text, "\r")}
		if out.Escaped {
			out.Text = human.Quote(text)
		}
		return err
	})
	return out, err
}

func versionOf(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func (ref *elementRef) checkType(kind wire.Value) error {
	switch kind.Text {
	case ref.Type:
		return nil
	case "none":
		return errKeyGone
	}
	return errChanged
}

// loadByAnchor reads a list element and updates its index. The text comes from the reply in which
// the element was found, because the list can shift again before a further request.
func (ref *elementRef) loadByAnchor(conn *wire.Conn) (text string, err error) {
	key := string(ref.Key)
	length, err := do(conn, "LLEN", key)
	if err != nil {
		return "", err
	}
	list := sequence{length.Int(), maxListShift, func(first, end int64) ([]string, error) {
		v, err := do(conn, "LRANGE", key, strconv.FormatInt(first, 10), strconv.FormatInt(end-1, 10))
		versions := versionsOf(v.Strings())
		if i := slices.Index(versions, ref.Anchor.Version); i >= 0 {
			text = v.Elems[i].Text
		}
		return versions, err
	}}
	index, _ := strconv.ParseInt(string(ref.Name), 10, 64)
	if index, err = list.locate(*ref.Anchor, index); err != nil {
		return "", err
	}
	if len(text) > maxEditable {
		return "", errTooLong
	}
	ref.Name = strconv.AppendInt(nil, index, 10)
	return text, nil
}

// load reads the element. It returns errChanged if the element no longer exists.
func (ref *elementRef) load(conn *wire.Conn) (string, error) {
	if ref.Type == suggestionsType { // no command looks up one suggestion
		return string(ref.Name), nil
	}
	if ref.Anchor != nil {
		return ref.loadByAnchor(conn)
	}
	key, name := string(ref.Key), string(ref.Name)
	request, known := map[string][]string{
		"string": {"GETRANGE", key, "0", strconv.Itoa(maxEditable)}, // one byte above the limit
		"hash":   {"HGET", key, name},
		"list":   {"LINDEX", key, name},
		"zset":   {"ZSCORE", key, name},
		"set":    {"SISMEMBER", key, name},
		"stream": {"XRANGE", key, name, name},
	}[ref.Type]
	if !known {
		return "", httpError{http.StatusBadRequest, "the console cannot edit the type " + ref.Type}
	}
	v, err := do(conn, request...)
	switch {
	case errors.Is(err, errLargeReply), len(v.Text) > maxEditable:
		return "", errTooLong
	case err != nil:
		return "", err
	case v.Null, ref.Type == "set" && v.Int() == 0, ref.Type == "stream" && len(v.Elems) == 0:
		return "", errChanged
	case ref.Type == "set", ref.Type == "stream":
		return name, nil
	}
	return v.Text, nil
}

// editRequest is a change to one key.
type editRequest struct {
	elementRef
	Op      string // set, add or remove an element; expire or delete the key
	Version string // set, remove: of the element as it was loaded
	Text    string // set, add: the value or the score
	Escaped bool   // Text is quoted
	Seconds int64  // expire: the new TTL, or -1 for none
	// ExpireAt is the expiry time that the page showed, for expire; see value.ExpireAt.
	ExpireAt int64 `json:"expireAt,string"`
}

// edit changes or deletes one key.
func (c *Console) edit(s *session, r *http.Request) (any, error) {
	var req editRequest
	if err := readUpTo(r, &req, maxEditBody); err != nil {
		return nil, err
	}
	if req.Escaped {
		text, ok := unquoted(req.Text)
		if !ok {
			return nil, httpError{http.StatusBadRequest, `the value must be one line in double quotes, with escapes such as \", \\, \n and \xff`}
		}
		req.Text = text
	}
	if len(req.Text) > maxEditable {
		return nil, errTooLong
	}
	key := string(req.Key)
	err := c.withKey(r.Context(), s, req.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, kind wire.Value) error {
		if err := req.checkType(kind); err != nil {
			return err
		}
		switch {
		case req.Op == "delete":
			_, err := do(conn, "DEL", key)
			return err
		case req.Op == "set" && req.Type == "string":
			return req.setString(conn)
		}
		err := transact(conn, key, func(kind wire.Value) ([][]string, error) {
			if err := req.checkType(kind); err != nil {
				return nil, err
			}
			return req.commands(conn)
		})
		if errors.Is(err, errContended) {
			return req.applyContended(conn)
		}
		return err
	})
	operation := "edit"
	if req.Op == "delete" {
		operation = "delete"
	}
	c.audit(r.Context(), s, req.DB, operation, err, key)
	return struct{}{}, err
}

// unchanged returns the element, or errChanged if it differs from the one that the page loaded.
func (req *editRequest) unchanged(conn *wire.Conn) (string, error) {
	text, err := req.load(conn)
	if err == nil && versionOf(text) != req.Version {
		err = errChanged
	}
	return text, err
}

// setString uses a conditional SET, which needs no permission for transactions.
func (req *editRequest) setString(conn *wire.Conn) error {
	old, err := req.unchanged(conn)
	if err != nil {
		return err
	}
	return writeOr(conn, errChanged, "SET", string(req.Key), req.Text, "IFEQ", old, "KEEPTTL")
}

// commands checks the request's preconditions, and returns the commands that apply it.
func (req *editRequest) commands(conn *wire.Conn) ([][]string, error) {
	switch req.Op {
	case "expire":
		return req.expiry(conn)
	case "add":
		if err := req.checkAbsent(conn); err != nil {
			return nil, err
		}
	default:
		if _, err := req.unchanged(conn); err != nil {
			return nil, err
		}
	}
	key, name := string(req.Key), string(req.Name)
	switch req.Op + " " + req.Type {
	case "set hash":
		// HSET would remove the field's TTL.
		return [][]string{{"HSETEX", key, "KEEPTTL", "FIELDS", "1", name, req.Text}}, nil
	case "add hash":
		return [][]string{{"HSET", key, name, req.Text}}, nil
	case "remove hash":
		return [][]string{{"HDEL", key, name}}, nil
	case "set list":
		return [][]string{{"LSET", key, name, req.Text}}, nil
	case "add list":
		return [][]string{{"RPUSH", key, req.Text}}, nil
	case "remove list":
		// No command removes by index, and the element may have duplicates.
		marker := rand.Text()
		return [][]string{{"LSET", key, name, marker}, {"LREM", key, "1", marker}}, nil
	case "set zset", "add zset":
		return [][]string{{"ZADD", key, strings.TrimSpace(req.Text), name}}, nil
	case "remove zset":
		return [][]string{{"ZREM", key, name}}, nil
	case "add set":
		return [][]string{{"SADD", key, name}}, nil
	case "remove set":
		return [][]string{{"SREM", key, name}}, nil
	case "remove " + suggestionsType:
		return [][]string{{"FT.SUGDEL", key, name}}, nil
	case "add " + seriesType:
		return [][]string{addSample(key, name, req.Text)}, nil
	case "add stream":
		return [][]string{{"XADD", key, "*", name, req.Text}}, nil
	case "remove stream":
		return [][]string{{"XDEL", key, name}}, nil
	}
	return nil, httpError{http.StatusBadRequest, fmt.Sprintf("the type %s has no operation %q", req.Type, req.Op)}
}

// checkAbsent keeps an addition from overwriting a field or a member.
func (req *editRequest) checkAbsent(conn *wire.Conn) error {
	if req.Type != "hash" && req.Type != "set" && req.Type != "zset" {
		return nil
	}
	_, err := req.load(conn)
	switch {
	case errors.Is(err, errChanged):
		return nil
	case err == nil, errors.Is(err, errTooLong):
		return alreadyExists(string(req.Name))
	}
	return err
}

func (req *editRequest) expiry(conn *wire.Conn) ([][]string, error) {
	key := string(req.Key)
	// EXPIRE with a TTL of 0 or less would delete the key without a confirmation.
	if req.Seconds != -1 && (req.Seconds < 1 || req.Seconds > maxTTL) {
		return nil, errTTLRange
	}
	v, err := do(conn, "PEXPIRETIME", key)
	switch {
	case err != nil:
		return nil, err
	case v.Int() != req.ExpireAt:
		return nil, errChanged
	case req.Seconds == -1:
		return [][]string{{"PERSIST", key}}, nil
	}
	return [][]string{{"EXPIRE", key, strconv.FormatInt(req.Seconds, 10)}}, nil
}

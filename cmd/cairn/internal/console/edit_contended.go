package console

import (
	"cmp"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// applyContended applies an edit to a key that changes too often for WATCH, such as a busy queue.
// It returns errContended unless a single command can both check and apply the edit.
func (req *editRequest) applyContended(conn *wire.Conn) error {
	key, name := string(req.Key), string(req.Name)
	switch req.Op + " " + req.Type {
	case "add list":
		return writeOr(conn, errKeyGone, "RPUSHX", key, req.Text)
	case "add stream":
		return writeOr(conn, errKeyGone, "XADD", key, "NOMKSTREAM", "*", name, req.Text)
	case "add hash":
		return writeOr(conn, alreadyExists(name), "HSETNX", key, name, req.Text)
	case "add set":
		return writeOr(conn, alreadyExists(name), "SADD", key, name)
	case "add zset":
		return writeOr(conn, alreadyExists(name), "ZADD", key, "NX", strings.TrimSpace(req.Text), name)
	case "add " + seriesType:
		return writeOr(conn, nil, addSample(key, name, req.Text)...)
	case "remove set":
		return writeOr(conn, errRowGone, "SREM", key, name)
	case "remove stream":
		return writeOr(conn, errRowGone, "XDEL", key, name)
	case "remove " + suggestionsType:
		return writeOr(conn, errRowGone, "FT.SUGDEL", key, name)
	case "remove list":
		return req.removeByValue(conn)
	}
	return errContended
}

// removeByValue removes a list element that has no duplicate, and so needs no index.
func (req *editRequest) removeByValue(conn *wire.Conn) error {
	if req.Anchor != nil && req.Anchor.Repeated {
		return errContended
	}
	key := string(req.Key)
	text, err := req.unchanged(conn)
	if err != nil {
		return err
	}
	if v, err := do(conn, "LPOS", key, text, "COUNT", "2"); err != nil || len(v.Elems) > 1 {
		return cmp.Or[error](err, errContended)
	}
	return writeOr(conn, errRowGone, "LREM", key, "1", text)
}

// writeOr runs a conditional write, and returns unmet if its reply is null or 0.
func writeOr(conn *wire.Conn, unmet error, request ...string) error {
	v, err := do(conn, request...)
	if err == nil && (v.Null || v.Text == "0") {
		return unmet
	}
	return err
}

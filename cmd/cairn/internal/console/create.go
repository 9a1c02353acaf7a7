package console

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// createRequest describes a new key.
type createRequest struct {
	Name    string // see typedName
	DB      int
	Type    string
	Rows    []newElement
	Seconds int64 // the TTL, or 0 for none
}

// newElement is an element of a new key, or its only value.
type newElement struct {
	Name string // a field, a member or a timestamp
	Text string // a value or a score
}

func alreadyExists(name string) error {
	return httpError{http.StatusConflict, human.Word(name) + " already exists"}
}

// create creates a key, unless it exists.
func (c *Console) create(s *session, r *http.Request) (any, error) {
	var req createRequest
	if err := readUpTo(r, &req, maxEditBody); err != nil {
		return nil, err
	}
	key, err := typedName(req.Name)
	if err != nil {
		return nil, err
	}
	if req.Seconds < 0 || req.Seconds > maxTTL {
		return nil, errTTLRange
	}
	write, err := req.command(key)
	if err != nil {
		return nil, err
	}
	created := foundKey{Key: []byte(key), Word: human.Word(key), Type: req.Type, TTL: -1, Size: -1}
	return created, c.withKey(r.Context(), s, req.DB, []string{"TYPE", key}, key, func(conn *wire.Conn, _ wire.Value) error {
		return req.apply(conn, key, write)
	})
}

func (req *createRequest) apply(conn *wire.Conn, key string, write []string) error {
	ttl := strconv.FormatInt(req.Seconds, 10)
	if req.Type == "string" { // needs no permission for transactions
		if req.Seconds > 0 {
			write = append(write, "EX", ttl)
		}
		return writeOr(conn, alreadyExists(key), write...)
	}
	return transact(conn, key, func(kind wire.Value) ([][]string, error) {
		switch {
		case kind.Text != "none":
			return nil, alreadyExists(key)
		case req.Seconds > 0:
			return [][]string{write, {"EXPIRE", key, ttl}}, nil
		}
		return [][]string{write}, nil
	})
}

// command returns a single command for the value, so that an invalid element leaves no partial key.
func (req *createRequest) command(key string) ([]string, error) {
	if len(req.Rows) == 0 {
		return nil, httpError{http.StatusBadRequest, "a new key needs a value"}
	}
	var args []string
	seen := map[string]bool{}
	for _, row := range req.Rows {
		if len(row.Text) > maxEditable {
			return nil, errTooLong
		}
		if seen[row.Name] && req.Type != "list" && req.Type != "stream" {
			return nil, httpError{http.StatusBadRequest, human.Word(row.Name) + " is listed twice"}
		}
		seen[row.Name] = true
		switch req.Type {
		case "list":
			args = append(args, row.Text)
		case "set":
			args = append(args, row.Name)
		case "zset":
			args = append(args, strings.TrimSpace(row.Text), row.Name)
		default:
			args = append(args, row.Name, row.Text)
		}
	}
	switch first := req.Rows[0]; req.Type {
	case "string":
		return []string{"SET", key, first.Text, "NX"}, nil
	case jsonType:
		return []string{"JSON.SET", key, "$", first.Text}, checkJSON(first.Text)
	case seriesType:
		return addSample(key, first.Name, first.Text), nil
	case "stream":
		return append([]string{"XADD", key, "*"}, args...), nil
	}
	if name := map[string]string{"hash": "HSET", "list": "RPUSH", "set": "SADD", "zset": "ZADD"}[req.Type]; name != "" {
		return append([]string{name, key}, args...), nil
	}
	return nil, httpError{http.StatusBadRequest, "the console cannot create the type " + req.Type}
}

// addSample returns the command that adds a sample without replacing one.
func addSample(key, timestamp, value string) []string {
	return []string{"TS.ADD", key, cmp.Or(strings.TrimSpace(timestamp), "*"), strings.TrimSpace(value), "ON_DUPLICATE", "BLOCK"}
}

package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

const (
	scanStep      = 200 // COUNT for each SCAN
	scanPageSize  = 60  // approximate number of keys per response
	scanTimeLimit = 300 * time.Millisecond
	maxListed     = 2000 // a SCAN can return more keys than COUNT
)

// scanCursor is the position of a scan that visits the primaries in address order.
type scanCursor struct {
	Node   string `json:"node"`
	Cursor string `json:"cursor"`
}

// foundKey is a row of the key browser.
type foundKey struct {
	Key  []byte `json:"key"`
	Word string `json:"word"` // the key, quoted for use in a command
	Type string `json:"type"`
	TTL  int64  `json:"ttl"`  // in ms; -1 for none
	Size int64  `json:"size"` // in memory or on disk; -1 if unknown
}

type foundKeys struct {
	Keys    []foundKey  `json:"keys"`
	Scanned int         `json:"looked"` // approximate number of keys scanned
	Next    *scanCursor `json:"next"`   // nil at the end
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// searchPattern returns the glob pattern for the text in the search field. Text with an asterisk is
// a pattern; any other text is a substring. Either may be quoted, for binary keys.
func searchPattern(text string) string {
	if inner, ok := unquoted(text); ok {
		text = inner
	}
	if text == "" || strings.Contains(text, "*") {
		return text
	}
	return "*" + globEscaper.Replace(text) + "*"
}

// keys scans for keys for a short time, and returns a cursor from which the page can continue.
func (c *Console) keys(s *session, r *http.Request) (any, error) {
	var req struct {
		Pattern, Type string
		DB            int
		From          *scanCursor
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	s.watcher.mu.Lock()
	nodes := s.watcher.primaries()
	s.watcher.mu.Unlock()
	slices.Sort(nodes)
	if len(nodes) == 0 {
		return nil, httpError{http.StatusServiceUnavailable, "no primary is known yet"}
	}
	if req.From == nil {
		req.From = &scanCursor{nodes[0], "0"}
	} else if err := c.checkAddress(s, req.From.Node); err != nil {
		return nil, err
	}
	out := foundKeys{Keys: []foundKey{}, Next: req.From}
	for until := time.Now().Add(scanTimeLimit); out.Next != nil && len(out.Keys) < scanPageSize && time.Now().Before(until); {
		addr := out.Next.Node
		err := c.withConn(r.Context(), s.account, addr, func(conn *wire.Conn) error {
			if err := selectDB(conn, req.DB); err != nil {
				return err
			}
			return out.scan(conn, searchPattern(req.Pattern), req.Type, until)
		})
		if err != nil {
			return nil, err
		}
		if out.Next.Cursor != "0" {
			continue
		}
		i, found := slices.BinarySearch(nodes, addr)
		if found {
			i++
		}
		out.Next = nil
		if i < len(nodes) {
			out.Next = &scanCursor{nodes[i], "0"}
		}
	}
	return out, nil
}

// selectDB selects db, unless it is database 0.
func selectDB(conn *wire.Conn, db int) error {
	if db == 0 {
		return nil
	}
	_, err := do(conn, "SELECT", strconv.Itoa(db))
	return err
}

// scan scans one node until it has found enough keys, the deadline passes or the scan is complete.
func (f *foundKeys) scan(conn *wire.Conn, pattern, kind string, until time.Time) error {
	for {
		request := []string{"SCAN", f.Next.Cursor, "COUNT", strconv.Itoa(scanStep)}
		if pattern != "" {
			request = append(request, "MATCH", pattern)
		}
		if kind != "" {
			request = append(request, "TYPE", kind)
		}
		v, err := conn.Do(request...)
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return err
		}
		if len(v.Elems) != 2 {
			return httpError{http.StatusBadGateway, "unexpected reply to SCAN: " + v.String()}
		}
		names := v.Elems[1].Strings()
		f.Next = &scanCursor{f.Next.Node, v.Elems[0].Text}
		f.Scanned += max(scanStep, len(names))
		if err := f.describe(conn, names[:min(len(names), maxListed)]); err != nil {
			return err
		}
		if f.Next.Cursor == "0" || len(f.Keys) >= scanPageSize || time.Now().After(until) {
			return nil
		}
	}
}

// describe adds the keys with their type, TTL and size.
func (f *foundKeys) describe(conn *wire.Conn, names []string) error {
	for _, name := range names {
		for _, request := range [][]string{{"TYPE", name}, {"PTTL", name}, {"MEMORY", "USAGE", name}} {
			if err := conn.Send(request...); err != nil {
				return err
			}
		}
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	for _, name := range names {
		var replies [3]wire.Value
		for i := range replies {
			var err error
			if replies[i], err = conn.Receive(); err != nil {
				return err
			}
		}
		key := foundKey{Key: []byte(name), Word: human.Word(name), Type: replies[0].Text, TTL: -1, Size: -1}
		if replies[0].IsError() {
			key.Type = "" // the user may not read this key
		}
		if !replies[1].IsError() {
			key.TTL = replies[1].Int()
		}
		if !replies[2].IsError() && !replies[2].Null {
			key.Size = replies[2].Int()
		}
		if key.Type != "none" { // otherwise it was deleted meanwhile
			f.Keys = append(f.Keys, key)
		}
	}
	return nil
}

// nodeOf returns the node to try first for a key: its slot's owner, or else any known node.
func (c *Console) nodeOf(s *session, key string) string {
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	if addr := s.watcher.ownerOf(key); addr != "" {
		return addr
	}
	return c.addresses()[0]
}

// withKey sends request to the node that owns key, following redirections, and then calls fn with
// that connection and the reply.
func (c *Console) withKey(ctx context.Context, s *session, db int, request []string, key string, fn func(*wire.Conn, wire.Value) error) error {
	v, err := movedRouter.Do(ctx, c.nodeOf(s, key), remote.NotIdempotent, func(to wire.Hop) (v wire.Value, err error) {
		err = c.withConn(ctx, s.account, to.Addr, func(conn *wire.Conn) (err error) {
			if err := selectDB(conn, db); err != nil {
				return err
			}
			if v, err = conn.Do(request...); err != nil || v.IsError() {
				return err
			}
			return fn(conn, v)
		})
		return v, err
	})
	if v.Code() == "MOVED" {
		return httpError{http.StatusBadGateway, "the key's slot is migrating: try again"}
	}
	return cmp.Or(err, v.Err())
}

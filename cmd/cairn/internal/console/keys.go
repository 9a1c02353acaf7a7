package console

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
)

const (
	scanPageSize  = 60 // approximate number of keys per response
	scanTimeLimit = 300 * time.Millisecond
)

// foundKey is a row of the key browser.
type foundKey struct {
	Key  []byte `json:"key"`
	Word string `json:"word"` // the key, quoted for use in a command
	Type string `json:"type"`
	TTL  int64  `json:"ttl"`  // in ms; -1 for none
	Size int64  `json:"size"` // in memory or on disk; -1 if unknown
}

type foundKeys struct {
	Keys    []foundKey `json:"keys"`
	Scanned int64      `json:"looked"`
	Denied  int64      `json:"denied"` // matching keys that the user may not read
	Next    *uint64    `json:"next"`   // the cursor of the next page; nil at the end
	// Anywhere finds the text of a search for a prefix in any part of a name.
	Anywhere string `json:"anywhere,omitempty"`
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// searchPattern returns the glob pattern for the text in the search field. Text with an asterisk is
// a pattern; any other text is a prefix. Either may be quoted, for binary keys. Searches, deletes
// and exports share it, so that a job affects exactly the keys that the search lists.
func searchPattern(text string) string {
	if inner, ok := unquoted(text); ok {
		text = inner
	}
	if text == "" || strings.Contains(text, "*") {
		return text
	}
	return globEscaper.Replace(text) + "*"
}

// keys scans for keys for a short time, and returns a cursor from which the page can continue.
func (c *Console) keys(s *session, r *http.Request) (any, error) {
	var req struct {
		Pattern, Type string
		DB            int
		From          uint64
	}
	if err := read(r, &req); err != nil {
		return nil, err
	}
	pattern := searchPattern(req.Pattern)
	page, err := keytool.ReadPage(r.Context(), c.endpoint(s), keytool.PageOptions{
		DB: req.DB, Match: pattern, Type: req.Type, From: req.From, MinKeys: scanPageSize, MaxTime: scanTimeLimit, Wait: c.Timeout,
	})
	if err != nil {
		return nil, err
	}
	out := foundKeys{Keys: []foundKey{}, Scanned: page.Examined, Denied: page.Denied}
	if page.Next != 0 {
		out.Next = &page.Next
	}
	if pattern != "" && !strings.Contains(req.Pattern, "*") {
		out.Anywhere = human.Word("*" + pattern)
	}
	for _, key := range page.Keys {
		row := foundKey{Key: []byte(key.Name), Word: human.Word(key.Name), Type: key.Type, TTL: -1, Size: key.Bytes}
		if key.ExpireAt != 0 {
			row.TTL = max(key.ExpireAt-time.Now().UnixMilli(), 0)
		}
		out.Keys = append(out.Keys, row)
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

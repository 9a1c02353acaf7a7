package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
	"golang.org/x/sync/errgroup"
)

const largestShown = 50

// largest returns the largest keys across all primaries, which must support MEMORY BIGKEYS.
func (c *Console) largest(s *session, r *http.Request) (any, error) {
	var from struct{ DB int }
	if err := read(r, &from); err != nil {
		return nil, err
	}
	s.watcher.mu.Lock()
	nodes := s.watcher.primaries()
	s.watcher.mu.Unlock()
	if len(nodes) == 0 {
		return nil, httpError{http.StatusServiceUnavailable, "no primary is known yet"}
	}
	found := make([]foundKeys, len(nodes))
	g, ctx := errgroup.WithContext(r.Context())
	for i, addr := range nodes {
		g.Go(func() error { return c.largestOf(ctx, s.account, addr, from.DB, &found[i]) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	all := foundKeys{Keys: []foundKey{}}
	for _, f := range found {
		all.Keys = append(all.Keys, f.Keys...)
		all.Scanned += f.Scanned
	}
	slices.SortFunc(all.Keys, func(x, y foundKey) int { return cmp.Compare(y.Size, x.Size) })
	all.Keys = all.Keys[:min(len(all.Keys), largestShown)]
	return all, nil
}

func (c *Console) largestOf(ctx context.Context, account Account, addr string, db int, found *foundKeys) error {
	return c.withConn(ctx, account, addr, func(conn *wire.Conn) error {
		if err := selectDB(conn, db); err != nil {
			return err
		}
		v, err := do(conn, "MEMORY", "BIGKEYS", "COUNT", strconv.Itoa(largestShown))
		if err != nil {
			return err
		}
		fields := fieldsOf(v)
		var names []string
		for _, key := range fields["keys"].Elems {
			names = append(names, fieldsOf(key)["key"].Text)
		}
		found.Scanned = fields["keys-examined"].Int()
		return found.describe(conn, names)
	})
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

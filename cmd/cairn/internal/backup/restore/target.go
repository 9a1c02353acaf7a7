package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/wire"
)

// liveTarget inspects the running node or cluster that a restore writes to.
type liveTarget struct {
	*load.Loader
	addr string
}

// selectDatabase reports false if the node has no such database. Any other rejection, such as
// NOPERM, is an error.
func selectDatabase(conn *wire.Conn, db int) (exists bool, err error) {
	if db == 0 { // selected on a new connection, even for a user who may not run SELECT
		return true, nil
	}
	v, err := conn.Do("SELECT", strconv.Itoa(db))
	switch {
	case err != nil:
		return false, err
	case v.IsError() && (strings.Contains(v.Text, "out of range") || strings.Contains(v.Text, "cluster mode")):
		return false, nil
	}
	return !v.IsError(), v.Err()
}

// eachPrimary calls fn with a new connection to each node that owns slots.
func (t liveTarget) eachPrimary(fn func(*wire.Conn) error) error {
	for _, addr := range t.Primaries() {
		conn, err := t.Dial(addr)
		if err != nil {
			return err
		}
		err = fn(conn)
		_ = conn.Close()
		if err != nil {
			return fmt.Errorf("%s: %w", addr, err)
		}
	}
	return nil
}

// requireDatabase returns an error unless every primary has the database.
func (t liveTarget) requireDatabase(db int) error {
	return t.eachPrimary(func(conn *wire.Conn) error {
		exists, err := selectDatabase(conn, db)
		if err == nil && !exists {
			return fmt.Errorf("the backup has keys in database %d, which the target does not have; "+
				"raise databases or cluster-databases there, or choose databases with --db", db)
		}
		return err
	})
}

// scan calls fn for each key in the selected databases whose name starts with prefix.
func (t liveTarget) scan(ctx context.Context, s *selection, prefix string, fn func(db int, name string) error) error {
	return t.eachPrimary(func(conn *wire.Conn) error {
		for db := range engine.MaxDatabases {
			if !s.hasDatabase(db) {
				continue
			}
			if exists, err := selectDatabase(conn, db); !exists {
				return err
			}
			if err := scanDatabase(ctx, conn, prefix, func(name string) error { return fn(db, name) }); err != nil {
				return err
			}
		}
		return nil
	})
}

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

func scanDatabase(ctx context.Context, conn *wire.Conn, prefix string, fn func(name string) error) error {
	request := []string{"SCAN", "0", "COUNT", "1000"}
	if prefix != "" {
		request = append(request, "MATCH", globEscaper.Replace(prefix)+"*")
	}
	for ctx.Err() == nil {
		v, err := conn.Must(request...)
		if err != nil {
			return err
		}
		if len(v.Elems) != 2 {
			return errors.New("SCAN: unexpected reply")
		}
		for _, name := range v.Elems[1].Elems {
			if err := fn(name.Text); err != nil {
				return err
			}
		}
		if request[1] = v.Elems[0].Text; request[1] == "0" {
			return nil
		}
	}
	return ctx.Err()
}

// checkOwners returns an error unless the slots have the owners given by before.
func (t liveTarget) checkOwners(before wire.Topology) error {
	after, err := t.topology()
	same := func(a, b wire.Shard) bool { return a.Primary == b.Primary && slices.Equal(a.Ranges, b.Ranges) }
	if err == nil && !slices.EqualFunc(before.Shards, after.Shards, same) {
		return errors.New("slots changed owners during the restore, so it must be repeated")
	}
	return err
}

func (t liveTarget) topology() (wire.Topology, error) {
	conn, err := t.Dial(t.addr)
	if err != nil {
		return wire.Topology{}, err
	}
	defer conn.Close()
	return conn.Topology(t.addr)
}

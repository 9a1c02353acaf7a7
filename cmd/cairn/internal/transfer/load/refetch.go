package load

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// Cairn cannot decode the JSON encodings after 4, in which documents can share strings, so it
// requests such documents from the running source as text. The reply can include writes that the
// replication stream has yet to deliver, and these must not be applied twice. Every later command
// for such a key is therefore replaced by a new request for all of its keys. The last request
// follows the last write, so the copy is exact at the cutover.

// isBinaryJSON reports whether a module's value is a JSON document that Cairn cannot decode.
func isBinaryJSON(module string, encoding int) bool { return module == "ReJSON-RL" && encoding > 4 }

// readDocument returns the commands that replace a key with the source's JSON document.
func readDocument(conn *wire.Conn, key string, expireAt int64) ([][]string, error) {
	text, err := conn.Must("JSON.GET", key)
	if err != nil {
		return nil, fmt.Errorf("failed to read %s from the source: %w", quoted(key), err)
	}
	writes := [][]string{{"DEL", key}}
	if !text.Null {
		writes = append(writes, []string{"JSON.SET", key, "$", text.Text})
	}
	if expireAt != 0 && !text.Null {
		writes = append(writes, []string{"PEXPIREAT", key, strconv.FormatInt(expireAt, 10)})
	}
	return writes, nil
}

// refetcher reads the current values of keys from the node whose stream is being applied.
type refetcher struct {
	source wire.Endpoint
	addr   func() string
	// ahead has the hashes of the names whose copies may be newer than the stream, in any database.
	// A collision only causes an unnecessary request.
	ahead map[uint64]struct{}
	seed  maphash.Seed
	pool  remote.Pool
}

func newRefetcher(source wire.Endpoint, addr func() string) *refetcher {
	return &refetcher{source: source, addr: addr, ahead: map[uint64]struct{}{}, seed: maphash.MakeSeed()}
}

func (r *refetcher) close() { r.pool.Close() }

// affected returns the keys of a command if they must be requested from the source, and nil if the
// command can be executed.
func (r *refetcher) affected(name string, args []string) (names []string) {
	if name == refetchRecord && len(args) == 2 ||
		strings.HasPrefix(name, "RESTORE") && len(args) >= 4 && isBinaryJSON(rdb.ModuleOf(args[3])) {
		names = args[1:2]
	} else if len(r.ahead) > 0 && name != loadValue {
		for _, i := range keysOf(args) {
			names = append(names, args[i])
		}
		if !slices.ContainsFunc(names, r.isAhead) {
			return nil
		}
	}
	for _, key := range names {
		r.ahead[maphash.String(r.seed, key)] = struct{}{}
	}
	return names
}

func (r *refetcher) isAhead(key string) bool {
	_, ok := r.ahead[maphash.String(r.seed, key)]
	return ok
}

// read returns the commands that replace a key with the source's value.
func (r *refetcher) read(ctx context.Context, db int, key string) (writes [][]string, err error) {
	for range 2 { // the source may have closed an idle connection, or replaced the key meanwhile
		if writes, err = r.readOnce(ctx, db, key); err == nil {
			break
		}
	}
	return writes, err
}

func (r *refetcher) readOnce(ctx context.Context, db int, key string) (_ [][]string, err error) {
	conn, err := r.pool.Get(ctx, r.source.Dial, r.addr())
	if err != nil {
		return nil, err
	}
	defer func() { r.pool.Put(conn, err == nil) }()
	conn.Timeout = linkTimeout
	if _, err := conn.Select(db); err != nil {
		return nil, err
	}
	at, err := conn.Must("PEXPIRETIME", key)
	if err != nil {
		return nil, err
	}
	switch payload, err := conn.Must("DUMP", key); {
	case err != nil:
		return nil, err
	case payload.Null:
		return [][]string{{"DEL", key}}, nil
	case isBinaryJSON(rdb.ModuleOf(payload.Text)):
		return readDocument(conn.Conn, key, max(at.Int(), 0))
	default:
		return [][]string{restoreCommand(key, payload.Text, max(at.Int(), 0))}, nil
	}
}

// refetch copies the keys of a command from the source, in each database that it changes.
func (a *applier) refetch(args, names []string) error {
	selected := a.db
	defer func() { a.db = selected }()
	dbs := []int{selected}
	if db, ok := targetDB(args); ok {
		dbs = append(dbs, db)
	}
	for _, a.db = range dbs {
		if err := a.l.checkDatabase(a.l.ctx, a.db); err != nil {
			return err
		}
		for _, key := range names {
			if err := a.refetchKey(key); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *applier) refetchKey(key string) error {
	writes, err := a.refetcher.read(a.l.ctx, a.db, key)
	switch {
	case wire.IsReply(err, ""):
		a.l.leftOut(fmt.Sprintf("JSON documents that need DUMP, PEXPIRETIME and JSON.GET on the source (%v)", err), key)
		return nil
	case err != nil:
		return fmt.Errorf("%w: %w", errSource, err)
	}
	return replaceKey(key, a.boundary, func() (err error) {
		for i := 0; i < len(writes) && err == nil; i++ {
			err = a.translate(writes[i][0], writes[i])
		}
		return err
	})
}

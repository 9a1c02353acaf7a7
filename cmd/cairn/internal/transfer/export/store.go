package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/glob"
)

// Shard is a store that is not being modified.
type Shard struct {
	Store *engine.Store
	Slots *slotmap.Set // the slots to export from it; nil for all
}

// Stores exports the matching keys of shards.
func Stores(ctx context.Context, shards []Shard, o Options, out io.Writer) (Result, error) {
	for _, shard := range shards {
		if n := shard.Store.Databases(); len(o.Databases) > 0 && slices.Max(o.Databases) >= n {
			return Result{}, fmt.Errorf("database %d does not exist: the last is %d", slices.Max(o.Databases), n-1)
		}
	}
	return run(ctx, o, out, func(s *sink) error { return s.shards(ctx, shards) })
}

func (s *sink) shards(ctx context.Context, shards []Shard) error {
	for _, shard := range shards {
		if err := s.storedDefinitions(shard.Store); err != nil {
			return err
		}
	}
	if err := s.checkDefinitions(); err != nil {
		return err
	}
	for _, shard := range shards {
		for db := range shard.Store.Databases() {
			if !s.hasDatabase(db) || shard.Store.DBCounts(shard.Store.DB(db)).Keys == 0 {
				continue
			}
			if err := s.database(ctx, shard, db); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *sink) database(ctx context.Context, shard Shard, db int) (err error) {
	const batch = 1000
	pattern := glob.CompileKeys(s.Match)
	emit := func(r *record.Record) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return s.emit(r)
	}
	filter := engine.ScanFilter{Match: pattern.Match, Prefix: pattern.LiteralPrefix()}
	var names []string
	for cursor := uint64(0); ctx.Err() == nil; names = names[:0] {
		cursor, err = shard.Store.ScanFiltered(nil, shard.Store.DB(db), cursor, batch, -1, filter, func(name []byte, rec engine.Record) {
			if !keys.IsStaging(name) && (shard.Slots == nil || shard.Slots.Has(keys.Slot(name))) &&
				!s.skips(string(name), types.TypeName(rec.Type)) {
				names = append(names, string(name))
			}
		})
		for i := 0; i < len(names) && err == nil; i++ {
			_, err = storedKey(shard.Store, db, names[i], s.Format.PartSize(), emit)
		}
		if err != nil || cursor == 0 {
			return err
		}
	}
	return context.Cause(ctx)
}

// Key calls emit with the record of a key in a logical database, or with each part of a large
// value. It reports whether the key exists.
func Key(s *engine.Store, db int, name string, emit func(*record.Record) error) (found bool, err error) {
	if db < 0 || db >= s.Databases() {
		return false, nil
	}
	return storedKey(s, db, name, record.JSONL.PartSize(), emit)
}

// maxDump is the size of the largest payload that RESTORE accepts by default.
const maxDump = 512 << 20

func storedKey(s *engine.Store, db int, name string, partSize int, emit func(*record.Record) error) (found bool, err error) {
	k := s.Key(name)
	k.DB = s.DB(db)
	err = s.View(func(t *engine.Txn) error {
		rec, exists, err := t.Get(k)
		if err != nil || !exists {
			return err
		}
		head := record.Record{DB: db, Key: name, Type: types.TypeName(rec.Type), ExpireAt: rec.ExpireAt}
		b := record.NewBuilder(head, partSize, func(r *record.Record) error {
			found = true
			return emit(r)
		})
		if readable, ok := readableTypes[head.Type]; ok {
			err = readable.stored(t, k, b)
		} else if err = rdb.VisitKey(t, k, rec, b); errors.Is(err, rdb.ErrOpaque) {
			err = rdb.DumpTo(b, t, k, rec)
		}
		if err != nil {
			return err
		}
		return b.End()
	}, k)
	if err != nil {
		err = fmt.Errorf("key %s: %w", textfile.Quote(name), err)
	}
	return found, err
}

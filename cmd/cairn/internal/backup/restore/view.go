package restore

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// backupView is the keyspace at one point in time, for a restore into a running cluster.
type backupView struct {
	selection *selection
	shards    []shardView
}

// shardView is a store that holds some of a backupView's slots.
type shardView struct {
	store *engine.Store
	slots *slotmap.Set // nil for all
	names [][]byte     // the selected keys; nil for all
}

func (p *backupView) close() (err error) {
	for i := range p.shards {
		err = errors.Join(err, p.shards[i].store.Close())
	}
	return err
}

// has reports whether the backup contains a key that has not expired.
func (p *backupView) has(db int, name string) (bool, error) {
	for i := range p.shards {
		if found, err := p.shards[i].has(db, name); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// hadAt reports whether the backup contains a key whose expiry time is not before at.
func (p *backupView) hadAt(at time.Time, db int, name string) (found bool, err error) {
	for i := 0; i < len(p.shards) && !found && err == nil; i++ {
		err = p.shards[i].read(db, name, func(t *engine.Txn, k engine.Key) error {
			defer t.IgnoreExpiry(t.IgnoreExpiry(true))
			r, exists, err := t.Get(k)
			found = exists && (r.ExpireAt == 0 || r.ExpireAt >= at.UnixMilli())
			return err
		})
	}
	return found, err
}

func (p *shardView) has(db int, name string) (found bool, err error) {
	err = p.read(db, name, func(t *engine.Txn, k engine.Key) (err error) {
		_, found, err = t.Get(k)
		return err
	})
	return found, err
}

// read calls fn unless the key is outside the shard.
func (p *shardView) read(db int, name string, fn func(*engine.Txn, engine.Key) error) error {
	if p.slots != nil && !p.slots.Has(keys.Slot([]byte(name))) || db >= p.store.Databases() {
		return nil
	}
	k := p.store.Key(name)
	k.DB = p.store.DB(db)
	return p.store.View(func(t *engine.Txn) error { return fn(t, k) }, k)
}

// eachKey calls fn for each selected key in the backup.
func (p *backupView) eachKey(ctx context.Context, fn func(db int, name string)) error {
	for i := range p.shards {
		shard := &p.shards[i]
		for db := range shard.store.Databases() {
			if !p.selection.hasDatabase(db) || shard.store.DBCounts(shard.store.DB(db)).Keys == 0 {
				continue
			}
			err := shard.eachKey(ctx, db, func(name string) {
				if p.selection.has(db, name) {
					fn(db, name)
				}
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *shardView) eachKey(ctx context.Context, db int, fn func(name string)) error {
	if p.names != nil { // a scan would download the whole snapshot
		for _, name := range p.names {
			found, err := p.has(db, string(name))
			if err != nil {
				return err
			}
			if found {
				fn(string(name))
			}
		}
		return nil
	}
	const batch = 1000
	for cursor := uint64(0); ctx.Err() == nil; {
		var err error
		cursor, err = p.store.Scan(nil, p.store.DB(db), cursor, batch, -1, func(name []byte, _ engine.Record) { fn(string(name)) })
		if err != nil || cursor == 0 {
			return err
		}
	}
	return ctx.Err()
}

// write writes the selected keys as an RDB file.
func (p *shardView) write(ctx context.Context, out io.Writer) (err error) {
	if p.names != nil {
		_, err = rdb.WriteKeys(ctx, out, p.store, p.names)
	} else {
		_, err = rdb.WriteFileAs(ctx, out, p.store, rdb.FormatCairn)
	}
	return err
}

// openView opens the stores that contain the selected keys. For named keys it reads the snapshots
// directly from the storage; otherwise it restores them into the scratch directory.
func (j *intoJob) openView(ctx context.Context) (*backupView, error) {
	r, want, err := j.begin()
	if err != nil {
		return nil, err
	}
	s := j.to.selection(want.Slots)
	j.frozen, j.keysOnly = j.to.Exact, !j.replacesDefinitions(s)
	if s.namesOnly() {
		wanted := new(slotmap.Set)
		for _, k := range s.names {
			if s.hasSlotOf(k) {
				wanted.Add(keys.Slot([]byte(k)))
			}
		}
		if wanted.Len() == 0 {
			return nil, errors.New("none of the named keys is in the selected slots")
		}
		want.Slots = wanted
		if j.req.TTL == backup.TTLKeep && !j.req.DryRun {
			if p, err := j.openImages(ctx, want, s); p != nil || err != nil {
				return p, err
			}
		}
	}
	if err := j.restoreWithFallback(ctx, want, r); err != nil || j.req.DryRun {
		return nil, err
	}
	o := storeOptions()
	o.ReadOnly = true
	store, err := backup.OpenRestored(j.dir, o)
	if err != nil {
		return nil, err
	}
	return &backupView{selection: s, shards: []shardView{{store: store}}}, nil
}

// openImages opens the snapshots that contain the selected keys directly in the storage. It returns
// nil if a full restore is needed, because the slots were migrating or a snapshot is corrupt.
func (j *Job) openImages(ctx context.Context, want repo.Target, s *selection) (*backupView, error) {
	plan, err := repo.Plan(j.listing, want)
	if err != nil {
		return nil, err
	}
	if err := j.checkPlan(ctx, j.listing, want, plan); err != nil {
		return nil, err
	}
	j.pointInTime = plan.Time
	p := &backupView{selection: s}
	for i := range plan.Lines {
		line := &plan.Lines[i]
		if line.Uncertain.Len() > 0 || len(line.Open) > 0 {
			return nil, p.close()
		}
		shard := shardView{slots: line.Slots, names: [][]byte{}}
		for _, k := range s.names {
			if line.Slots.Has(keys.Slot([]byte(k))) {
				shard.names = append(shard.names, []byte(k))
			}
		}
		f := &backup.Fetcher{Bucket: j.bucket, Opener: j.opener}
		shard.store, err = f.OpenImage(ctx, filepath.Join(j.dir, line.Line), line, line.Slots, storeOptions())
		if err == nil {
			p.shards = append(p.shards, shard)
			if len(shard.store.Importing()) > 0 {
				return nil, p.close()
			}
			// Read the keys before changing anything, because they may be corrupt themselves.
			err = shard.write(ctx, io.Discard)
		}
		if piece, ok := errors.AsType[*repo.CorruptPieceError](err); ok {
			// A full restore reads the same log, so it helps only if other pieces cover this range.
			_, err = j.skipCorruptPiece(j.listing, want, plan.Time, piece, err)
			return nil, errors.Join(err, p.close())
		}
		switch {
		case errors.Is(err, repo.ErrCorrupt), errors.Is(err, engine.ErrCorrupt), errors.Is(err, bucket.ErrNotFound):
			return nil, p.close()
		case err != nil:
			return nil, errors.Join(err, p.close())
		}
	}
	if len(p.shards) == 0 { // the slots were unassigned at that time
		return nil, nil
	}
	return p, nil
}

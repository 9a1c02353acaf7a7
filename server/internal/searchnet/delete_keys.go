package searchnet

import (
	"context"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/wake"
)

// deleteBatch is the number of keys that one commit deletes. It bounds how long slots stay locked.
const deleteBatch = 128

// deleteKeys deletes the documents of an index in the claimed slots (FT.DROPINDEX DD). It is
// idempotent, so the coordinator repeats it if a slot moves meanwhile.
func (j *shardJob) deleteKeys(ctx context.Context) error {
	rows, err := j.a.shard.Rows(ctx, j.t, &j.search.Query, search.Wanted{})
	for err == nil && len(rows.Warnings()) > 0 { // a backfill has yet to find some of the keys
		_ = rows.Close()
		if j.t != nil {
			return index.ErrBehind
		}
		if err = wake.Sleep(ctx, backfillInterval); err == nil {
			rows, err = j.a.shard.Rows(ctx, j.t, &j.search.Query, search.Wanted{})
		}
	}
	if err != nil {
		return err
	}
	defer rows.Close()
	var names [][]byte
	for {
		row, more, err := rows.Next(ctx)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		// A transaction must not write while its query still reads.
		if names = append(names, []byte(row[0].Value.Str)); len(names) == deleteBatch && j.t == nil {
			if err := j.commitDeletes(ctx, names); err != nil {
				return err
			}
			names = names[:0]
		}
	}
	if j.t != nil {
		return j.deleteIn(j.t, names)
	}
	if err := j.commitDeletes(ctx, names); err != nil {
		return err
	}
	if j.s.o.Cluster != nil && j.s.confirm(j.a.store, j.claim) != nil {
		return errNotServed
	}
	return j.s.o.Host.WaitFinal(ctx, j.a.store, j.a.store.End())
}

// commitDeletes deletes keys in one transaction, under the conditions that apply to DEL.
func (j *shardJob) commitDeletes(ctx context.Context, names [][]byte) error {
	if len(names) == 0 {
		return nil
	}
	slots := make([]uint16, len(names))
	for i, name := range names {
		slots[i] = keys.Slot(name)
	}
	t := j.a.store.NewTxn()
	defer t.Discard()
	if err := j.s.lockForWrite(ctx, j.a.store, t, names, func() { t.Lock(slices.Clone(slots), true) }); err != nil {
		return err
	}
	if !j.mayWrite(slots) {
		return errNotServed
	}
	if err := j.deleteIn(t, names); err != nil {
		return err
	}
	if err := t.Commit(); err != nil {
		return err
	}
	// Wait until the events are published, which keeps the event queue short.
	if t.WantsEvents(engine.EventGeneric | engine.InvalidationEvents) {
		return j.s.o.Host.WaitFinal(ctx, j.a.store, t.Barrier())
	}
	return nil
}

// mayWrite reports whether this node accepts writes for the slots. The caller must hold their locks.
func (j *shardJob) mayWrite(slots []uint16) bool {
	if j.s.o.Cluster == nil {
		return true
	}
	view := j.s.view()
	_, suspended := view.Suspended(slots, false)
	foreign := func(slot uint16) bool { return !view.Owns(slot) && !view.Importing(slot) }
	return !suspended && j.s.o.Cluster.Serving() && !slices.ContainsFunc(slots, foreign)
}

func (j *shardJob) deleteIn(t *engine.Txn, names [][]byte) error {
	for _, name := range names {
		k := engine.Key{Slot: keys.Slot(name), DB: j.a.store.DB(j.search.DB), Name: name}
		// The key may have been replaced by a value of another type since it was indexed.
		if _, ok, err := source.Extract(t, k, j.schema); err == nil && !ok {
			continue
		}
		found, err := t.Delete(k)
		if err != nil {
			return err
		}
		if found && t.WantsEvents(engine.EventGeneric) {
			t.Notify(engine.EventGeneric, "del", j.search.DB, name)
		}
	}
	return nil
}

package searchnet

import (
	"context"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/source"
)

// deleteBatch is the number of keys that one commit deletes. It bounds how long slots stay locked.
const deleteBatch = 128

// indexedKey is a key, and the fingerprint of its document in the index.
type indexedKey struct {
	name        []byte
	fingerprint uint64
}

// deleteKeys deletes the documents of an index in the claimed slots (FT.DROPINDEX DD). It is
// idempotent, so the coordinator repeats it if a slot moves meanwhile.
func (j *shardJob) deleteKeys(ctx context.Context) error {
	if j.schema.SkipInitialScan { // the coordinator may have checked an outdated definition
		return errSkippedKeys
	}
	rows, err := j.a.shard.Rows(ctx, j.t, &j.search.Query, search.Wanted{})
	if err != nil {
		return err
	}
	defer rows.Close()
	var batch []indexedKey
	for {
		row, more, err := rows.Next(ctx)
		if err != nil {
			return err
		}
		if !more {
			break
		}
		batch = append(batch, indexedKey{[]byte(row[0].Value.Str), rows.Fingerprint()})
		// A transaction must not write while its query still reads.
		if len(batch) == deleteBatch && j.t == nil {
			if err := j.commitDeletes(ctx, batch); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	if j.t != nil {
		return j.deleteIn(j.t, batch)
	}
	if err := j.commitDeletes(ctx, batch); err != nil {
		return err
	}
	if j.s.o.Cluster != nil && j.s.confirm(j.a.store, j.claim) != nil {
		return errNotServed
	}
	return j.s.o.Host.WaitFinal(ctx, j.a.store, j.a.store.End())
}

// commitDeletes deletes keys in one transaction, under the conditions that apply to DEL.
func (j *shardJob) commitDeletes(ctx context.Context, batch []indexedKey) error {
	if len(batch) == 0 {
		return nil
	}
	names, slots := make([][]byte, len(batch)), make([]uint16, len(batch))
	for i, k := range batch {
		names[i], slots[i] = k.name, keys.Slot(k.name)
	}
	t := j.a.store.NewTxn()
	defer t.Discard()
	if err := j.s.lockForWrite(ctx, j.a.store, t, names, func() { t.Lock(slices.Clone(slots), true) }); err != nil {
		return err
	}
	if !j.mayWrite(slots) {
		return errNotServed
	}
	if err := j.deleteIn(t, batch); err != nil {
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

// deleteIn deletes the keys that still belong to the index. t holds their locks, which also exclude
// changes of the definition.
func (j *shardJob) deleteIn(t *engine.Txn, batch []indexedKey) error {
	if err := j.resolve(); err != nil {
		return err
	}
	before, err := j.writtenBefore()
	if err != nil {
		return err
	}
	for _, indexed := range batch {
		k := engine.Key{Slot: keys.Slot(indexed.name), DB: j.a.store.DB(j.search.DB), Name: indexed.name}
		belongs, err := j.belongsToIndex(t, k, indexed.fingerprint)
		if err == nil && belongs && before != 0 {
			var r engine.Record
			r, _, err = t.Get(k)
			belongs = int64(r.Modified) < before
		}
		if err != nil {
			return err
		}
		if !belongs {
			continue
		}
		found, err := t.Delete(k)
		if err != nil {
			return err
		}
		if found && t.WantsEvents(engine.EventGeneric) {
			t.Notify(engine.EventGeneric, "del", j.search.DB, k.Name)
		}
	}
	return nil
}

// belongsToIndex reports whether the index accepts the current value of a key. Since the key was
// listed, it may have changed its type, stopped matching the FILTER, or become impossible to index.
func (j *shardJob) belongsToIndex(t *engine.Txn, k engine.Key, fingerprint uint64) (bool, error) {
	values, memory := j.a.indexes.DocumentLimits()
	raw, ok, err := source.ExtractWithin(t, k, j.schema, values)
	switch {
	case errors.Is(err, source.ErrTooLarge):
		return false, nil
	case err != nil || !ok:
		return false, err
	case raw.Fingerprint() == fingerprint:
		return true, nil
	}
	_, err = j.schema.AnalyzeWithin(k.Name, raw, memory)
	return err == nil, nil
}

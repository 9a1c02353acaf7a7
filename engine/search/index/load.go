package index

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/search/schema"
)

// load opens the indexes of the catalog, and makes them available to queries.
func (f *follower) load(recovering bool) error {
	definitions := f.m.catalog.takeChanges(true)
	man, err := f.readManifest()
	if err != nil && f.m.resources.ReadOnly && !f.checking {
		f.m.o.Logger.Warn("search: failed to open the index files; indexing in memory", "err", err)
		man, err = nil, nil
	}
	if err != nil {
		return err
	}
	resumed := man != nil && !f.m.panics.shouldSkipLog() && man.inHistory(f.store.Log()) && f.seek(man.position) == nil
	for !resumed {
		if err = f.seek(f.store.Published()); err == nil {
			break
		} else if !errors.Is(err, wal.ErrDropped) {
			return err
		}
	}
	f.flusher.unflushed.position = f.position
	if man != nil {
		if !resumed {
			f.m.o.Logger.Info("search: the log does not continue from the indexes; verifying them against the keys")
		}
		if err := f.restore(man, definitions, resumed); err != nil {
			return loadError(err)
		}
	}
	if err := f.removeUnused(); err != nil {
		return loadError(err)
	}
	f.reconcile(definitions, recovering)
	f.remap()
	f.requireBackfills()
	f.lock()
	f.m.indexes, f.m.position, f.m.durable = f.indexes, f.position, f.position
	if man != nil {
		f.m.db = f.db
	}
	f.unlock()
	f.m.notify()
	return nil
}

// restore creates the indexes of the manifest that are still defined.
func (f *follower) restore(man *manifest, definitions map[name]*definition, resumed bool) error {
	f.nextID = man.nextID
	defined := map[identity]*definition{}
	for _, d := range definitions {
		if d != nil {
			defined[d.id] = d
		}
	}
	outdated := outdatedIndexes(man, definitions)
	var previous []*storedIndex
	for i := range man.indexes {
		s := &man.indexes[i]
		switch {
		case !resumed:
			s.unverified, s.stale, s.redo, s.failures = allSlots(), allSlots(), nil, failures{}
		case !man.closed || !f.m.resources.Clean || f.m.restarted:
			// The backfill may have finished after the last flush, and queries may have seen that.
			s.stale = s.unverified.Clone()
		}
		d := cmp.Or(defined[s.id], outdated[s.id])
		if d == nil {
			previous = append(previous, s)
			continue
		}
		ix := &index{id: s.id, name: name{d.DB, d.Name}, args: d.Args, schema: d.schema, incarnation: d.incarnation}
		if err := f.restoreIndex(ix, s); err != nil {
			return err
		}
		f.current[ix.name] = ix
	}
	for _, s := range previous {
		next := f.indexes[s.successor]
		if next == nil || next.unverified.IsEmpty() {
			continue
		}
		sc, err := schema.Parse(s.args)
		if err != nil {
			return err
		}
		next.previous = &index{id: s.id, name: next.name, args: s.args, schema: sc, successor: next, retired: f.flusher.last}
		if err := f.restoreIndex(next.previous, s); err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) restoreIndex(ix *index, s *storedIndex) error {
	ix.physical, ix.unverified, ix.stale, ix.failures = s.physical, s.unverified, s.stale, s.failures
	ix.expiry = s.expiry
	for _, id := range s.segments {
		disk, err := f.db.Open(id, ix.schema)
		if err != nil {
			return err
		}
		dead, err := f.db.Dead(id)
		if err != nil {
			return err
		}
		if !dead.IsEmpty() && dead.Maximum() >= disk.Docs() {
			return fmt.Errorf("segment %d has an invalid bitmap", id)
		}
		ix.parts = append(ix.parts, newDiskPart(disk, dead))
	}
	f.register(ix)
	f.merger.mergeable[ix] = struct{}{}
	for _, key := range s.redo {
		f.push(ix, []byte(key), 0)
	}
	return nil
}

// removeUnused deletes the segments that a crash has left behind, or whose index was dropped. The
// manifest may still list the segments of such an index; if its definition returns before the next
// flush and the node restarts, the indexes are rebuilt.
func (f *follower) removeUnused() error {
	if f.db == nil || f.readOnly {
		return nil
	}
	used := map[uint64]bool{}
	for _, ix := range f.indexes {
		for _, p := range ix.parts {
			used[p.id] = true
		}
	}
	return f.db.RemoveOthers(func(id uint64) bool { return used[id] })
}

// truncation describes a planned truncation of the log. The keys in the discarded records are
// reindexed after the next start.
type truncation struct {
	at   engine.Offset
	redo map[*index]*queue
}

// prepareTruncation returns nil if no truncation is planned, or if the records cannot be read. In
// the latter case, the next start verifies all slots.
func (f *follower) prepareTruncation() *truncation {
	at, planned := f.store.PlannedTruncation()
	if !planned {
		return nil
	}
	cut, bytes := &truncation{at: at, redo: map[*index]*queue{}}, 0
	slots := roaring.New()
	err := eachChange(f.store, at, f.store.Published(), func(c logrecord.Change) error {
		switch {
		case c.Kind == logrecord.SubChanged, c.Kind == logrecord.SubsDeleted:
		case c.Kind == logrecord.DatabasesChanged: // load compares the databases
		case c.Kind != logrecord.KeyChanged || bytes >= f.m.share(queueShare)/2:
			slots.Add(uint32(c.Slot))
		default:
			f.router.match(c.Name, func(ix *index) {
				if ix.physical != c.DB {
					return
				}
				if cut.redo[ix] == nil {
					cut.redo[ix] = &queue{}
				}
				bytes += cut.redo[ix].push(c.Name, 0)
			})
		}
		return nil
	})
	if err != nil {
		return nil
	}
	for _, ix := range f.indexes {
		f.markStale(ix, slots)
	}
	return cut
}

// eachChange calls fn for the changes in a range of the log.
func eachChange(store *engine.Store, from, to engine.Offset, fn func(logrecord.Change) error) error {
	if from >= to {
		return nil
	}
	log := store.Log()
	if log.Written() < to {
		if _, err := log.Flush(); err != nil {
			return err
		}
	}
	cursor, err := log.Read(from)
	if err != nil {
		return err
	}
	for err == nil && cursor.Offset() < to {
		var rec wal.Record
		if rec, err = cursor.Next(); err == nil {
			err = logrecord.EachChange(&rec, fn)
		}
	}
	return errors.Join(err, cursor.Close())
}

package index

import (
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
)

// An index outlives its definition for a while. If the same definition is created again, it reuses
// (adopts) the index. This helps because some applications drop and create their index at every
// start. If the definition has gained fields, the old index answers the queries that do not
// use them until the new one is complete.

// maxRetired limits the number of dropped indexes that are kept up to date.
const maxRetired = 32

// reconcile creates and retires indexes to match changed definitions, and closes those that have
// been retired for long enough. If stale is set, the slots of new indexes are stale.
func (f *follower) reconcile(changes map[name]*definition, stale bool) {
	for n, d := range changes {
		old := f.current[n]
		if d != nil && old != nil && old.id == d.id {
			if old.incarnation != d.incarnation { // dropped and created since the last step
				f.activate(d, stale)
			}
			continue
		}
		delete(f.current, n)
		var ix *index
		if d != nil {
			ix = f.activate(d, stale)
		}
		if old != nil {
			f.retire(old, ix)
		}
	}
	for len(f.retired) > maxRetired || len(f.retired) > 0 && time.Since(f.retired[0].retired) >= f.m.o.retention {
		f.closeIndex(f.retired[0])
	}
	if len(changes) > 0 {
		f.m.notify()
	}
}

// activate adopts or creates the index for a definition, and returns it.
func (f *follower) activate(d *definition, stale bool) *index {
	n := name{d.DB, d.Name}
	ix := f.indexes[d.id]
	if ix == nil {
		ix = &index{id: d.id, name: n, args: d.Args, schema: d.schema, created: time.Now(), physical: f.physicalDB(d.DB)}
		ix.unverified, ix.stale = allSlots(), roaring.New()
		f.register(ix)
	} else if ix.failures.count > 0 && f.store.DBCounts(ix.physical).Keys <= f.m.o.smallDB {
		f.recountFailures(ix)
	}
	f.lock()
	defer f.unlock()
	if ix.incarnation = d.incarnation; stale || d.inherited || f.store.Following() {
		ix.stale.Or(ix.unverified)
	}
	if ix.successor != nil {
		ix.successor.previous, ix.successor = nil, nil
	}
	ix.retired, f.retired, f.current[n] = time.Time{}, without(f.retired, ix), ix
	f.flusher.unflushed.markDirty()
	return ix
}

// recountFailures makes an adopted index report the failures of a new one. A key that cannot be
// indexed has no document, so a backfill finds it again. Queries wait for the backfill, so in a
// large database the index keeps its counters instead.
func (f *follower) recountFailures(ix *index) {
	f.cancelPass(ix)
	f.lock()
	ix.failures, ix.unverified, ix.created = failures{}, allSlots(), time.Now()
	f.unlock()
	f.scheduleVerification(ix)
}

// requireBackfills marks the backfills of a replica as stale. Its primary may already have built the
// indexes, so a planned failover must wait for them.
func (f *follower) requireBackfills() {
	following := f.store.Following()
	if following && !f.following { // activate covers later indexes
		f.lock()
		for _, ix := range f.indexes {
			ix.stale.Or(ix.unverified)
		}
		f.unlock()
	}
	f.following = following
}

// register makes the follower maintain an index from its current position on.
func (f *follower) register(ix *index) {
	ix.since = f.position
	f.router.add(ix)
	f.scheduleVerification(ix)
	f.lock()
	defer f.unlock()
	f.indexes[ix.id] = ix
}

// retire detaches the index old from its definition. next is the index that replaces it, or nil.
func (f *follower) retire(old, next *index) {
	f.lock()
	defer f.unlock()
	for _, ix := range []*index{old.previous, old} { // old.previous, if any, is the complete one
		if ix == nil {
			continue
		}
		ix.retired, ix.successor = time.Now(), nil
		if next != nil && next.previous == nil && !next.unverified.IsEmpty() && extends(next, ix) {
			next.previous, ix.successor = ix, next
		} else {
			f.retired = append(f.retired, ix)
		}
	}
	old.previous = nil
	f.flusher.unflushed.markDirty()
}

// extends reports whether the definition of next is that of old, possibly with more fields.
func extends(next, old *index) bool {
	nextArgs, oldArgs := next.schema.Args(), old.schema.Args()
	if len(nextArgs) <= len(oldArgs) || !slices.Equal(nextArgs[:len(oldArgs)], oldArgs) {
		return slices.Equal(nextArgs, oldArgs) // see outdatedIndexes
	}
	// Check that the extra arguments define fields.
	added, err := old.schema.Add(nextArgs[len(oldArgs):])
	return err == nil && slices.Equal(added.Args(), nextArgs)
}

// closeIndex forgets a retired index. Its segments are removed after the next flush.
func (f *follower) closeIndex(ix *index) {
	f.cancelPass(ix)
	f.router.remove(ix)
	f.retired, ix.closed = without(f.retired, ix), true
	delete(f.merger.mergeable, ix)
	f.lock()
	defer f.unlock()
	delete(f.indexes, ix.id)
	f.queued -= ix.queue.pop(ix.queue.len())
	f.clearLocked(ix)
	if ix.successor != nil {
		ix.successor.previous, ix.successor = nil, nil
	}
}

// clearLocked removes all documents of an index.
func (f *follower) clearLocked(ix *index) {
	for _, p := range ix.parts {
		p.live, p.shared = roaring.New(), false
	}
	f.pruneLocked(ix)
}

// pruneLocked drops the segments that have no live document.
func (f *follower) pruneLocked(ix *index) {
	ix.parts = slices.DeleteFunc(ix.parts, func(p *part) bool {
		switch {
		case !p.live.IsEmpty():
			return false
		case p.memory == nil:
			f.flusher.obsolete = append(f.flusher.obsolete, p)
		case !p.frozen:
			f.flusher.unflushed.growing -= p.memory.Bytes()
		default:
			f.flusher.unflushed.frozen -= p.memory.Bytes()
		}
		f.m.evict(p)
		return true
	})
	f.flusher.unflushed.markDirty()
}

// physicalDB returns the committed physical number of a logical database.
func (f *follower) physicalDB(db int) uint8 {
	t := f.txn(0)
	t.Lock(nil, false)
	defer t.Discard()
	return f.store.DB(db)
}

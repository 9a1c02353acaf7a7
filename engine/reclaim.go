package engine

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// reclaimer removes the sub-keys of dead ids and the keys of flushed databases.
type reclaimer struct {
	s         *Store
	reclaimed atomic.Uint64 // number of dead ids removed

	// mu guards the queue of slots that may have dead ids.
	mu     sync.Mutex
	queued [keys.Slots]bool
	queue  []uint16
}

func (r *reclaimer) add(slot uint16) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.queued[slot] {
		r.queued[slot] = true
		r.queue = append(r.queue, slot)
	}
}

func (r *reclaimer) has(slot uint16) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.queued[slot]
}

func (r *reclaimer) take() (slot uint16, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		return 0, false
	}
	slot = r.queue[0]
	r.queue = r.queue[1:]
	r.queued[slot] = false
	return slot, true
}

func (r *reclaimer) len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.queue)
}

const (
	reclaimPoll = 100 * time.Millisecond
	// maxPointDeletes is the maximum number of sub-keys that are deleted individually. A range
	// deletion slows down every reader of the memtable (see FlushDelayDeleteRange), so it is used
	// only for larger values.
	maxPointDeletes = 512
	rangePause      = 10 * time.Millisecond
	flushBatch      = 512
)

// run reclaims until the store closes.
func (r *reclaimer) run() {
	s := r.s
	t := s.NewTxn()
	r.findGarbage()
	var backoff reclaimBackoff
	p := s.idle.Poller(reclaimPoll)
	for dirty := true; p.Wait(dirty && !backoff.database || r.len() > 0, idle.MaxSleep); {
		backoff.end(r, time.Now())
		for r.mayReclaim() {
			slot, ok := r.take()
			if !ok {
				break
			}
			if err := r.reclaimSlot(t, slot); err != nil {
				backoff.slots = append(backoff.slots, slot)
				s.o.Logger.Warn("store: failed to reclaim deleted values; retrying", "slot", slot, "err", err)
			}
		}
		if !backoff.database {
			backoff.database = r.reclaimDBs(t)
		}
		_, dirty = s.dbs.Load().AnyDirty()
	}
}

// reclaimDBs removes the keys of all flushed databases, and reports whether any removal failed.
func (r *reclaimer) reclaimDBs(t *Txn) (failed bool) {
	for db, flushed := range r.s.dbs.Load().Dirty {
		if !flushed || !r.mayReclaim() {
			continue
		}
		if err := r.reclaimDB(t, uint8(db)); err != nil {
			failed = true
			r.s.o.Logger.Warn("store: failed to remove a flushed database; retrying", "db", db, "err", err)
		}
	}
	return failed
}

// reclaimBackoff lists the work that the reclaimer skips for errorBackoff after a read error.
type reclaimBackoff struct {
	slots    []uint16
	database bool
	until    time.Time
}

// end requeues the skipped work once the backoff has elapsed.
func (b *reclaimBackoff) end(r *reclaimer, now time.Time) {
	if now.Before(b.until) {
		return
	}
	for _, slot := range b.slots {
		r.add(slot)
	}
	*b = reclaimBackoff{until: now.Add(errorBackoff)}
}

func (r *reclaimer) mayReclaim() bool {
	ok, err := r.s.TryAdmitDelete()
	return ok && err == nil && !r.s.stopping()
}

// findGarbage queues the slots in which an earlier run left dead ids.
func (r *reclaimer) findGarbage() {
	it, err := r.s.db.NewIter(&pebble.IterOptions{UpperBound: keys.AppendSlot(nil, keys.Slots)})
	if err != nil {
		return
	}
	defer it.Close()
	for slot := range uint16(keys.Slots) {
		if r.s.slots[slot].nextIDAtOpen == 1 {
			continue // no id was ever allocated
		}
		if r.s.stopping() {
			return
		}
		// Without bounds, each seek would cross all the deleted slots that follow.
		it.SetBounds(keys.AppendKind(nil, slot, keys.KindGarbage), keys.AppendKindEnd(nil, slot, keys.KindGarbage))
		if it.First() {
			r.add(slot)
		}
	}
}

// reclaimSlot removes the sub-keys of a slot's dead ids.
func (r *reclaimer) reclaimSlot(t *Txn, slot uint16) error {
	dead, err := r.deadIDs(slot)
	if err != nil {
		return err
	}
	for _, d := range dead {
		if !r.mayReclaim() {
			r.add(slot)
			return nil
		}
		if idErr := r.reclaimID(t, slot, d); idErr != nil {
			err = r.s.noteSkipped(idErr)
		}
	}
	if len(dead) == deadBatch && err == nil {
		r.add(slot)
	}
	return err
}

const deadBatch = 1024

// deadID is a dead id and its approximate number of elements, or 0 if that is unknown.
type deadID struct{ id, count uint64 }

func (r *reclaimer) deadIDs(slot uint16) (ids []deadID, err error) {
	it, err := r.s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendKind(nil, slot, keys.KindGarbage),
		UpperBound: keys.AppendKindEnd(nil, slot, keys.KindGarbage),
	})
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	for ok := it.First(); ok && len(ids) < deadBatch; ok = it.Next() {
		if p, ok := keys.Parse(it.Key()); ok {
			v, err := it.ValueAndErr()
			if err != nil {
				return nil, errors.Join(storeerr.Wrap(err), it.Close())
			}
			count, _ := binary.Uvarint(v)
			ids = append(ids, deadID{p.ID, count})
		}
	}
	return ids, storeerr.Wrap(it.Close())
}

// reclaimID removes the sub-keys and the garbage marker of a dead id.
func (r *reclaimer) reclaimID(t *Txn, slot uint16, d deadID) error {
	s := r.s
	lower, upper := keys.AppendSub(nil, slot, d.id, nil), keys.AppendSubEnd(nil, slot, d.id)
	v := subtree.ValueID{Slot: slot, ID: d.id}
	byRange := d.count > maxPointDeletes
	var subs [][]byte
	saves, resident := s.records.SaveCount(), s.records.Trees().Resident(v)
	if !byRange && !resident {
		var err error
		if subs, err = r.listSubs(lower, upper); err != nil {
			return err
		}
	}
	t.Lock([]uint16{slot}, true)
	if dead, err := r.isDead(slot, d.id); !dead || err != nil {
		t.Discard()
		return err
	}
	if !byRange {
		inMemory := s.records.Trees().Keys(v, maxPointDeletes)
		if resident != s.records.Trees().Resident(v) || !resident && saves != s.records.SaveCount() {
			// Sub-keys that were only in memory may have been drained and evicted since.
			var err error
			if subs, err = r.listSubs(lower, upper); err != nil {
				t.Discard()
				return err
			}
		}
		subs = append(subs, inMemory...)
		byRange = len(subs) > maxPointDeletes
	}
	if byRange {
		t.touched.At(slot)
		t.set.AddUnindexed(writeset.Op{Kind: writeset.OpDeleteRange, Slot: slot, Key: lower, Val: upper})
	} else {
		for _, key := range subs {
			t.write(writeset.OpDelete, slot, key, nil)
		}
	}
	t.write(writeset.OpDelete, slot, keys.AppendGarbage(nil, slot, d.id), nil)
	if err := t.Commit(); err != nil {
		return err
	}
	r.reclaimed.Add(1)
	if byRange {
		select {
		case <-s.stop:
		case <-time.After(rangePause):
		}
	}
	return nil
}

// listSubs returns the sub-keys of a dead id in Pebble, stopping once there are more than
// maxPointDeletes. Nothing refers to the id, so no lock is needed.
func (r *reclaimer) listSubs(lower, upper []byte) (subs [][]byte, err error) {
	it, err := r.s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, storeerr.Wrap(err)
	}
	for ok := it.First(); ok && len(subs) <= maxPointDeletes; ok = it.Next() {
		subs = append(subs, append([]byte(nil), it.Key()...))
	}
	return subs, storeerr.Wrap(it.Close())
}

// isDead rechecks, under the slot's lock, that an id is dead. The slot may have been dropped and
// then imported from another store, in which the id is in use.
func (r *reclaimer) isDead(slot uint16, id uint64) (bool, error) {
	if r.s.slots[slot].importing != nil {
		return false, nil
	}
	_, closer, err := r.s.read(keys.AppendGarbage(nil, slot, id))
	if err != nil || closer == nil {
		return false, err
	}
	return true, closer.Close()
}

// reclaimDB removes the keys of a flushed database slot by slot, and then frees its physical
// number.
func (r *reclaimer) reclaimDB(t *Txn, db uint8) (err error) {
	s := r.s
	for slot := range uint16(keys.Slots) {
		for s.counters.SlotDB(slot, db).Keys != 0 {
			if !r.mayReclaim() {
				return err
			}
			n, slotErr := r.reclaimDBSlot(t, db, slot)
			if slotErr != nil {
				err = slotErr // continue with the other slots
			}
			if n == 0 {
				break
			}
		}
	}
	if err != nil {
		return err
	}
	t.LockWorld()
	defer t.Discard()
	table := *s.dbs.Load()
	if !table.Dirty[db] || s.DBCounts(db).Keys != 0 {
		return nil
	}
	if s.counters.LossesLocked() > 0 { // the number must not be reused while it may have keys
		return errCountersLost
	}
	table.Dirty[db] = false
	t.setTable(&table)
	return t.Commit()
}

// reclaimDBSlot deletes a batch of a flushed database's keys in a slot.
func (r *reclaimer) reclaimDBSlot(t *Txn, db uint8, slot uint16) (n int, err error) {
	w := &metaIter{s: r.s, db: db}
	var names [][]byte
	for ok := w.seek(slot, 0); ok && len(names) < flushBatch; ok = w.next() {
		names = append(names, append([]byte(nil), w.p.Name...))
	}
	if w.close(); w.err != nil {
		return 0, w.err
	}
	t.Lock([]uint16{slot}, true)
	if !r.s.dbs.Load().Dirty[db] {
		// A FLUSHALL has already removed the keys, and the database number may be in use again.
		t.Discard()
		return 0, nil
	}
	for _, name := range names {
		if _, nameErr := t.Delete(Key{Slot: slot, DB: db, Name: name}); nameErr != nil {
			err = r.s.noteSkipped(nameErr)
		} else {
			n++
		}
	}
	if commitErr := t.Commit(); commitErr != nil {
		return 0, commitErr
	}
	return n, err
}

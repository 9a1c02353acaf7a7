package index

import (
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	wal "github.com/cairndb/cairn/engine/log"
)

// readBytes is the amount of log that one step reads.
const readBytes = 1 << 20

// readLog moves the names in new log records to the queues, and reports whether there were any
// records.
func (f *follower) readLog() (bool, error) {
	from, end := f.position, f.store.Published()
	if f.hold.Err() != nil { // the records that have not been read may still be there
		if err := f.seek(from); err != nil {
			return true, f.skipUnreadable(err)
		}
	}
	if from >= end {
		return false, nil
	}
	if log := f.store.Log(); log.Written() < end {
		if _, err := log.Flush(); err != nil {
			end = min(end, log.Written()) // the log is stalled, and reports that itself
		}
	}
	for f.position < min(end, from+readBytes) {
		rec, err := f.cursor.Next()
		if err != nil {
			return true, f.skipUnreadable(err)
		}
		if err := f.handle(&rec); err != nil {
			return false, err
		}
		f.position = rec.End
	}
	f.publishPosition()
	return f.position > from, nil
}

func (f *follower) publishPosition() {
	f.lock()
	defer f.unlock()
	f.m.position = f.position
}

func (f *follower) queuesFull() bool { return f.queued >= f.m.share(queueShare) }

// seek positions the follower in the log, and prevents the log from being discarded from that
// offset on.
func (f *follower) seek(to engine.Offset) error {
	hold, err := f.store.HoldLog(to, engine.ForSearch, nil)
	if err != nil {
		return err
	}
	cursor, err := f.store.Log().Read(to)
	if err != nil {
		hold.Release()
		return err
	}
	if f.hold != nil {
		f.hold.Release()
	}
	if f.cursor != nil {
		_ = f.cursor.Close()
	}
	f.hold, f.cursor, f.position = hold, cursor, to
	return nil
}

// skipUnreadable handles a failed read of the log. If the records are lost, it continues at the end
// of the log, and verifies all slots to make up for them.
func (f *follower) skipUnreadable(err error) error {
	if !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, wal.ErrDropped) {
		return fmt.Errorf("reading the log: %w", err)
	}
	f.m.o.Logger.Error("search: failed to read the log; verifying the indexes instead", "err", err)
	to := f.store.Published()
	for _, ix := range f.indexes {
		f.markStale(ix, allSlots())
		f.lock()
		f.queued -= ix.queue.pop(ix.queue.len())
		f.unlock()
	}
	clear(f.imports)
	f.importBytes = 0
	f.remap()
	if err := f.seek(to); err != nil {
		return err
	}
	f.publishPosition()
	return nil
}

// handle routes the changes of one record.
func (f *follower) handle(rec *wal.Record) error {
	err := logrecord.EachChange(rec, func(c logrecord.Change) error {
		switch c.Kind {
		case logrecord.KeyChanged:
			if imp := f.importOf(c.Slot); imp != nil && f.deferImported(imp, &c) {
				return nil
			}
			return f.enqueue(engine.Key{Slot: c.Slot, DB: c.DB, Name: c.Name}, rec.Start)
		case logrecord.SubChanged:
			if imp := f.importOf(c.Slot); imp != nil {
				return f.importedSub(imp, &c, rec.Start)
			}
		case logrecord.SlotDropped, logrecord.SlotCleared:
			f.emptied.Add(uint32(c.Slot))
			f.resetImport(c.Slot, c.Kind == logrecord.SlotDropped)
		case logrecord.SlotImporting:
			if f.imports[c.Slot] == nil && f.emptied.Contains(uint32(c.Slot)) {
				f.imports[c.Slot] = &slotImport{began: rec.Start}
			}
		case logrecord.SlotImported:
			return f.endImport(c.Slot, rec.Start)
		case logrecord.DatabasesChanged:
			f.remap()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.dropEmptied()
}

// enqueue adds a key to the queues of the indexes that cover it. One record can name more keys than
// the queues may hold, so it also drains them if they are full.
func (f *follower) enqueue(k engine.Key, at engine.Offset) error {
	f.router.match(k.Name, func(ix *index) {
		switch {
		case ix.physical != k.DB:
		case f.checking && f.queuesFull():
			f.markStale(ix, oneSlot(k.Slot))
		default:
			f.push(ix, k.Name, at)
		}
	})
	if !f.queuesFull() || f.checking {
		return nil
	}
	if err := f.dropEmptied(); err != nil { // doing this later would also drop the new documents
		return err
	}
	for f.queuesFull() {
		f.updateCongestion()
		did, err := f.indexNext()
		if err == nil && !did {
			err = f.sleep()
		}
		if err == nil {
			err = f.maintain()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) push(ix *index, key []byte, at engine.Offset) {
	f.lock()
	f.queued += ix.queue.push(key, at)
	f.unlock()
	f.noteWrite(ix)
	if !ix.scheduled {
		ix.scheduled, f.scheduled = true, append(f.scheduled, ix)
	}
	f.checkBacklog(ix)
}

// dropEmptied removes the documents of the slots that the current record has emptied. A document
// may have been read from a later state, but then a later record names its key again.
func (f *follower) dropEmptied() error {
	if f.emptied.IsEmpty() {
		return nil
	}
	slots := slotSetOf(f.emptied)
	f.emptied.Clear()
	importing := len(f.imports) > 0 || len(f.store.Importing()) > 0
	for _, ix := range f.indexes {
		if err := f.dropSlots(ix, slots, !importing && f.isEmpty(ix.physical)); err != nil {
			return err
		}
	}
	return nil
}

// isEmpty reports whether it is certain that a physical database has no keys.
func (f *follower) isEmpty(db uint8) bool {
	if f.store.DBCounts(db).Keys > 0 {
		return false
	}
	found := false // DBCounts omits the keys of a slot whose counters were lost
	next, err := f.store.Scan(f.txn(0), db, 0, 1, -1, func([]byte, engine.Record) { found = true })
	return !found && next == 0 && err == nil
}

// dropSlots removes the documents of some slots. If all is set, it removes every document without
// checking its slot.
func (f *follower) dropSlots(ix *index, slots *SlotSet, all bool) error {
	if len(ix.parts) == 0 && ix.failures.count == 0 && ix.omitted.isEmpty() {
		return nil
	}
	readers := f.readers(ix)
	removed := make([]*roaring.Bitmap, len(readers))
	for i := 0; i < len(readers) && !all; i++ {
		var err error
		if removed[i], err = readers[i].InSlots(slots.Has); err != nil {
			return segmentError(err)
		}
	}
	f.lock()
	defer f.unlock()
	ix.omitted.dropSlots(slots)
	for i, p := range ix.parts {
		if all {
			p.live, p.shared = roaring.New(), false
		} else if p.live.Intersects(removed[i]) {
			p.edit().AndNot(removed[i])
			f.merger.mergeable[ix] = struct{}{}
		}
	}
	if f.pruneLocked(ix); len(ix.parts) == 0 && ix.omitted.isEmpty() {
		ix.failures = failures{}
	}
	return nil
}

// remap points each index at the current physical number of its database. That number may result
// from a log record that the follower has not read yet. This is harmless, because the slots are
// then verified.
func (f *follower) remap() {
	var physical [engine.MaxDatabases]uint8
	t := f.txn(0)
	t.Lock(nil, false)
	for db := range physical {
		physical[db] = f.store.DB(db)
	}
	t.Discard()
	for _, ix := range f.indexes {
		now := physical[ix.name.db]
		if now == ix.physical {
			continue
		}
		f.markStale(ix, allSlots())
		empty := f.isEmpty(now)
		f.lock()
		if ix.physical, ix.failures, ix.omitted = now, (failures{}), (omissions{}); empty {
			f.clearLocked(ix)
		}
		f.unlock()
	}
}

package feed

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/server/wire"
)

// maxLockTime limits how long a read keeps the writers of a slot waiting.
const maxLockTime = 20 * time.Millisecond

// Read returns the changes after a position.
//
// At the end of the log, the batch can be exact. Read then locks one changed slot at a time, adds
// the records that the slot has gained meanwhile, and reads its values. The position excludes these
// late records, because they also change other slots.
func Read(s *engine.Store, from Position, r *Request) (*Batch, error) {
	if err := validate(s, &from); err != nil {
		return nil, err
	}
	l := &logReader{valueReader: newValueReader(s, r), window: newWindow(r, &from.Physical)}
	end := l.begin()
	b := &Batch{Position: from, Exact: true}
	if from.Offset < end {
		var err error
		if l.cursor, err = s.Log().Read(from.Offset); err != nil {
			return nil, positionError(err)
		}
		defer l.cursor.Close()
		if err := l.collect(b, end); err != nil {
			return nil, positionError(err)
		}
	}
	b.Position.Physical, b.Resyncs = l.window.physical, l.window.resyncs
	b.LagBytes = end - min(b.Position.Offset, end)
	l.window.sealed, l.exact, l.lateLimit = true, b.LagBytes == 0, end+uint64(r.MaxBytes)
	for _, slot := range l.window.slots {
		if err := l.readSlot(slot); err != nil {
			return nil, err
		}
	}
	b.Keys, b.Exact, b.Position = l.keys, l.exact, reaching(s, b.Position, l.txn.Barrier())
	return b, nil
}

// positionError translates an error of the log.
func positionError(err error) error {
	switch {
	case errors.Is(err, wal.ErrNotBoundary):
		return wire.ErrFeedPosition
	case errors.Is(err, wal.ErrDropped):
		return ErrTooOld
	case errors.Is(err, wal.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrTooOld, err)
	}
	return err
}

// logReader is one call of Read.
type logReader struct {
	*valueReader
	window *window
	cursor *wal.Cursor
	exact  bool
	// lateLimit is the offset up to which late records are read.
	lateLimit engine.Offset
}

// begin returns the end of the log, at which no commit under the world lock is in progress.
func (l *logReader) begin() (end engine.Offset) {
	l.txn.Lock(nil, false)
	defer l.txn.Discard()
	if l.Restricted {
		// A forged position could claim another database's earlier physical number.
		for _, db := range l.Databases {
			l.window.visibleFrom[db] = l.txn.RemappedAt(db)
		}
	}
	return l.store.End()
}

func (l *logReader) next() (wal.Record, error) {
	if log := l.store.Log(); log.Written() <= l.cursor.Offset() {
		if _, err := log.Flush(); err != nil {
			return wal.Record{}, err
		}
	}
	return l.cursor.Next()
}

// collect fills the window, and advances the batch's position.
func (l *logReader) collect(b *Batch, end engine.Offset) error {
	p, w, from := &b.Position, l.window, b.Position.Offset
	for p.Offset < min(end, from+uint64(l.MaxBytes)) && !w.full() {
		rec, err := l.next()
		if err != nil {
			return err
		}
		if rec.Start == from {
			b.OldestMillis = rec.WallMillis
		}
		if p.Index, err = w.add(&rec, p.Index); errors.Is(err, errFull) {
			break
		} else if err != nil {
			return err
		}
		p.Offset, p.Index = rec.End, 0
	}
	for _, db := range l.Databases {
		if visible := w.visibleFrom[db]; from < visible && visible <= p.Offset {
			_ = w.resync(wire.ResyncFlushed, db) // the window is not sealed
		}
	}
	return nil
}

// addLate adds the records up to an offset, and reports whether the window has all of their changes.
func (l *logReader) addLate(end engine.Offset) bool {
	for l.cursor.Offset() < end {
		if end > l.lateLimit {
			return false
		}
		rec, err := l.next()
		if err == nil {
			_, err = l.window.add(&rec, 0)
		}
		if err != nil { // the next Read reports it, unless it is a limit of this one
			return false
		}
	}
	return true
}

// readSlot reads the values of a slot's changes.
func (l *logReader) readSlot(slot uint16) error {
	const clockInterval = 16 // keys
	t := l.txn
	t.Lock([]uint16{slot}, false)
	defer t.Discard()
	l.exact = l.exact && l.addLate(t.Barrier())
	changes := l.window.bySlot[slot]
	delete(l.window.bySlot, slot)
	var lockedAt time.Time
	for i, ch := range changes {
		if i%clockInterval == 1 {
			if lockedAt.IsZero() {
				lockedAt = time.Now()
			} else if time.Since(lockedAt) > maxLockTime {
				t.Discard()
				t.Lock([]uint16{slot}, false)
				l.exact, lockedAt = false, time.Now()
			}
		}
		if err := l.readChange(slot, ch); err != nil {
			return err
		}
	}
	return nil
}

func (l *logReader) readChange(slot uint16, ch *change) error {
	if l.store.DB(ch.db) != ch.physical { // a resync of the database follows
		return nil
	}
	k := engine.Key{Slot: slot, DB: ch.physical, Name: []byte(ch.name)}
	rec, err := l.get(k)
	switch {
	case err != nil:
		return err
	case l.Values && rec.ID != 0 && rec.ID != ch.id: // a later record brings this value to the key
		return nil
	case ch.whole || rec.ID == 0:
		return l.add(ch.db, k, rec, nil)
	}
	slices.SortFunc(ch.subs.Keys, bytes.Compare)
	ch.subs.Keys = slices.CompactFunc(ch.subs.Keys, bytes.Equal)
	return l.add(ch.db, k, rec, &ch.subs)
}

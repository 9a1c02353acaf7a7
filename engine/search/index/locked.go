package index

import (
	"errors"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// The limits of ViewLocked, which blocks all other clients.
const (
	maxLockedKeys = 100_000
	maxLockedLog  = 64 << 20
)

// lag collects the keys for which a view may be out of date.
type lag struct {
	d        *definition
	physical uint8
	names    map[string]struct{}
	// slots holds the slots in which any key may differ. backfill holds the slots in which
	// documents may be missing.
	slots, backfill *roaring.Bitmap
	expiry          expiryRange // of the other keys
}

func (l *lag) add(k engine.Key) {
	if k.DB == l.physical && len(l.names) <= maxLockedKeys && l.d.schema.Covers(k.Name) {
		l.names[string(k.Name)] = struct{}{}
	}
}

// ViewLocked is like ViewFields for a transaction that holds the world lock, and so cannot wait
// for the follower. stale lists the keys whose documents may be wrong or missing, including those
// that the transaction has written. The caller must mask them and evaluate them directly. If there
// are too many, the error is ErrBehind.
func (m *Manager) ViewLocked(t *engine.Txn, db int, key string, fields int) (_ *View, stale [][]byte, err error) {
	if !t.HasWorld() {
		return nil, nil, errors.New("search: a query in a transaction requires the world lock")
	}
	d := m.catalog.resolve(name{db, key})
	if d == nil {
		return nil, nil, ErrNoIndex
	}
	l := &lag{d: d, physical: m.store.DB(db), names: map[string]struct{}{}}
	v, hold := m.capture(t, l, fields)
	defer func() {
		if err != nil {
			v.Release()
		}
	}()
	if hold != nil {
		defer hold.Release()
		m.readLag(l, hold.Offset())
	}
	if flushed := t.ChangedKeys(l.add); flushed {
		l.slots = allSlots()
	}
	if err := m.listSlots(t, l, v); err != nil {
		return nil, nil, err
	}
	ok := true
	if l.expiry.due(t.ExpiryNow()) {
		if v.expired, ok, err = m.findExpired(m.ctx, t, d, nil); err != nil {
			return nil, nil, err
		}
	}
	if !ok || len(l.names) > maxLockedKeys {
		return nil, nil, ErrBehind
	}
	for key := range l.names {
		stale = append(stale, []byte(key))
	}
	v.expired = expiredKeys{Exclude(v.expired.keys, stale), Exclude(v.expired.fields, stale)}
	return v, stale, nil
}

// capture returns the current state of the index, and a hold on the part of the log that the index
// has yet to read. The hold is nil if the index cannot be used.
func (m *Manager) capture(t *engine.Txn, l *lag, fields int) (*View, *wal.Hold) {
	m.mu.Lock()
	defer m.mu.Unlock()
	l.slots, l.backfill = allSlots(), roaring.New()
	ix := m.usable(l.d)
	if ix == nil || ix.physical != l.physical {
		return m.newView(l.d, nil), nil
	}
	altering := m.mayUsePrevious(ix, fields) && ix.previous.physical == l.physical && t.DBCounts(l.physical).Keys > m.o.smallDB
	if altering {
		ix = ix.previous
	}
	hold, err := m.store.Log().Hold(m.position)
	if err != nil {
		return m.newView(l.d, nil), nil
	}
	l.slots, l.backfill, l.expiry = ix.stale.Clone(), ix.unverified.Clone(), ix.expiry
	for _, key := range ix.queue.first(maxLockedKeys + 1) {
		l.names[key] = struct{}{}
	}
	v := m.newView(l.d, ix.parts)
	v.Omitted, v.Indexing = ix.omitted.list(), altering
	return v, hold
}

// readLag adds the changes that the follower has not read yet.
func (m *Manager) readLag(l *lag, from engine.Offset) {
	to := m.store.Published()
	if to-min(from, to) > maxLockedLog {
		l.slots = allSlots()
		return
	}
	err := eachChange(m.store, from, to, func(c logrecord.Change) error {
		switch c.Kind {
		case logrecord.KeyChanged:
			l.add(engine.Key{Slot: c.Slot, DB: c.DB, Name: c.Name})
		case logrecord.SlotDropped, logrecord.SlotImported:
			l.slots.Add(uint32(c.Slot))
		}
		return nil
	})
	if err != nil {
		l.slots = allSlots()
	}
}

// listSlots replaces the documents of the lagging slots with the names of their keys.
func (m *Manager) listSlots(t *engine.Txn, l *lag, v *View) error {
	if !roaring.AndNot(l.backfill, l.slots).IsEmpty() && t.DBCounts(l.physical).Keys > m.o.smallDB {
		return ErrBehind
	}
	l.slots.Or(l.backfill)
	v.Omitted = slices.DeleteFunc(v.Omitted, func(o Omission) bool { return l.slots.Contains(uint32(o.Slot)) })
	hidden, scanned := m.store.Importing(), int64(0)
	for _, slot := range l.slots.ToArray() {
		hidden = append(hidden, uint16(slot))
	}
	for cursor := uint64(0); cursor < keys.CursorEnd; {
		at, _ := keys.ParseCursor(cursor)
		it := l.slots.Iterator()
		if it.AdvanceIfNeeded(uint32(at)); !it.HasNext() {
			break
		}
		next, err := m.store.Scan(t, l.physical, max(cursor, keys.Cursor(uint16(it.Next()), 0)), 16, -1, func(key []byte, _ engine.Record) {
			if l.slots.Contains(uint32(keys.Slot(key))) {
				scanned++
				l.add(engine.Key{DB: l.physical, Name: key})
			}
		})
		switch cursor = next; {
		case err != nil:
			return err
		case scanned > maxLockedKeys:
			return ErrBehind
		case next == 0:
			cursor = keys.CursorEnd
		}
	}
	return v.hide(hidden)
}

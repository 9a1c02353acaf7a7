package engine

import (
	"cmp"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/names"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// This file keeps the index of key names equal to the store. scan_prefix.go reads it.

// openNames opens the index. The log must not have grown since the store was opened.
func (s *Store) openNames() {
	position := ""
	if s.recovery.Clean {
		position = s.namesPosition()
	}
	s.names = names.Open(names.Options{
		FS: s.db.LimitedFS(), Dir: s.dir.Join(datadir.NamesDir), Logger: s.o.Logger, Source: nameSource{s},
		Cache: s.db.Cache(), MemTableBytes: max(s.o.MemTableBytes/4, 256<<10), NewPacer: s.db.NewPacer,
	}, position)
}

// namesPosition identifies the store's contents. The number of keys reveals a repair, which changes
// them without a log record.
func (s *Store) namesPosition() string {
	end := s.log.End()
	return fmt.Sprintf("%s %d %d", s.TermBefore(end), end, s.counters.TotalKeys())
}

// recordNames records the keys that a commit creates and deletes. An overwrite costs nothing.
func (t *Txn) recordNames(ops []writeset.Op) {
	var c names.Changes
	begun := false
	for i := range ops {
		// A superseded op counts too, because each delta is relative to the op before it.
		o := &ops[i]
		if !o.Meta || o.Delta.Keys == 0 {
			continue
		}
		if !begun {
			if c, begun = t.s.names.Begin(); !begun {
				return
			}
		}
		if p, _ := keys.Parse(o.Key); o.Delta.Keys > 0 {
			c.Add(p.Slot, p.DB, p.Name)
		} else {
			c.Remove(p.Slot, p.DB, p.Name)
		}
	}
	if begun {
		c.End()
	}
}

// recordNames records every key that a batch writes or deletes, because the log does not show which
// are new. The slots whose import the parts have ended must still be marked as importing.
func (a *applier) recordNames(batch []logrecord.Record, parts []applyPart) error {
	c, ok := a.s.names.Begin()
	if !ok {
		return nil
	}
	defer c.End()
	record := func(kind pebble.InternalKeyKind, key, _ []byte) error {
		switch p, ok := keys.Parse(key); {
		case !ok || p.Kind != keys.KindMeta || a.s.IsImporting(p.Slot):
		case kind == pebble.InternalKeyKindSet:
			c.Add(p.Slot, p.DB, p.Name)
		case kind == pebble.InternalKeyKindDelete:
			c.Remove(p.Slot, p.DB, p.Name)
		}
		return nil
	}
	for i := range batch {
		if err := batch[i].Each(record); err != nil {
			return err
		}
	}
	for i := range parts {
		for _, slot := range parts[i].imported {
			c.Fill(slot)
		}
	}
	return nil
}

// emptyNames records that slots are being emptied, or all slots if the list is nil. Their counters
// must not have been reset yet.
func (s *Store) emptyNames(slots []uint16) {
	c, ok := s.names.Begin()
	if !ok {
		return
	}
	defer c.End()
	empty := func(slot uint16) { c.Empty(slot, max(s.counters.KeysLocked(slot), 0)) }
	for _, slot := range slots {
		empty(slot)
	}
	for slot := uint16(0); slots == nil && slot < keys.Slots; slot++ {
		empty(slot)
	}
}

// nameSource implements names.Source.
type nameSource struct{ s *Store }

func (n nameSource) Keys() int64 { return n.s.counters.TotalKeys() }

func (n nameSource) Purging() bool { return n.s.purger.running.Load() > 0 }

// HasRoom ensures that the index never causes an eviction or a rejected write.
func (n nameSource) HasRoom(bytes int64) bool {
	s := n.s
	if free, reserve := s.DiskSpace(); nearlyFull(free, reserve, uint64(bytes)) {
		return false
	}
	limit := s.limiter.bytes()
	return limit == 0 || s.limiter.used(s.liveCounts())+bytes <= limit
}

// namesPerRead limits the names that are read under one slot lock.
const namesPerRead = 256

// ReadNames reads one database at a time. A position is a database times keys.CursorEnd, plus a
// cursor.
func (n nameSource) ReadNames(slot uint16, position uint64, add func(db uint8, name []byte)) (next uint64, err error) {
	s := n.s
	s.world.RLock()
	defer s.world.RUnlock()
	s.slots[slot].mu.RLock()
	defer s.slots[slot].mu.RUnlock()
	used, lost := s.counters.DatabasesIn([]uint16{slot})
	if lost {
		return 0, errLost(slot)
	}
	left := namesPerRead
	for db := position / keys.CursorEnd; db < uint64(len(used)); db, position = db+1, 0 {
		if !used[db] {
			continue
		}
		w := &metaIter{s: s, db: uint8(db), wanted: left, need: NeedExistence, allLive: true}
		cursor := w.readNames(max(position%keys.CursorEnd, keys.Cursor(slot, 0)), add)
		if w.close(); cursor != 0 || w.err != nil {
			return db*keys.CursorEnd + cursor, w.err
		}
		left = w.wanted
	}
	return 0, nil
}

// readNames passes about w.wanted names of a slot to add, whether or not their keys have expired.
// It returns the cursor of the next one, or 0 at the end of the slot.
func (w *metaIter) readNames(from uint64, add func(db uint8, name []byte)) (next uint64) {
	slot, hash := keys.ParseCursor(from)
	if w.s.exceedsBlockCache() {
		w.resumeTables(from)
		defer func() { w.suspendTables(cmp.Or(next, keys.Cursor(slot+1, 0)%keys.CursorEnd)) }()
	}
	for ok, bucket := w.seek(slot, hash), from; ok; ok = w.next() {
		if at := keys.Cursor(slot, w.p.Hash); at != bucket {
			if bucket = at; w.wanted <= 0 {
				return at
			}
		}
		add(w.db, w.p.Name)
		w.wanted--
	}
	return 0
}

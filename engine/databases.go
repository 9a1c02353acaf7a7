package engine

import (
	"github.com/cairndb/cairn/engine/internal/dbtable"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// MaxDatabases is the maximum number of logical databases.
const MaxDatabases = dbtable.MaxLogical

// DB maps a logical database number to the physical number that is stored in keys. The result is
// stable only while a transaction holds a lock, because SWAPDB and FLUSHDB change the mapping under
// the world lock.
func (s *Store) DB(logical int) uint8 { return s.dbs.Load().Physical[logical] }

// Databases returns the number of logical databases.
func (s *Store) Databases() int { return s.o.Databases }

// UsedDatabases returns one more than the highest logical database that has keys in any of the
// slots, or 0 if none has. A slot that has lost its counters is assumed to have keys in database 0.
func (s *Store) UsedDatabases(slots []uint16) (n int) {
	logical := s.dbs.Load().Inverse()
	used, lost := s.counters.DatabasesIn(slots)
	if lost {
		n = 1
	}
	for physical, hasKeys := range used {
		if db, live := logical.Of(uint8(physical)); live && hasKeys {
			n = max(n, int(db)+1)
		}
	}
	return n
}

// setTable replaces the database table with next, as a write of the transaction.
func (t *Txn) setTable(next *dbtable.Table) {
	next.Changed = true
	s, prev := t.s, t.s.dbs.Load()
	t.set.Add(writeset.OpSet, 0, writeset.Hash(keys.DatabasesKey), keys.DatabasesKey, next.Encode()).Undo = func() { s.dbs.Store(prev) }
	s.dbs.Store(next.Index())
}

// noteMapping records that a log record ending at or before end may have changed the database
// mapping. The world lock must be held.
func (s *Store) noteMapping(end Offset) {
	for db, physical := range &s.dbs.Load().Physical {
		if physical != s.mapping[db] {
			s.mapping[db], s.remappedAt[db], s.mappedAt = physical, end, end
		}
	}
}

// RemappedAt returns an offset from which a logical database has had its physical number. The
// transaction must hold a lock. For the server.
func (t *Txn) RemappedAt(logical int) Offset { return t.s.remappedAt[logical] }

// FlushAll removes all keys, except in slots that are being imported. Like FlushDB and SwapDB, it
// requires LockWorld. It is logged as a record of a special kind.
func (t *Txn) FlushAll() error {
	if !t.locks.world {
		return errNotLocked
	}
	if err := t.notifyFlushing(-1); err != nil {
		return err
	}
	t.flushAll()
	for db := range t.s.o.Databases {
		t.s.hooks.modified(t.s.DB(db), nil)
	}
	t.flushed()
	return nil
}

func (t *Txn) flushAll() {
	_ = t.SaveDirty() // Commit returns the error
	t.pending = pendingValue{}
	libraries, catalog := t.setsLibraries(), t.catalogWrites()
	t.set.AddUnindexed(writeset.Op{Kind: writeset.OpFlushAll})
	if libraries { // libraries survive FLUSHALL
		t.setLibraries(*t.s.libraries.Load())
	}
	// Changes to the catalog survive too. They need no Undo, because rolling back the original ops,
	// which FLUSHALL has cancelled, already restores the catalog.
	for _, o := range catalog {
		t.set.Add(o.Kind, 0, o.Hash, o.Key, o.Val).Undo = func() {}
	}
	t.recount()
	t.memo.ok = false
	table := *t.s.dbs.Load()
	if table.Changed {
		table.Dirty = [dbtable.MaxPhysical]bool{}
		t.setTable(&table)
	}
}

// FlushDB removes the keys of one logical database. If no other database has keys, it is executed
// as FlushAll, because a slot migration can continue after a FlushAll but not after databases are
// renumbered.
func (t *Txn) FlushDB(logical int) error {
	if !t.locks.world {
		return errNotLocked
	}
	if err := t.notifyFlushing(logical); err != nil {
		return err
	}
	table := *t.s.dbs.Load()
	old := table.Physical[logical]
	if c := t.DBCounts(old); c.Keys == 0 && t.s.counters.LossesLocked() == 0 {
		t.flushed() // as Redis does
		return nil
	}
	if t.onlyDB(old) {
		t.flushAll()
		t.s.hooks.modified(old, nil)
		t.flushed()
		return nil
	}
	if t.s.imports.any() {
		return ErrImporting
	}
	fresh, ok := table.CleanNumber()
	if !ok {
		return ErrBusy
	}
	table.Physical[logical] = fresh
	table.Dirty[old] = true
	t.setTable(&table)
	t.memo.ok = false
	t.s.hooks.modified(fresh, nil)
	t.flushed()
	return nil
}

// onlyDB reports whether it is certain that no other live database has keys.
func (t *Txn) onlyDB(db uint8) bool {
	if t.s.counters.LossesLocked() > 0 && t.s.o.Databases > 1 {
		return false
	}
	table := t.s.dbs.Load()
	for other, live := range table.IsLive {
		if live && uint8(other) != db && t.DBCounts(uint8(other)).Keys != 0 {
			return false
		}
	}
	return true
}

// SwapDB swaps two logical databases. It fails with ErrImporting during an import, because imported
// keys contain database numbers. FlushDB fails in the same way if other databases have keys.
func (t *Txn) SwapDB(a, b int) error {
	if !t.locks.world {
		return errNotLocked
	}
	if t.s.imports.any() {
		return ErrImporting
	}
	if a == b {
		return nil // this does not trigger WATCH either
	}
	table := *t.s.dbs.Load()
	table.Physical[a], table.Physical[b] = table.Physical[b], table.Physical[a]
	t.setTable(&table)
	t.s.hooks.modified(table.Physical[a], nil)
	t.s.hooks.modified(table.Physical[b], nil)
	t.flushed()
	return nil
}

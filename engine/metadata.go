package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/logrecord"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
)

// The function libraries are stored as one opaque value, whose format the caller defines. They
// belong to the store rather than to a slot: they are included in full syncs, the log and backups,
// and are not affected by slot migration or FlushAll.

// Libraries returns the value stored by SetLibraries, or nil. Every change yields a different
// pointer. For the server.
func (s *Store) Libraries() *[]byte { return s.libraries.Load() }

// SetLibraries stores the function libraries. It requires LockWorld. For the server.
func (t *Txn) SetLibraries(text []byte) error {
	if !t.locks.world {
		return errNotLocked
	}
	t.setLibraries(slices.Clone(text))
	return nil
}

func (t *Txn) setLibraries(text []byte) {
	s, prev := t.s, t.s.libraries.Load()
	t.set.Add(writeset.OpSet, 0, writeset.Hash(keys.LibrariesKey), keys.LibrariesKey, text).Undo = func() { s.libraries.Store(prev) }
	s.libraries.Store(&text)
}

// setsLibraries reports whether the transaction has changed the libraries.
func (t *Txn) setsLibraries() bool {
	return slices.ContainsFunc(t.set.Ops(), func(o writeset.Op) bool { return bytes.Equal(o.Key, keys.LibrariesKey) })
}

// The catalog holds the definitions of search indexes: one opaque value for each logical database
// and name. Like the function libraries, it belongs to the store rather than to a slot, and changes
// under the world lock.

const (
	// catalogFormat is the data format that introduced the catalog.
	catalogFormat = 2
	// catalogUpdateFormat introduced the keys with a database number from MaxDatabases, which hold
	// updates of other entries.
	catalogUpdateFormat = 3
)

// formatOfCatalog returns the data format that the catalog keys with a database number need.
func formatOfCatalog(db uint8) int {
	if db >= MaxDatabases {
		return catalogUpdateFormat
	}
	return catalogFormat
}

// Catalog calls fn for each committed catalog entry. fn may retain value. For the server.
func (s *Store) Catalog(fn func(db uint8, name string, value []byte) error) error {
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if err := s.closing(); err != nil {
		return err
	}
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: keys.CatalogPrefix, UpperBound: keys.CatalogEnd})
	if err != nil {
		return storeerr.Wrap(err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		db, name, parsed := keys.ParseCatalog(it.Key())
		value, readErr := it.ValueAndErr()
		if err = storeerr.Wrap(readErr); err == nil && parsed {
			err = fn(db, string(name), bytes.Clone(value))
		}
	}
	return errors.Join(err, storeerr.Wrap(it.Close()))
}

// SetCatalog stores a catalog entry, or deletes it if value is empty. It requires LockWorld, and
// can fail with ErrFormatVetoed. For the server.
func (t *Txn) SetCatalog(db uint8, name string, value []byte) error {
	s := t.s
	if !t.locks.world {
		return errNotLocked
	}
	if s.following.Load() {
		return ErrReplica
	}
	if err := s.permitFormat(formatOfCatalog(db)); err != nil {
		return err
	}
	key := keys.AppendCatalog(nil, db, name)
	previous, err := t.catalogValue(key)
	if err != nil {
		return err
	}
	kind := writeset.OpSet
	if value = bytes.Clone(value); len(value) == 0 {
		kind, value = writeset.OpDelete, nil
	}
	t.mayRaise = true
	t.set.Add(kind, 0, writeset.Hash(key), key, value).Undo = func() { s.catalogChanged(key, previous) }
	s.catalogChanged(key, value)
	return nil
}

// catalogValue returns the value that the transaction sees, or nil.
func (t *Txn) catalogValue(key []byte) ([]byte, error) {
	if value, _, written := t.set.Get(writeset.Hash(key), key); written {
		return value, nil
	}
	return t.s.db.GetCopy(key)
}

func (s *Store) catalogChanged(key, value []byte) {
	if x := s.hooks.indexer; x != nil {
		db, name, _ := keys.ParseCatalog(key)
		x.CatalogChanged(db, string(name), value)
	}
}

// catalogWrites returns the transaction's pending changes of the catalog.
func (t *Txn) catalogWrites() []writeset.Op {
	var writes []writeset.Op
	for _, o := range t.set.Effective() {
		if !o.Superseded && logrecord.IsCatalogKey(o.Key) {
			writes = append(writes, o)
		}
	}
	return writes
}

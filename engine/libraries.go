package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
)

// Libraries are what the functions of clients are made from, as one text whose form the caller
// knows: data of the whole store, not of a slot. They go where the store goes, into full syncs, the
// log and backups, and stay when slots move and FlushAll removes all keys.

// before is what an op that concerns no slot has changed.
type before struct {
	table     *dbTable
	libraries *[]byte
}

// undo brings it back.
func (b *before) undo(s *Store) {
	if b.table != nil {
		s.dbs.Store(b.table)
		return
	}
	s.libraries.Store(b.libraries)
}

// Libraries returns what SetLibraries has stored; nil for nothing. The pointer is another one after
// each change.
func (s *Store) Libraries() *[]byte { return s.libraries.Load() }

// SetLibraries needs LockWorld.
func (t *Txn) SetLibraries(text []byte) error {
	if !t.locks.world {
		return errNotLocked
	}
	t.setLibraries(slices.Clone(text))
	return nil
}

func (t *Txn) setLibraries(text []byte) {
	t.set.add(opSet, 0, hashKey(keys.LibrariesKey), keys.LibrariesKey, text).undo = &before{libraries: t.s.libraries.Load()}
	t.s.libraries.Store(&text)
}

// setsLibraries reports whether the transaction has changed them.
func (t *Txn) setsLibraries() bool {
	return slices.ContainsFunc(t.set.ops, func(o op) bool { return bytes.Equal(o.key, keys.LibrariesKey) })
}

func (s *Store) loadLibraries() error {
	text, closer, err := s.db.Get(keys.LibrariesKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return storeError(err)
	}
	defer closer.Close()
	text = slices.Clone(text)
	s.libraries.Store(&text)
	return nil
}

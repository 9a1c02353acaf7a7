package engine

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// This file is a convenience API for programs that embed the store. A server uses NewTxn and
// manages locks and commits itself, so that many requests can share a commit.

// Key returns the Key for a name in database 0.
func (s *Store) Key(name string) Key {
	return Key{Slot: keys.Slot([]byte(name)), DB: s.DB(0), Name: []byte(name)}
}

// Update runs fn in a transaction that may read and write the given keys. It returns when the
// writes are durable according to Options.SyncPolicy. If fn returns an error or panics, all writes
// are rolled back. Other keys may be read as in View.
func (s *Store) Update(fn func(t *Txn) error, of ...Key) error {
	ctx := context.Background()
	if err := s.AdmitWrite(ctx); err != nil {
		return err
	}
	var barrier Offset
	err := s.runEmbedded(of, true, func(t *Txn) error {
		if err := fn(t); err != nil {
			return err
		}
		err := t.Commit()
		barrier = t.Barrier()
		return err
	})
	if err != nil {
		return err
	}
	return s.awaitStable(ctx, barrier)
}

// View runs fn in a transaction that may read the given keys. Any other key is locked when fn first
// reads it. That can deadlock, so such a read fails if the lock is unavailable for a second.
func (s *Store) View(fn func(t *Txn) error, of ...Key) error { return s.runEmbedded(of, false, fn) }

// runEmbedded calls fn with the keys locked, and discards whatever fn has not committed.
func (s *Store) runEmbedded(of []Key, write bool, fn func(t *Txn) error) error {
	t := s.lockKeys(of, write)
	t.locksOnRead = true
	err := func() error {
		defer t.Discard()
		return fn(t)
	}()
	// A transaction is not reused after a panic, which may have interrupted any of its methods.
	t.locksOnRead = false
	s.embedded.Put(t)
	return err
}

// undeclaredLockTimeout limits the wait for a lock that is taken out of order.
const undeclaredLockTimeout = time.Second

var errUndeclared = errors.New("engine: the key is locked by another transaction: pass it to Store.Update or Store.View")

// lockForRead makes a transaction of Update or View hold the lock of a slot that it is about to
// read. Without the lock, the read could put a stale record into the cache.
func (t *Txn) lockForRead(slot uint16) error {
	if !t.locksOnRead {
		return nil
	}
	return t.lockUndeclared(slot)
}

// lockUndeclared is separate so that lockForRead is inlined.
func (t *Txn) lockUndeclared(slot uint16) error {
	if t.detached || t.Locked(slot) {
		return nil
	}
	for start := time.Now(); !t.TryLock(slot, false); {
		if time.Since(start) >= undeclaredLockTimeout {
			return errUndeclared
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// borrowTxn returns an idle transaction, which the caller must return to s.embedded.
func (s *Store) borrowTxn() *Txn {
	if t, ok := s.embedded.Get().(*Txn); ok {
		return t
	}
	return s.NewTxn()
}

func (s *Store) lockKeys(of []Key, write bool) *Txn {
	t := s.borrowTxn()
	t.ResetBarrier()
	slots := make([]uint16, len(of))
	for i := range of {
		slots[i] = of[i].Slot
	}
	t.Lock(slots, write)
	return t
}

func (s *Store) awaitStable(ctx context.Context, off Offset) error {
	if stable, err := s.FlushLog(); err != nil || off <= stable {
		return err
	}
	return s.WaitStable(ctx, off)
}

// Names iterates over the key names of database 0, in unspecified order. Keys that are added or
// removed concurrently may or may not be included. An error ends the sequence.
func (s *Store) Names() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		for cursor := uint64(0); ; {
			var found []string
			next, err := s.Scan(nil, s.DB(0), cursor, namesPerScan, -1, func(name []byte, _ Record) {
				found = append(found, string(name))
			})
			more := !slices.ContainsFunc(found, func(name string) bool { return !yield(name, nil) })
			switch {
			case !more:
				return
			case err != nil:
				yield("", err)
				return
			case next == 0:
				return
			}
			cursor = next
		}
	}
}

// namesPerScan is how many names Names collects before it yields them, with no lock held.
const namesPerScan = 1000

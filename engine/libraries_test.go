package engine

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
)

// TestLibraries checks that libraries survive FLUSHALL, are restored by a rollback, and are
// replicated.
func TestLibraries(t *testing.T) {
	t.Parallel()
	primary, replica, _ := openPair(t)
	text := func(s *Store) string {
		if s.Libraries() == nil {
			return ""
		}
		return string(*s.Libraries())
	}
	withGlobalLock(t, primary, func(tx *Txn) error {
		if err := tx.SetLibraries([]byte("first")); err != nil {
			return err
		}
		return tx.FlushAll()
	})
	withGlobalLock(t, primary, func(tx *Txn) error {
		mark := tx.Mark()
		if err := tx.SetLibraries([]byte("second")); err != nil {
			return err
		}
		tx.Rollback(mark)
		return nil
	})
	catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, replica)
	for _, s := range []*Store{primary, replica} {
		if got := text(s); got != "first" {
			t.Errorf("%q", got)
		}
		checkStore(t, s)
	}
	tx := primary.NewTxn()
	defer tx.Discard()
	if err := tx.SetLibraries(nil); err == nil {
		t.Error("SetLibraries succeeded without the lock")
	}
}

// TestUnreadableLibraries checks that libraries in a corrupt blob file do not read as empty.
func TestUnreadableLibraries(t *testing.T) {
	t.Parallel()
	bt := newBlobTest(t)
	bt.values["libraries"] = blobValue("libraries", "old")
	s := openTest(t, "d", bt.o)
	withGlobalLock(t, s, func(tx *Txn) error { return tx.SetLibraries([]byte(bt.values["libraries"])) })
	if err := errors.Join(s.Flush(t.Context()), s.Close()); err != nil {
		t.Fatal(err)
	}
	bt.corrupt("libraries", func(b []byte, at int) []byte {
		b[at] ^= 1
		return b
	})
	s, err := Open("d", bt.o)
	if err == nil {
		defer s.Close()
	}
	if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "function libraries") {
		t.Errorf("got %v, want ErrCorrupt for the function libraries", err)
	}
}

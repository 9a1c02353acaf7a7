package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
)

func TestPrefixCursorsAt(t *testing.T) {
	t.Parallel()
	s, _, _ := openPair(t)
	s.SetActiveExpire(false)
	putNumbered(t, s, "other", 1000)
	putNumbered(t, s, "tenant", 10)
	at := s.End()
	withGlobalLock(t, s, func(tx *Txn) error {
		mustPut(t, tx, "tenant1", "expired since", 1)
		return errors.Join(second(tx.Delete(key("tenant2"))), second(tx.Delete(key("other2"))))
	})
	var want []uint64
	for i := range 10 {
		k := key(fmt.Sprint("tenant", i))
		want = append(want, keys.Cursor(k.Slot, keys.Hash(k.Name)))
	}
	slices.Sort(want)
	if got, ok := s.PrefixCursorsAt(0, "tenant", at); !ok || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, ok, want)
	}
	if _, ok := s.PrefixCursorsAt(0, "other", at); ok {
		t.Error("a prefix with most of the keys was located")
	}
	for name, flush := range map[string]func(*Txn) error{
		"FLUSHALL": (*Txn).FlushAll,
		"FLUSHDB":  func(tx *Txn) error { return tx.FlushDB(0) },
	} {
		at = s.End()
		withGlobalLock(t, s, flush)
		putNumbered(t, s, "other", 1000)
		if _, ok := s.PrefixCursorsAt(0, "tenant", at); ok {
			t.Errorf("keys were located across a %s", name)
		}
	}
}

package engine

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
)

// A key is in the log before it is in the index or the cache.
func TestPrefixCursorsAtIncludeUnpublishedKeys(t *testing.T) {
	t.Parallel()
	s, _, _ := openPair(t)
	putNumbered(t, s, "other", 1000)
	tx, k := s.NewTxn(), key("tenant")
	tx.Lock([]uint16{k.Slot}, true)
	defer tx.Discard()
	mustPut(t, tx, "tenant", "v", 0)
	slots := []uint16{k.Slot}
	noError(t, tx.encode(slots))
	end, err := tx.sequence(wal.KindBatch, slots)
	noError(t, err)
	got, ok := s.PrefixCursorsAt(0, "tenant", end)
	s.publishMu.RLock()
	tx.publish(end, slots)
	s.queue.finish(tx)
	s.publishMu.RUnlock()
	if !ok || !slices.Equal(got, []uint64{keys.Cursor(k.Slot, keys.Hash(k.Name))}) {
		t.Errorf("got %v, %v", got, ok)
	}
}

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

	tx, end := s.NewTxn(), s.End()
	tx.LockWorld()
	noError(t, tx.SwapDB(0, 1))
	located := make(chan []uint64)
	go func() {
		got, _ := s.PrefixCursorsAt(0, "tenant", at)
		located <- got
	}()
	tx.Discard()
	if got := <-located; !slices.Equal(got, want) || s.End() != end {
		t.Errorf("during a SWAPDB that is rolled back: got %v, want %v", got, want)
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

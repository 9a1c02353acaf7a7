package engine

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestExpirySkipsCorruptRecord puts an undecodable record between two expiring keys in the same
// slot.
func TestExpirySkipsCorruptRecord(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	s := openTest(t, "d", o)
	s.SetActiveExpire(false)
	at := clock.ms.Load() + 20
	names := []string{"{s}a", "{s}b", "{s}c"}
	for i, name := range names {
		h := stringHeader
		h.ExpireAt = at + int64(i)
		txn := s.NewTxn()
		txn.Lock([]uint16{key(name).Slot}, true)
		if err := txn.Put(key(name), h, []byte("v")); err != nil {
			t.Fatal(err)
		}
		if err := txn.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	bad := key(names[1])
	meta := keys.AppendMeta(nil, bad.Slot, 0, bad.Name)
	txn := s.NewTxn()
	txn.Lock([]uint16{bad.Slot}, true)
	txn.write(writeset.OpSet, bad.Slot, meta, []byte{9}).Meta = true
	if err := txn.Commit(); err != nil {
		t.Fatal(err)
	}
	clock.advance(time.Second)
	s.SetActiveExpire(true)
	poll.Until(t, "the other two keys expire", func() bool { return s.DBCounts(0).Keys == 1 })
	if n := s.Stats().ExpiredKeys; n != 2 {
		t.Errorf("got %d expired keys, want 2", n)
	}
	s.ResetStats()
	if n := s.Stats().ExpiredKeys; n != 0 {
		t.Errorf("got %d expired keys after a reset, want 0", n)
	}
	if n := s.Stats().CorruptRecords; n != 1 {
		t.Errorf("got %d corrupt records, want 1", n)
	}
	if earliest := s.expiries.earliest[bad.Slot].Load(); earliest < clock.now().Add(errorBackoff/2).UnixMilli() {
		t.Error("the slot is retried without a backoff")
	}
}

// lockedBatch is batch for a caller that found expiry enabled before it took the lock.
func (e *expirer) lockedBatch(slot uint16, from []byte, started bool) (next []byte, err error) {
	e.t.Lock([]uint16{slot}, true)
	if err := e.find(slot, from, started); err != nil {
		return nil, err
	}
	return e.commitBatch(slot, started)
}

// TestBulkExpiryIsLinear checks that keys of one slot with the same expiry time are deleted in a
// linear number of steps, however many batches that takes, including keys inserted before the
// current batch's position.
func TestBulkExpiryIsLinear(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 100 * expireBatch
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	s := openTest(t, "d", o)
	s.SetActiveExpire(false)
	tx, slot, at := s.NewTxn(), key("{s}").Slot, clock.ms.Load()+1000
	put := func(from, to int) {
		tx.Lock([]uint16{slot}, true)
		for i := from; i < to; i++ {
			mustPut(t, tx, fmt.Sprintf("{s}%06d", i), "v", at)
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	e := s.newExpirer()
	put(10, 20)
	put(1000, n)
	clock.advance(time.Minute)
	next, err := e.lockedBatch(slot, keys.AppendKind(nil, slot, keys.KindExpiry), true)
	if err != nil || next == nil {
		t.Fatalf("got resume key %x, %v; want more work", next, err)
	}
	if _, err := e.lockedBatch(slot, next, false); err != nil {
		t.Fatal(err)
	}
	clock.advance(-time.Minute)
	put(0, 10)
	clock.advance(time.Minute)
	s.SetActiveExpire(true)
	poll.Until(t, "all keys expire", func() bool { return s.DBCounts(0).Keys == 0 })
	s.SetActiveExpire(false)

	clock.advance(-time.Minute)
	put(0, n)
	clock.advance(time.Minute)
	s.expiries.off.Store(false)
	e.steps = 0
	poll.Until(t, "all keys expire again", func() bool { // a write stall interrupts expiry
		if err := e.expire(slot); err != nil {
			t.Fatal(err)
		}
		return s.DBCounts(0).Keys == 0
	})
	if e.steps > 20*n {
		t.Errorf("expiring %d keys took %d steps", n, e.steps)
	}
}

// TestExpiryMovedEarlier writes a key that expires before the slot's known earliest time,
// while the expirer is waiting for the slot's lock.
func TestExpiryMovedEarlier(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	s := openTest(t, "d", o)
	s.SetActiveExpire(false)
	tx, slot, at := s.NewTxn(), key("{s}").Slot, clock.ms.Load()+2000
	put := func(name string, at int64) {
		tx.Lock([]uint16{slot}, true)
		mustPut(t, tx, name, "v", at)
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	put("{s}known", at)
	e := s.newExpirer()
	from := keys.AppendExpirySeek(nil, slot, s.expiries.earliest[slot].Load())
	put("{s}earlier", at-1000)
	clock.advance(time.Minute)
	if _, err := e.lockedBatch(slot, from, true); err != nil {
		t.Fatal(err)
	}
	if left := s.DBCounts(0).Keys; left != 0 {
		t.Errorf("%d expired keys remain", left)
	}
}

// TestExpiryStops checks that the expirer deletes nothing if expiry is disabled or paused while it
// waits for a slot's lock.
func TestExpiryStops(t *testing.T) {
	t.Parallel()
	for name, stop := range map[string]func(*Store, *fakeClock){
		"off":    func(s *Store, _ *fakeClock) { s.SetActiveExpire(false) },
		"paused": func(s *Store, c *fakeClock) { s.PauseExpire(c.now().Add(time.Hour)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clock := newFakeClock()
			o := testOptions(vfs.NewMem())
			o.Now = clock.now
			s := openTest(t, "d", o)
			tx, slot := s.NewTxn(), key("k").Slot
			tx.Lock([]uint16{slot}, true)
			mustPut(t, tx, "k", "v", clock.ms.Load()+1000)
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			stop(s, clock)
			clock.advance(time.Minute)
			if _, err := s.newExpirer().batch(slot, keys.AppendKind(nil, slot, keys.KindExpiry), true); err != nil {
				t.Fatal(err)
			}
			if n := s.DBCounts(0).Keys; n != 1 {
				t.Errorf("got %d keys, want 1", n)
			}
		})
	}
}

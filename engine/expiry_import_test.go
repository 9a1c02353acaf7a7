package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestSuspendAndIgnoreExpiry(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	s := openTest(t, "d", o)
	s.SuspendExpiry(true)
	k := key("session")
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		mustPut(t, tx, "session", "v", clock.ms.Load()-1000)
		return nil
	})
	if first := s.newExpirer().expireAll(); first == 0 || s.DBCounts(0).Keys != 1 {
		t.Fatal("the key was deleted while expiry is suspended")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	o.SuspendExpiry = true
	s = openTest(t, "d", o)
	if s.newExpirer().expireAll(); s.DBCounts(0).Keys != 1 {
		t.Fatal("the key was deleted in a store that was opened with expiry suspended")
	}
	for _, ignore := range []bool{true, false} {
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			tx.IgnoreExpiry(ignore)
			_, found, err := tx.Get(k)
			if found != ignore {
				t.Errorf("IgnoreExpiry(%t): found = %t", ignore, found)
			}
			return err
		})
	}
	s.SuspendExpiry(false)
	poll.Until(t, "the key is deleted", func() bool { return s.DBCounts(0).Keys == 0 })
}

// TestKeysWithExpiringFields checks the count after writes, a rollback, a replica, restarts and
// FLUSHALL. One slot needs several batches to recount.
func TestKeysWithExpiringFields(t *testing.T) {
	t.Parallel()
	primary, replica, o := openPair(t)
	rng, want := rand.New(rand.NewPCG(seeds.Next(t), 1)), map[string]bool{}
	const future = 1 << 46
	for i := range 4 * recountBatch {
		name := fmt.Sprint("{one}", rng.IntN(3*recountBatch))
		if i%8 == 0 {
			name = fmt.Sprint("spread", rng.IntN(100))
		}
		k, h, action := key(name), keys.Header{Type: keys.TypeHash}, rng.IntN(8)
		inTxn(t, primary, k.Slot, func(tx *Txn) error {
			delete(want, name)
			if action == 0 {
				_, err := tx.Delete(k)
				return err
			}
			if h.ExpireAt = future; action > 2 {
				h.FieldExpireAt, want[name] = future+int64(i), true
			}
			if err := tx.Put(k, h, []byte("v")); err != nil {
				return err
			}
			mark := tx.Mark()
			_, err := tx.Delete(k)
			tx.Rollback(mark)
			if got := tx.KeysWithExpiringFields(0); got != int64(len(want)) {
				t.Fatalf("step %d: got count %d, want %d", i, got, len(want))
			}
			return err
		})
	}
	converges := func(name string, s *Store, n int) {
		t.Helper()
		poll.Until(t, name, func() bool { return s.NewTxn().KeysWithExpiringFields(0) == int64(n) })
	}
	catchUp(t, rng, primary, replica)
	converges("the replica's count is correct", replica, len(want))
	for _, stop := range []func(*Store) error{(*Store).CloseUnflushed, (*Store).Close} {
		if err := stop(replica); err != nil {
			t.Fatal(err)
		}
		replica = openTest(t, "/b", o)
		converges("the reopened store's count is correct", replica, len(want))
	}
	flushAllForShrink(t, primary)
	catchUp(t, rng, primary, replica)
	converges("FLUSHALL clears the primary's count", primary, 0)
	converges("FLUSHALL clears the replica's count", replica, 0)
}

package engine

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/sweep"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
)

// TestSweep deletes most of many collections, each smaller than a table. Their disk space must be
// freed automatically, and the others must remain.
func TestSweep(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.FreeSpaceReserve, o.rewriteAge = 1, 1
	s := openTest(t, "d", o)
	const collections, elements = 40, 2 * maxPointDeletes
	rng := rand.NewChaCha8([32]byte{1})
	value := make([]byte, 300)
	name := func(i int) Key { return key(fmt.Sprint("collection", i)) }
	for i := range collections {
		k := name(i)
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			h := keys.Header{Type: keys.TypeHash, Encoding: keys.EncodingSpread, Count: elements}
			var err error
			if h.ID, err = tx.NewID(k.Slot); err != nil {
				return err
			}
			for n := range uint32(elements) {
				_, _ = rng.Read(value) // never fails
				sub := binary.BigEndian.AppendUint32(nil, n)
				if err := tx.PutSub(k.Slot, h.ID, sub, value); err != nil {
					return err
				}
				h.Bytes += keys.SubBytes(sub, value)
			}
			return tx.Put(k, h, nil)
		})
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(s.Flush(t.Context()))
	must(s.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
	full := s.Stats().StoreBytes
	kept := 0
	for i := range collections {
		if i%10 == 0 {
			kept++
			continue
		}
		inTxn(t, s, name(i).Slot, func(tx *Txn) error {
			_, err := tx.Delete(name(i))
			return err
		})
	}
	poll.Until(t, "the elements are reclaimed", func() bool { return s.Stats().ReclaimedIDs == uint64(collections-kept) })
	must(s.Flush(t.Context()))
	poll.Until(t, "the disk space is freed", func() bool { return s.Stats().StoreBytes < full/4 })
	for i := 0; i < collections; i += 10 {
		n := 0
		inTxn(t, s, name(i).Slot, func(tx *Txn) error {
			r, _, err := tx.Get(name(i))
			if err != nil {
				return err
			}
			return tx.ScanSub(name(i).Slot, r.ID, nil, func(_, _ []byte) bool { n++; return true })
		})
		if n != elements {
			t.Errorf("collection %d has %d elements", i, n)
		}
	}
	checkStore(t, s)
}

// TestSweepOfLevelZero deletes collections that are still in L0, none of which justifies a sweep
// alone. Their disk space must be freed without further writes, even if the store is under pressure
// at the sweeper's first check.
func TestSweepOfLevelZero(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the test waits for deadAfter")
	}
	o := testOptions(vfs.NewMem())
	o.RecordCacheBytes, o.MemTableBytes, o.SeparateBytes = 256<<20, 16<<20, 1<<20
	s := openTest(t, "d", o)
	const collections, elements = 6, 2 * maxPointDeletes
	name := func(i int) Key { return key(fmt.Sprint("collection", i)) }
	rng, value := rand.NewChaCha8([32]byte{2}), make([]byte, sweep.MinTotalGain/2/elements)
	for i := range collections {
		k := name(i)
		id := makeSubs(t, s, k, elements)
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			for n := range elements {
				_, _ = rng.Read(value) // never fails
				if err := tx.PutSub(k.Slot, id, numbered(n), value); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	full := s.Stats().StoreBytes
	for i := range collections {
		inTxn(t, s, name(i).Slot, func(tx *Txn) error {
			_, err := tx.Delete(name(i))
			return err
		})
	}
	poll.Until(t, "the elements are reclaimed", func() bool { return s.Stats().ReclaimedIDs == collections })
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, "the sweeper has run", 2*time.Minute, func() bool {
		s.admission.pressure.set(true)
		return s.sweeper.PendingIDs() == 0
	})
	s.admission.pressure.set(false)
	poll.Within(t, "the disk space is freed", 2*time.Minute, func() bool { return s.Stats().StoreBytes < full/2 })
}

// TestDueSweepSuspendsPacing checks that a sweep is not left waiting behind paced compactions.
func TestDueSweepSuspendsPacing(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.Default)
	o.RecordCacheBytes, o.SyncPolicy = 1<<20, wal.No
	s := openTest(t, t.TempDir(), o)
	rng, value := rand.NewChaCha8([32]byte{3}), make([]byte, 400)
	for i := range 10_000 {
		_, _ = rng.Read(value) // never fails
		mustSet(t, s, strconv.Itoa(i), string(value))
	}
	poll.Until(t, "compactions are paced", func() bool {
		return s.Flush(t.Context()) == nil && s.db.CompactionLoad().Share(0, 2) < 2
	})
	// Reads from memory need the CPU too.
	before, txn := s.db.CompactionLoad().Activity, s.NewTxn()
	txn.EndCommand()
	if txn.Discard(); s.db.CompactionLoad().Activity == before {
		t.Error("a command that does not write is not counted as activity")
	}
	// The sweeper withdraws the request at its next check, so it is repeated.
	poll.Until(t, "a due sweep suspends pacing", func() bool {
		s.db.SuspendPacing(true)
		return s.db.CompactionLoad().Share(0, 2) == 2
	})
	poll.Until(t, "pacing resumes", func() bool { return !s.db.CompactionLoad().Reclaiming })
}

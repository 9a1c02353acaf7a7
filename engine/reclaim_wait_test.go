package engine

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/tools/poll"
)

func TestReclaimerPassesLockedSlot(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(largeDiskFS{vfs.NewMem()}))
	s.SetFreeSpaceReserve(1 << 50) // pauses the reclaimer until the slot is locked
	const n = 2 * batchIDs
	for _, prefix := range []string{"{locked}", "{locked}", "{free}", "{free}"} {
		replaceCollections(t, s, prefix, n)
	}
	tx := s.NewTxn()
	tx.Lock([]uint16{key("locked").Slot}, true)
	defer tx.Discard()
	s.SetFreeSpaceReserve(1)
	poll.Until(t, "the free slot is reclaimed", func() bool { return s.Stats().ReclaimedIDs >= n })
	if busy := s.reclaimer.busySlots(); busy != 1 {
		t.Errorf("%d goroutines wait for the slot", busy)
	}
	tx.Discard()
	poll.Until(t, "both slots are reclaimed", func() bool { return s.Stats().ReclaimedIDs == 2*n })
}

func TestReclaimerLocksFewSlotsOnSlowDisk(t *testing.T) {
	t.Parallel()
	var slow atomic.Bool
	o := testOptions(errorfs.Wrap(largeDiskFS{vfs.NewMem()}, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") && slow.Load() {
			time.Sleep(3 * time.Millisecond)
		}
		return nil
	})))
	o.CacheBytes = 1
	s := openTest(t, "d", o)
	s.SetFreeSpaceReserve(1 << 50) // pauses the reclaimer
	b := reclaimBatch{reclaimer: &s.reclaimer}
	for _, prefix := range []string{"{a}", "{b}", "{c}"} {
		replaceCollections(t, s, prefix, 1)
		replaceCollections(t, s, prefix, 1)
		b.ids = append(b.ids, deadID{Slot: key(prefix).Slot, ID: 1, byRange: true})
	}
	noError(t, s.Flush(t.Context()))
	slow.Store(true)
	defer slow.Store(false)
	if noError(t, b.commitFree(s.NewTxn())); len(b.ids) != 2 {
		t.Errorf("one commit has read under the locks of %d slots", 3-len(b.ids))
	}
}

func TestSlowCommandIsNoBacklog(t *testing.T) {
	t.Parallel()
	r := &reclaimer{busy: []uint16{1}, freed: make(chan struct{}, 1)}
	if r.step(nil) {
		t.Error("a slot that stays locked counts as a backlog")
	}
}

func TestFlushedDatabaseWaitsAlone(t *testing.T) {
	t.Parallel()
	for _, locked := range []string{"flushed", "unrelated"} {
		t.Run(locked, func(t *testing.T) {
			s := openTest(t, "d", testOptions(largeDiskFS{vfs.NewMem()}))
			s.SetFreeSpaceReserve(1 << 50) // pauses the reclaimer until the slot is locked
			k, slot := key("flushed"), key(locked).Slot
			k.DB = s.DB(1)
			inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.Put(k, stringHeader, nil) })
			replaceCollections(t, s, "free", 1)
			slow, tx := s.NewTxn(), s.NewTxn()
			tx.LockWorld()
			noError(t, tx.FlushDB(1))
			noError(t, tx.Commit())
			slow.Lock([]uint16{slot}, false)
			defer slow.Discard()
			s.SetFreeSpaceReserve(1)
			poll.Until(t, "the reclaimer waits for the reader", func() bool {
				defer tx.Discard()
				return !tx.TryLock(slot, false)
			})
			poll.Until(t, "another slot is writable", func() bool { return tx.TryLock(key("free0").Slot, true) })
			_, err := tx.Delete(key("free0"))
			noError(t, errors.Join(err, tx.Commit()))
			poll.Until(t, "that slot is reclaimed", func() bool { return s.reclaimer.reclaimed.Load() == 1 })
			slow.Discard()
			poll.Until(t, "the database is removed", func() bool { return !s.dbs.Load().Dirty[k.DB] })
		})
	}
}

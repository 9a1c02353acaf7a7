package engine

import (
	"fmt"
	"runtime"
	"testing"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestDrainedTreeIsFreed checks that a tree that is no longer accounted for is garbage collected,
// even if its collection is still written and a transaction has iterated over it.
func TestDrainedTreeIsFreed(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	s.drainer.mu.Lock()
	defer s.drainer.mu.Unlock()
	id := makeSubs(t, s, k, 100)
	tree := func() weak.Pointer[btree.Tree] {
		l := s.records.Trees().Layers(subtree.ValueID{Slot: k.Slot, ID: id})
		return weak.Make(l.Live())
	}()
	reader := s.NewTxn()
	reader.Lock([]uint16{k.Slot}, false)
	if err := reader.ScanSub(k.Slot, id, nil, func(_, _ []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	reader.Discard()

	disableResidency(s)
	s.publishMu.Lock()
	slots, flushes := s.records.TakeAll(), s.drainer.flushes
	s.publishMu.Unlock()
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(0), numbered(1)) })
	if err := s.drainer.writeSlots(slots, 0, flushes); err != nil {
		t.Fatal(err)
	}
	if runtime.GC(); tree.Value() != nil {
		t.Error("the drained tree is still in memory")
	}
	runtime.KeepAlive(reader)
}

// TestRangeDeletionUnlinksTrees checks that a range deletion creates point tombstones only for the
// sub-keys in the drainer's open batch, and leaves nothing in Pebble, wherever the drainer is.
func TestRangeDeletionUnlinksTrees(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for _, resident := range []bool{true, false} {
		for _, batches := range []int{0, 1, 3, 1000} {
			for _, kept := range []int{0, 100} {
				name := fmt.Sprintf("resident=%v/batches=%d/kept=%d", resident, batches, kept)
				t.Run(name, func(t *testing.T) { testRangeDeletion(t, resident, batches, kept) })
			}
		}
	}
}

// testRangeDeletion deletes a collection, except for some sub-keys at each end, after the drainer
// has encoded the given number of batches. The last batch reaches Pebble after the deletion.
func testRangeDeletion(t *testing.T, resident bool, batches, kept int) {
	const n, batchBytes = 10*subtree.DrainStep + 7, 1
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	s.drainer.mu.Lock()
	id := makeSubs(t, s, k, n)
	if !resident {
		disableResidency(s)
	}
	s.publishMu.Lock()
	slots := s.records.TakeAll()
	s.publishMu.Unlock()

	var d subtree.Drain
	d.Begin(s.records.TakenTrees(k.Slot))
	b, done := s.db.NewBatch(), false
	next := func() {
		err := s.db.ApplyAt(b, keys.ReachedDrainKey, s.log.End())
		d.Applied()
		if b = s.db.NewBatch(); err == nil {
			done, err = d.Encode(b, b.Len()+batchBytes, &timeslice.Timer{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < batches && (b.Empty() || b.Count() == subtree.DrainStep); i++ {
		next()
	}
	open := int(b.Count())
	// Rewrite one sub-key of the first batch, and delete another.
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(200), nil) })
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.DeleteSub(k.Slot, id, numbered(201)) })
	var deleted SubRange
	if kept > 0 {
		deleted = SubRange{From: numbered(kept), To: numbered(n - kept)}
	}
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.DeleteSubRange(k.Slot, id, deleted) })

	single := 0
	for _, o := range s.records.UnsavedWrites(new(arena.Arena), k.Slot) {
		if o.Kind == writeset.OpDelete {
			single++
		}
	}
	if single > open+1 {
		t.Errorf("%d sub-keys were deleted individually, with %d in the drainer's batch", single, open)
	}
	for !done || !b.Empty() {
		next()
	}
	if left := countSubs(t, s, k.Slot, id); left != 2*kept {
		t.Errorf("a reader found an unexpected %d sub-keys", left)
	}
	s.publishMu.Lock()
	s.records.Saved(slots)
	s.publishMu.Unlock()
	s.drainer.mu.Unlock()
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	left, err := listSubs(pebbleIter(t, s), subtree.ValueID{Slot: k.Slot, ID: id})
	if len(left) != 2*kept || err != nil {
		t.Errorf("Pebble retains %d or more sub-keys: %v", len(left), err)
	}
}

package engine

import (
	"fmt"
	"runtime"
	"testing"
	"weak"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// TestDrainedTreeIsFreed: a tree that is no longer counted is no longer in memory, although its
// collection is still written to and a transaction has walked over it.
func TestDrainedTreeIsFreed(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	s.drains.turn.Lock()
	defer s.drains.turn.Unlock()
	id := makeSubs(t, s, k, 100)
	tree := weak.Make(s.records.trees.layers(valueID{k.Slot, id}).live)
	reader := s.NewTxn()
	reader.Lock([]uint16{k.Slot}, false)
	if err := reader.ScanSub(k.Slot, id, nil, func(_, _ []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	reader.Discard()

	noRoom(s)
	s.commitMu.Lock()
	slots, flushes := s.records.takeAll(), s.drains.flushes
	s.commitMu.Unlock()
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(0), numbered(1)) })
	if err := s.drainSlots(slots, 0, flushes); err != nil {
		t.Fatal(err)
	}
	if runtime.GC(); tree.Value() != nil {
		t.Error("the tree that Pebble has got is still in memory")
	}
	runtime.KeepAlive(reader)
}

// TestDeadIDLeavesTreesAtOnce: when all sub-keys of an id are deleted, only those of the drainer's
// open batch are deleted one by one, and none stays in Pebble, wherever the drainer is.
func TestDeadIDLeavesTreesAtOnce(t *testing.T) {
	t.Parallel()
	for _, whole := range []bool{true, false} {
		for _, batches := range []int{0, 1, 3, 1000} {
			t.Run(fmt.Sprintf("whole=%v/batches=%d", whole, batches), func(t *testing.T) { testDeadID(t, whole, batches) })
		}
	}
}

// testDeadID deletes a collection when the drainer has encoded so many batches, the last of which
// Pebble gets behind the deletion.
func testDeadID(t *testing.T, whole bool, batches int) {
	const n, batchBytes = 10*drainSubs + 7, 1
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	s.drains.turn.Lock()
	id := makeSubs(t, s, k, n)
	if !whole {
		noRoom(s)
	}
	s.commitMu.Lock()
	slots := s.records.takeAll()
	s.commitMu.Unlock()

	var d subDrain
	d.begin(s.records.slots[k.Slot].subsTaken)
	b, done := s.db.NewBatch(), false
	next := func() {
		err := s.applyBatch(b, keys.ReachedDrainKey, s.log.End())
		if b = s.db.NewBatch(); err == nil {
			done, err = d.encode(b, b.Len()+batchBytes, &turn{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for i := 0; i < batches && (b.Empty() || b.Count() == drainSubs); i++ {
		next()
	}
	open := int(b.Count())
	// One of the open batch is written again, and one is deleted.
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(0), nil) })
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.DeleteSub(k.Slot, id, numbered(1)) })
	inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.DeleteSubRange(k.Slot, id, SubRange{}) })

	x := s.records.trees.of(valueID{k.Slot, id})
	single := x.gone.Len()
	for range subsOf(x.deleted.all()...) {
		single++
	}
	if single > open+1 {
		t.Errorf("%d sub-keys are deleted one by one, with %d in the drainer's batch", single, open)
	}
	for !done || !b.Empty() {
		next()
	}
	if left := countSubs(t, s, k.Slot, id); left != 0 {
		t.Errorf("a reader finds %d sub-keys", left)
	}
	s.commitMu.Lock()
	s.records.saved(slots)
	s.commitMu.Unlock()
	s.drains.turn.Unlock()
	if err := s.drain(); err != nil {
		t.Fatal(err)
	}
	left, err := s.listSubs(keys.AppendSub(nil, k.Slot, id, nil), keys.AppendSubEnd(nil, k.Slot, id))
	if len(left) > 0 || err != nil {
		t.Errorf("Pebble keeps %d sub-keys or more, %v", len(left), err)
	}
}

package engine

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// makeSubs writes a collection of n sub-keys under a new id, and a record that refers to it.
func makeSubs(t *testing.T, s *Store, k Key, n int) (id uint64) {
	t.Helper()
	inTxn(t, s, k.Slot, func(tx *Txn) (err error) {
		if id, err = tx.NewID(k.Slot); err != nil {
			return err
		}
		h := keys.Header{Type: keys.TypeSet, Encoding: keys.EncodingSpread, ID: id, Count: uint64(n)}
		for i := range n {
			sub := numbered(i)
			h.Bytes += keys.SubBytes(sub, sub)
			if err := tx.PutSub(k.Slot, id, sub, sub); err != nil {
				return err
			}
		}
		return tx.Put(k, h, nil)
	})
	return id
}

func numbered(i int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(i)) }

// countSubs counts the sub-keys of an id under a read lock.
func countSubs(t *testing.T, s *Store, slot uint16, id uint64) (n int) {
	t.Helper()
	tx := s.NewTxn()
	tx.Lock([]uint16{slot}, false)
	defer tx.Discard()
	if err := tx.ScanSub(slot, id, nil, func(_, _ []byte) bool { n++; return true }); err != nil {
		t.Fatal(err)
	}
	return n
}

// disableResidency makes the store evict every tree once it is drained.
func disableResidency(s *Store) { limitTrees(s, 0) }

// limitTrees sets the memory budget of the trees.
func limitTrees(s *Store, bytes int64) {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	s.records.Trees().SetLimit(bytes)
}

// TestDrainManyDeleted checks that a drain finishes if one collection's deletions fill several
// batches.
func TestDrainManyDeleted(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	const n = 40_000
	id := makeSubs(t, s, k, n)
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	inTxn(t, s, k.Slot, func(tx *Txn) error {
		for i := range n - 1 {
			if err := tx.DeleteSub(k.Slot, id, numbered(i)); err != nil {
				return err
			}
		}
		return nil
	})
	done := make(chan error, 1)
	go func() { done <- s.drainer.drain() }()
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(2 * time.Minute):
		s.failure.Set(fmt.Errorf("the test timed out"))
		t.Fatal("the drain did not finish")
	}
	if n := countSubs(t, s, k.Slot, id); n != 1 {
		t.Errorf("got %d sub-keys, want 1", n)
	}
}

// TestEmptiedWhileDrained checks that no write is lost from a collection, such as a stream, that is
// empty at the end of each drain and is written in between.
func TestEmptiedWhileDrained(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	id := makeSubs(t, s, k, 1) // makes the collection resident
	put := func(i int) {
		inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(i), nil) })
	}
	remove := func(i int) {
		inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.DeleteSub(k.Slot, id, numbered(i)) })
	}
	// drain runs a drain, and calls the function concurrently after the drainer has taken the
	// unsaved writes.
	drain := func(concurrently func()) {
		s.drainer.mu.Lock()
		defer s.drainer.mu.Unlock()
		s.publishMu.Lock()
		slots, flushes := s.records.TakeAll(), s.drainer.flushes
		s.publishMu.Unlock()
		concurrently()
		if err := s.drainer.writeSlots(slots, 0, flushes); err != nil {
			t.Error(err)
		}
	}
	remove(0)
	drain(func() { put(2); remove(2) })
	put(3)
	drain(func() { put(4) })
	if n := countSubs(t, s, k.Slot, id); n != 2 {
		t.Errorf("got %d sub-keys, want 2", n)
	}
	remove(4)
	drain(func() {})
	if n := countSubs(t, s, k.Slot, id); n != 1 {
		t.Errorf("got %d sub-keys, want 1", n)
	}
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	if n := s.records.Trees().Bytes(); n < 0 || s.records.Trees().Len() == 0 && n != 0 {
		t.Errorf("%d bytes in %d trees", n, s.records.Trees().Len())
	}
}

// TestPauseOfResidentID pauses an iteration over a resident collection, after one over a collection
// that is not resident.
func TestPauseOfResidentID(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const elements = 100
	k, stored := key("{k}"), key("{k}stored")
	storedID := makeSubs(t, s, stored, elements)
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	limit := s.records.Trees().Limit()
	disableResidency(s)
	if s.records.TrimTrees(); s.records.Trees().Has(subtree.ValueID{Slot: k.Slot, ID: storedID}) {
		t.Fatal("the drained collection was not evicted")
	}
	limitTrees(s, limit)
	id := makeSubs(t, s, k, elements)

	tx := s.NewTxn()
	tx.Lock([]uint16{k.Slot}, false)
	defer tx.Discard()
	if err := tx.ScanSub(k.Slot, storedID, nil, func(_, _ []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	if _, _, err := tx.Get(k); err != nil {
		t.Fatal(err)
	}
	n := 0
	tx.OnStep(func() {
		if n == 10 && !tx.Detach() {
			t.Error("failed to detach the iteration")
		}
		tx.Pause()
	})
	defer tx.Attach()
	err := tx.ScanSub(k.Slot, id, nil, func(sub, _ []byte) bool {
		if string(sub) != string(numbered(n)) {
			t.Fatalf("element %d is %x", n, sub)
		}
		n++
		return true
	})
	if err != nil || n != elements {
		t.Errorf("%d elements, %v", n, err)
	}
}

// TestReadsTakeBoundedMemory repeatedly reads many collections, with no writes.
func TestReadsTakeBoundedMemory(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const collections, elements = 60, 500
	var slots []uint16
	var all []uint64
	for i := range collections {
		k := key(fmt.Sprint("k", i))
		slots, all = append(slots, k.Slot), append(all, makeSubs(t, s, k, elements))
	}
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	for range 8 {
		for i, slot := range slots {
			if n := countSubs(t, s, slot, all[i]); n != elements {
				t.Fatalf("%d elements", n)
			}
		}
	}
	if got, limit := s.records.Trees().Bytes(), s.records.Trees().Limit(); got > limit {
		t.Errorf("trees take %d bytes, want at most %d", got, limit)
	}
}

func TestNoTouchReadsLoadNoCollection(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k, limit := key("k"), s.records.Trees().Limit()
	disableResidency(s)
	id := makeSubs(t, s, k, 500)
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	limitTrees(s, limit)
	for _, noTouch := range []bool{true, false} {
		for range 8 {
			tx := s.NewTxn()
			tx.Lock([]uint16{k.Slot}, false)
			tx.SetNoTouch(noTouch)
			err := tx.ScanSub(k.Slot, id, nil, func(_, _ []byte) bool { return true })
			tx.Discard()
			if err != nil {
				t.Fatal(err)
			}
		}
		if got := s.records.Trees().Resident(subtree.ValueID{Slot: k.Slot, ID: id}); got == noTouch {
			t.Errorf("after reads with noTouch=%v, resident is %v", noTouch, got)
		}
	}
}

func TestNoTouchReadsCacheNoElement(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	k := key("k")
	disableResidency(s)
	id := makeSubs(t, s, k, 10)
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	for _, noTouch := range []bool{true, false} {
		before := s.records.Stats().Records
		tx := s.NewTxn()
		tx.Lock([]uint16{k.Slot}, false)
		tx.SetNoTouch(noTouch)
		_, found, err := tx.GetSub(k.Slot, id, numbered(3))
		tx.Discard()
		if cached := s.records.Stats().Records > before; !found || err != nil || cached == noTouch {
			t.Errorf("with noTouch=%v: found %v, cached %v, error %v", noTouch, found, cached, err)
		}
	}
}

// TestReadsOfDirtyCollectionsTakeBoundedMemory reads collections that cannot be evicted once
// loaded.
func TestReadsOfDirtyCollectionsTakeBoundedMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const collections, elements = 120, 500
	limit, ids := s.records.Trees().Limit(), make([]uint64, collections)
	name := func(i int) Key { return key(fmt.Sprint("k", i)) }
	disableResidency(s)
	for i := range ids {
		ids[i] = makeSubs(t, s, name(i), elements)
	}
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	limitTrees(s, limit)
	for i, id := range ids {
		inTxn(t, s, name(i).Slot, func(tx *Txn) error { return tx.PutSub(name(i).Slot, id, numbered(0), numbered(0)) })
		for range 8 {
			countSubs(t, s, name(i).Slot, id)
		}
	}
	if got, maxBytes := s.records.Trees().Bytes(), limit+limit/2; got > maxBytes {
		t.Errorf("trees take %d bytes, want at most %d", got, maxBytes)
	}
}

// TestWritesTakeBoundedMemory writes to many collections in every drain round, so that none is ever
// evictable. Each stays far below the limit for a single collection.
func TestWritesTakeBoundedMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const collections, rounds, perRound = 64, 12, 20
	o := testOptions(vfs.NewMem())
	o.RecordCacheBytes, o.MemTableBytes = 64<<20, 16<<20 // no drain starts automatically
	s := openTest(t, "d", o)
	limitTrees(s, 1<<20)
	name := func(i int) Key { return key(fmt.Sprint("collection", i)) }
	ids, value := make([]uint64, collections), make([]byte, 200)
	for i := range ids {
		ids[i] = makeSubs(t, s, name(i), 1)
	}
	written := 0
	write := func() {
		for i, id := range ids {
			inTxn(t, s, name(i).Slot, func(tx *Txn) (err error) {
				_, _, err = tx.GetSub(name(i).Slot, id, numbered(written)) // as HSET does
				for n := 0; n < perRound/2 && err == nil; n++ {
					err = tx.PutSub(name(i).Slot, id, numbered(written+n), value)
				}
				return err
			})
		}
		written += perRound / 2
	}
	for round := range rounds {
		write()
		func() {
			s.drainer.mu.Lock()
			defer s.drainer.mu.Unlock()
			s.publishMu.Lock()
			slots := s.records.TakeAll()
			s.publishMu.Unlock()
			write() // during the drain
			if err := s.drainer.writeSlots(slots, 0, 0); err != nil {
				t.Fatal(err)
			}
		}()
		if got, maxBytes := s.records.Trees().Bytes(), 2*s.records.Trees().Limit(); got > maxBytes {
			t.Fatalf("round %d: the trees take %d bytes, want at most %d", round, got, maxBytes)
		}
	}
	for i, id := range ids {
		if n := countSubs(t, s, name(i).Slot, id); n != rounds*perRound {
			t.Errorf("collection %d has %d elements, want %d", i, n, rounds*perRound)
		}
	}
}

// TestReclaimWhileDrained checks that a dead id is fully reclaimed if its sub-keys are drained
// while the reclaimer lists them.
func TestReclaimWhileDrained(t *testing.T) {
	t.Parallel()
	o := testOptions(largeDiskFS{vfs.NewMem()})
	o.FreeSpaceReserve = 1
	s := openTest(t, "d", o)
	disableResidency(s)
	k := key("k")
	for range 3 {
		makeSubs(t, s, k, 100)
		s.SetFreeSpaceReserve(1 << 50) // pauses the reclaimer until the slot is locked
		inTxn(t, s, k.Slot, func(tx *Txn) error {
			_, err := tx.Delete(k)
			return err
		})
		tx := s.NewTxn()
		tx.Lock([]uint16{k.Slot}, false)
		s.SetFreeSpaceReserve(1)
		poll.Until(t, "the reclaimer waits for the slot", func() bool {
			mu := &s.slots[k.Slot].mu
			if !mu.TryRLock() { // a waiting writer blocks new readers
				return true
			}
			mu.RUnlock()
			return false
		})
		if err := s.drainer.drain(); err != nil {
			t.Fatal(err)
		}
		tx.Discard()
		reclaimedSlot(t, s, k.Slot)
		checkStore(t, s)
	}
}

// TestNestedIterations checks that an iteration over the transaction's own writes keeps its
// position across nested iterations.
func TestNestedIterations(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	const slot, ids, elements = 5, 6, 20
	tx := s.NewTxn()
	tx.Lock([]uint16{slot}, true)
	defer tx.Discard()
	for range ids {
		id, err := tx.NewID(slot)
		if err != nil {
			t.Fatal(err)
		}
		for i := range elements {
			if err := tx.PutSub(slot, id, fmt.Appendf(nil, "%d-%d", id, 100+i), nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	n := 0
	err := tx.ScanSub(slot, 1, nil, func(sub, _ []byte) bool {
		if want := fmt.Sprintf("1-%d", 100+n); string(sub) != want {
			t.Fatalf("got %s, want %s", sub, want)
		}
		n++
		for id := uint64(2); id <= ids; id++ {
			if err := tx.ScanSub(slot, id, nil, func(_, _ []byte) bool { return true }); err != nil {
				t.Fatal(err)
			}
		}
		return true
	})
	if err != nil || n != elements {
		t.Errorf("%d elements, %v", n, err)
	}
}

// TestUnsavedGrows checks that the growth of a rewritten sub-key counts as unsaved. Otherwise
// writes would never stall.
func TestUnsavedGrows(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	s.drainer.mu.Lock()
	defer s.drainer.mu.Unlock()
	k := key("k")
	id := makeSubs(t, s, k, 1)
	for size := 1; size <= 64<<10; size *= 2 {
		inTxn(t, s, k.Slot, func(tx *Txn) error { return tx.PutSub(k.Slot, id, numbered(0), make([]byte, size)) })
	}
	if n := s.records.UnsavedBytes(); n < 64<<10 || n > 256<<10 {
		t.Errorf("got %d unsaved bytes, want 64 to 256 KiB", n)
	}
}

// TestUnsavedOfSmallCollections checks that small collections are accounted at their actual memory
// usage.
func TestUnsavedOfSmallCollections(t *testing.T) {
	t.Parallel()
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	s.drainer.mu.Lock()
	defer s.drainer.mu.Unlock()
	for i := range 500 {
		makeSubs(t, s, key(fmt.Sprint("k", i)), 1)
	}
	if unsaved, taken := s.records.UnsavedBytes(), s.records.Trees().Bytes(); unsaved < taken {
		t.Errorf("%d bytes are counted as unsaved, but the trees take %d", unsaved, taken)
	}
}

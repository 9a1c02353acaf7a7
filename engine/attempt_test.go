package engine

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/engine/internal/subtree"
)

// attempt runs fn once as an attempt, and then performs its deferred reads.
func (c *coldStore) attempt(g *FetchGroup, fn func(*Txn)) (interrupted, deferred bool) {
	tx := c.NewTxn()
	tx.Lock([]uint16{coldSlot}, true)
	tx.BeginAttempt(g)
	before := c.tables.Stats().BlockReads
	if fn(tx); c.tables.Stats().BlockReads != before {
		c.t.Error("an attempt has read from the disk")
	}
	interrupted = tx.Interrupted()
	deferred = tx.EndAttempt(g, []uint16{coldSlot})
	if tx.Discard(); deferred {
		g.Read()
	}
	return interrupted, deferred
}

func scanCount(tx *Txn, id uint64) (n int, err error) {
	err = tx.ScanSub(coldSlot, id, nil, func(_, _ []byte) bool { n++; return true })
	return n, err
}

func TestAttemptReadsAllRunsTogether(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	id := c.create(coldSlot, 50, 160)
	for range 3 { // two more runs, and a sub-key in memory
		c.restart()
		inTxn(t, c.Store, coldSlot, func(tx *Txn) error { return tx.PutSub(coldSlot, id, coldSub(10), nil) })
	}
	var g FetchGroup
	_, deferred := c.attempt(&g, func(tx *Txn) {
		tx.SetDerived(coldSlot, id, "ahead of its write", 1)
		if n, err := scanCount(tx, id); n > 0 || !errors.Is(err, errInterrupted) {
			t.Errorf("the first attempt has seen %d sub-keys, and %v", n, err)
		}
		if err := tx.DeleteSub(coldSlot, id, coldSub(0)); !errors.Is(err, errInterrupted) {
			t.Errorf("a write after the interruption: %v", err)
		}
	})
	if !deferred || c.derived.Get(coldSlot, id) != nil {
		t.Fatalf("deferred: %t, derived value: %v", deferred, c.derived.Get(coldSlot, id))
	}
	inTxn(t, c.Store, coldSlot, func(tx *Txn) error { return tx.DeleteSub(coldSlot, id, coldSub(1)) })
	c.attempt(&g, func(tx *Txn) {
		if n, err := scanCount(tx, id); n != 49 || err != nil {
			t.Errorf("the second attempt has seen %d sub-keys, and %v", n, err)
		}
	})
}

func TestAttemptSurvivesFailedRead(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	id := c.create(coldSlot, 50, 160)
	c.restart()
	var g FetchGroup
	c.failIn.Store(1)
	n := 0
	for range 3 {
		c.attempt(&g, func(tx *Txn) { n, _ = scanCount(tx, id) })
	}
	if n != 50 {
		t.Errorf("the third attempt has seen %d sub-keys", n)
	}
}

func TestAttemptsLeaveLoadToBlockingRead(t *testing.T) {
	t.Parallel()
	c := newColdStore(t)
	id := c.create(coldSlot, 900, 160)
	c.restart()
	head := func(tx *Txn) error {
		return tx.WalkSub(coldSlot, id, SubRange{To: coldSub(100)}, false, func(_, _ []byte) bool { return true })
	}
	var g FetchGroup
	for range 20 {
		if interrupted, deferred := c.attempt(&g, func(tx *Txn) { _ = head(tx) }); interrupted && !deferred {
			inTxn(t, c.Store, coldSlot, head)
		}
	}
	if !c.records.Trees().Resident(subtree.ValueID{Slot: coldSlot, ID: id}) {
		t.Error("a collection that is read repeatedly has not become resident")
	}
}

package engine

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestCopyDuringDrain checks that a copy is complete if the drainer, which takes no slot lock,
// evicts the collection after the transaction has looked up its layers.
func TestCopyDuringDrain(t *testing.T) {
	t.Parallel()
	const slot, elements = 7, 1000
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx := s.NewTxn()
	newID := func() uint64 {
		tx.Lock([]uint16{slot}, true)
		id, err := tx.NewID(slot)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	from := newID()
	for i := range elements {
		if err := tx.PutSub(slot, from, fmt.Appendf(nil, "%05d", i), []byte("value")); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	tx.WriteInParts(PartBytes)
	to := newID()
	defer tx.Discard()
	if err := tx.ScanSub(slot, from, nil, func(_, _ []byte) bool { return true }); err != nil {
		t.Fatal(err)
	}
	limitTrees(s, 0) // simulate memory pressure
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	b, err := tx.Bulk(slot, to)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if err := b.Copy(slot, from); err != nil || b.count != elements {
		t.Errorf("copied %d of %d elements: %v", b.count, elements, err)
	}
}

// TestBulkDuringDrain writes a value in parts. Between two parts, memory pressure makes the drainer
// take the value's in-memory tree. The next part must then get a new tree.
func TestBulkDuringDrain(t *testing.T) {
	t.Parallel()
	const slot, elements = 7, 1000
	s := openTest(t, "d", testOptions(vfs.NewMem()))
	tx := s.NewTxn()
	tx.WriteInParts(8 << 10)
	tx.Lock([]uint16{slot}, true)
	defer tx.Discard()
	id, err := tx.NewID(slot)
	b, failed := tx.Bulk(slot, id)
	err = cmp.Or(err, failed)
	s.drainer.mu.Lock()
	var taken []uint16
	for i := range elements {
		if i == elements/2 {
			s.publishMu.Lock()
			limit := s.records.Trees().Limit()
			s.records.Trees().SetLimit(0)
			taken = s.records.TakeAll()
			s.records.Trees().SetLimit(limit)
			s.publishMu.Unlock()
		}
		err = cmp.Or(err, b.Put(numbered(i), nil))
	}
	err = cmp.Or(err, b.End(), s.drainer.writeSlots(taken, 0, s.drainer.flushes))
	s.drainer.mu.Unlock()
	n := 0
	if err = cmp.Or(err, tx.ScanSub(slot, id, nil, func(_, _ []byte) bool { n++; return true })); err != nil || n != elements {
		t.Errorf("found %d of %d elements: %v", n, elements, err)
	}
}

package engine

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestStallAfterLoanEnds(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.MemTableBytes, o.RecordCacheBytes, o.RecordCacheLoanBytes = 4<<20, 4<<20, 3<<20
	s := openTest(t, "d", o)
	// This is too little for a drain, but fills the cache that is left after the loan.
	mustSet(t, s, "k", strings.Repeat("v", 1<<20))
	s.BorrowMemory(1 << 40)
	s.admission.stallIfFull()
	poll.Until(t, "writes are admitted", func() bool {
		ok, _ := s.TryAdmitWrite()
		return ok && s.records.UnsavedBytes() == 0
	})
}

func TestBorrowMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const mib = 1 << 20
	var reported atomic.Int64
	o := testOptions(vfs.NewMem())
	o.IndexBytes, o.RecordCacheBytes, o.RecordCacheLoanBytes = 8*mib, 16*mib, 12*mib
	o.OnIndexBytes = reported.Store
	s := openTest(t, "d", o)
	for _, c := range []struct{ ask, granted, fromIndexes, records int64 }{
		{mib, mib, mib, 16 * mib},
		{10 * mib, 10 * mib, 8 * mib, 14 * mib},
		{100 * mib, 20 * mib, 8 * mib, 4 * mib},
		{0, 0, 0, 16 * mib},
	} {
		if got := s.BorrowMemory(c.ask); got != c.granted || reported.Load() != c.fromIndexes || s.records.Limit() != c.records {
			t.Errorf("%+v: got %d, %d and %d", c, got, reported.Load(), s.records.Limit())
		}
	}

	const n = 3000
	value := strings.Repeat("v", 4000)
	for i := range n {
		mustSet(t, s, fmt.Sprint("key", i), value)
	}
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	before := s.Stats().RecordCacheRecords
	s.BorrowMemory(100 * mib)
	if after := s.Stats().RecordCacheRecords; before < n/2 || after > 4*mib/uint64(len(value)) {
		t.Errorf("the record cache had %d records before the loan, and has %d", before, after)
	}
}

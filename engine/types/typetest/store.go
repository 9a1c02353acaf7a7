package typetest

import (
	"bytes"
	"cmp"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// store is an in-memory store with a manual clock and without active expiry. Its methods fail the
// test on an error.
type store struct {
	*engine.Store
	t   testing.TB
	fs  vfs.FS
	now atomic.Int64 // Unix milliseconds

	recordCacheBytes int64
}

// newStore returns a store without a record cache.
func newStore(t testing.TB) *store { return openStore(t, -1) }

// openStore returns a store that is checked and closed at the end of the test.
func openStore(t testing.TB, recordCacheBytes int64) *store {
	s := &store{t: t, fs: vfs.NewMem(), recordCacheBytes: recordCacheBytes}
	s.now.Store(1_000_000)
	s.open()
	t.Cleanup(func() {
		report, err := s.Check(context.Background())
		if err == nil {
			err = report.Err()
		}
		if err := cmp.Or(err, s.Close()); err != nil {
			t.Error(err)
		}
		s.Store, s.fs = nil, nil // package testing retains the cleanup functions of parallel tests
	})
	return s
}

func (s *store) open() {
	opened, err := engine.Open("data", engine.Options{
		FS: s.fs, CacheBytes: 4 << 20, MemTableBytes: 1 << 20, FreeSpaceReserve: 1,
		RecordCacheBytes: s.recordCacheBytes, ExpireFields: types.ExpireFields, Verify: types.Verify, Scrubber: types.Scrubber,
		Now: func() time.Time { return time.UnixMilli(s.now.Load()) },
	})
	s.must(err)
	s.Store = opened
	s.SetActiveExpire(false)
}

func (s *store) reopen() {
	s.must(s.Close())
	s.open()
}

func (s *store) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *store) update(fn func(t *engine.Txn) error, of ...engine.Key) {
	s.t.Helper()
	s.must(s.Update(fn, of...))
}

// record returns the record of k, or the zero Record if it is missing.
func (s *store) record(k engine.Key) (rec engine.Record) {
	s.t.Helper()
	s.must(s.View(func(t *engine.Txn) (err error) {
		rec, _, err = t.Get(k)
		rec.Value = bytes.Clone(rec.Value)
		return err
	}, k))
	return rec
}

func (s *store) digestOf(k engine.Key) (d types.Digest) {
	s.t.Helper()
	s.must(s.View(func(t *engine.Txn) (err error) {
		d, err = types.DigestValue(t, k)
		return err
	}, k))
	return d
}

func (s *store) expect(k engine.Key, want types.Digest) {
	s.t.Helper()
	if got := s.digestOf(k); got != want {
		s.t.Errorf("%s has the digest %x, want %x", k.Name, got, want)
	}
}

// verify runs the type's verifier on one value, which is much faster than Check.
func (s *store) verify(k engine.Key) {
	s.t.Helper()
	rec := s.record(k)
	verifier, invalid := types.Verify(rec)
	if s.must(invalid); verifier == nil {
		return
	}
	s.must(s.View(func(t *engine.Txn) error {
		return t.ScanSub(k.Slot, rec.ID, nil, func(sub, value []byte) bool {
			invalid = verifier.Sub(sub, value)
			return invalid == nil
		})
	}, k))
	s.must(cmp.Or(invalid, verifier.End()))
}

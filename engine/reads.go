package engine

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/delta"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/tables"
	"github.com/cairndb/cairn/engine/internal/writeset"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
)

// A point read that misses the in-memory caches reads the table files directly (package tables),
// and falls back to Pebble only if that lookup is inconclusive. This file contains the blocking
// reads; fetch.go contains the batched, asynchronous ones.

// read is lsm.DB.Lookup for keys that are never cached. It records the time that the read takes.
func (s *Store) read(key []byte) (value []byte, closer io.Closer, err error) {
	if s.closed.Load() {
		return nil, nil, ErrClosed
	}
	start := time.Now()
	defer func() { s.reads.note(time.Since(start)) }()
	return s.db.Lookup(key)
}

// searchesTables reports whether a key is looked up in the table files. Neighbouring sub-keys are
// often read together, so they go through the block cache as long as it can hold the whole store.
func (s *Store) searchesTables(key []byte) bool {
	return s.tables != nil && keys.Kind(key[2]) == keys.KindMeta || s.exceedsBlockCache()
}

// exceedsBlockCache reports whether direct table reads are enabled and the store is too large for
// the block cache.
func (s *Store) exceedsBlockCache() bool {
	return s.tables != nil && s.tables.DecodedBytes() > s.o.CacheBytes
}

// exceedsPageCache reports whether some files are read with direct I/O. Such a read blocks even if
// it is too rare for readMonitor to notice, like the false positives of filters during a load.
func (s *Store) exceedsPageCache() bool { return s.tables != nil && s.tables.DirectBytes() > 0 }

// UncachedFileBytes returns the size of the store's files beyond Options.BufferedBytes, or 0 if
// that is not a size. For the server.
func (s *Store) UncachedFileBytes() int64 {
	if s.tables == nil || s.o.BufferedBytes <= 0 {
		return 0
	}
	return max(s.tables.Stats().FileBytes-s.o.BufferedBytes, 0)
}

// tableReader returns the reader that the transaction uses until it ends.
func (t *Txn) tableReader() *tables.Reader {
	if t.reader == nil {
		t.reader = tables.NewReader()
	}
	t.reader.Defer = t.attempt.active
	return t.reader
}

func (t *Txn) releaseReader() {
	if t.reader != nil {
		t.reader.Release()
		t.reader = nil
	}
}

// noteTableReads records the reader's work since the last call as one read.
func (t *Txn) noteTableReads() {
	blocked, waited := t.tableReader().TakeWait()
	if t.s.reads.count(waited); waited {
		t.s.reads.blocked(blocked)
	}
}

// One in sharedFillOdds of the sub-keys that needed no read of their own is cached. Caching all the
// fields of a cold hash would evict many records, each of which costs a read.
const sharedFillOdds = 8

// read returns a copy of the stored value of a record or sub-key, or nil if it is absent, and
// caches the result. If skip selects the value, it returns only a summary. The slot's lock must be
// held, and the caller must have checked memory first.
func (t *Txn) read(slot uint16, hash uint64, key []byte, skip keys.Skip) (value []byte, skipped keys.Summary, err error) {
	s := t.s
	if s.closed.Load() {
		return nil, skipped, ErrClosed
	}
	if t.Interrupted() {
		return nil, skipped, errInterrupted
	}
	l := tables.Lookup{Skip: skip}
	status := tables.Unknown
	if s.searchesTables(key) {
		status = l.Start(s.tables, key)
	}
	// Do not cache the miss: checking the Bloom filters is as cheap as a cache lookup.
	if status == tables.Absent {
		s.reads.count(false)
		return nil, skipped, nil
	}
	if status != tables.Unflushed {
		if skipped = s.cachedSummary(key, skip); skipped.Len > 0 {
			s.reads.noteHit()
			return nil, skipped, nil
		}
	}
	shared := false
	if status == tables.NeedsRead {
		status, value, skipped, shared = t.readTables(l, t.isClustered(key))
	}
	if status == tables.Unknown || status == tables.Unflushed {
		if t.interrupt() {
			return nil, skipped, errInterrupted
		}
		start := time.Now()
		value, skipped, err = t.readPebble(slot, key, status == tables.Unflushed, skip)
		s.reads.note(time.Since(start))
	}
	switch {
	case err != nil:
	case skipped.Len == 0:
		t.fill(slot, hash, key, value, shared)
	case keys.Kind(key[2]) == keys.KindMeta:
		s.records.FillSummary(key, skipped, s.records.SavedRound(slot))
	}
	return value, skipped, err
}

// readNeighbour is like read, if the blocks of an earlier lookup determine the sub-key's value. They
// are quicker to search than the record cache. A possible base of a delta is left to readOnce.
func (t *Txn) readNeighbour(slot uint16, hash uint64, key []byte) (value []byte, known bool) {
	if t.reader == nil {
		return nil, false
	}
	found, status := t.reader.Neighbour(t.s.tables, key)
	if status == tables.Unknown || len(found) >= delta.MinValue {
		return nil, false
	}
	if t.s.reads.count(false); status == tables.Found {
		value = t.arena.Copy(found)
		t.fill(slot, hash, key, value, true)
	}
	return value, true
}

// fill caches the result of a read, if that is likely to pay off. For shared, see readTables.
func (t *Txn) fill(slot uint16, hash uint64, key, value []byte, shared bool) {
	// A tool that scans the data reads each element once. Caching those elements would displace the
	// hot records.
	if t.noTouch && keys.Kind(key[2]) != keys.KindMeta && !t.mayWrite(slot) {
		return
	}
	if shared && rand.IntN(sharedFillOdds) > 0 {
		return
	}
	// Do not cache the absence of a key if the transaction may write to the slot. It is probably
	// about to create the key, and that write will cache it.
	if value != nil || !t.mayWrite(slot) {
		t.s.records.Fill(hash, key, value)
	}
}

// cachedSummary returns the summary of an uncached record if skip selects it, and otherwise the
// zero Summary. The summaries of sub-keys are not cached, because their blocks are.
func (s *Store) cachedSummary(key []byte, skip keys.Skip) keys.Summary {
	if skip != keys.SkipNone && keys.Kind(key[2]) == keys.KindMeta {
		if summary := s.records.Summary(key); skip.Has(summary) {
			return summary
		}
	}
	return keys.Summary{}
}

// readTables finishes a lookup; see tables.Reader.Finish. shared is set if an earlier read had
// brought its blocks into memory.
func (t *Txn) readTables(started tables.Lookup, neighbours bool) (_ tables.Status, value []byte, skipped keys.Summary, shared bool) {
	l := &t.tableLookup // a local variable would escape to the heap
	*l = started
	defer l.Reset()
	status, read := t.tableReader().Finish(l, neighbours)
	t.noteTableReads()
	if status == tables.Found {
		value = t.arena.Copy(l.Value)
	}
	return status, value, l.Summary, !read
}

// readyUncached is ReadyFor for the record in keyBuf, which the record cache lacks.
func (t *Txn) readyUncached(slot uint16, need Need) bool {
	s, hash := t.s, writeset.Hash(t.keyBuf)
	t.uncached = true
	status := tables.Unknown
	if s.slots[slot].importing != nil || s.records.Absent(slot, s.counters.KeysLocked(slot), hash, t.keyBuf) {
		status = tables.Absent
	} else if s.tables != nil {
		var l tables.Lookup
		if status = l.Start(s.tables, t.keyBuf); status == tables.Absent {
			s.reads.count(false)
		}
	}
	if status == tables.Absent {
		t.remember(hash, nil)
	}
	if status == tables.Absent || status == tables.Unflushed {
		return true
	}
	summary := s.cachedSummary(t.keyBuf, t.skipFor(slot, need))
	if summary.Len > 0 {
		t.rememberSummary(hash, summary)
	}
	return summary.Len > 0
}

// readPebble reads a key through Pebble. An iterator consults every level; Get stops at the newest
// version, which is cheaper for a key in a memtable.
func (t *Txn) readPebble(slot uint16, key []byte, unflushed bool, skip keys.Skip) (value []byte, skipped keys.Summary, err error) {
	if unflushed {
		value, err = t.s.db.GetCopy(key)
		return value, skipped, err
	}
	it, err := t.pointIter.open(t.s, slot, lsm.PointReads)
	if err != nil {
		return nil, skipped, err
	}
	if it.SeekPrefixGE(key) && bytes.Equal(it.Key(), key) {
		if summary := lsm.Summary(it); skip.Has(summary) {
			return nil, summary, nil
		}
		if value, err = it.ValueAndErr(); err == nil {
			return t.arena.Copy(value), skipped, nil
		}
	}
	if err == nil {
		err = it.Error()
	}
	if err != nil {
		t.pointIter.close()
		value, err = t.s.db.RetryLookup(key, err)
	}
	return value, skipped, err
}

// readMonitor tracks whether recent reads have blocked on the disk.
type readMonitor struct {
	score atomic.Int32
	reads atomic.Uint64
	waits atomic.Uint64
	time  atomic.Int64 // total time blocked, in nanoseconds
	// waited is signalled, without blocking, after a read has blocked.
	waited chan struct{}
}

const (
	slowRead           = 100 * time.Microsecond
	slowReadScore      = 32
	maxReadScore       = 1024
	slowScoreThreshold = 64
)

// note records a read through Pebble. Pebble does not report whether a read waited for the disk, so
// that is inferred from its duration.
func (r *readMonitor) note(took time.Duration) {
	r.count(took >= slowRead)
	if took >= slowRead {
		r.blocked(took)
	}
}

// count records a read, and whether it waited for the disk.
func (r *readMonitor) count(waited bool) {
	r.reads.Add(1)
	if !waited {
		r.noteHit()
		return
	}
	r.waits.Add(1)
	if r.score.Load() < maxReadScore {
		r.score.Add(slowReadScore)
	}
}

// blocked records the time that a thread has spent in a read.
func (r *readMonitor) blocked(took time.Duration) {
	r.time.Add(int64(took))
	wake.Notify(r.waited)
}

// noteHit records a read that was served from memory.
func (r *readMonitor) noteHit() {
	if r.score.Load() > 0 {
		r.score.Add(-1)
	}
}

func (r *readMonitor) slow() bool { return r.score.Load() >= slowScoreThreshold }

// ReadWait returns the total time that reads have blocked on the disk since the store was opened.
// For the server.
func (s *Store) ReadWait() time.Duration { return time.Duration(s.reads.time.Load()) }

// DiskWaits returns a channel that is ready if a read has blocked on the disk since the last
// receive. For the server.
func (s *Store) DiskWaits() <-chan struct{} { return s.reads.waited }

// DiskBound reports whether recent reads have blocked on the disk. For the server.
func (s *Store) DiskBound() bool { return s.reads.slow() }

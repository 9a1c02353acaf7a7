package engine

import (
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/tables"
	wal "github.com/cairndb/cairn/engine/log"
)

// Stats is a snapshot of the store's statistics, for INFO. Sizes are in bytes.
type Stats struct {
	Commits            uint64
	CommitTime         time.Duration // total time under the commit mutex; constant on a replica
	ExpiredKeys        uint64
	ExpiredFields      uint64 // hash fields and set members
	ReclaimedIDs       uint64 // dead ids whose sub-keys were removed
	ReclaimQueue       int    // slots awaiting reclamation; 0 on a follower
	Corruptions        uint64 // files that were found to be corrupt
	CorruptRecords     uint64 // unreadable records skipped by expiry or reclamation
	BackgroundErrors   uint64
	Failed             bool
	ReadOnlyReason     string // why writes are rejected; empty if they are accepted
	Recovery           Recovery
	MemoryBudget       int64
	OutsideHeap        int64 // the part of MemoryBudget that is not on the Go heap
	Log                wal.Stats
	Retention          RetentionStats
	DiskAvailable      uint64
	DiskTotal          uint64
	DiskReserve        uint64 // writes are rejected if less is available
	StoreBytes         uint64 // Pebble's files
	SearchBytes        uint64 // the segments of the search indexes
	NameIndexBytes     uint64
	NameIndex          string // the state of the index of key names: none, building or ready
	RecordCacheHits    uint64
	RecordCacheMisses  uint64
	RecordCacheRecords uint64
	RecordCacheMax     uint64
	ElementCacheBytes  int64  // memory used by the trees; counts against RecordCacheMax
	UnsavedBytes       int64  // records and elements that are not in Pebble yet
	Drains             uint64 // number of completed drains
	DrainTime          time.Duration
	StoreReads         uint64 // reads that missed the record cache
	StoreReadsSlow     uint64 // those of StoreReads that waited for the disk
	BlockCacheHits     int64
	BlockCacheMisses   int64
	BlockCacheBytes    int64
	BlockCacheMax      int64
	IndexBytes         int64 // Bloom filters and block indexes in memory
	IndexMax           int64
	IndexMissing       int64  // estimated size of those not in memory
	DirectBytes        int64  // size of the files that point reads access with direct I/O
	BlockReads         uint64 // blocks read by point reads that bypass the block cache
	MemTables          int64
	MemTableBytes      uint64
	L0Files            int64
	L0Sublevels        int32
	LevelFiles         [7]int64
	LevelBytes         [7]int64
	CompactionDebt     uint64
	Compactions        int64
	CompactionsNow     int64
	Flushes            int64
	BytesFlushed       uint64
	BytesCompacted     uint64
	Stalled            bool
	Stalls             uint64
	StallTime          time.Duration
	Limit              LimitStats
	TableReader        TableReaderStats
	// Health is "corrupt" while a file with confirmed damage is in use, "unwritable" while
	// the disk is full or failing, and otherwise "ok".
	Health string
	// CorruptFiles lists up to 8 such files, separated by commas, relative to the data directory.
	CorruptFiles string
}

// TableReaderStats describes the reader that bypasses Pebble. It counts the errors after which the
// reader fell back to Pebble, for one read or for a whole file.
type TableReaderStats struct {
	Enabled          bool
	IOErrors         uint64
	ChecksumErrors   uint64
	FormatErrors     uint64 // intact data that it could not decode
	DescriptorErrors uint64 // all its file descriptors were in use
}

// ResetStats resets the counters that CONFIG RESETSTAT clears.
func (s *Store) ResetStats() {
	s.expired.Store(0)
	s.expiredFields.Store(0)
	s.limiter.resetStats()
}

// Stats returns a snapshot of the statistics. After Close, only the counters are set.
func (s *Store) Stats() Stats {
	a := &s.admission
	st := Stats{
		Commits:          s.commits.Load(),
		CommitTime:       time.Duration(s.queue.heldFor.Load()),
		ExpiredKeys:      s.expired.Load(),
		ExpiredFields:    s.expiredFields.Load(),
		ReclaimedIDs:     s.reclaimer.reclaimed.Load(),
		ReclaimQueue:     s.reclaimer.backlog(),
		Corruptions:      s.db.Stats().Corruptions,
		CorruptRecords:   s.corruptRecords.Load(),
		BackgroundErrors: s.db.Stats().BackgroundErrors,
		Failed:           s.failure.Err() != nil,
		Recovery:         s.recovery,
		MemoryBudget:     s.o.MemoryBudget(),
		OutsideHeap:      s.o.OutsideHeap(),
		DiskAvailable:    a.space.Available(),
		DiskTotal:        a.space.Total(),
		DiskReserve:      s.admission.space.Reserve(),
		StoreReads:       s.reads.reads.Load(),
		StoreReadsSlow:   s.reads.waits.Load(),
		BlockCacheMax:    s.o.CacheBytes,
		Stalled:          a.stalled.active.Load(),
		Stalls:           a.stalls.Load(),
		StallTime:        time.Duration(a.stallTime.Load()),
	}
	st.Limit = s.limiter.stats()
	if u := s.limiter.search.Load(); u != nil {
		st.SearchBytes = uint64(u.Files)
	}
	names := s.names.Stats()
	st.NameIndex, st.NameIndexBytes = names.State, uint64(names.Bytes)
	st.MemoryBudget += st.Limit.SketchBytes
	if _, err := s.admission.tryWrite(); err != nil {
		st.ReadOnlyReason = strings.ReplaceAll(err.Error(), "engine: ", "")
	}
	s.healthStats(&st)
	s.closeMu.RLock()
	defer s.closeMu.RUnlock()
	if s.closed.Load() {
		return st
	}
	st.Log, st.Retention = s.log.Stats(), s.dropper.stats()
	cache := s.records.Stats()
	st.RecordCacheRecords, st.RecordCacheMax = uint64(cache.Records), uint64(s.records.Limit())
	st.RecordCacheHits, st.RecordCacheMisses = cache.Hits, cache.Misses
	st.ElementCacheBytes = s.records.Trees().Bytes()
	st.UnsavedBytes = s.records.UnsavedBytes()
	st.Drains, st.DrainTime = s.drainer.count.Load(), time.Duration(s.drainer.totalTime.Load())
	s.pebbleStats(&st)
	if s.tables != nil {
		t := s.tables.Stats()
		st.IndexBytes, st.IndexMax, st.IndexMissing = t.IndexBytes+t.FilterBytes, s.o.IndexBytes, t.MissingBytes
		st.DirectBytes, st.BlockReads = t.DirectBytes, t.BlockReads
		st.MemoryBudget += st.IndexBytes
		st.TableReader = TableReaderStats{
			Enabled:          true,
			IOErrors:         t.Errors[tables.Unreadable],
			ChecksumErrors:   t.Errors[tables.Corrupt],
			FormatErrors:     t.Errors[tables.Undecodable],
			DescriptorErrors: t.Errors[tables.Busy],
		}
	}
	return st
}

func (s *Store) pebbleStats(st *Stats) {
	m := s.db.Metrics()
	st.StoreBytes = lsm.DiskUsage(m)
	st.BlockCacheHits, st.BlockCacheMisses, st.BlockCacheBytes = m.BlockCache.Hits, m.BlockCache.Misses, m.BlockCache.Size
	st.MemTables, st.MemTableBytes = m.MemTable.Count, m.MemTable.Size
	st.L0Files, st.L0Sublevels = m.Levels[0].TablesCount, m.Levels[0].Sublevels
	for i := range m.Levels {
		st.LevelFiles[i], st.LevelBytes[i] = m.Levels[i].TablesCount, m.Levels[i].TablesSize
		st.BytesCompacted += m.Levels[i].TableBytesCompacted
	}
	st.BytesFlushed = m.Levels[0].TableBytesFlushed
	st.CompactionDebt, st.Compactions = m.Compact.EstimatedDebt, m.Compact.Count
	st.CompactionsNow, st.Flushes = m.Compact.NumInProgress, m.Flush.Count
}

// DiskUsage returns the disk space used by Pebble's files, the indexes and the log.
func (st *Stats) DiskUsage() uint64 {
	return st.StoreBytes + st.SearchBytes + st.NameIndexBytes + uint64(st.Log.DiskBytes)
}

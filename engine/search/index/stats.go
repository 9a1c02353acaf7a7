package index

import (
	"context"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/segment"
)

// Info describes one index on this node (FT.INFO).
type Info struct {
	Docs     int64 // live documents, without expired keys
	MaxDoc   int64 // all documents, including dead ones
	Terms    int64 // summed over fields and segments
	Records  int64
	Segments int
	// Bytes is the size on the disk.
	Bytes, MemoryBytes int64

	Failures                int64 // attempts to index a key that failed
	LastError, LastErrorKey string
	// Indexing is set while slots are unverified, and Progress is the fraction that is verified.
	Indexing bool
	Progress float64
	// Reach is the reply barrier: the log offset on which the result depends.
	Reach engine.Offset
}

// Info describes an index. It waits for the index like View, but waits at most a second for
// verification.
func (m *Manager) Info(ctx context.Context, db int, key string) (Info, error) {
	return m.InfoInSlots(ctx, db, key, nil)
}

// InfoInSlots is like Info, but Docs counts only the documents of some slots, unless they are nil.
func (m *Manager) InfoInSlots(ctx context.Context, db int, key string, slots *SlotSet) (info Info, err error) {
	v, err := m.view(ctx, name{db, key}, 0, true, func(ix *index) {
		info.Failures, info.LastError, info.LastErrorKey = int64(ix.failures.count), ix.failures.reason, ix.failures.lastKey
		info.Progress = 1 - float64(ix.unverified.GetCardinality())/keys.Slots
		info.Segments = len(ix.parts)
		info.Bytes, info.MemoryBytes = m.sizes(ix)
	})
	if err != nil {
		return Info{}, err
	}
	defer v.Release()
	parts, err := v.Masked(slots)
	if err != nil {
		return Info{}, err
	}
	info.Indexing, info.Reach = v.Indexing, v.Barrier
	for _, p := range parts {
		stats := p.Reader.Stats()
		info.Docs += int64(p.Live.GetCardinality())
		info.MaxDoc += int64(p.Reader.Docs())
		info.Terms += int64(stats.Terms)
		info.Records += int64(stats.Records)
	}
	for _, key := range v.expired.keys {
		found, err := isLive(parts, key)
		if err != nil {
			return Info{}, err
		}
		if found {
			info.Docs--
		}
	}
	return info, nil
}

func isLive(parts []segment.Part, key []byte) (bool, error) {
	for _, p := range parts {
		if doc, _, found, err := p.Reader.Lookup(key); err != nil || found && p.Live.Contains(doc) {
			return err == nil, err
		}
	}
	return false, nil
}

// sizes returns the size of an index on disk and in memory. The caller must hold Manager.mu.
func (m *Manager) sizes(ix *index) (disk, memory int64) {
	for _, p := range ix.parts {
		memory += m.cache.Size(&p.masks[hiddenMask]) + m.cache.Size(&p.masks[queryMask])
		if memory += int64(p.live.GetSizeInBytes()); p.memory != nil {
			memory += int64(p.memory.Bytes())
		} else {
			disk, memory = disk+p.disk.Bytes(), memory+int64(p.disk.MemoryBytes())
		}
	}
	return disk, memory
}

// Stats describes all indexes of a node (INFO search). The sizes include indexes that were dropped
// or altered recently.
type Stats struct {
	Indexes  int // in the catalog
	Indexing int // of these, the ones with unverified slots
	Docs     int64
	// Backlog estimates the work for the Queued keys. LogLag is the unread log, in bytes.
	Backlog         time.Duration
	Queued          int64
	LogLag          uint64
	UnverifiedSlots int64 // summed over the indexes
	Segments        int
	// MergeDebt is the size of the segments that are due to be merged, and Bytes is the size of all
	// segments.
	MergeDebt, Bytes, MemoryBytes int64
	Failures                      int64
	// CacheBytes is the memory of centroids, masks, bitmaps and stems, and CacheLimit its current
	// limit. CacheMisses counts the times that centroids or a mask were not in memory.
	CacheBytes, CacheLimit int64
	CacheMisses            uint64
	// CodeBytes is the memory of cached vector codes. CodeMisses counts the partitions that were
	// read from the index files.
	CodeBytes  int64
	CodeMisses uint64
	// Indexed counts the documents that were analyzed. All four counters start at zero in Open.
	Indexed, Flushes, Merges, Rebuilds uint64
}

// Stats returns the current statistics without waiting for the indexes.
func (m *Manager) Stats() Stats {
	m.catalog.mu.RLock()
	s := Stats{Indexes: m.catalog.indexes}
	m.catalog.mu.RUnlock()
	cache, fixed := m.cache.Stats(), m.fixedBytes.Load()
	s.CacheBytes, s.CacheLimit, s.CacheMisses = cache.Bytes+fixed, cache.Limit+fixed, cache.Misses
	codes := m.codes.Stats()
	s.CodeBytes, s.CodeMisses = codes.Bytes, codes.Misses
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Indexed, s.Flushes, s.Merges, s.Rebuilds = m.counters.indexed, m.counters.flushes, m.counters.merges, m.counters.rebuilds
	if end := m.store.Published(); m.indexes != nil && end > m.position {
		s.LogLag = end - m.position
	}
	for _, ix := range m.indexes {
		disk, memory := m.sizes(ix)
		s.Bytes += disk
		s.MemoryBytes += memory + int64(ix.queue.len()*queuedOverhead)
		s.Segments += len(ix.parts)
		s.Queued += int64(ix.queue.len())
		s.Backlog += time.Duration(ix.queue.len()) * ix.cost
		for _, plan := range planMerges(ix.parts, m.maxMergeDocs(), func(*part) bool { return false }) {
			for _, p := range plan {
				s.MergeDebt += p.disk.Bytes()
			}
		}
		if !ix.retired.IsZero() {
			continue
		}
		s.Docs += int64(ix.docs())
		s.Failures += int64(ix.failures.count)
		if n := ix.unverified.GetCardinality(); n > 0 {
			s.Indexing++
			s.UnverifiedSlots += int64(n)
		}
	}
	return s
}

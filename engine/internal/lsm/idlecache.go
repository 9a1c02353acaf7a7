package lsm

import "github.com/cockroachdb/pebble/v2"

// Once the table reader serves the reads, Pebble's block cache mostly holds what background work
// has read once, such as a block of each slot after a start. That memory saves more reads as page
// cache.

const (
	// A cache is idle if it has had one hit or less per idleCacheReads reads of the table reader.
	idleCacheReads = 64
	// An idle cache is emptied if it is at least 1/minIdleCacheShare full.
	minIdleCacheShare = 4
	// evictionSteps is the number of parts in which a cache is emptied.
	evictionSteps = 256
)

// idleCacheDetector compares the use of Pebble's block cache with that of the table reader.
type idleCacheDetector struct {
	// The totals at the start of the current period.
	reads uint64
	hits  int64
}

// isIdle takes the table reader's total reads, and reports whether the cache should be emptied. A
// period lasts for as many reads as the cache has blocks, so a brief lull does not cost a large
// cache its contents.
func (c *idleCacheDetector) isIdle(reads uint64, m pebble.CacheMetrics, capacity int64) bool {
	period := int64(reads - c.reads)
	if period < m.Count {
		return false
	}
	hits := m.Hits - c.hits
	c.reads, c.hits = reads, m.Hits
	return hits*idleCacheReads <= period && m.Size >= capacity/minIdleCacheShare
}

// emptyIdleCache implements tables.Options.OnReads.
func (d *DB) emptyIdleCache(reads uint64) {
	if !d.idleCache.isIdle(reads, d.cache.Metrics(), d.cache.MaxSize()) {
		return
	}
	// A reservation evicts blocks. Each one blocks the readers of a shard meanwhile.
	var releases [evictionSteps]func()
	for i := range releases {
		releases[i] = d.cache.Reserve(int(d.cache.MaxSize()/evictionSteps) + 1)
	}
	for _, release := range releases {
		release()
	}
	if d.o.OnCacheFreed != nil {
		d.o.OnCacheFreed()
	}
}

package daemon

import (
	"cmp"
	"log/slog"
	"math"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/tuning"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/config"
)

// Divisors that give each cache its share of the node's memory if its size is not configured. The
// rest is for memtables, connections, garbage and the page cache.
const (
	recordCacheShare = 4
	blockCacheShare  = 8
	indexCacheShare  = 3 // upper limit; filters and indexes use only as much as they need
	searchShare      = 16
	documentShare    = 6 // upper limit, used only while search indexes a large document
	minIndexShare    = 16
	memtableShare    = 64 // limits the default size of one memtable
	// pageCacheShare is the share that the heap always leaves to the kernel.
	pageCacheShare = 8
	// reservedRecordsShare is the share of a default record cache that vector codes cannot borrow.
	reservedRecordsShare = 4
)

const (
	// Without total-memory or a cgroup limit, a node uses 1/machineShare of the machine's memory,
	// but at least defaultMemory if the machine has that much.
	machineShare  = 2
	defaultMemory = 1 << 30
	// heapSlack is the heap allowance for connections, replies and garbage, in addition to the
	// store. A large store gets 1/heapSlackShare of its heap size instead.
	heapSlack      = 128 << 20
	heapSlackShare = 8
	// programBytes is the page cache that the program's own code needs.
	programBytes = 16 << 20
)

// machine holds the memory sizes that the system reports, in bytes; 0 means unknown.
type machine struct{ physical, available int64 }

func machineMemory() machine {
	return machine{physical: tuning.PhysicalMemory(), available: tuning.AvailableMemory()}
}

// exceededBy reports whether a size is more than the node can have.
func (m machine) exceededBy(bytes int64) bool { return m.available > 0 && bytes > m.available }

// configuredHeapLimit returns memory-limit, or 0 if it is not set or could never take effect.
func configuredHeapLimit(conf *config.Config, m machine) int64 {
	if m.exceededBy(conf.MemoryLimit()) {
		return 0
	}
	return conf.MemoryLimit()
}

// warnAboutMemory logs the directives that ask for more memory than the node can have.
func warnAboutMemory(conf *config.Config, m machine, log *slog.Logger) {
	if m.exceededBy(conf.TotalMemory()) {
		log.Warn("total-memory exceeds the memory of the machine or container; using the available memory instead",
			"total-memory", conf.TotalMemory(), "available", m.available)
	}
	if m.exceededBy(conf.MemoryLimit()) {
		log.Warn("memory-limit exceeds the memory of the machine or container; ignoring it",
			"memory-limit", conf.MemoryLimit(), "available", m.available)
	}
	// index-cache-size is only an upper limit, which the data may never reach.
	if m.exceededBy(conf.RecordCacheSize() + conf.BlockCacheSize() + conf.SearchMemory()) {
		log.Warn("the configured caches exceed the memory of the machine or container; the node may be killed when they fill",
			"record-cache-size", conf.RecordCacheSize(), "block-cache-size", conf.BlockCacheSize(),
			"search-memory", conf.SearchMemory(), "available", m.available)
	}
}

// nodeMemory returns the memory from which the caches are sized, and the ceiling for the heap and
// the page cache together.
func nodeMemory(conf *config.Config, m machine) (total, ceiling int64) {
	total, ceiling = conf.TotalMemory(), cmp.Or(conf.TotalMemory(), m.available, defaultMemory)
	if m.exceededBy(total) {
		return m.available, m.available
	}
	if total == 0 {
		if total = ceiling; m.available == m.physical {
			total = max(ceiling/machineShare, min(ceiling, defaultMemory))
		}
		// The caches must fit into an explicit heap limit.
		total = min(total, cmp.Or(configuredHeapLimit(conf, m), total))
	}
	return total, ceiling
}

// budgetBase returns the memory to which the shares of the caches and the clients apply. With at
// least defaultMemory, the shares leave enough for the process's fixed overhead, so they apply to
// all memory. With less, they apply to a reduced amount.
func budgetBase(total int64) int64 {
	const fixed = 96 << 20 // the runtime, slot tables, and buffers for compactions and reads
	if total >= defaultMemory {
		return total
	}
	return max((total-fixed)*defaultMemory/(defaultMemory-fixed), total/2)
}

// searchMemory returns the memory budget of search.
func searchMemory(conf *config.Config, m machine) int64 {
	total, _ := nodeMemory(conf, m)
	return cmp.Or(conf.SearchMemory(), max(total/searchShare, config.MinSearchMemory))
}

// searchDocumentMemory returns the memory that search may use to index one document.
func searchDocumentMemory(conf *config.Config, m machine) int64 {
	total, _ := nodeMemory(conf, m)
	return total / documentShare
}

// planMemory sizes the store's caches. It returns the heap limit as a function of the size of the
// filters and indexes.
func planMemory(conf *config.Config, m machine, o *engine.Options) (heapLimit func(indexBytes int64) int64) {
	total, ceiling := nodeMemory(conf, m)
	total = budgetBase(total)
	o.RecordCacheBytes = cmp.Or(conf.RecordCacheSize(), total/recordCacheShare)
	if conf.RecordCacheSize() == 0 {
		o.RecordCacheLoanBytes = o.RecordCacheBytes - o.RecordCacheBytes/reservedRecordsShare
	}
	o.CacheBytes = cmp.Or(conf.BlockCacheSize(), total/blockCacheShare)
	o.IndexBytes = cmp.Or(conf.IndexCacheSize(), total/indexCacheShare)
	if !conf.TableReader() && conf.BlockCacheSize() == 0 && conf.IndexCacheSize() == 0 {
		// The block cache holds the filters and indexes, and the index cache's budget serves only
		// as memory that search can borrow.
		o.CacheBytes, o.IndexBytes = o.IndexBytes, o.CacheBytes
	}
	if o.MemTableBytes == engine.DefaultOptions().MemTableBytes {
		o.MemTableBytes = max(min(o.MemTableBytes, total/memtableShare), 1<<20)
	}

	outside := o.OutsideHeap()
	heap := o.MemoryBudget() - outside
	heap += max(heapSlack, heap/heapSlackShare)
	maxHeap := ceiling - ceiling/pageCacheShare - outside
	if conf.IndexCacheSize() == 0 && (conf.BlockCacheSize() > 0 || conf.RecordCacheSize() > 0) {
		// The caches were sized individually, possibly for a release without the index cache.
		o.IndexBytes = min(o.IndexBytes, o.CacheBytes, max(maxHeap-heap, total/minIndexShare))
	}
	if caches := o.RecordCacheBytes + o.CacheBytes - outside; maxHeap < caches+caches/2 {
		maxHeap = math.MaxInt64 // such a limit would only make the garbage collector run constantly
	}
	switch conf.DirectIO() {
	case "yes":
		o.BufferedBytes = -1
	case "auto":
		o.BufferedBytes = max(ceiling-heap-outside, ceiling/pageCacheShare)
		o.SpareBytes = func() int64 { return ceiling - outside - programBytes - tuning.RuntimeMemory() }
	}
	heap += searchMemory(conf, m)
	return func(indexBytes int64) int64 {
		return cmp.Or(configuredHeapLimit(conf, m), min(heap+indexBytes, maxHeap))
	}
}

// NeedsPageCache reports whether a smaller heap would save many disk reads. That is not so if the
// store's files fit into the page cache anyway, or if most of them never will.
func (d *Daemon) NeedsPageCache() bool {
	_, ceiling := nodeMemory(d.conf, machineMemory())
	uncached := d.Store().UncachedFileBytes()
	return uncached > 0 && uncached <= ceiling
}

package main

import (
	"cmp"
	"math"
	"os"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/config"
)

// The shares of the node's memory, as divisors, of the caches whose size is not configured. The rest
// is for memtables, connections, garbage and the page cache.
const (
	recordCacheShare = 4
	blockCacheShare  = 8
	indexCacheShare  = 3 // a limit: filters and indexes take only what the data needs
	leastIndexShare  = 16
	memtableShare    = 64 // a limit for the default size of one memtable
	// pageCacheShare is what the heap always leaves to the kernel.
	pageCacheShare = 8
)

const (
	// Without total-memory and without a cgroup limit, a node takes one part in machineShare of the
	// machine's memory, but at least defaultMemory if the machine has it.
	machineShare  = 2
	defaultMemory = 1 << 30
	// heapSlack is what the heap may take beside the store: connections, replies, garbage; for a
	// large store, one part in heapSlackShare.
	heapSlack      = 128 << 20
	heapSlackShare = 8
	// gcPercent lets a small heap grow before it is collected; the limit takes over when it has
	// grown.
	gcPercent = 200
)

// machine has the memory sizes that the system reports, in bytes; 0 for unknown.
type machine struct{ physical, available int64 }

func machineMemory() machine {
	return machine{physical: leastMemory(memlimit.FromSystem), available: availableMemory()}
}

// availableMemory is the memory that the process may use, in bytes: the machine's, or less where a
// cgroup says so; 0 if nobody can tell.
var availableMemory = sync.OnceValue(func() int64 { return leastMemory(memlimit.FromCgroup, memlimit.FromSystem) })

// leastMemory is the least that any of the limits tells, 0 if none can tell: a cgroup may allow
// more than there is.
func leastMemory(limits ...memlimit.Provider) int64 {
	least := uint64(0)
	for _, limit := range limits {
		if n, err := limit(); err == nil && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return int64(min(least, math.MaxInt64))
}

// heapLimitMu serializes changes of the heap limit, which reserve lifts temporarily.
var heapLimitMu sync.Mutex

// planMemory sizes the store's caches, and makes the heap limit follow the filters and indexes.
func planMemory(conf *config.Config, m machine, o *engine.Options) {
	// The caches are sized from total. The heap and the page cache together can use ceiling.
	total, ceiling := conf.TotalMemory(), cmp.Or(conf.TotalMemory(), m.available, defaultMemory)
	if total == 0 {
		if total = ceiling; m.available == m.physical {
			total = max(ceiling/machineShare, min(ceiling, defaultMemory))
		}
		// The caches must fit into an explicit heap limit.
		total = min(total, cmp.Or(conf.MemoryLimit(), total))
	}
	o.RecordCacheBytes = cmp.Or(conf.RecordCacheSize(), total/recordCacheShare)
	o.CacheBytes = cmp.Or(conf.BlockCacheSize(), total/blockCacheShare)
	o.IndexBytes = cmp.Or(conf.IndexCacheSize(), total/indexCacheShare)
	if o.MemTableBytes == engine.DefaultOptions().MemTableBytes {
		o.MemTableBytes = max(min(o.MemTableBytes, total/memtableShare), 1<<20)
	}

	outside := o.OutsideHeap()
	heap := o.MemoryBudget() - outside
	heap += max(heapSlack, heap/heapSlackShare)
	most := ceiling - ceiling/pageCacheShare - outside
	if conf.IndexCacheSize() == 0 && (conf.BlockCacheSize() > 0 || conf.RecordCacheSize() > 0) {
		// The node was sized cache by cache, possibly for a release without this one.
		o.IndexBytes = min(o.IndexBytes, o.CacheBytes, max(most-heap, total/leastIndexShare))
	}
	if caches := o.RecordCacheBytes + o.CacheBytes - outside; most < caches+caches/2 {
		most = math.MaxInt64 // such a limit would only make the garbage collector run constantly
	}
	o.OnIndexBytes = func(bytes int64) {
		heapLimitMu.Lock()
		defer heapLimitMu.Unlock()
		if os.Getenv("GOMEMLIMIT") == "" {
			debug.SetMemoryLimit(cmp.Or(conf.MemoryLimit(), min(heap+bytes, most)))
		}
	}
	switch conf.DirectIO() {
	case "yes":
		o.BufferedBytes = -1
	case "auto":
		o.BufferedBytes = max(ceiling-heap-outside, ceiling/pageCacheShare)
	}
}

// limitMemory sets the garbage collector's pace: most of the caches is in the heap, so without a
// limit that could reach a multiple of them. GOGC and GOMEMLIMIT in the environment have
// precedence.
func limitMemory(o engine.Options) {
	o.OnIndexBytes(0)
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
}

// Package tuning adapts the Go runtime to a node's workload: the heap limit, the garbage collector,
// huge pages and GOMAXPROCS. These settings affect the entire process, so a process that runs
// several nodes must not apply them.
package tuning

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// PhysicalMemory returns the machine's memory in bytes, or 0 if unknown.
func PhysicalMemory() int64 { return minMemory(memlimit.FromSystem) }

// AvailableMemory returns the memory that the process may use, in bytes: the machine's memory or a
// lower cgroup limit, including memory.high, or 0 if unknown.
var AvailableMemory = sync.OnceValue(func() int64 {
	high := func() (uint64, error) { return memoryHigh(os.DirFS("/")), nil }
	return minMemory(memlimit.FromCgroup, high, memlimit.FromSystem)
})

// minMemory returns the smallest known limit, or 0 if none is known. A cgroup limit can exceed the
// physical memory.
func minMemory(limits ...memlimit.Provider) int64 {
	least := uint64(0)
	for _, limit := range limits {
		if n, err := limit(); err == nil && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return int64(min(least, math.MaxInt64))
}

// RuntimeMemory returns the bytes that the Go runtime has taken from the system and not returned.
func RuntimeMemory() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}

// heapLimitMu serializes changes of the heap limit and of GOGC, which reserve lifts temporarily.
var heapLimitMu sync.Mutex

// SetHeapLimit sets the runtime's soft memory limit. The caches are mostly on the heap, which could
// grow to a multiple of their size without a limit. The GOMEMLIMIT environment variable takes
// precedence.
func SetHeapLimit(bytes int64) {
	heapLimitMu.Lock()
	defer heapLimitMu.Unlock()
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// returnInterval is the minimum time between the collections that ReturnMemory forces.
const returnInterval = time.Minute

var returnedRecently atomic.Bool

// ReturnMemory starts to collect garbage and to return free memory to the system. A node that only
// reads allocates so little that the runtime would take minutes to do so.
func ReturnMemory() {
	if !returnedRecently.Swap(true) {
		go func() {
			debug.FreeOSMemory()
			time.AfterFunc(returnInterval, func() { returnedRecently.Store(false) })
		}()
	}
}

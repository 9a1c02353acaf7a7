package tuning

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// smallHeap is the size up to which the heap uses small pages, so that a node with little data
	// takes no more memory than it needs.
	smallHeap = 64 << 20
	// reserveChunk is the size of each allocation in reserve. It is small because the runtime
	// zeroes an entire allocation if any of its pages has been used before.
	reserveChunk = 64 << 20
	hugePage     = 2 << 20
)

// PreferHugePages requests transparent huge pages for the heap once it outgrows smallHeap. A page
// fault costs as much as several commands, and so does a lookup that misses the TLB; huge pages
// make both rare. Their drawback in Redis, large copy-on-write copies after a fork, does not apply
// to Cairn.
//
// A huge page can be released only as a whole, so if memory is scarce, small pages leave more for
// the page cache.
//
// The heap is shared by the process, so only its first server makes the request.
var PreferHugePages = sync.OnceFunc(func() {
	if heap := debug.SetMemoryLimit(-1); heap <= AvailableMemory()/2 && hasHugePages() && mayReserve() {
		onLargeHeap(func() {
			collapse()
			reserve(heap)
			close(hugePagesRequested)
		})
	}
})

// hugePagesRequested is closed once huge pages have been requested.
var hugePagesRequested = make(chan struct{})

// hasHugePages reports whether transparent huge pages are enabled. MADV_COLLAPSE would create them
// even if the operator has disabled them.
func hasHugePages() bool {
	mode, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	return err == nil && !bytes.Contains(mode, []byte("[never]"))
}

// mayReserve reports whether address space can be reserved at no cost. With strict overcommit
// accounting or an address space limit, reserving it would kill the process.
func mayReserve() bool {
	mode, err := os.ReadFile("/proc/sys/vm/overcommit_memory")
	var limit unix.Rlimit
	return err == nil && !bytes.HasPrefix(mode, []byte("2")) &&
		unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil && limit.Cur == math.MaxUint64
}

// onLargeHeap calls fn after the first garbage collection whose heap goal exceeds smallHeap.
func onLargeHeap(fn func()) {
	afterCollection(func() {
		goal := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		if metrics.Read(goal); goal[0].Value.Uint64() > smallHeap {
			go fn()
		} else {
			onLargeHeap(fn)
		}
	})
}

// collapse replaces the heap's existing small pages with huge pages, because the runtime reuses
// those addresses first. Linux before 6.1 does this only gradually.
func collapse() {
	maps, _ := os.ReadFile("/proc/self/maps")
	inHeap := uintptr(unsafe.Pointer(unsafe.SliceData(maps)))
	for line := range bytes.Lines(maps) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(string(line), "%x-%x ", &from, &to); n != 2 || inHeap < from || inHeap >= to {
			continue
		}
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE)
		// Collapse one page at a time, because other threads block on memory that is being copied.
		for at := (from + hugePage - 1) &^ (hugePage - 1); at+hugePage <= to; at += hugePage {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, hugePage, unix.MADV_COLLAPSE)
		}
	}
}

// reserve allocates address space for the heap to grow into, marks it for huge pages and frees it;
// the runtime reuses these addresses first. MADV_HUGEPAGE applies to a range, so it would otherwise
// have to be repeated whenever the heap grows.
func reserve(heap int64) {
	heapLimitMu.Lock()
	defer heapLimitMu.Unlock()
	// The untouched allocations must not trigger a garbage collection.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	var chunks [][]byte
	for ; heap > 0; heap -= reserveChunk {
		piece := make([]byte, min(heap, reserveChunk))
		if unix.Madvise(piece, unix.MADV_HUGEPAGE) != nil {
			break // huge pages are not supported
		}
		chunks = append(chunks, piece)
	}
	clear(chunks)
	debug.FreeOSMemory()
}

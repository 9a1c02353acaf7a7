package main

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// smallHeap is what the heap may grow to with small pages: a node with few data takes no more
	// memory than it uses.
	smallHeap = 64 << 20
	// reservePiece is how much is asked for at a time. Go clears a piece of which any page has been
	// in use, so they are small.
	reservePiece = 64 << 20
	hugePage     = 2 << 20
)

// preferHugePages asks the system for huge pages for the heap, once that outgrows smallHeap. The
// first touch of a page costs as much as several commands, and so does a look-up whose page the
// processor does not know; with huge pages both are rare. What they cost Redis, copies of much
// memory after a fork, Cairn never pays.
//
// A huge page comes back only as a whole: where memory is scarce, small ones leave more for the
// page cache.
//
// The heap belongs to the process, so only the first of its servers asks.
var preferHugePages = sync.OnceFunc(func() {
	if heap := debug.SetMemoryLimit(-1); heap <= availableMemory()/2 && hasHugePages() && mayReserve() {
		whenLarge(func() {
			collapse()
			reserve(heap)
			close(hugePagesBegun)
		})
	}
})

// hugePagesBegun is closed when huge pages have been asked for.
var hugePagesBegun = make(chan struct{})

// hasHugePages reports whether the system gives huge pages to a process that asks. MADV_COLLAPSE
// would give them against the operator's will.
func hasHugePages() bool {
	mode, err := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled")
	return err == nil && !bytes.Contains(mode, []byte("[never]"))
}

// mayReserve reports whether addresses are free: where the system counts them as memory, or limits
// them, the process would end.
func mayReserve() bool {
	mode, err := os.ReadFile("/proc/sys/vm/overcommit_memory")
	var limit unix.Rlimit
	return err == nil && !bytes.HasPrefix(mode, []byte("2")) &&
		unix.Getrlimit(unix.RLIMIT_AS, &limit) == nil && limit.Cur == math.MaxUint64
}

// whenLarge calls fn after the first collection that lets the heap outgrow smallHeap.
func whenLarge(fn func()) {
	collected := new([64]byte)
	runtime.AddCleanup(collected, func(fn func()) {
		goal := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		if metrics.Read(goal); goal[0].Value.Uint64() > smallHeap {
			go fn()
		} else {
			whenLarge(fn)
		}
	}, fn)
}

// collapse has huge pages take the place of the small ones that the heap has already, because Go
// uses these first. Linux before 6.1 does so only by and by.
func collapse() {
	maps, _ := os.ReadFile("/proc/self/maps")
	inHeap := uintptr(unsafe.Pointer(unsafe.SliceData(maps)))
	for line := range bytes.Lines(maps) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(string(line), "%x-%x ", &from, &to); n != 2 || inHeap < from || inHeap >= to {
			continue
		}
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE)
		// One at a time, because others wait meanwhile for what is being copied.
		for at := (from + hugePage - 1) &^ (hugePage - 1); at+hugePage <= to; at += hugePage {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, at, hugePage, unix.MADV_COLLAPSE)
		}
	}
}

// reserve takes addresses for the heap to grow into, and gives them back: Go uses these first. The
// system wants to be asked for each range, and would have to be whenever the heap grows.
func reserve(heap int64) {
	heapLimitMu.Lock()
	defer heapLimitMu.Unlock()
	// Nothing is to be collected because of what only seems to be there.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	var taken [][]byte
	for ; heap > 0; heap -= reservePiece {
		piece := make([]byte, min(heap, reservePiece))
		if unix.Madvise(piece, unix.MADV_HUGEPAGE) != nil {
			break // this system has none
		}
		taken = append(taken, piece)
	}
	clear(taken)
	debug.FreeOSMemory()
}

package main

import (
	"runtime/metrics"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
)

// The first touch of a huge page takes 0.1 ms, and 4 ms in a virtual machine that gets its memory
// from the host page by page. All clients wait if the event loop is the one to touch it. So while
// the heap grows quickly, a goroutine has the pages ready that the heap grows into next.

const (
	aheadEvery = 50 * time.Millisecond
	// aheadRest is aheadEvery while nothing is committed: the store may have been replaced.
	aheadRest = 10 * time.Second
	// The pages that are ready last for aheadLooks looks at the present pace, and are no more than
	// mostAhead bytes. Go does not count them until it uses them.
	aheadLooks = 3
	mostAhead  = 48 << 20
)

// keepHeapAhead starts that goroutine, which runs until done is called.
func keepHeapAhead(store func() *engine.Store) (done func()) {
	stop := make(chan struct{})
	go func() {
		select {
		case <-hugePagesBegun:
		case <-stop:
			return
		}
		for {
			select {
			case <-store().NextCommit():
				if !followHeap(stop) {
					return
				}
			case <-time.After(aheadRest):
			case <-stop:
				return
			}
		}
	}()
	return func() { close(stop) }
}

// followHeap returns when the heap grows slowly or not at all, or false when it is stopped.
func followHeap(stop <-chan struct{}) bool {
	for before := inUse(); ; {
		select {
		case <-time.After(aheadEvery):
		case <-stop:
			return false
		}
		now := inUse()
		if now < before+hugePage {
			return true
		}
		touchAhead(min(aheadLooks*(now-before)+2*hugePage, mostAhead))
		before = now
	}
}

// inUse is the memory that Go has taken from the system, and has not given back.
func inUse() uint64 {
	bytes := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(bytes)
	return bytes[0].Value.Uint64() - bytes[1].Value.Uint64()
}

// sampleBytes is so much that Go gives it pages of its own: the lowest that are free.
const sampleBytes = 64 << 10

// sampled keeps the compiler from putting what touchAhead allocates on the stack.
var sampled *[sampleBytes]byte

// touchAhead has the system provide memory for the addresses that Go is likely to use next. That
// changes no byte, costs next to nothing where there is memory, and fails before Linux 5.14.
func touchAhead(bytes uint64) {
	sampled = new([sampleBytes]byte)
	from := uintptr(unsafe.Pointer(sampled)) &^ (hugePage - 1)
	for at := from; at < from+uintptr(bytes); at += hugePage {
		if _, _, err := unix.Syscall(unix.SYS_MADVISE, at, hugePage, unix.MADV_POPULATE_WRITE); err != 0 {
			return
		}
	}
}

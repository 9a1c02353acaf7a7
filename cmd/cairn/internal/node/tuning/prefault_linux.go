package tuning

import (
	"runtime/metrics"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
)

// The first access to a huge page takes 0.1 ms, or 4 ms in a virtual machine whose host allocates
// memory on demand. If the event loop takes that fault, all clients wait. While the heap grows
// quickly, a goroutine therefore prefaults the pages that the heap will use next.

const (
	prefaultInterval = 50 * time.Millisecond
	// prefaultIdleInterval is how often an idle prefaulter checks whether the store was replaced.
	prefaultIdleInterval = 10 * time.Second
	// Enough pages are prefaulted for prefaultIntervals intervals at the current growth rate, up to
	// maxPrefaultBytes. The Go runtime does not count them until it uses them.
	prefaultIntervals = 3
	maxPrefaultBytes  = 48 << 20
)

// StartPrefaulter starts the prefaulting goroutine, which runs until done is called.
func StartPrefaulter(store func() *engine.Store) (done func()) {
	stop := make(chan struct{})
	go func() {
		select {
		case <-hugePagesRequested:
		case <-stop:
			return
		}
		for {
			select {
			case <-store().NextCommit():
				if !followHeap(stop) {
					return
				}
			case <-time.After(prefaultIdleInterval):
			case <-stop:
				return
			}
		}
	}()
	return func() { close(stop) }
}

// followHeap prefaults pages until the heap stops growing quickly. It returns false if stop is
// closed.
func followHeap(stop <-chan struct{}) bool {
	for before := inUse(); ; {
		select {
		case <-time.After(prefaultInterval):
		case <-stop:
			return false
		}
		now := inUse()
		if now < before+hugePage {
			return true
		}
		prefault(min(prefaultIntervals*(now-before)+2*hugePage, maxPrefaultBytes))
		before = now
	}
}

// inUse returns the memory that the Go runtime has obtained from the OS and not released.
func inUse() uint64 {
	bytes := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(bytes)
	return bytes[0].Value.Uint64() - bytes[1].Value.Uint64()
}

// sampleBytes is large enough that the runtime allocates dedicated pages, the lowest free ones.
const sampleBytes = 64 << 10

// sampled forces the allocation in prefault onto the heap.
var sampled *[sampleBytes]byte

// prefault asks the kernel to populate the addresses that the runtime is likely to use next. This
// modifies no data, costs almost nothing for resident pages, and fails before Linux 5.14.
func prefault(bytes uint64) {
	sampled = new([sampleBytes]byte)
	from := uintptr(unsafe.Pointer(sampled)) &^ (hugePage - 1)
	for at := from; at < from+uintptr(bytes); at += hugePage {
		if _, _, err := unix.Syscall(unix.SYS_MADVISE, at, hugePage, unix.MADV_POPULATE_WRITE); err != 0 {
			return
		}
	}
}

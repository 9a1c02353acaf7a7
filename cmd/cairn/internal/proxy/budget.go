package proxy

import (
	"context"
	"crypto/tls"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// Estimates of memory that is not charged as it is allocated.
const (
	programBytes = 40 << 20 // the resident part of the executable
	runtimeBytes = 8 << 20  // the heap of an idle proxy, including the script cache
	sessionBytes = outputBuffer + 10<<10
	linkBytes    = linkBuffer + 1<<10
	tlsBytes     = 24 << 10
	opBytes      = 192
	argBytes     = 24
)

const (
	// granule is the unit in which accounts use the budget, so that most charges touch no shared
	// memory.
	granule = 4 << 10
	// smallAccount is the size up to which an account may use the budget's reserve.
	smallAccount = 128 << 10
	// tinyReply covers a status or an integer, which is buffered even if the budget is exhausted.
	tinyReply = 24
)

// HeapLimit returns the Go runtime's memory limit for the given Options.Memory.
func HeapLimit(memory int64) int64 { return memory - programBytes }

// bufferLimit leaves a quarter of the heap for garbage.
func bufferLimit(memory int64) int64 { return (HeapLimit(memory) - runtimeBytes) / 4 * 3 }

func connBytes(plain int64, conf *tls.Config) int64 {
	if conf != nil {
		return plain + tlsBytes
	}
	return plain
}

// budget limits the memory of all sessions. An eighth is reserved for connections and small
// requests, so that large requests cannot lock other clients out.
type budget struct {
	limit    int64
	garbage  atomic.Int64 // from large buffers, since the last forced collection
	used     atomic.Int64
	backlogs atomic.Int64 // the part of used that holds unparsed pipelines
	large    atomic.Int64 // the part of used that accounts above smallAccount hold

	// These serve account.await.
	evict                 func() bool // ends a session whose client has left, if there is one
	turn                  chan struct{}
	waiting, waitingLarge atomic.Int64 // the parts of used and large that waiting sessions hold
	granted               atomic.Int64 // the clock value at which a wait last succeeded
}

func (b *budget) unreserved() int64 { return b.limit - b.limit/8 }

// forAdmission leaves half of the reserve to the clients that are already connected.
func (b *budget) forAdmission() int64 { return b.limit - b.limit/16 }

// take fails if the total would exceed limit.
func (b *budget) take(n, limit int64) bool {
	for {
		used := b.used.Load()
		if used+n > limit {
			return false
		}
		if b.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// give returns memory that is no longer referenced.
func (b *budget) give(n int64) {
	if n > smallAccount && b.garbage.Add(n) > b.limit/8 {
		runtime.GC() // large allocations would outpace a concurrent collection
		b.garbage.Store(0)
	}
	b.used.Add(-n)
}

// usage is the part of the budget that one session's accounts hold.
type usage struct {
	budget       *budget
	ctx          context.Context // ends waits
	total, large atomic.Int64

	turnMu    sync.Mutex
	turnStart time.Duration              // a clock value
	turn      atomic.Pointer[time.Timer] // runs while the session has the turn
}

// account is one use of the budget. It is not safe for concurrent use.
type account struct {
	*usage
	size, held int64 // held is size, rounded up to granules
	spills     bool  // it grows while its session waits, so it does not count as large
}

// resize reports false, and changes nothing, if the budget lacks the memory. The first granule is
// always granted, so that a session can make progress.
func (a *account) resize(size int64) bool { return a.resizeWithReserve(size, smallAccount) }

// resizeWithReserve lets an account of up to small bytes use the budget's reserve.
func (a *account) resizeWithReserve(size, small int64) bool {
	held, limit := (size+granule-1)&^(granule-1), a.budget.limit
	switch {
	case held == a.held:
		a.size = size
		return true
	case held == granule:
		limit = math.MaxInt64
	case held > small:
		limit = a.budget.unreserved()
	}
	if held < a.held {
		a.budget.give(a.held - held)
	} else if !a.budget.take(held-a.held, limit) {
		return false
	}
	a.total.Add(held - a.held)
	if change := largePart(held) - largePart(a.held); change != 0 && !a.spills {
		a.large.Add(change)
		a.budget.large.Add(change)
	}
	a.size, a.held = size, held
	return true
}

func largePart(held int64) int64 {
	if held > smallAccount {
		return held
	}
	return 0
}

func (a *account) add(n int) bool { return a.resize(max(0, a.size+int64(n))) }

// spool is a buffer that is charged to an account. If it cannot get the memory, it discards all
// data instead of failing, so that the rest of a reply is still consumed.
type spool struct {
	account  *account
	buf      []byte
	overflow bool
}

// grow makes space for n more bytes.
func (s *spool) grow(n int) {
	need, old := len(s.buf)+n, cap(s.buf)
	if need <= old || s.overflow {
		return
	}
	if size := max(need, old+old/2); s.account.reserve(size) || size <= tinyReply {
		s.buf = append(make([]byte, 0, size), s.buf...)
	} else {
		s.buf, s.overflow = nil, true
	}
	s.account.add(-old)
}

func (s *spool) Write(b []byte) (int, error) {
	if s.grow(len(b)); !s.overflow {
		s.buf = append(s.buf, b...)
	}
	return len(b), nil
}

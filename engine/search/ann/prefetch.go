package ann

import (
	"sync"
	"sync/atomic"
	"time"
)

// A read that takes longer than slowRead has probably waited for the disk. Tests change it.
var slowRead = 70 * time.Microsecond

const (
	// A prefetcher keeps a score of recent reads. One slow read counts as much as slowWeight fast
	// ones, because waiting for the disk costs about as much as that many needless prefetches. The
	// data is considered uncached once the score reaches coldScore. That takes three slow reads,
	// because a single one may be due to the scheduler.
	slowWeight = 24
	coldScore  = 5 * slowWeight / 2
	maxScore   = 4 * slowWeight
	// prefetchBatch entries are prefetched at a time, by up to prefetchDepth goroutines. A batch is
	// small enough to stay in the cache until it is used.
	prefetchBatch = 64
	prefetchDepth = 16
)

// prefetcher overlaps the disk's latency for entries that are about to be read one at a time. It
// does nothing while most recent reads were fast, and never affects a result.
type prefetcher struct {
	score int
}

// observe notes that slow of n reads were slow.
func (p *prefetcher) observe(n, slow int) {
	p.score = min(max(p.score+slow*slowWeight-(n-slow), 0), maxScore)
}

func (p *prefetcher) cold() bool { return p.score >= coldScore }

// slowSince returns 1 if a read that began at start and has just ended was slow, and otherwise 0.
func slowSince(start time.Time) int {
	if time.Since(start) > slowRead {
		return 1
	}
	return 0
}

// fetch calls read concurrently for each number below n, and returns how many calls were slow.
// Failures are left for the subsequent reads to report.
func fetch(n int, read func(i int)) int {
	var next, slow atomic.Int64
	var wg sync.WaitGroup
	for range min(n, prefetchDepth) {
		wg.Go(func() {
			defer func() { _ = recover() }()
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				start := time.Now()
				read(i)
				slow.Add(int64(slowSince(start)))
			}
		})
	}
	wg.Wait()
	return int(slow.Load())
}

// inBatches calls read for the numbers below n in order, until it returns false. While reads are
// slow, it first calls warm for a batch of them.
func (p *prefetcher) inBatches(n, batch int, warm func(i int), read func(i int) (more bool, err error)) error {
	for i, warmed := 0, 0; i < n; i++ {
		if p.cold() && i >= warmed && i+1 < n {
			first := i
			warmed = min(i+batch, n)
			p.observe(warmed-first, fetch(warmed-first, func(j int) { warm(first + j) }))
		}
		start := time.Now()
		if more, err := read(i); !more || err != nil {
			return err
		}
		if i >= warmed {
			p.observe(1, slowSince(start))
		}
	}
	return nil
}

func discard([]byte) error { return nil }

// warmCopies reads the block of a document's copies into the cache.
func (r *Reader) warmCopies(doc uint32) {
	_, _ = r.kv.Get(appendKey(nil, copiesPrefix, doc/r.blockDocs()), discard)
}

// warmCodes reads the first chunk of a partition into the cache.
func (r *Reader) warmCodes(partition int) {
	if r.cachedCodes(partition) == nil {
		_, _ = r.kv.Get(appendKey(nil, codesPrefix, uint32(partition), 0), discard)
	}
}

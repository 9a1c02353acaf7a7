package harness

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// Loader writes records over several pipelined connections and watches for stalls.
type Loader struct {
	Node    *testnode.Node
	Clients int
	Window  int // commands sent before their replies are read
	Total   int
	// Command builds the i-th command; scratch holds random bytes that it may use.
	Command func(i int, scratch []byte) []string
	// Random is the number of random bytes that Command needs.
	Random int
}

// LoadResult holds the timings of a load.
type LoadResult struct {
	Elapsed time.Duration
	// Stall is the longest time without a reply on any connection.
	Stall time.Duration
}

// Rate returns the records per second of a load of n records.
func (r LoadResult) Rate(n int) float64 { return float64(n) / r.Elapsed.Seconds() }

// Run sends all commands. The first error reply ends it.
func (l Loader) Run(ctx context.Context) (LoadResult, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next, done atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for range l.Clients {
		wg.Go(func() {
			if err := l.client(ctx, &next, &done); err != nil {
				cancel(err)
			}
		})
	}
	finished := make(chan struct{})
	go func() { wg.Wait(); close(finished) }()
	stall := l.watch(&done, finished)
	return LoadResult{time.Since(start), stall}, context.Cause(ctx)
}

// client sends windows of commands until none are left.
func (l Loader) client(ctx context.Context, next, done *atomic.Int64) error {
	c, err := l.Node.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	rng := rand.NewChaCha8([32]byte{byte(next.Load()), byte(time.Now().UnixNano())})
	scratch := make([]byte, l.Random)
	for ctx.Err() == nil {
		from := int(next.Add(int64(l.Window))) - l.Window
		to := min(from+l.Window, l.Total)
		if from >= to {
			return nil
		}
		for i := from; i < to; i++ {
			// ChaCha8.Read never fails.
			_, _ = rng.Read(scratch)
			if err := c.Send(l.Command(i, scratch)...); err != nil {
				return err
			}
		}
		if err := c.Flush(); err != nil {
			return err
		}
		for i := from; i < to; i++ {
			v, err := c.Receive()
			if err == nil {
				err = v.Err()
			}
			if err != nil {
				return fmt.Errorf("record %d: %w", i, err)
			}
			done.Add(1)
		}
	}
	return nil
}

// watch reports progress until finished is closed, and returns the longest stall.
func (l Loader) watch(done *atomic.Int64, finished <-chan struct{}) (stall time.Duration) {
	const step = 10 * time.Millisecond
	tick := time.NewTicker(step)
	defer tick.Stop()
	start := time.Now()
	seen, moved, lastReport := int64(0), start, start
	for {
		select {
		case <-finished:
			return stall
		case now := <-tick.C:
			n := done.Load()
			if n == seen {
				stall = max(stall, now.Sub(moved))
				continue
			}
			seen, moved = n, now
			if now.Sub(lastReport) >= 5*time.Second {
				lastReport = now
				Progress("  %d of %d, %.0f/s, longest stall %v", n, l.Total, float64(n)/now.Sub(start).Seconds(), stall.Round(time.Millisecond))
			}
		}
	}
}

// RecordLoader loads total records of size random bytes under redis-benchmark's key names.
func RecordLoader(n *testnode.Node, total, size int) Loader {
	return Loader{Node: n, Clients: 50, Window: 16, Total: total, Random: size, Command: func(i int, scratch []byte) []string {
		return []string{"SET", fmt.Sprintf("key:%012d", i), string(scratch)}
	}}
}

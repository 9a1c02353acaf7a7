package inmemory

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// mixedTest chooses GET or SET at random for each request, which redis-benchmark cannot do.
const mixedTest = "mixed"

// measureMixed is like harness.RedisBenchmark for mixedTest. Every key must exist.
func measureMixed(ctx context.Context, o harness.Options, n *testnode.Node, w harness.Workload) (m harness.Measurement, err error) {
	before, err := harness.CPUTime(n.PID())
	if err != nil {
		return m, err
	}
	var pipelines atomic.Int64
	pipelines.Store(int64(max(o.RequestsOf(w)/w.Pipeline, 1)))
	latencies := make([][]time.Duration, o.Clients)
	group, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i := range latencies {
		group.Go(func() (err error) {
			latencies[i], err = sendMixed(ctx, o, n, w.Pipeline, &pipelines)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return m, err
	}
	elapsed := time.Since(start)
	after, err := harness.CPUTime(n.PID())
	all := slices.Concat(latencies...)
	slices.Sort(all)
	requests := float64(len(all) * w.Pipeline)
	return harness.Measurement{
		Rate: requests / elapsed.Seconds(),
		P50:  harness.Percentile(all, 50).Seconds() * 1000,
		P99:  harness.Percentile(all, 99).Seconds() * 1000,
		CPU:  float64((after - before).Microseconds()) / requests,
	}, err
}

// sendMixed sends pipelines until none remain, and returns their latencies. It decodes no values,
// because the client's CPU time would bring the ratio of two proxies closer to 1.
func sendMixed(ctx context.Context, o harness.Options, n *testnode.Node, depth int, remaining *atomic.Int64) (latencies []time.Duration, _ error) {
	c, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	defer c.CloseOnDone(ctx)()
	value, header := strings.Repeat("x", o.ValueSize), fmt.Sprintf("$%d\r\n", o.ValueSize)
	writes := make([]bool, depth)
	for remaining.Add(-1) >= 0 {
		for i := range writes {
			key := benchmarkKey(rand.N(o.Keys))
			if writes[i] = rand.N(2) == 0; writes[i] {
				c.Send("SET", key, value)
			} else {
				c.Send("GET", key)
			}
		}
		start := time.Now()
		err := c.Flush()
		for i := 0; i < depth && err == nil; i++ {
			if writes[i] {
				err = skipReply(c.Reader(), "+OK\r\n", 0)
			} else {
				err = skipReply(c.Reader(), header, o.ValueSize+len("\r\n"))
			}
		}
		if err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(start))
	}
	return latencies, nil
}

// skipReply checks the first line of a reply, and discards the given number of bytes after it.
func skipReply(in *bufio.Reader, firstLine string, rest int) error {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return err
	}
	if string(line) != firstLine {
		return fmt.Errorf("got %q instead of %q", line, firstLine)
	}
	_, err = in.Discard(rest)
	return err
}

// benchmarkKey returns the name that redis-benchmark gives to a key.
func benchmarkKey(i int) string { return fmt.Sprintf("key:%012d", i) }

package inmemory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// minProxyRatios holds the required ratio to twemproxy's rate, by pipeline depth.
var minProxyRatios = map[int]float64{1: 0.6, 16: 0.8}

// maxAddedLatency is the limit for the median latency that "cairn proxy" adds, in µs.
const maxAddedLatency = 150

// proxySide is a proxy with its nodes and its measurements, one per round.
type proxySide struct {
	name  string
	proxy *testnode.Node
	nodes []*testnode.Node

	results         results                        // with the CPU time of the proxy
	nodeCPU         map[harness.Workload][]float64 // µs per request, summed over the nodes
	direct, proxied []float64                      // median latencies of one client, in µs
}

func newProxySide(name string) *proxySide {
	return &proxySide{name: name, results: make(results), nodeCPU: make(map[harness.Workload][]float64)}
}

// Proxy compares "cairn proxy" over a cluster with twemproxy over standalone nodes, and with other
// builds of Cairn, each over a cluster of its own.
func Proxy(ctx context.Context, o harness.Options, binary string) error {
	o.Tests = cmp.Or(o.Tests, "set,get,"+mixedTest+","+shortTest)
	o.Requests = max(o.Requests/2, 1) // each request takes two hops
	loads, err := workloads(o)
	if err != nil {
		return err
	}
	isShort := func(w harness.Workload) bool { return w.Test == shortTest }
	short := slices.ContainsFunc(loads, isShort)
	if short && o.RowTime < time.Millisecond {
		return errors.New("-row-time is too short")
	}
	var builds []*proxySide
	for i, r := range append([]harness.Rival{{Name: "cairn proxy", Program: binary, IsCairn: true}}, o.Rivals...) {
		if !r.IsCairn {
			return fmt.Errorf("-against: %s is not a build of cairn", r.Name)
		}
		s := newProxySide(r.Name)
		defer s.kill()
		if err := s.startCairnProxy(ctx, o, r.Program, fmt.Sprint("build", i)); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		builds = append(builds, s)
	}
	if loads = slices.DeleteFunc(loads, isShort); len(loads) > 0 {
		theirs := newProxySide("twemproxy")
		defer theirs.kill()
		if err := theirs.startTwemproxy(ctx, o, binary); err != nil {
			return fmt.Errorf("%s: %w", theirs.name, err)
		}
		if err := measureProxies(ctx, o, loads, append([]*proxySide{theirs}, builds...)); err != nil {
			return err
		}
		fmt.Print(proxyTables(o, loads, theirs, builds[0], builds[1:]...))
	}
	if !short {
		return nil
	}
	table, err := shortConnections(ctx, o, builds)
	fmt.Print(table)
	return err
}

// measureProxies runs all rounds, with the sides in alternating order.
func measureProxies(ctx context.Context, o harness.Options, loads []harness.Workload, sides []*proxySide) error {
	for round := range o.Rounds {
		harness.Progress("round %d of %d", round+1, o.Rounds)
		for _, w := range loads {
			for _, s := range sides {
				if err := s.measureThroughput(ctx, o, w); err != nil {
					return fmt.Errorf("%s: %w", s.name, err)
				}
			}
		}
		for _, s := range sides {
			if err := s.measureLatency(ctx, max(o.Requests/20, 1)); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		slices.Reverse(sides)
	}
	return nil
}

func (s *proxySide) measureThroughput(ctx context.Context, o harness.Options, w harness.Workload) error {
	before, err := totalCPU(s.nodes)
	if err != nil {
		return err
	}
	var m harness.Measurement
	if w.Test == mixedTest {
		m, err = measureMixed(ctx, o, s.proxy, w)
	} else {
		m, err = harness.RedisBenchmark(ctx, o, s.proxy, w, o.RequestsOf(w), "-t", w.Test)
	}
	if err != nil {
		return err
	}
	after, err := totalCPU(s.nodes)
	if err != nil {
		return err
	}
	o.Record(w.Row(), s.name, m.Sample())
	s.results[w] = append(s.results[w], m)
	s.nodeCPU[w] = append(s.nodeCPU[w], float64((after-before).Microseconds())/float64(o.RequestsOf(w)))
	harness.Progress("  %-12s %-5s pipeline %-2d %9.0f/s  p99 %6.2f ms  %5.2f µs CPU", s.name, w.Test, w.Pipeline, m.Rate, m.P99, m.CPU)
	return nil
}

func totalCPU(nodes []*testnode.Node) (sum time.Duration, err error) {
	for _, n := range nodes {
		cpu, err := harness.CPUTime(n.PID())
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}

// measureLatency reads one key from the node that stores it, and then through the proxy.
func (s *proxySide) measureLatency(ctx context.Context, requests int) error {
	key := benchmarkKey(0)
	owner, err := s.owner(key)
	if err != nil {
		return err
	}
	direct, err := medianGetLatency(ctx, owner, key, requests)
	if err != nil {
		return err
	}
	proxied, err := medianGetLatency(ctx, s.proxy, key, requests)
	s.direct, s.proxied = append(s.direct, direct), append(s.proxied, proxied)
	return err
}

// medianGetLatency returns µs. The histogram of redis-benchmark is too coarse for the difference of
// two round trips on loopback.
func medianGetLatency(ctx context.Context, n *testnode.Node, key string, requests int) (float64, error) {
	c, err := n.Dial()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	latencies := make([]float64, 0, requests)
	for len(latencies) < requests && ctx.Err() == nil {
		start := time.Now()
		if _, err := c.Must("GET", key); err != nil {
			return 0, err
		}
		latencies = append(latencies, float64(time.Since(start))/float64(time.Microsecond))
	}
	return harness.Median(latencies), ctx.Err()
}

// throughputTable renders the medians of two sides. minRatio returns the threshold for a pipeline
// depth, or 0 for none.
func throughputTable(b *strings.Builder, loads []harness.Workload, theirs, ours *proxySide, minRatio func(depth int) float64) {
	fmt.Fprintf(b, "\n| | pipeline | %s/s | %s/s | ratio | p50 ms | p99 ms | proxy CPU µs/op | node CPU µs/op | |\n", theirs.name, ours.name)
	b.WriteString("|---|---|---|---|---|---|---|---|---|---|\n")
	for _, w := range loads {
		t, c := harness.MedianMeasurement(theirs.results[w]), harness.MedianMeasurement(ours.results[w])
		var limit, verdict string
		if ratio := minRatio(w.Pipeline); ratio > 0 {
			limit, verdict = fmt.Sprintf(" (≥ %.2f)", ratio), harness.Verdict(c.Rate >= ratio*t.Rate)
		}
		fmt.Fprintf(b, "| %s | %d | %.0f | %.0f | %.2f%s | %.2f / %.2f | %.2f / %.2f | %.1f / %.1f | %.1f / %.1f | %s |\n",
			strings.ToUpper(w.Test), w.Pipeline, t.Rate, c.Rate, c.Rate/t.Rate, limit, t.P50, c.P50, t.P99, c.P99,
			t.CPU, c.CPU, harness.Median(theirs.nodeCPU[w]), harness.Median(ours.nodeCPU[w]), verdict)
	}
}

// proxyTables renders the medians of throughput and of latency. others are other builds of Cairn.
func proxyTables(o harness.Options, loads []harness.Workload, theirs, ours *proxySide, others ...*proxySide) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d shards, %d clients, %d-byte values, %d random keys, appendfsync %s, medians of %d rounds.\n"+
		"Pairs list the other proxy first; thresholds are in parentheses.\n", proxyShards, o.Clients, o.ValueSize, o.Keys, o.Fsync(), o.Rounds)
	throughputTable(&b, loads, theirs, ours, func(depth int) float64 { return minProxyRatios[depth] })
	for _, other := range others {
		throughputTable(&b, loads, other, ours, func(int) float64 { return harness.SameSpeed })
	}
	b.WriteString("\n| GET, one client | direct p50 µs | proxied p50 µs | added µs | |\n|---|---|---|---|---|\n")
	for _, s := range append([]*proxySide{theirs, ours}, others...) {
		direct, proxied := harness.Median(s.direct), harness.Median(s.proxied)
		var limit, verdict string
		if s == ours {
			limit, verdict = fmt.Sprintf(" (< %d)", maxAddedLatency), harness.Verdict(proxied-direct < maxAddedLatency)
		}
		fmt.Fprintf(&b, "| %s | %.0f | %.0f | %.0f%s | %s |\n", s.name, direct, proxied, proxied-direct, limit, verdict)
	}
	return b.String()
}

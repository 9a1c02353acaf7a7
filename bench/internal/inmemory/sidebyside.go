package inmemory

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

type results map[harness.Workload][]harness.Measurement

// Strings measures the commands on strings.
func Strings(ctx context.Context, o harness.Options, binary string) error {
	o.Tests = cmp.Or(o.Tests, "set,get,incr,mset")
	if o.Always {
		o.Tests = "set"
	}
	return sideBySide(ctx, o, binary, []string{o.Tests}, preload)
}

// sideBySide runs the tests on all servers alternately and prints the medians. Each group of tests
// gets fresh servers.
func sideBySide(ctx context.Context, o harness.Options, binary string, groups []string, preload func(context.Context, *testnode.Node, harness.Options) error) error {
	var all []harness.Workload
	measured := make([]results, len(o.Rivals)+1) // in the order of StartSides
	for i := range measured {
		measured[i] = make(results)
	}
	for i, tests := range groups {
		o := o
		o.Dir, o.Tests = filepath.Join(o.Dir, strconv.Itoa(i)), tests
		loads, err := workloads(o)
		if err == nil {
			err = measure(ctx, o, binary, loads, preload, measured)
		}
		if err != nil {
			return err
		}
		all = append(all, loads...)
	}
	theirs, ours := measured[:len(o.Rivals)], measured[len(o.Rivals)]
	if len(theirs) == 1 {
		fmt.Print(table(o, all, theirs[0], ours))
	} else {
		fmt.Print(rivalsTable(o, all, theirs, ours))
	}
	return nil
}

// measure runs the workloads on fresh servers and adds the results to measured.
func measure(ctx context.Context, o harness.Options, binary string, loads []harness.Workload, preload func(context.Context, *testnode.Node, harness.Options) error, measured []results) error {
	sides, err := harness.StartSides(o, binary)
	for _, s := range sides {
		defer s.Node.Kill()
	}
	if err != nil {
		return err
	}
	for _, s := range sides {
		harness.Progress("loading %s", s.Name)
		if err := preload(ctx, s.Node, o); err != nil {
			return err
		}
	}
	for round := range o.Rounds {
		for _, w := range loads {
			order := slices.All(sides)
			if round%2 == 1 {
				order = slices.Backward(sides)
			}
			for i, s := range order {
				m, err := benchmark(ctx, o, s.Node, w, s.ConnArgs...)
				if err != nil {
					return fmt.Errorf("%s: %w", s.Name, err)
				}
				o.Record(w.Row(), s.Name, m.Sample())
				measured[i][w] = append(measured[i][w], m)
				harness.Progress("round %d of %d: %-12s %-10s pipeline %-2d %9.0f/s  p99 %6.2f ms  %5.2f µs CPU", round+1, o.Rounds, s.Name, w.Test, w.Pipeline, m.Rate, m.P99, m.CPU)
			}
		}
	}
	return nil
}

func workloads(o harness.Options) ([]harness.Workload, error) {
	var loads []harness.Workload
	for test := range strings.SplitSeq(o.Tests, ",") {
		for p := range strings.SplitSeq(o.Pipelines, ",") {
			n, err := strconv.Atoi(p)
			if err != nil {
				return nil, err
			}
			loads = append(loads, harness.Workload{Test: test, Pipeline: n})
		}
	}
	return loads, nil
}

// preload writes every key that the tests may read or increment, so that all runs see the same
// data.
func preload(ctx context.Context, n *testnode.Node, o harness.Options) error {
	value := strings.Repeat("x", o.ValueSize)
	l := harness.Loader{Node: n, Clients: 4, Window: 100, Total: 2 * o.Keys, Command: func(i int, _ []byte) []string {
		if i < o.Keys {
			return []string{"SET", fmt.Sprintf("key:%012d", i), value}
		}
		return []string{"SET", fmt.Sprintf("counter:%012d", i-o.Keys), "1"}
	}}
	_, err := l.Run(ctx)
	return err
}

// benchmark runs redis-benchmark once and measures the server's CPU time.
func benchmark(ctx context.Context, o harness.Options, n *testnode.Node, w harness.Workload, connArgs ...string) (harness.Measurement, error) {
	if w.Test == acknowledgeTest {
		return acknowledger{n, o.Clients, w.Pipeline, o.RequestsOf(w) / 2}.run(ctx)
	}
	return harness.RedisBenchmark(ctx, o, n, w, o.RequestsOf(w), slices.Concat(connArgs, testArguments(w, o.ValueSize))...)
}

// threshold holds Cairn's required ratios to the other server: a minimum for rate, and maximums for
// cpu and p99.
type threshold struct{ rate, cpu, p99 float64 }

func (b threshold) metBy(ours, theirs harness.Measurement) bool {
	return ours.Rate >= theirs.Rate*b.rate && ours.CPU <= theirs.CPU*b.cpu && ours.P99 <= theirs.P99*b.p99
}

// thresholdOf returns a workload's threshold and reports whether it has one.
func thresholdOf(o harness.Options, r harness.Rival, w harness.Workload) (threshold, bool) {
	if r.IsCairn {
		return threshold{rate: harness.SameSpeed, cpu: 1000, p99: 1000}, true
	}
	if o.TLS != nil {
		return threshold{rate: 1, cpu: 1000, p99: 1000}, true
	}
	if o.Always {
		rate, ok := map[int]float64{1: 1.0, 16: 0.7}[w.Pipeline]
		return threshold{rate: rate, cpu: 1000, p99: 1000}, ok
	}
	if t := collectionTestOf(w.Test); t != nil {
		rate := map[int]float64{1: t.rate, 16: t.pipelined}[w.Pipeline]
		if rate == parity && t.group != "scripts" {
			return threshold{rate: rate, cpu: 1.3, p99: 1.5}, true
		}
		return threshold{rate: rate, cpu: 1000, p99: 1000}, rate > 0
	}
	rates := map[harness.Workload]float64{
		{Test: "set", Pipeline: 1}: 0.80, {Test: "get", Pipeline: 1}: 0.85, {Test: "incr", Pipeline: 1}: 0.80, {Test: "mset", Pipeline: 1}: 0.70,
		{Test: "set", Pipeline: 16}: 0.75, {Test: "get", Pipeline: 16}: 0.70, {Test: "incr", Pipeline: 16}: 0.75,
	}
	rate, ok := rates[w]
	cpu := map[int]float64{1: 1.5, 16: 2.0}[w.Pipeline]
	return threshold{rate, cpu, 1.5}, ok
}

// table renders the medians of both sides and Cairn's ratios to Redis.
func table(o harness.Options, loads []harness.Workload, theirs, ours results) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nCairn against %s on this machine: %d clients, %d-byte values, %d random keys, appendfsync %s,\nmedians of %d rounds. Ratios are this build of Cairn to %s; thresholds are in parentheses.\n\n",
		o.Rivals[0].Name, o.Clients, o.ValueSize, o.Keys, o.Fsync(), o.Rounds, o.Rivals[0].Name)
	b.WriteString("| | pipeline | " + o.Rivals[0].Name + "/s | Cairn/s | ratio | p50 ms | p99 ms | ratio | CPU µs/op | ratio | |\n|---|---|---|---|---|---|---|---|---|---|---|\n")
	for _, w := range loads {
		r, c := harness.MedianMeasurement(theirs[w]), harness.MedianMeasurement(ours[w])
		limit, known := thresholdOf(o, o.Rivals[0], w)
		verdict, rateLimit, cpuLimit, p99Limit := "", "", "", ""
		if known {
			verdict = harness.Verdict(limit.metBy(c, r))
			rateLimit = fmt.Sprintf(" (≥ %.2f)", limit.rate)
			if limit.cpu < 1000 {
				cpuLimit, p99Limit = fmt.Sprintf(" (≤ %.1f)", limit.cpu), fmt.Sprintf(" (≤ %.1f)", limit.p99)
			}
		}
		fmt.Fprintf(&b, "| %s | %d | %.0f | %.0f | %.2f%s | %.2f / %.2f | %.2f / %.2f | %.2f%s | %.1f / %.1f | %.2f%s | %s |\n",
			strings.ToUpper(w.Test), w.Pipeline, r.Rate, c.Rate, c.Rate/r.Rate, rateLimit, r.P50, c.P50, r.P99, c.P99, c.P99/r.P99, p99Limit, r.CPU, c.CPU, c.CPU/r.CPU, cpuLimit, verdict)
	}
	return b.String()
}

// rivalsTable renders Cairn's medians with a rate and a ratio for each of several rivals.
func rivalsTable(o harness.Options, loads []harness.Workload, theirs []results, ours results) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n%d clients, %d-byte values, %d random keys, appendfsync %s, medians of %d rounds.\n"+
		"Ratios are this build's rate to the other server's. CPU and p99 list Cairn first, then the others in order.\n\n",
		o.Clients, o.ValueSize, o.Keys, o.Fsync(), o.Rounds)
	b.WriteString("| | pipeline | Cairn/s |")
	for _, r := range o.Rivals {
		fmt.Fprintf(&b, " %s/s | ratio |", r.Name)
	}
	fmt.Fprintf(&b, " CPU µs/op | p99 ms | misses threshold for |\n%s|\n", strings.Repeat("|---", 6+2*len(o.Rivals)))
	for _, w := range loads {
		c := harness.MedianMeasurement(ours[w])
		fmt.Fprintf(&b, "| %s | %d | %.0f |", strings.ToUpper(w.Test), w.Pipeline, c.Rate)
		cpu, p99 := fmt.Sprintf("%.1f", c.CPU), fmt.Sprintf("%.2f", c.P99)
		var missed []string
		for i, r := range o.Rivals {
			m := harness.MedianMeasurement(theirs[i][w])
			fmt.Fprintf(&b, " %.0f | %.2f |", m.Rate, c.Rate/m.Rate)
			cpu, p99 = fmt.Sprintf("%s / %.1f", cpu, m.CPU), fmt.Sprintf("%s / %.2f", p99, m.P99)
			if limit, known := thresholdOf(o, r, w); known && !limit.metBy(c, m) {
				missed = append(missed, r.Name)
			}
		}
		fmt.Fprintf(&b, " %s | %s | %s |\n", cpu, p99, strings.Join(missed, ", "))
	}
	return b.String()
}

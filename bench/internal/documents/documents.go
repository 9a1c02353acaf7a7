// Package documents benchmarks JSON, Bloom filters, time series and arrays against their targets.
package documents

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// test is a group of rows that is measured on its own servers.
type test struct {
	name string
	run  func(*bench, context.Context) error
	// rival is a prefix of the name of the server that has the test's commands, if there is one.
	rival string
}

var tests = []test{
	{"json", (*bench).smallDocuments, "Kvrocks"},
	{"json-large", (*bench).largeDocuments, "Kvrocks"},
	{"bloom", (*bench).bloom, "Kvrocks"},
	{"bloom-cold", (*bench).coldBloom, ""},
	{"series", (*bench).series, ""},
	{"arrays", (*bench).arrays, "Redis 8"},
}

// TestNames returns the values that -tests accepts.
func TestNames() []string { return harness.NamesOf(tests, func(t test) string { return t.name }) }

// bench is the state of one test.
type bench struct {
	harness.Options
	binary string
	out    io.Writer
	cairn  *testnode.Node
	// rival is nil unless -against names a server that has the test's commands.
	rival     *testnode.Node
	rivalName string
}

// defaultRecords is the capacity of the Bloom filter and the length of the long series. The other
// sizes are in proportion to it.
const defaultRecords = 10_000_000

// Run measures the selected tests and writes one table to out.
func Run(ctx context.Context, o harness.Options, binary string, out io.Writer) error {
	chosen, err := harness.Choose(o.Tests, TestNames())
	if err != nil {
		return err
	}
	if o.Records == 0 {
		o.Records = defaultRecords
	}
	fmt.Fprint(out, "| case | Cairn | compared with | target | |\n|---|---|---|---|---|\n")
	for _, t := range tests {
		if chosen[t.name] {
			harness.Progress("%s", t.name)
			if err := t.measure(ctx, &bench{Options: o, binary: binary, out: out}); err != nil {
				return fmt.Errorf("%s: %w", t.name, err)
			}
		}
	}
	return nil
}

func (t test) measure(ctx context.Context, b *bench) (err error) {
	b.Dir = filepath.Join(b.Dir, t.name)
	if err := os.Mkdir(b.Dir, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(b.Dir)
	self := harness.Rival{Program: b.binary, IsCairn: true}
	if b.cairn, err = b.start(self, "cairn"); err != nil {
		return err
	}
	defer b.cairn.Kill()
	for _, r := range b.Rivals {
		if t.rival != "" && strings.HasPrefix(r.Name, t.rival) && b.rival == nil {
			if b.rival, err = b.start(r, "rival"); err != nil {
				return err
			}
			b.rivalName = r.Name
		}
	}
	if b.rival != nil {
		defer b.rival.Kill()
	}
	return t.run(b, ctx)
}

func (b *bench) start(r harness.Rival, dir string) (*testnode.Node, error) {
	n, err := testnode.New(r.Options(filepath.Join(b.Dir, dir), b.Fsync(), b.Args))
	if err != nil {
		return nil, err
	}
	return n, n.Start()
}

func (b *bench) row(name, result, compared, target string, met bool) {
	fmt.Fprintf(b.out, "| %s | %s | %s | %s | %s |\n", name, result, compared, target, harness.Verdict(met))
}

// load is a redis-benchmark command line for one server, in which __rand_int__ is below keys.
type load struct {
	node     *testnode.Node
	keys     int
	requests int
	command  []string
}

// rates returns the median pipelined throughput of each load, or 0 if it has no node. The loads
// take turns, so that changes in the machine's speed affect them alike.
func (b *bench) rates(ctx context.Context, loads ...load) ([]float64, error) {
	rounds := make([][]float64, len(loads))
	for range b.Rounds {
		for i, l := range loads {
			if l.node == nil {
				continue
			}
			o := b.Options
			o.Keys = l.keys
			m, err := harness.RedisBenchmark(ctx, o, l.node, harness.Workload{Test: l.command[0], Pipeline: 16}, l.requests, l.command...)
			if err != nil {
				return nil, err
			}
			rounds[i] = append(rounds[i], m.Rate)
		}
	}
	medians := make([]float64, len(loads))
	for i := range rounds {
		medians[i] = harness.Median(rounds[i])
	}
	return medians, nil
}

// cost is the median latency of a command from one client, and its mean CPU time in the server.
type cost struct{ latency, cpu time.Duration }

func (c cost) String() string {
	return fmt.Sprintf("%v (CPU %v)", c.latency.Round(time.Microsecond), c.cpu.Round(time.Microsecond))
}

// sequential sends at most n commands one at a time. It stops early after -row-time, because some
// commands take a rival a thousand times as long as Cairn.
func (b *bench) sequential(node *testnode.Node, n int, command func(i int) []string) (result cost, sent int, err error) {
	c, err := node.Dial()
	if err != nil {
		return result, 0, err
	}
	defer c.Close()
	before, err := node.Usage()
	if err != nil {
		return result, 0, err
	}
	var latencies []float64
	for begin := time.Now(); sent < n && (sent == 0 || time.Since(begin) < b.RowTime); sent++ {
		args, start := command(sent), time.Now()
		if _, err := c.Must(args...); err != nil {
			return result, 0, fmt.Errorf("%s: %w", args[0], err)
		}
		latencies = append(latencies, float64(time.Since(start)))
	}
	after, err := node.Usage()
	return cost{time.Duration(harness.Median(latencies)), (after.CPU() - before.CPU()) / time.Duration(sent)}, sent, err
}

// must sends a command to each of the nodes that is not nil.
func must(args []string, nodes ...*testnode.Node) error {
	for _, n := range nodes {
		if n == nil {
			continue
		}
		v, err := n.Do(args...)
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", args[0], err)
		}
	}
	return nil
}

// versus formats the rival's throughput, and Cairn's ratio to it.
func (b *bench) versus(ours, theirs float64) string {
	if b.rival == nil {
		return ""
	}
	return fmt.Sprintf("%s: %.0f/s, ratio %.2f", b.rivalName, theirs, ours/theirs)
}

func perSecond(rate float64) string { return fmt.Sprintf("%.0f/s", rate) }

// Package searchbench benchmarks search indexes and vector sets against their targets. Every
// rate of a vector search comes with its recall against exhaustive search.
package searchbench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// test is a group of rows that is measured on its own servers.
type test struct {
	name string
	run  func(*bench, context.Context) error
}

var tests = []test{
	{"overhead", (*bench).overhead},
	{"tag", func(b *bench, ctx context.Context) error { return b.tags(ctx, 1, 300*time.Microsecond) }},
	{"tag-cluster", func(b *bench, ctx context.Context) error { return b.tags(ctx, 3, time.Millisecond) }},
	{"read-your-write", (*bench).readYourWrite},
	{"text", (*bench).text},
	{"vectors", func(b *bench, ctx context.Context) error { return b.cachedVectors(ctx, false) }},
	{"replaced", func(b *bench, ctx context.Context) error { return b.cachedVectors(ctx, true) }},
	{"fashion", (*bench).fashion},
	{"memory", (*bench).limitedMemory},
	{"copies", (*bench).copies},
}

// reusable lists the tests that -keep applies to. Their queries leave the data unchanged.
var reusable = []string{"tag", "text", "vectors", "memory"}

// TestNames returns the values that -tests accepts.
func TestNames() []string { return harness.NamesOf(tests, func(t test) string { return t.name }) }

// bench is the state of one test.
type bench struct {
	harness.Options
	binary string
	out    io.Writer
	nodes  []*testnode.Node // killed when the test ends
	loaded bool             // -keep has the data of an earlier run
}

const (
	defaultRecords = 1_000_000
	indexName      = "idx"
	topK           = 10
)

// Run measures the selected tests and writes one table to out.
func Run(ctx context.Context, o harness.Options, binary string, out io.Writer) error {
	chosen, err := harness.Choose(o.Tests, TestNames())
	if err != nil {
		return err
	}
	if o.Records == 0 {
		o.Records = defaultRecords
	}
	if o.Records < 10*topK {
		return fmt.Errorf("-records must be at least %d", 10*topK)
	}
	if len(o.Rivals) > 1 || len(o.Rivals) == 1 && !strings.HasPrefix(o.Rivals[0].Name, "Redis 8") {
		return errors.New("-against: search mode accepts only Redis 8, which has vector sets")
	}
	fmt.Fprint(out, "| case | Cairn | compared with | target | |\n|---|---|---|---|---|\n")
	for _, t := range tests {
		if !chosen[t.name] {
			continue
		}
		begin := time.Now()
		harness.Progress("%s", t.name)
		if err := t.measure(ctx, &bench{Options: o, binary: binary, out: out}); err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		harness.Progress("%s took %v", t.name, time.Since(begin).Round(time.Second))
	}
	return nil
}

func (t test) measure(ctx context.Context, b *bench) error {
	keep := b.Keep != "" && slices.Contains(reusable, t.name)
	if b.Dir = filepath.Join(b.Dir, t.name); keep {
		b.Dir = filepath.Join(b.Keep, fmt.Sprint(t.name, "-", b.Records))
	} else {
		defer os.RemoveAll(b.Dir)
	}
	marker := filepath.Join(b.Dir, "loaded")
	_, err := os.Stat(marker)
	b.loaded = err == nil
	if err := os.MkdirAll(b.Dir, 0o755); err != nil {
		return err
	}
	defer func() { harness.Kill(b.nodes) }()
	if err = t.run(b, ctx); err == nil && keep {
		err = os.WriteFile(marker, nil, 0o644)
	}
	if missing := missingData(""); errors.As(err, &missing) {
		fmt.Fprintf(b.out, "| %s | not measured: %v | | | |\n", t.name, missing)
		return nil
	}
	return err
}

// startCairn starts a node in a subdirectory.
func (b *bench) startCairn(dir string, args ...string) (*testnode.Node, error) {
	return b.start(b.NewCairn(b.binary, dir, args...))
}

// startRival returns nil without -against.
func (b *bench) startRival() (*testnode.Node, error) {
	if len(b.Rivals) == 0 {
		return nil, nil
	}
	return b.start(testnode.New(b.Rivals[0].Options(filepath.Join(b.Dir, "rival"), b.Fsync(), nil)))
}

func (b *bench) start(n *testnode.Node, err error) (*testnode.Node, error) {
	if err != nil {
		return nil, err
	}
	b.nodes = append(b.nodes, n)
	return n, n.Start()
}

func (b *bench) row(name, result, compared, target string, met bool) {
	fmt.Fprintf(b.out, "| %s | %s | %s | %s | %s |\n", name, result, compared, target, harness.Verdict(met))
}

// must sends a command, and returns an error reply as an error.
func must(n *testnode.Node, args ...string) (wire.Value, error) {
	v, err := n.Do(args...)
	if err = errors.Join(err, v.Err()); err != nil {
		return v, fmt.Errorf("%s: %w", args[0], err)
	}
	return v, nil
}

// create defines the index on the keys that docKey names, unless it exists.
func create(n *testnode.Node, on, fields string) error {
	_, err := must(n, strings.Fields("FT.CREATE "+indexName+" ON "+on+" PREFIX 1 doc: SCHEMA "+fields)...)
	if err != nil && strings.Contains(err.Error(), "already exists") {
		return nil
	}
	return err
}

func docKey(i int) string { return fmt.Sprintf("doc:%d", i) }

// docNumber is the inverse of docKey.
func docNumber(key string) (int, error) {
	i, err := strconv.Atoi(strings.TrimPrefix(key, "doc:"))
	if err != nil {
		return 0, fmt.Errorf("unexpected result %q", key)
	}
	return i, nil
}

func load(ctx context.Context, n *testnode.Node, total int, command func(i int) []string) (harness.LoadResult, error) {
	l := harness.Loader{Node: n, Clients: 4, Window: 32, Total: total, Command: func(i int, _ []byte) []string { return command(i) }}
	return l.Run(ctx)
}

// index loads documents, waits for the merges that they cause, and returns the indexing rate,
// including the merges. The rate is 0 if an earlier run has loaded them.
func (b *bench) index(ctx context.Context, n *testnode.Node, total int, command func(i int) []string) (float64, error) {
	if b.loaded {
		return 0, errors.Join(awaitMerges(ctx, n), checkCount(n, total))
	}
	begin := time.Now()
	if _, err := load(ctx, n, total, command); err != nil {
		return 0, err
	}
	if err := errors.Join(awaitMerges(ctx, n), checkCount(n, total)); err != nil {
		return 0, err
	}
	return float64(total) / time.Since(begin).Seconds(), nil
}

func awaitMerges(ctx context.Context, n *testnode.Node) error {
	return harness.Await(ctx, n, func() (bool, error) {
		f, err := n.Info("search")
		return f["search_backlog_keys"] == "0" && f["search_unverified_slots"] == "0" && f["search_merge_debt_bytes"] == "0", err
	})
}

func checkCount(n *testnode.Node, want int) error {
	v, err := must(n, "FT.INFO", indexName)
	if got := v.Field("num_docs").Text; err == nil && got != fmt.Sprint(want) {
		err = fmt.Errorf("the index has %s documents, want %d", got, want)
	}
	return err
}

// latencies holds the sorted durations of requests from one client.
type latencies []time.Duration

func (l latencies) median() time.Duration { return harness.Percentile(l, 50) }

func (l latencies) rate() float64 {
	var sum time.Duration
	for _, d := range l {
		sum += d
	}
	return float64(len(l)) / sum.Seconds()
}

func (l latencies) String() string {
	return fmt.Sprintf("p50 %v, p99 %v, %.0f/s", l.median(), harness.Percentile(l, 99), l.rate())
}

// sequential times at most count requests, one at a time. It stops early after -row-time.
func (b *bench) sequential(n *testnode.Node, count int, request func(c *wire.Conn, i int) error) (latencies, error) {
	return timeRequests(n, count, b.RowTime, request)
}

// timeRequests times count requests, one at a time. It stops early after limit, unless that is 0.
func timeRequests(n *testnode.Node, count int, limit time.Duration, request func(c *wire.Conn, i int) error) (l latencies, err error) {
	c, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for begin := time.Now(); len(l) < count && (len(l) == 0 || limit == 0 || time.Since(begin) < limit); {
		start := time.Now()
		if err := request(c, len(l)); err != nil {
			return nil, err
		}
		l = append(l, time.Since(start))
	}
	slices.Sort(l)
	return l, nil
}

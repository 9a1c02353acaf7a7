package collections

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// smallSize is the size of the baseline collection. Its elements are too long to be packed.
	smallSize    = 1000
	loadedAtOnce = 100
	timedOps     = 2000
	// deleteThreshold is the maximum latency of DEL. sizeThreshold is the maximum ratio of an
	// operation's latency on the large collection to that on the small one.
	deleteThreshold = 2 * time.Millisecond
	sizeThreshold   = 2.0
)

// sized describes a collection type. Its functions build commands for element i of a collection of
// n elements.
type sized struct {
	name string
	add  func(key string, i int) []string // the arguments that add element i
	verb []string                         // precedes the key and arguments
	ops  []sizedOp
}

type sizedOp struct {
	name string
	// multiLookup marks operations that need more than one lookup. They have no threshold.
	multiLookup bool
	command     func(key string, i, n int) []string
}

func words(format string, args ...any) []string {
	return strings.Fields(fmt.Sprintf(format, args...))
}

var sizedTypes = []sized{
	{name: "hash", verb: []string{"HSET"}, add: func(_ string, i int) []string { return []string{harness.Element(i), "value"} }, ops: []sizedOp{
		{"HGET", false, func(key string, i, _ int) []string { return []string{"HGET", key, harness.Element(i)} }},
		{"HSET", false, func(key string, i, _ int) []string { return []string{"HSET", key, harness.Element(i), "other"} }},
		{"HRANDFIELD", false, func(key string, _, _ int) []string { return []string{"HRANDFIELD", key} }},
		{"HSCAN", true, func(key string, _, _ int) []string { return []string{"HSCAN", key, "0", "COUNT", "100"} }},
	}},
	{name: "set", verb: []string{"SADD"}, add: func(_ string, i int) []string { return []string{harness.Element(i)} }, ops: []sizedOp{
		{"SISMEMBER", false, func(key string, i, _ int) []string { return []string{"SISMEMBER", key, harness.Element(i)} }},
		{"SADD", false, func(key string, i, _ int) []string { return []string{"SADD", key, harness.Element(i) + "new"} }},
		{"SRANDMEMBER", false, func(key string, _, _ int) []string { return []string{"SRANDMEMBER", key} }},
		{"SPOP", false, func(key string, _, _ int) []string { return []string{"SPOP", key} }},
	}},
	{name: "zset", verb: []string{"ZADD"}, add: func(_ string, i int) []string { return []string{fmt.Sprint(i), harness.Element(i)} }, ops: []sizedOp{
		{"ZSCORE", false, func(key string, i, _ int) []string { return []string{"ZSCORE", key, harness.Element(i)} }},
		{"ZADD", false, func(key string, i, _ int) []string {
			return []string{"ZADD", key, fmt.Sprint(i, ".5"), harness.Element(i) + "new"}
		}},
		{"ZRANK", true, func(key string, i, _ int) []string { return []string{"ZRANK", key, harness.Element(i)} }},
		{"ZRANGE at depth", true, func(key string, i, _ int) []string { return words("ZRANGE %s %d %d", key, i, i+9) }},
		{"ZRANGEBYSCORE LIMIT at depth", true, func(key string, _, n int) []string { return words("ZRANGEBYSCORE %s -inf +inf LIMIT %d 10", key, n/2) }},
		{"ZPOPMIN", false, func(key string, _, _ int) []string { return []string{"ZPOPMIN", key} }},
	}},
	{name: "list", verb: []string{"RPUSH"}, add: func(_ string, i int) []string { return []string{harness.Element(i)} }, ops: []sizedOp{
		{"LINDEX", false, func(key string, i, _ int) []string { return words("LINDEX %s %d", key, i) }},
		{"LINDEX in the middle", false, func(key string, _, n int) []string { return words("LINDEX %s %d", key, n/2) }},
		{"LSET", false, func(key string, i, _ int) []string { return []string{"LSET", key, fmt.Sprint(i), harness.Element(i)} }},
		{"LRANGE of 100 in the middle", true, func(key string, _, n int) []string { return words("LRANGE %s %d %d", key, n/2, n/2+99) }},
		{"LPUSH", false, func(key string, i, _ int) []string { return []string{"LPUSH", key, harness.Element(i)} }},
		{"LPOP", false, func(key string, _, _ int) []string { return []string{"LPOP", key} }},
	}},
	{name: "stream", verb: []string{"XADD"}, add: func(_ string, i int) []string { return []string{fmt.Sprintf("%d-1", i+1), "field", harness.Element(i)} }, ops: []sizedOp{
		{"XRANGE of one", false, func(key string, i, _ int) []string { return words("XRANGE %s %d-1 %d-1", key, i+1, i+1) }},
		{"XADD", false, func(key string, i, _ int) []string { return []string{"XADD", key, "*", "field", harness.Element(i)} }},
		{"XREAD of 100 in the middle", true, func(key string, _, n int) []string { return words("XREAD COUNT 100 STREAMS %s %d-1", key, n/2) }},
	}},
}

// Size loads one large collection of each type and prints its size and command latencies.
func Size(ctx context.Context, o harness.Options, binary string) error {
	o.Records = cmp.Or(o.Records, 10_000_000)
	if err := harness.CheckFreeSpace(o.Dir, int64(o.Records)*int64(4*harness.ElementBytes)); err != nil {
		return err
	}
	names := harness.NamesOf(sizedTypes, func(t sized) string { return t.name })
	wanted, err := harness.Choose(o.Tests, append(names, harness.NamesOf(reclaimCases, func(r reclaimCase) string { return r.name })...))
	if err != nil {
		return err
	}
	for _, t := range sizedTypes {
		if wanted[t.name] {
			if err := onNode(ctx, o, binary, t.name, t.measure); err != nil {
				return err
			}
		}
	}
	for _, r := range reclaimCases {
		if wanted[r.name] {
			if err := onNode(ctx, o, binary, r.name, r.measure); err != nil {
				return err
			}
		}
	}
	return nil
}

// onNode runs measure on a fresh node and removes the node's data afterwards.
func onNode(ctx context.Context, o harness.Options, binary, name string, measure func(context.Context, harness.Options, *testnode.Node) error) error {
	n, err := o.NewCairn(binary, name, "--block-cache-size", o.BlockCache)
	if err != nil {
		return err
	}
	if err = n.Start(); err == nil {
		err = measure(ctx, o, n)
	}
	n.Kill()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return os.RemoveAll(n.Dir)
}

func (t *sized) measure(ctx context.Context, o harness.Options, n *testnode.Node) error {
	harness.Progress("a %s of %d elements", t.name, o.Records)
	if _, err := t.load(ctx, n, "small", smallSize); err != nil {
		return err
	}
	loaded, err := t.load(ctx, n, "large", o.Records)
	if err != nil {
		return err
	}
	stored := harness.DiskUsage(filepath.Join(n.Dir, harness.StoreDir))
	fmt.Printf("\nA %s of %d elements of %d bytes, %s\n\n| | |\n|---|---|\n", t.name, o.Records, len(harness.Element(0)), time.Now().Format("2006-01-02"))
	fmt.Printf("| load | %.1f s, %.0f elements/s, longest stall %v |\n", loaded.Elapsed.Seconds(), loaded.Rate(o.Records), loaded.Stall.Round(time.Millisecond))
	fmt.Printf("| store size; with the log | %.1f; %.1f bytes per element |\n", float64(stored)/float64(o.Records), float64(harness.DiskUsage(n.Dir))/float64(o.Records))
	c, err := n.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, op := range t.ops {
		if err := op.measure(c, o.Records); err != nil {
			return err
		}
	}
	if err := t.remove(ctx, o, n, c, stored); err != nil {
		return err
	}
	return printMemory(n)
}

// load adds elements in batches, or one at a time for streams.
func (t *sized) load(ctx context.Context, n *testnode.Node, key string, elements int) (harness.LoadResult, error) {
	each := loadedAtOnce
	if t.name == "stream" {
		each = 1
	}
	l := harness.Loader{Node: n, Clients: 1, Window: 1000 / each, Total: (elements + each - 1) / each, Command: func(at int, _ []byte) []string {
		args := append(slices.Clone(t.verb), key)
		for i := at * each; i < min((at+1)*each, elements); i++ {
			args = append(args, t.add(key, i)...)
		}
		return args
	}}
	return l.Run(ctx)
}

// measure times an operation on the small and the large collection alternately.
func (op *sizedOp) measure(c *wire.Conn, elements int) error {
	// Pops leave half of the small collection.
	keys, n := [...]string{"small", "large"}, [...]int{smallSize / 2, elements}
	var times [2][]time.Duration
	for range timedOps {
		for side, key := range keys {
			args := op.command(key, rand.IntN(n[side]/2), n[side])
			began := time.Now()
			if _, err := c.Must(args...); err != nil {
				return fmt.Errorf("%s: %w", op.name, err)
			}
			times[side] = append(times[side], time.Since(began))
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	small, large := times[0][len(times[0])/2], times[1][len(times[1])/2]
	ratio, verdict := float64(large)/float64(small), ""
	if !op.multiLookup {
		verdict = fmt.Sprintf(" (≤ %.1f): ok", sizeThreshold)
		if ratio > sizeThreshold {
			verdict = fmt.Sprintf(" (≤ %.1f): above", sizeThreshold)
		}
	}
	fmt.Printf("| %s, small / large, p50 (p99) | %v (%v) / %v (%v), ratio %.2f%s |\n", op.name,
		small.Round(time.Microsecond), harness.Percentile(times[0], 99), large.Round(time.Microsecond), harness.Percentile(times[1], 99), ratio, verdict)
	return nil
}

// remove deletes the collection while measuring another client's latency, and waits until the disk
// space is reclaimed.
func (t *sized) remove(ctx context.Context, o harness.Options, n *testnode.Node, c *wire.Conn, stored int64) error {
	other := harness.Options{Records: 1000, RecordSize: 100}
	if _, err := harness.RecordLoader(n, other.Records, other.RecordSize).Run(ctx); err != nil {
		return err
	}
	var took time.Duration
	waits, err := harness.WithProbe(ctx, n, other, func() error {
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return err
		}
		began := time.Now()
		_, err := c.Must("DEL", "large")
		took = time.Since(began)
		if err != nil {
			return err
		}
		return wake.Sleep(ctx, 5*time.Second)
	})
	if err != nil {
		return err
	}
	stats, err := n.Info("commandstats")
	if err != nil {
		return err
	}
	verdict := "ok"
	if took > deleteThreshold {
		verdict = "above"
	}
	fmt.Printf("| DEL, in the server: %s |\n", stats["cmdstat_del"])
	fmt.Printf("| DEL | %v (≤ %v): %s; concurrent client latency: max %v, p99 %v |\n", took.Round(time.Microsecond), deleteThreshold, verdict,
		harness.Percentile(waits, 100), harness.Percentile(waits, 99))
	return awaitReclaim(ctx, n, stored, o.Records)
}

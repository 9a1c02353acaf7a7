package collections

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// reclaimCase fills a node and then deletes the data. It measures client latency during the
// deletion and the time until the disk space is reclaimed.
type reclaimCase struct {
	name, title string
	fill        func(elements int) harness.Loader
	// remove builds the i-th of count delete commands.
	remove func(i, elements int) []string
	count  func(elements int) int
}

const (
	// elementsPerCollection is the number of elements per collection, about 1 MB, in cases with
	// many collections.
	elementsPerCollection = 10_000
	// popped is the number of elements that one command pops.
	popped = 100
	// reclaimTimeout limits the wait for disk space to be reclaimed.
	reclaimTimeout = 3 * time.Minute
)

func one(int) int                   { return 1 }
func batchesOf(n int) func(int) int { return func(elements int) int { return (elements + n - 1) / n } }

// filler returns a loader that adds loadedAtOnce elements per command.
func filler(elements, perKey int, verb string, add func(i int) []string) harness.Loader {
	return harness.Loader{Clients: 1, Window: 10, Total: (elements + loadedAtOnce - 1) / loadedAtOnce, Command: func(at int, _ []byte) []string {
		from := at * loadedAtOnce
		args := []string{verb, fmt.Sprintf("c:%d", from/perKey)}
		for i := from; i < min(from+loadedAtOnce, elements); i++ {
			args = append(args, add(i)...)
		}
		return args
	}}
}

func popper(verb string) func(i, elements int) []string {
	return func(int, int) []string { return words("%s c:0 %d", verb, popped) }
}

var reclaimCases = []reclaimCase{
	{"many", "DEL of collections of 10,000 elements", func(n int) harness.Loader { return filler(n, elementsPerCollection, "HSET", harness.FieldArgs) },
		func(i, _ int) []string { return words("DEL c:%d", i) }, batchesOf(elementsPerCollection)},
	{"flushall", "FLUSHALL of collections of 10,000 elements", func(n int) harness.Loader { return filler(n, elementsPerCollection, "HSET", harness.FieldArgs) },
		func(int, int) []string { return []string{"FLUSHALL"} }, one},
	{"lpop", "LPOP of all elements, 100 at a time", func(n int) harness.Loader { return filler(n, n, "RPUSH", harness.MemberArgs) }, popper("LPOP"), batchesOf(popped)},
	{"zpopmin", "ZPOPMIN of all elements, 100 at a time", func(n int) harness.Loader { return filler(n, n, "ZADD", harness.ScoredArgs) }, popper("ZPOPMIN"), batchesOf(popped)},
	{"spop", "SPOP of all elements, 100 at a time", func(n int) harness.Loader { return filler(n, n, "SADD", harness.MemberArgs) }, popper("SPOP"), batchesOf(popped)},
	{"xtrim", "XTRIM of all elements, 100 at a time", func(n int) harness.Loader {
		return harness.Loader{Clients: 1, Window: 1000, Total: n, Command: func(i int, _ []byte) []string { return words("XADD c:0 %d-1 field %s", i+1, harness.Element(i)) }}
	}, func(i, _ int) []string { return words("XTRIM c:0 MINID %d", (i+1)*popped+1) }, batchesOf(popped)},
}

func (r *reclaimCase) measure(ctx context.Context, o harness.Options, n *testnode.Node) error {
	harness.Progress("%s: %d elements", r.title, o.Records)
	l := r.fill(o.Records)
	l.Node = n
	if _, err := l.Run(ctx); err != nil {
		return err
	}
	other := harness.Options{Records: 1000, RecordSize: 100}
	if _, err := harness.RecordLoader(n, other.Records, other.RecordSize).Run(ctx); err != nil {
		return err
	}
	if err := wake.Sleep(ctx, 15*time.Second); err != nil { // let compactions finish
		return err
	}
	c, err := n.Dial()
	if err != nil {
		return err
	}
	defer c.Close()
	stored := harness.DiskUsage(filepath.Join(n.Dir, harness.StoreDir))
	fmt.Printf("\n%s, %d elements, %s\n\n| | |\n|---|---|\n| store size | %.1f bytes per element |\n", r.title, o.Records, time.Now().Format("2006-01-02"), float64(stored)/float64(o.Records))
	var took []time.Duration
	waits, err := harness.WithProbe(ctx, n, other, func() error {
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return err
		}
		if took, err = r.removeAll(ctx, c, o.Records); err != nil {
			return err
		}
		return wake.Sleep(ctx, 2*time.Second)
	})
	if err != nil && r.name != "flushall" { // FLUSHALL also deletes the probe's records
		return err
	}
	r.printTimes(took)
	if err == nil {
		fmt.Printf("| latency of another client: max, p99 | %v, %v |\n", harness.Percentile(waits, 100), harness.Percentile(waits, 99))
	}
	if err := awaitReclaim(ctx, n, stored, o.Records); err != nil {
		return err
	}
	return printMemory(n)
}

// awaitReclaim waits until the store has shrunk to a twentieth of its previous size.
func awaitReclaim(ctx context.Context, n *testnode.Node, stored int64, elements int) error {
	store := filepath.Join(n.Dir, harness.StoreDir)
	began := time.Now()
	for harness.DiskUsage(store) > stored/20 && time.Since(began) < reclaimTimeout {
		if err := wake.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	fmt.Printf("| store size after %v | %.1f bytes per element |\n", time.Since(began).Round(time.Second), float64(harness.DiskUsage(store))/float64(elements))
	return nil
}

// printMemory prints the peak RSS and the memory limit that the configuration implies.
func printMemory(n *testnode.Node) error {
	u, err := n.Usage()
	if err != nil {
		return err
	}
	info, err := n.Info("engine")
	if err != nil {
		return err
	}
	limit, err := strconv.ParseInt(info["engine_memory_limit"], 10, 64)
	fmt.Printf("| peak RSS (configured memory limit) | %d (%d) MiB |\n", u.PeakRSS>>20, limit>>20)
	return err
}

func (r *reclaimCase) removeAll(ctx context.Context, c *wire.Conn, elements int) (took []time.Duration, err error) {
	for i := range r.count(elements) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		began := time.Now()
		if _, err := c.Must(r.remove(i, elements)...); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began))
	}
	return took, nil
}

// printTimes prints the command latencies. For many commands, it compares the first tenth with the
// last.
func (r *reclaimCase) printTimes(took []time.Duration) {
	tenth := len(took) / 10
	if tenth == 0 {
		fmt.Printf("| command | %v |\n", took[0].Round(time.Microsecond))
		return
	}
	median := func(part []time.Duration) time.Duration {
		part = slices.Clone(part)
		slices.Sort(part)
		return harness.Percentile(part, 50)
	}
	fmt.Printf("| command, p50 of the first tenth / last tenth; max | %v / %v; %v |\n", median(took[:tenth]), median(took[len(took)-tenth:]), slices.Max(took).Round(time.Microsecond))
}

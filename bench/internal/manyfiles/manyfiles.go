// Package manyfiles imitates the number of files in a terabyte. It stores the same data in 400 and
// in 40,000 tables, and compares the costs of reads, compactions, INFO and a start.
package manyfiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	fewFiles, manyFiles = 400, 40_000
	// defaultRecords fills about two blocks of each small table.
	defaultRecords = 2_400_000

	// A round of writes has enough flushes for a compaction of level 0.
	flushesPerRound = 8
	keysPerFlush    = 16_000

	maxRatio = 1.2
	maxStart = 5 * time.Second
)

// sides holds a value for the store with few files, and one for that with many.
type sides[T any] [2]T

type bench struct {
	harness.Options
	out     io.Writer
	stores  sides[string]
	written []int // the records in the first writtenSlots slots
}

// Run measures binary, and the builds of Cairn in o.Rivals.
func Run(ctx context.Context, o harness.Options, binary string, out io.Writer) error {
	o.Records = cmp.Or(o.Records, defaultRecords)
	if o.Records < manyFiles || o.Rounds < 1 {
		return fmt.Errorf("files mode needs at least %d records and one round", manyFiles)
	}
	args := append([]string{"--direct-io", "yes", "--record-cache-size", "32mb"}, o.Args...)
	var servers []harness.CgroupServer
	for _, r := range o.Rivals {
		if !r.IsCairn {
			return errors.New("-against: files mode accepts only builds of cairn")
		}
		servers = append(servers, harness.CairnInCgroup(r.Name, r.Program, args))
	}
	servers = append(servers, harness.CairnInCgroup("Cairn", binary, args))
	b := &bench{Options: o, out: out}
	for i := range o.Records {
		if keys.Slot([]byte(checked.Key(i))) < writtenSlots {
			b.written = append(b.written, i)
		}
	}
	// An earlier release must write the data, because it may not open that of a later one.
	if err := b.prepare(ctx, servers[0].Options.Command[0]); err != nil {
		return err
	}
	for _, s := range servers {
		if err := b.measure(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return nil
}

// prepare creates both stores, unless an earlier run has kept them.
func (b *bench) prepare(ctx context.Context, binary string) error {
	dir := filepath.Join(cmp.Or(b.Keep, b.Dir), fmt.Sprint("cairn-files-", b.Records))
	b.stores = sides[string]{filepath.Join(dir, "few"), filepath.Join(dir, "many")}
	loaded, done := filepath.Join(dir, "loaded"), filepath.Join(dir, "done")
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	harness.Progress("loading %d keys", b.Records)
	n, stop, err := harness.CairnInCgroup("", binary, nil).Start(harness.Options{}, loaded)
	if err != nil {
		return err
	}
	defer stop()
	load := checked.LoadRow("load", b.Records, checked.LoadPipeline, func(i int) checked.Request { return checked.Set(i, 0) })
	_, _, err = load.Run(ctx, n.Addr(), 0)
	if err := errors.Join(err, save(n), n.Stop(time.Minute)); err != nil {
		return err
	}
	for i, files := range []int{fewFiles, manyFiles} {
		harness.Progress("writing %d tables", files)
		if err := split(ctx, loaded, b.stores[i], b.Records, files); err != nil {
			return err
		}
	}
	return errors.Join(os.RemoveAll(loaded), os.WriteFile(done, nil, 0o644))
}

func save(n *testnode.Node) error {
	v, err := n.Do("SAVE")
	return cmp.Or(err, v.Err())
}

// measure prints the table of one build.
func (b *bench) measure(ctx context.Context, s harness.CgroupServer) error {
	var nodes sides[*testnode.Node]
	for i, store := range b.stores {
		dir := store + "-running"
		defer os.RemoveAll(dir)
		if err := errors.Join(os.RemoveAll(dir), harness.CloneData(store, dir)); err != nil {
			return err
		}
		n, stop, err := s.Start(b.Options, dir)
		if err != nil {
			return err
		}
		defer stop()
		if nodes[i], err = n, awaitLoaded(ctx, n); err != nil {
			return err
		}
	}
	setting, err := nodes[0].Do("CONFIG", "GET", "store-open-files")
	if err != nil {
		return err
	}
	fmt.Fprintf(b.out, "\n%s, %d keys, store-open-files %s\n\n| | %d files | %d files | ratio | target |\n|---|---|---|---|---|\n",
		s.Name, b.Records, setting.Field("store-open-files").Text, fewFiles, manyFiles)
	get := func(rng *rand.Rand) checked.Request { return checked.Get(rng.IntN(b.Records)) }
	info := func(*rand.Rand) checked.Request {
		return checked.Request{Args: []string{"INFO", "everything"}, Check: func(wire.Value) (int, bool) { return 1, true }}
	}
	for _, r := range []checked.Row{
		checked.TimedRow("cold `GET`", b.Clients, 1, b.RowTime/16, get),
		checked.TimedRow("cold `GET`, pipelines of 16", b.Clients, 16, b.RowTime/16, get),
		checked.TimedRow("`INFO`", 1, 1, b.RowTime/64, info),
	} {
		if err := b.compare("CPU µs per "+r.Name, nodes, func(n *testnode.Node, _ int) (float64, error) {
			before, err := harness.CPUTime(n.PID())
			units, _, runErr := r.Run(ctx, n.Addr(), rand.Uint64())
			after, cpuErr := harness.CPUTime(n.PID())
			return float64((after - before).Microseconds()) / float64(units), errors.Join(err, runErr, cpuErr)
		}); err != nil {
			return err
		}
	}
	if err := b.compare("CPU ns per flushed or compacted byte", nodes, func(n *testnode.Node, round int) (float64, error) {
		return b.compact(ctx, n, round)
	}); err != nil {
		return err
	}
	return errors.Join(b.restart(ctx, nodes, "a crash", true), b.restart(ctx, nodes, "a shutdown", false))
}

// awaitLoaded waits until a node has read the metadata of all files.
func awaitLoaded(ctx context.Context, n *testnode.Node) error {
	return errors.Join(harness.Await(ctx, n, func() (bool, error) {
		loaded, err := infoSum(n, "index_cache_bytes")
		missing, missingErr := infoSum(n, "index_cache_missing_bytes")
		return loaded > 0 && missing == 0, errors.Join(err, missingErr)
	}), harness.AwaitIdle(ctx, n))
}

func infoSum(n *testnode.Node, fields ...string) (sum int64, _ error) {
	info, err := n.Info("everything")
	for _, field := range fields {
		v, parseErr := strconv.ParseInt(info[field], 10, 64)
		sum, err = sum+v, cmp.Or(err, parseErr)
	}
	return sum, err
}

// compare prints the medians of a cost. The sides alternate, so that a drift in the machine's speed
// favors neither.
func (b *bench) compare(name string, nodes sides[*testnode.Node], cost func(n *testnode.Node, round int) (float64, error)) error {
	var costs sides[[]float64]
	var ratios []float64
	for round := range b.Rounds {
		for _, side := range []int{round % 2, 1 - round%2} {
			v, err := cost(nodes[side], round)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			costs[side] = append(costs[side], v)
		}
		ratios = append(ratios, costs[1][round]/costs[0][round])
	}
	ratio := harness.Median(ratios)
	fmt.Fprintf(b.out, "| %s | %.1f | %.1f | %.2f | %v: %s |\n",
		name, harness.Median(costs[0]), harness.Median(costs[1]), ratio, maxRatio, harness.Verdict(ratio <= maxRatio))
	return nil
}

// overwrite writes the batch of keys with the given number.
func (b *bench) overwrite(ctx context.Context, n *testnode.Node, batch int) error {
	r := checked.LoadRow("overwrite", keysPerFlush, checked.LoadPipeline, func(i int) checked.Request {
		return checked.Set(b.written[(batch*keysPerFlush+i)%len(b.written)], 1)
	})
	_, _, err := r.Run(ctx, n.Addr(), 0)
	return err
}

// compact returns the nanoseconds of CPU time per byte that flushes and compactions write. It
// excludes the commands that cause them.
func (b *bench) compact(ctx context.Context, n *testnode.Node, round int) (float64, error) {
	before, err := infoSum(n, "store_flushed_bytes", "store_compacted_bytes")
	var cpu time.Duration
	for i := 0; i < flushesPerRound && err == nil; i++ {
		err = b.overwrite(ctx, n, round*flushesPerRound+i)
		start, startErr := harness.CPUTime(n.PID())
		err = errors.Join(err, startErr, save(n))
		end, endErr := awaitQuiet(ctx, n)
		cpu, err = cpu+end-start, errors.Join(err, endErr)
	}
	after, infoErr := infoSum(n, "store_flushed_bytes", "store_compacted_bytes")
	return float64(cpu) / float64(after-before), errors.Join(err, infoErr)
}

// awaitQuiet waits for the compactions and the work that follows them, and returns the CPU time.
func awaitQuiet(ctx context.Context, n *testnode.Node) (cpu time.Duration, _ error) {
	const interval = 50 * time.Millisecond
	for ; ctx.Err() == nil; time.Sleep(interval) {
		now, err := harness.CPUTime(n.PID())
		if err != nil {
			return 0, err
		}
		if now-cpu < interval/20 {
			if running, err := infoSum(n, "store_compactions_running"); running == 0 || err != nil {
				return now, err
			}
		}
		cpu = now
	}
	return 0, ctx.Err()
}

// restart prints the time from a start with a cold page cache to the first correct reply to GET.
func (b *bench) restart(ctx context.Context, nodes sides[*testnode.Node], after string, kill bool) error {
	var took, cpu sides[time.Duration]
	get := checked.LoadRow("GET", 1, 1, checked.Get)
	for _, n := range nodes {
		err := b.overwrite(ctx, n, 0)
		if !kill {
			err = errors.Join(err, n.Stop(time.Minute))
		}
		n.Kill()
		if err := errors.Join(err, harness.EvictPageCache(n.Dir)); err != nil {
			return err
		}
	}
	for i, n := range nodes {
		start := time.Now()
		err := n.Start()
		if err == nil {
			_, _, err = get.Run(ctx, n.Addr(), 0)
		}
		if took[i] = time.Since(start); err == nil {
			cpu[i], err = harness.CPUTime(n.PID())
		}
		if err != nil {
			return fmt.Errorf("start after %s: %w", after, err)
		}
	}
	fmt.Fprintf(b.out, "| seconds to serve after %s (CPU) | %.2f (%.2f) | %.2f (%.2f) | | %v: %s |\n", after,
		took[0].Seconds(), cpu[0].Seconds(), took[1].Seconds(), cpu[1].Seconds(), maxStart, harness.Verdict(took[1] <= maxStart))
	return nil
}

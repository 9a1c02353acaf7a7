package scale

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

// overwrite runs long enough for its CPU time to include compactions.
func (r *scaleRun) overwrite(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	row := checked.TimedRow("overwrite", scaleClients, 1, time.Duration(checked.Sustained*float64(r.o.RowTime)), r.randomSet)
	result, err := row.Measure(ctx, n, rand.Uint64())
	if err != nil {
		return err
	}
	r.report("overwrite: CPU, µs", "%.1f (%.0f a second)", result.CPU, result.Rate)
	r.report("overwrite: bytes written", "%.0f", result.Written)
	return r.verify(ctx, n, r.records, checked.Get)
}

// startFilled runs a node on a clone of the data with a fifth more keys, and returns their total. A
// bulk load leaves all levels but the last empty. Until they are full, no compaction reaches the
// last level, so writes are much cheaper than in a store that has been in use.
func (r *scaleRun) startFilled(ctx context.Context) (n *testnode.Node, keys int, err error) {
	added := r.records / 5
	if _, err := os.Stat(r.filledData()); err != nil {
		if err := r.fill(ctx, added); err != nil {
			return nil, 0, err
		}
	}
	n, err = r.startCloneOf(r.filledData())
	if err == nil && r.o.Keep == "" {
		err = os.RemoveAll(r.filledData())
	}
	return n, r.records + added, err
}

func (r *scaleRun) filledData() string { return r.data + "-filled" }

// fill creates filledData by writing new keys to a clone of the data.
func (r *scaleRun) fill(ctx context.Context, added int) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	row := checked.LoadRow("fill the upper levels", added, checked.LoadPipeline, func(i int) checked.Request {
		return checked.Set(r.records+i, 0)
	})
	result, err := row.Measure(ctx, n, 0)
	if err != nil {
		return err
	}
	r.report("adding a fifth more keys, pipelined: keys a second", "%.0f", result.Rate)
	if err := harness.AwaitIdle(ctx, n); err != nil {
		return err
	}
	_, err = r.peak(n) // unavailable once the process has exited
	if err := errors.Join(err, n.Stop(2*time.Minute)); err != nil {
		return err
	}
	r.stopNodes()
	return os.Rename(n.Dir, r.filledData())
}

// mixed finds the maximum rate of half GETs and half SETs, and then sustains half of that rate. It
// ends with GETs, which now read from a store with several levels.
func (r *scaleRun) mixed(ctx context.Context) error {
	n, keys, err := r.startFilled(ctx)
	if err != nil {
		return err
	}
	long := time.Duration(checked.Sustained * float64(r.o.RowTime))
	row := checked.TimedRow("mixed load", scaleClients, 1, long, func(rng *rand.Rand) checked.Request {
		if rng.IntN(2) == 0 {
			return r.randomSet(rng)
		}
		return r.randomGet(rng)
	})
	result, err := row.Measure(ctx, n, rand.Uint64())
	if err != nil {
		return err
	}
	r.report("half `GET`, half `SET`: maximum rate", "%.0f", result.Rate)
	row.Duration, row.Rate = r.o.MixedTime, max(int(result.Rate/2), 1)
	result, watch, err := measureWatched(ctx, n, &row)
	if err != nil {
		return err
	}
	r.report(fmt.Sprintf("mixed load at half that rate for %v: requests a second", row.Duration), "%.0f", result.Rate)
	r.reportLatency("mixed load: p99.9, ms", result.P999)
	r.reportLatency("mixed load: longest stall, ms", result.Longest)
	r.reportText("mixed load: peak compaction debt in each tenth of the time, MB", strings.Join(watch.debts, ", "))
	compacted := float64(harness.StoreBytes(r.data)) * float64(keys) / float64(r.records)
	r.report("mixed load: peak disk usage relative to the compacted size", "%.2f (%.2f without the log)",
		float64(watch.peakDir)/compacted, float64(watch.peakStore)/compacted)
	if err := r.measureGets(ctx, n, "`GET` after the mixed load"); err != nil {
		return err
	}
	return r.verify(ctx, n, keys, checked.Get)
}

// sustained overwrites keys as fast as possible, in a store whose levels are full, for a sixth of
// the duration of the mixed step.
func (r *scaleRun) sustained(ctx context.Context) error {
	n, keys, err := r.startFilled(ctx)
	if err != nil {
		return err
	}
	row := checked.TimedRow("sustained overwrites", scaleClients, 16, r.o.MixedTime/6, r.randomSet)
	result, watch, err := measureWatched(ctx, n, &row)
	if err != nil {
		return err
	}
	stalls, err := harness.InfoNumber(n, "engine", "store_stalls")
	if err != nil {
		return err
	}
	r.report(fmt.Sprintf("pipelined overwrites for %v: keys a second", row.Duration), "%.0f (%.1f µs of CPU, %.0f bytes written)",
		result.Rate, result.CPU, result.Written)
	r.reportLatency("pipelined overwrites: slowest pipeline, ms", result.Longest)
	r.reportText("pipelined overwrites: write stalls", strconv.FormatInt(stalls, 10))
	r.reportText("pipelined overwrites: peak compaction debt in each tenth of the time, MB", strings.Join(watch.debts, ", "))
	return r.verify(ctx, n, keys, checked.Get)
}

// measureWatched measures a timed row under a storeWatch.
func measureWatched(ctx context.Context, n *testnode.Node, row *checked.Row) (result checked.Result, watch *storeWatch, err error) {
	watch = new(storeWatch)
	row.OnLatency = watch.observe
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		result, err = row.Measure(ctx, n, rand.Uint64())
		return err
	})
	group.Go(func() error { return watch.run(ctx, n, row.Duration) })
	err = group.Wait()
	return result, watch, err
}

// storeWatch samples a node's compaction debt and disk usage, and logs stalls as they happen.
type storeWatch struct {
	debts              []string // the peak of each tenth of the time, in MB
	peakDir, peakStore int64
	longest            atomic.Int64 // latency since the last sample
}

// loggedStall is the shortest stall that storeWatch logs.
const loggedStall = 100 * time.Millisecond

func (w *storeWatch) observe(latency time.Duration) {
	for {
		old := w.longest.Load()
		if int64(latency) <= old || w.longest.CompareAndSwap(old, int64(latency)) {
			return
		}
	}
}

func (w *storeWatch) run(ctx context.Context, n *testnode.Node, d time.Duration) error {
	const periods = 10
	start := time.Now()
	for period := range time.Duration(periods) {
		var peak int64
		for end := start.Add((period + 1) * d / periods); ; {
			debt, err := harness.InfoNumber(n, "engine", "store_compaction_debt_bytes")
			if err != nil {
				return err
			}
			peak = max(peak, debt)
			if stall := time.Duration(w.longest.Swap(0)); stall >= loggedStall {
				harness.Progress("%v: a request took %v", time.Since(start).Round(time.Second), stall.Round(time.Millisecond))
			}
			w.peakDir, w.peakStore = max(w.peakDir, harness.DiskUsage(n.Dir)), max(w.peakStore, harness.StoreBytes(n.Dir))
			if err := wake.Sleep(ctx, min(time.Until(end), time.Second)); err != nil {
				return err
			}
			if !time.Now().Before(end) {
				break
			}
		}
		w.debts = append(w.debts, strconv.FormatInt(peak/1e6, 10))
		harness.Progress("%v of %v: compaction debt up to %d MB, disk usage up to %d MB",
			time.Since(start).Round(time.Second), d, peak/1e6, w.peakDir/1e6)
	}
	return nil
}

// restart kills a node under pipelined writes, and then stops it cleanly. Both starts find the page
// cache empty.
func (r *scaleRun) restart(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	row := checked.TimedRow("writes before the kill", scaleClients, 16, 0, r.randomSet)
	ended := make(chan error)
	go func() {
		_, err := row.Measure(ctx, n, rand.Uint64())
		ended <- err
	}()
	select {
	case err := <-ended:
		return err
	case <-time.After(2 * r.o.RowTime):
	}
	r.stopNodes()
	<-ended //nolint:errcheck // it ends with a broken connection
	if n, err = r.firstGet(ctx, n.Dir, "`kill -9` under writes"); err != nil {
		return err
	}
	if _, err := r.peak(n); err != nil {
		return err
	}
	err = n.Stop(2 * time.Minute)
	r.stopNodes()
	if err == nil {
		_, err = r.firstGet(ctx, n.Dir, "a clean stop")
	}
	return err
}

// firstGet starts a node, reports the time until it has answered a GET, and verifies its data.
func (r *scaleRun) firstGet(ctx context.Context, dir, after string) (*testnode.Node, error) {
	n, err := r.start(dir)
	if err != nil {
		return nil, err
	}
	request := checked.Get(r.records / 2)
	v, err := n.Do(request.Args...)
	if _, ok := request.Check(v); !ok {
		return nil, errors.Join(err, fmt.Errorf("wrong reply to the first GET: %.300s", v))
	}
	r.report("first `GET` after "+after+", s", "%.2f", time.Since(n.Launched).Seconds())
	return n, r.verify(ctx, n, r.records, checked.Get)
}

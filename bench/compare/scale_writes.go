package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/tools/testnode"
)

// overwrite runs long enough for its CPU time to include compactions.
func (r *scaleRun) overwrite(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	row := timedRow("overwrite", scaleClients, 1, time.Duration(sustained*float64(r.o.rowTime)), r.randomSet)
	result, err := row.measure(ctx, n, rand.Uint64())
	if err != nil {
		return err
	}
	r.report("overwrite: CPU, µs", "%.1f (%.0f a second)", result.cpu, result.rate)
	r.report("overwrite: bytes written", "%.0f", result.written)
	return r.verify(ctx, n, r.records, getRequest)
}

// mixed finds the maximum rate of half GETs and half SETs, and then sustains half of it. It ends
// with GETs, which now meet a store with several levels.
func (r *scaleRun) mixed(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	row := timedRow("mixed load", scaleClients, 1, 2*r.o.rowTime, func(rng *rand.Rand) checkedRequest {
		if rng.IntN(2) == 0 {
			return r.randomSet(rng)
		}
		return r.randomGet(rng)
	})
	result, err := row.measure(ctx, n, rand.Uint64())
	if err != nil {
		return err
	}
	r.report("half `GET`, half `SET`: maximum rate", "%.0f", result.rate)
	row.duration, row.rate = r.o.mixedTime, max(int(result.rate/2), 1)
	group, inner := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		result, err = row.measure(inner, n, rand.Uint64())
		return err
	})
	var watch storeWatch
	group.Go(func() error { return watch.run(inner, n, row.duration) })
	if err := group.Wait(); err != nil {
		return err
	}
	r.report(fmt.Sprintf("mixed load at half that rate for %v: requests a second", row.duration), "%.0f", result.rate)
	r.reportLatency("mixed load: p99.9, ms", result.p999)
	r.reportLatency("mixed load: longest stall, ms", result.longest)
	r.reportText("mixed load: peak compaction debt in each tenth of the time, MB", strings.Join(watch.debts, ", "))
	compacted := float64(storeBytes(r.data))
	r.report("mixed load: peak disk usage relative to the compacted size", "%.2f (%.2f without the log)",
		float64(watch.peakDir)/compacted, float64(watch.peakStore)/compacted)
	if err := r.measureGets(ctx, n, "`GET` after the mixed load"); err != nil {
		return err
	}
	return r.verify(ctx, n, r.records, getRequest)
}

// storeWatch samples a node's compaction debt and disk usage.
type storeWatch struct {
	debts              []string // the peak of each tenth of the time, in MB
	peakDir, peakStore int64
}

func (w *storeWatch) run(ctx context.Context, n *testnode.Node, d time.Duration) error {
	const periods = 10
	start := time.Now()
	for period := range time.Duration(periods) {
		var peak int64
		for end := start.Add((period + 1) * d / periods); ; {
			debt, err := infoNumber(n, "engine", "store_compaction_debt_bytes")
			if err != nil {
				return err
			}
			peak = max(peak, debt)
			w.peakDir, w.peakStore = max(w.peakDir, diskUsage(n.Dir)), max(w.peakStore, storeBytes(n.Dir))
			if err := pause(ctx, min(time.Until(end), time.Second)); err != nil {
				return err
			}
			if !time.Now().Before(end) {
				break
			}
		}
		w.debts = append(w.debts, strconv.FormatInt(peak/1e6, 10))
		progress("mixed load, %v of %v: compaction debt up to %d MB, disk usage up to %d MB",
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
	row := timedRow("writes before the kill", scaleClients, 16, 0, r.randomSet)
	ended := make(chan error)
	go func() {
		_, err := row.measure(ctx, n, rand.Uint64())
		ended <- err
	}()
	select {
	case err := <-ended:
		return err
	case <-time.After(2 * r.o.rowTime):
	}
	r.stopNodes()
	<-ended // with a broken connection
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
	request := getRequest(r.records / 2)
	v, err := n.Do(request.args...)
	if _, ok := request.check(v); !ok {
		return nil, errors.Join(err, fmt.Errorf("wrong reply to the first GET: %.300s", v))
	}
	r.report("first `GET` after "+after+", s", "%.2f", time.Since(n.Launched).Seconds())
	return n, r.verify(ctx, n, r.records, getRequest)
}

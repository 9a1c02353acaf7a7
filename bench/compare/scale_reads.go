package main

import (
	"context"
	"math/rand/v2"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	scaleClients = 50
	// Each hot key is read about every 5 s, so a cache that cold reads can flush loses it.
	hotRecords, hotRate, hotClients = 10_000, 2000, 4
	// hotWarmups is how often each hot key is read beforehand, to pass the cache's admission policy.
	hotWarmups = 3
)

// get measures uniform GETs, after a warm-up that loads indexes and filters.
func (r *scaleRun) get(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	size := float64(storeBytes(r.data))
	r.report("bytes per key in the store's files", "%.0f (%.2f GB)", size/float64(r.records), size/1e9)
	warmup := timedRow("warm-up", scaleClients, 1, r.o.rowTime, r.randomGet)
	if _, err := warmup.measure(ctx, n, rand.Uint64()); err != nil {
		return err
	}
	return r.measureGets(ctx, n, "`GET`")
}

func (r *scaleRun) measureGets(ctx context.Context, n *testnode.Node, name string) error {
	row := timedRow(name, scaleClients, 1, r.o.rowTime, r.randomGet)
	before, deviceErr := deviceReads(n.Dir)
	result, err := row.measure(ctx, n, rand.Uint64())
	if err != nil {
		return err
	}
	r.report(name+": CPU, µs", "%.1f (%.0f a second)", result.cpu, result.rate)
	if after, err := deviceReads(n.Dir); err == nil && deviceErr == nil {
		r.report(name+": disk reads", "%.2f (%.0f bytes)", float64(after-before)/float64(result.units), result.read)
	} else {
		r.reportText(name+": disk reads", "unknown: no block device")
	}
	return nil
}

// hot measures the latency of hot keys beside cold reads, a SCAN and a backup.
func (r *scaleRun) hot(ctx context.Context) error {
	n, err := r.startClone(ctx)
	if err != nil {
		return err
	}
	hot, err := r.warmHotKeys(ctx, n)
	if err != nil {
		return err
	}
	d := r.o.rowTime
	if name := "on an idle node"; r.rows.MatchString(name) {
		if err := r.probeHotKeys(ctx, n, hot, name, func(ctx context.Context) error { return pause(ctx, d) }); err != nil {
			return err
		}
	}
	for _, row := range []coldRow{
		timedRow("cold `GET`s of 50 clients", scaleClients, 1, d, r.randomGet),
		timedRow("cold `MGET`s of 100 keys by 4 clients", 4, 1, d, func(rng *rand.Rand) checkedRequest { return mgetRequest(rng, r.records) }),
		{name: "a `SCAN`", clients: 1, pipeline: 1, duration: d, source: func(int, *rand.Rand) requestSource { return scanSource(r.records) }},
	} {
		if !r.rows.MatchString(row.name) {
			continue
		}
		var result coldResult
		err := r.probeHotKeys(ctx, n, hot, "during "+row.name, func(ctx context.Context) (err error) {
			result, err = row.measure(ctx, n, rand.Uint64())
			return err
		})
		if err != nil {
			return err
		}
		r.report("keys a second of "+row.name+" meanwhile", "%.0f", result.rate)
	}
	r.stopNodes()
	if name := "during a backup at the default bandwidth"; r.rows.MatchString(name) {
		return r.hotDuringBackup(ctx, name)
	}
	return nil
}

// warmHotKeys chooses the hot records, outside the slots that the step move moves, and reads them.
func (r *scaleRun) warmHotKeys(ctx context.Context, n *testnode.Node) (hot []int, err error) {
	for i := range min(hotRecords, r.records/10) {
		if !isMoved(i) {
			hot = append(hot, i)
		}
	}
	row := loadRow("warm-up of hot keys", len(hot), loadPipeline, func(i int) checkedRequest { return getRequest(hot[i]) })
	for i := 0; i < hotWarmups && err == nil; i++ {
		_, err = row.measure(ctx, n, 0)
	}
	return hot, err
}

func isMoved(record int) bool { return keys.Slot([]byte(coldKey(record))) < scaleMovedSlots }

// probeHotKeys reports the p99 of paced GETs of the hot records while an operation runs.
func (r *scaleRun) probeHotKeys(ctx context.Context, n *testnode.Node, hot []int, name string, operation func(context.Context) error) error {
	var done atomic.Bool
	row := coldRow{name: "hot `GET` " + name, clients: hotClients, pipeline: 1, rate: hotRate, source: func(_ int, rng *rand.Rand) requestSource {
		sent := 0
		return func() (checkedRequest, bool) {
			sent++
			return getRequest(hot[rng.IntN(len(hot))]), sent == 1 || !done.Load()
		}
	}}
	group, ctx := errgroup.WithContext(ctx)
	var result coldResult
	group.Go(func() (err error) {
		result, err = row.measure(ctx, n, rand.Uint64())
		return err
	})
	group.Go(func() error {
		defer done.Store(true)
		return operation(ctx)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	r.reportLatency(row.name+": p99, ms", result.p99)
	return nil
}

package main

import (
	"context"
	"math/rand/v2"

	"github.com/cairndb/cairn/tools/testnode"
)

const scaleClients = 50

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
	if err := r.warmHotKeys(ctx, n); err != nil {
		return err
	}
	d := r.o.rowTime
	if name := "on an idle node"; r.rows.MatchString(name) {
		if err := r.probeHotKeys(ctx, n, name, func(ctx context.Context) error { return pause(ctx, d) }); err != nil {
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
		err := r.probeHotKeys(ctx, n, "during "+row.name, func(ctx context.Context) (err error) {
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

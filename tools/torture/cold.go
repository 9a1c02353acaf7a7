package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/coldreads"
	"github.com/cairndb/cairn/tools/lincheck"
)

// coldObjects is the number of additional objects. Each is used so rarely that it is evicted from
// the cache between uses.
const coldObjects = 20 * lincheck.LiveObjects

// coldRun runs the workload of package coldreads alongside the workers.
type coldRun struct {
	workload *coldreads.Workload
	meter    coldreads.Meter
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	found    atomic.Pointer[violation]
}

// startCold loads the workload's records and starts it.
func (c *campaign) startCold(ctx context.Context) (*coldRun, error) {
	c.store.Grow(coldObjects)
	r := &coldRun{workload: coldreads.New(coldreads.Options{
		Seed: c.seed, Actors: 2 * c.fleet.shards, Interval: c.interval / 2,
		Address: func(key string) string { return c.router.Owner(keys.Slot([]byte(key))) }, Failed: c.router.Refresh,
	})}
	if err := r.workload.Load(ctx); err != nil {
		r.workload.Close()
		return nil, err
	}
	ctx, r.cancel = context.WithCancel(ctx)
	r.wg.Go(func() { r.meter.Watch(ctx, 250*time.Millisecond, c.cluster.addrs) })
	r.wg.Go(func() {
		if err := r.workload.Run(ctx); err != nil {
			c.logf("%v", err) // now, so that the log shows which faults preceded it
			r.found.Store(&violation{err.Error()})
		}
	})
	return r, nil
}

func (r *coldRun) stop() {
	r.cancel()
	r.wg.Wait()
	r.workload.Close()
}

// violation returns the violation that the workload has found, if any. r may be nil.
func (r *coldRun) violation() error {
	if r == nil || r.found.Load() == nil {
		return nil
	}
	return *r.found.Load()
}

// finishCold checks all records, and that most reads of the run went to the store.
func (c *campaign) finishCold(ctx context.Context) error {
	if c.cold == nil {
		return nil
	}
	err := c.cold.workload.Verify(ctx)
	c.cold.stop()
	if err != nil && ctx.Err() == nil {
		return violation{err.Error()}
	}
	if err := c.cold.violation(); err != nil {
		return err
	}
	_, err = c.coldShare()
	return err
}

func (c *campaign) coldShare() (string, error) {
	operations, _, _ := c.store.Counts()
	return c.cold.meter.Report(c.cold.workload.Accesses() + operations)
}

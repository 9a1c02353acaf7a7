package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/searchcheck"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	searchKeys    = 160 // of each index
	searchQueries = 4   // for each index and coordinator after each round
	// searchTimeout exceeds search-timeout, so that slow answers are checked too.
	searchTimeout = 7 * time.Second
)

// searchRun maintains random indexes. The keys of the fixed index never change, so every answer
// from it must be exact, even during faults. The keys of the others are written during faults, and
// compared with their index afterwards.
type searchRun struct {
	fixedMu sync.Mutex
	fixed   *searchcheck.Index
	// changingMu is held for each write, and during a check to pause the writes.
	changingMu sync.Mutex
	changing   []*searchcheck.Index

	cancel context.CancelFunc
	wg     sync.WaitGroup
	found  atomic.Pointer[violation]

	verified                int // queries on a healthy cluster
	answered, failed, moved atomic.Int64
}

// routed returns a function that sends a command to the owner of its key.
func routed(ctx context.Context, cl *lincheck.Client, limit time.Duration) searchcheck.Do {
	return func(args ...string) (wire.Value, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		r := cl.Do(ctx, args)
		if r.Outcome != lincheck.Acknowledged {
			return wire.Value{}, fmt.Errorf("%s %s was not acknowledged by %s: %v", args[0], args[1], r.By, r.Replies)
		}
		return r.Replies[0], nil
	}
}

// coordinatedBy returns a function that sends a command to the given node.
func (f *fleet) coordinatedBy(address string) searchcheck.Do {
	return func(args ...string) (wire.Value, error) { return f.QueryWithin(address, searchTimeout, args...) }
}

// startSearch creates the indexes and their keys, and starts the writes and the queries.
func (c *campaign) startSearch(ctx context.Context) (*searchRun, error) {
	rng := c.random(300)
	r := &searchRun{fixed: searchcheck.New(rng.Uint64(), "fixed", searchKeys)}
	for i := range 2 {
		r.changing = append(r.changing, searchcheck.New(rng.Uint64(), fmt.Sprint("changing", i), searchKeys))
	}
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	do, first := routed(ctx, cl, readTimeout), c.cluster.coordinatedBy(c.cluster.addrs()[0])
	retry := func(fn func() error) error { return poll.Retry(ctx, formTimeout, fn) }
	for _, x := range r.indexes() {
		if err := retry(func() error { return x.Define(first) }); err != nil {
			return nil, err
		}
		for _, key := range x.Keys() {
			put := x.Put(key)
			if err := retry(func() error { _, err := do(put...); return err }); err != nil {
				return nil, err
			}
		}
		if err := retry(func() error { return x.Backfilled(first) }); err != nil {
			return nil, err
		}
		c.indexedKeys = append(c.indexedKeys, x.Keys()[:len(x.Keys())/4]...)
	}
	if err := retry(func() error { _, err := r.fixed.Read(do); return err }); err != nil {
		return nil, err
	}
	ctx, r.cancel = context.WithCancel(ctx)
	r.wg.Go(func() { c.writeDocuments(ctx, r) })
	if c.fleet.acks > 0 { // otherwise a failover may lose fixed keys
		r.wg.Go(func() { c.queryDuringFaults(ctx, r, rng) })
	}
	return r, nil
}

func (r *searchRun) indexes() []*searchcheck.Index {
	return append([]*searchcheck.Index{r.fixed}, r.changing...)
}

func (r *searchRun) stop() {
	r.cancel()
	r.wg.Wait()
}

// writeDocuments ignores the outcome of its writes, because checks read the keys.
func (c *campaign) writeDocuments(ctx context.Context, r *searchRun) {
	cl := lincheck.NewClient(c.router, c.seed+300)
	defer cl.Close()
	do := routed(ctx, cl, 200*time.Millisecond)
	for i := 0; wake.Sleep(ctx, c.interval/4) == nil; i++ {
		r.changingMu.Lock()
		// Skip SET, because string keys would fill the report's table of error replies with
		// WRONGTYPE.
		if args := r.changing[i%len(r.changing)].Write(); args[0] != "SET" {
			_, _ = do(args...)
		}
		r.changingMu.Unlock()
	}
}

// queryDuringFaults sends queries on the fixed index to random nodes. A query may fail. Its answer
// must be exact unless it overlaps a key-by-key migration, in which a key in transit may be missed
// or counted twice.
func (c *campaign) queryDuringFaults(ctx context.Context, r *searchRun, rng *rand.Rand) {
	for wake.Sleep(ctx, 2*c.interval) == nil {
		address := choose(rng, c.cluster.addrs())
		before, migrating := c.faults.KeyByKey()
		r.fixedMu.Lock()
		s := r.fixed.Everything()
		if rng.IntN(2) == 0 {
			s = r.fixed.Search()
		}
		err := r.fixed.CheckQuery(c.cluster.coordinatedBy(address), s, true)
		r.fixedMu.Unlock()
		after, _ := c.faults.KeyByKey()
		switch {
		case err == nil:
			r.answered.Add(1)
		case !errors.Is(err, searchcheck.ErrWrong):
			r.failed.Add(1)
		case migrating || before != after:
			r.moved.Add(1)
		default:
			v := violation{fmt.Sprintf("a query that %s coordinated: %v", address, err)}
			c.logf("%v", v) // now, so that the log shows which faults preceded it
			r.found.Store(&v)
			return
		}
	}
}

// checkSearch compares each index with its keys, with every node as the coordinator. The cluster
// must be healthy.
func (c *campaign) checkSearch(ctx context.Context) error {
	r := c.search
	if v := r.found.Load(); v != nil {
		return *v
	}
	r.fixedMu.Lock()
	defer r.fixedMu.Unlock()
	r.changingMu.Lock()
	defer r.changingMu.Unlock()
	cl := lincheck.NewClient(c.router, c.seed)
	defer cl.Close()
	do := routed(ctx, cl, readTimeout)
	for _, x := range r.indexes() {
		read := func() (changed bool, err error) { return x.Read(do) }
		if x == r.fixed && c.fleet.acks > 0 {
			// Do not reread the keys, so that a lost key shows up as a wrong answer.
			read = func() (bool, error) { return false, nil }
		}
		if err := c.checkIndex(ctx, x, read); err != nil && ctx.Err() == nil {
			return violation{fmt.Sprintf("index %s: %v", x.Name, err)}
		}
	}
	return nil
}

// checkIndex retries commands that fail. It repeats a comparison only if a key has changed
// meanwhile, which can happen after a write whose outcome was unknown.
func (c *campaign) checkIndex(ctx context.Context, x *searchcheck.Index, read func() (changed bool, err error)) (wrong error) {
	failed := poll.Retry(ctx, readTimeout, func() error {
		if _, err := read(); err != nil {
			return err
		}
		for _, address := range c.cluster.addrs() {
			err := x.Verify(c.cluster.coordinatedBy(address), searchQueries, true)
			if err == nil {
				c.search.verified += searchQueries
				continue
			}
			if err = fmt.Errorf("coordinated by %s: %w", address, err); !errors.Is(err, searchcheck.ErrWrong) {
				return err
			}
			if changed, readErr := read(); changed || readErr != nil {
				return errors.Join(err, readErr)
			}
			wrong = err
			break
		}
		return nil
	})
	return errors.Join(wrong, failed)
}

// checkRestored compares the indexes of a restored node with its keys. The run must be stopped.
func (r *searchRun) checkRestored(ctx context.Context, n *testnode.Node) error {
	conn, err := n.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, x := range r.indexes() {
		changed, err := x.Read(conn.Must)
		if err != nil {
			return err
		}
		if changed && x == r.fixed {
			return errors.New("the keys of the fixed index differ from the cluster's")
		}
		if err := poll.Retry(ctx, readTimeout, func() error { return x.Backfilled(conn.Must) }); err != nil {
			return err
		}
		if err := x.Verify(conn.Must, 10*searchQueries, false); err != nil {
			return err
		}
		r.verified += 10 * searchQueries
	}
	return nil
}

func (r *searchRun) String() string {
	return fmt.Sprintf("%d search queries verified after faults and %d during them; %d failed, %d were inexact during key-by-key migrations",
		r.verified, r.answered.Load(), r.failed.Load(), r.moved.Load())
}

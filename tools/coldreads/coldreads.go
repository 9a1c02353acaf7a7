// Package coldreads makes the crash runner and the torture run read from table files.
//
// It supplies directives that shrink the caches, a workload that is far larger than the caches, and
// a meter that counts the reads that reached the store. The workload looks for stale fills: a read
// that is in flight while its key changes, and then puts the old value into the record cache. It
// sends reads and writes of the same cold records on two connections at once, and reads them again
// afterwards. Its traffic also evicts the keys of the other clients from the cache.
package coldreads

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Directives returns the arguments for one start of a node: the smallest caches and memtables, and
// a random way to read from disk.
func Directives(rng *rand.Rand) []string {
	pick := func(values ...string) string { return values[rng.IntN(len(values))] }
	fallback := "threads"
	if runtime.GOOS == "linux" {
		fallback = "aio"
	}
	return []string{
		// "auto" uses io_uring where it is permitted. It would not use direct I/O for so little
		// data.
		"--disk-reads", pick("auto", "auto", "threads", "sync", fallback), "--direct-io", pick("yes", "yes", "no"),
		"--record-cache-size", "1mb", "--block-cache-size", "8mb", "--memtable-size", "1mb", "--memtable-count", "4",
	}
}

// Options configure a workload.
type Options struct {
	Seed uint64
	// Actors is the number of independent clients. Each has about 4 MB of records.
	Actors int
	// Interval is an actor's mean pause between two rounds.
	Interval time.Duration
	// Database is the number of the database that holds the records.
	Database int
	// Address returns the node that is believed to serve a key.
	Address func(key string) string
	// Failed, if not nil, is called after an error reply or a broken connection.
	Failed func()

	groups int // of each actor; groupsPerActor if 0
}

// Workload is a set of records, with the versions that each may have. It assumes that acknowledged
// writes are never lost. Its methods may be called concurrently.
type Workload struct {
	actors   []*actor
	interval time.Duration
	// accesses counts the records in commands that were answered.
	accesses atomic.Int64
}

// New returns a workload whose records are absent.
func New(o Options) *Workload {
	w := &Workload{interval: o.Interval}
	for i := range o.Actors {
		w.actors = append(w.actors, newActor(i, o, &w.accesses))
	}
	return w
}

// Accesses returns how many keys and hash fields the workload has read or written.
func (w *Workload) Accesses() int64 { return w.accesses.Load() }

// Close closes the connections. Further calls open new ones.
func (w *Workload) Close() {
	for _, a := range w.actors {
		a.mu.Lock()
		a.reader.close()
		a.writer.close()
		a.mu.Unlock()
	}
}

// each calls fn for all actors in parallel, and cancels the others when one fails.
func (w *Workload) each(ctx context.Context, fn func(context.Context, *actor) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	errs := make([]error, len(w.actors))
	var wg sync.WaitGroup
	for i, a := range w.actors {
		wg.Go(func() {
			if errs[i] = fn(ctx, a); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Run races reads against writes until ctx ends or a reply is wrong. It tolerates outages.
func (w *Workload) Run(ctx context.Context) error {
	return w.each(ctx, func(ctx context.Context, a *actor) error {
		for ctx.Err() == nil {
			if err := a.round(); err != nil {
				return err
			}
			wake.Sleep(ctx, rand.N(2*w.interval+1))
		}
		return nil
	})
}

// Load writes all records.
func (w *Workload) Load(ctx context.Context) error { return w.eachGroup(ctx, (*actor).load) }

// Verify reads and checks all records.
func (w *Workload) Verify(ctx context.Context) error { return w.eachGroup(ctx, (*actor).verify) }

// retryLimit is how long a group may be unavailable to Load and Verify.
const retryLimit = time.Minute

// eachGroup calls fn for every group, repeatedly while it reports that it got no answer.
func (w *Workload) eachGroup(ctx context.Context, fn func(*actor, *group) (answered bool, err error)) error {
	err := w.each(ctx, func(ctx context.Context, a *actor) error {
		for _, g := range a.groups {
			for start := time.Now(); ctx.Err() == nil; wake.Sleep(ctx, 20*time.Millisecond) {
				a.mu.Lock()
				answered, err := fn(a, g)
				a.mu.Unlock()
				if err != nil {
					return err
				}
				if answered {
					break
				}
				if time.Since(start) > retryLimit {
					return fmt.Errorf("%s has been unavailable for %v", g.tag, retryLimit)
				}
			}
		}
		return nil
	})
	return errors.Join(err, ctx.Err())
}

// Flush calls flushAll, which must delete all records, while reads of cold records are in flight.
// It then checks that those reads have not brought any record back.
func (w *Workload) Flush(flushAll func() error) error {
	reads := make([][]*read, len(w.actors))
	for i, a := range w.actors {
		a.mu.Lock()
		defer a.mu.Unlock()
		reads[i] = a.prepareFlush()
	}
	for i, a := range w.actors {
		for _, r := range reads[i] {
			a.reader.send(r.group.tag, r.commands)
		}
	}
	if err := flushAll(); err != nil {
		return err
	}
	var errs []error
	for i, a := range w.actors {
		errs = append(errs, a.finishFlush(reads[i]))
	}
	return errors.Join(errs...)
}

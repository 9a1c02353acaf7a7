package applications

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// MixUser is the name, password and proxy namespace of the user that a Mix needs.
const MixUser = "app"

// mixPart is a workload of a Mix.
type mixPart struct {
	name string
	data *dataSet // nil if the workload starts without data
	// size is the scale of the data set, and rate the operations per second.
	size, rate   float64
	newOperation func(n int) operation
	// reloads is how often Load overwrites the data. This starts the stores with their usual share
	// of garbage, which the operations would need most of a run to produce.
	reloads int
	// shared data is loaded by an earlier part.
	shared bool
	// namespaced parts have requests that span slots, or the key names of another part.
	namespaced bool
}

// clients returns the number of clients that take turns at the part's operations. All have
// connected within a minute, because later connections would look like a leak in the proxy.
func (p mixPart) clients() int { return min(max(int(p.rate*60), 1), clients) }

// mixParts hold slightly more than five times BaseMemory on each of three shards. Data sets that
// occupy a single slot are small, which keeps the shards even. Twice these rates saturate two cores
// of 2 GHz, which also run the replicas and the shortened periodic tasks.
var mixParts = []mixPart{
	{name: "sessions", data: &sessionData, size: 6.5, rate: 75, newOperation: sessions},
	{name: "prefix", data: &sessionData, size: 6.5, rate: 1.0 / 240, newOperation: prefix, shared: true},
	{name: "values", data: &valueData, size: 4, rate: 10, newOperation: values, reloads: 2},
	{name: "features", data: &featureData, size: 2, rate: 1, newOperation: features},
	{name: "profiles", data: &profileData, size: 2, rate: 25, newOperation: profiles},
	{name: "intersections", data: &setData, size: 0.2, rate: 2, newOperation: intersections, namespaced: true},
	{name: "timelines", data: &timelineData, size: 0.5, rate: 12, newOperation: timelines},
	{name: "bitmaps", data: &bitmapData, size: 0.05, rate: 8, newOperation: bitmaps},
	{name: "scores", data: &leaderboardData, size: 0.1, rate: 8, newOperation: scores},
	{name: "queue", data: &queueData, size: 0.05, rate: 12, newOperation: queue},
	{name: "stream", data: &cappedStreamData, size: 1, rate: 10, newOperation: cappedStream},
	{name: "search", data: &articleData, size: 1, rate: 10, newOperation: articles},
	{name: "expiry", rate: 5, newOperation: expiringCarts},
	{name: "ranks", data: &leaderboardData, size: 0.1, rate: 5, newOperation: ranks, namespaced: true},
	{name: "files", data: &fileData, size: 0.05, rate: 10, newOperation: files, namespaced: true},
	{name: "limiter", data: &fileData, size: 0.05, rate: 12, newOperation: limiter, namespaced: true, shared: true},
}

// operationsPerConnection is how often every second client reconnects. The others never do, so
// that both state that outlives a connection and state that grows within one accumulate.
const operationsPerConnection = 50

// Mix runs all workloads together through a proxy, at fixed rates and with a constant amount of
// live data.
type Mix struct {
	Addr string
	// Scale multiplies the amount of data, and Speed the rates.
	Scale, Speed float64
	// Completed counts the operations of Run.
	Completed atomic.Int64
}

// Rate returns the intended number of operations per second.
func (m *Mix) Rate() (total float64) {
	for _, p := range mixParts {
		total += p.rate * m.Speed
	}
	return total
}

func (m *Mix) items(p mixPart) int {
	if p.data == nil {
		return 0
	}
	return p.data.itemsAt(p.size * m.Scale)
}

// Load stores the data of all workloads in an empty database.
func (m *Mix) Load(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, p := range mixParts {
		if p.data == nil || p.shared {
			continue
		}
		group.Go(func() error {
			return m.withClient(ctx, p, 0, func(c *client) {
				for range 1 + p.reloads {
					for from := 0; from < m.items(p) && c.err == nil; from += p.data.batch {
						p.data.load(c, from, from+p.data.batch)
					}
				}
			})
		})
	}
	return group.Wait()
}

// Run starts operations until traffic is done, and waits for them. Canceling ctx, from which
// traffic must derive, also interrupts them. A workload ends at its first error, after which its
// data is unpredictable; Run reports the error and continues with the others.
func (m *Mix) Run(ctx, traffic context.Context, report func(error)) {
	var wg sync.WaitGroup
	for _, p := range mixParts {
		group, traffic := errgroup.WithContext(traffic)
		op := p.newOperation(m.items(p))
		for number := range p.clients() {
			group.Go(func() error { return m.runClient(ctx, traffic, p, number, op) })
		}
		wg.Go(func() {
			if err := group.Wait(); err != nil {
				report(err)
			}
		})
	}
	wg.Wait()
}

// runClient skips the operations that it misses during a pause, because a burst would distort the
// servers' memory use.
func (m *Mix) runClient(ctx, traffic context.Context, p mixPart, number int, op operation) (err error) {
	gap := time.Duration(float64(time.Second) / (p.rate * m.Speed))
	wake.Sleep(traffic, time.Duration(number)*gap)
	tick := time.NewTicker(time.Duration(p.clients()) * gap)
	defer tick.Stop()
	for err == nil && traffic.Err() == nil {
		err = m.withClient(ctx, p, number, func(c *client) {
			for i := 0; traffic.Err() == nil && (number%2 == 0 || i < operationsPerConnection); i++ {
				if op(c); c.err != nil {
					return
				}
				m.Completed.Add(1)
				select {
				case <-traffic.Done():
				case <-tick.C:
				}
			}
		})
	}
	return err
}

// withClient calls fn with a new connection, and returns the client's error.
func (m *Mix) withClient(ctx context.Context, p mixPart, number int, fn func(*client)) error {
	conn, err := wire.Dial(m.Addr)
	if err != nil {
		return fmt.Errorf("workload %s: %w", p.name, err)
	}
	defer conn.Close()
	defer conn.CloseOnDone(ctx)()
	conn.Timeout = 2 * time.Minute
	c := &client{number: number, rng: rand.New(rand.NewPCG(rand.Uint64(), 0)), conn: conn, in: conn.Reader(), proxied: true}
	if p.namespaced {
		c.send("AUTH", MixUser, MixUser)
		c.wantStatus("OK")
	}
	if fn(c); c.err != nil {
		return fmt.Errorf("workload %s: %w", p.name, c.err)
	}
	return nil
}

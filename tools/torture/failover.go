package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// The failover mode measures how long slots are unavailable for writes after their primary fails or
// during a planned failover.

// trial is one failover scenario.
type trial struct {
	name string
	// batch and interval determine each writer's load.
	batch    int
	interval time.Duration
	// do injects the fault and returns the affected primaries and the start time. If fence is not
	// nil, it is called at the end and returns any violation.
	do func(c *campaign, ctx context.Context, s topology) (victims []int, began time.Time, fence func() error, err error)
	// gap is set if the old primary may keep serving for a while. Downtime is then the longest time
	// between two writes instead of the time to the first write.
	gap bool
	// lossless is set if no acknowledged write may be lost, even without replica acknowledgements.
	lossless bool
	leader   bool // the Raft leader must be a primary
	network  bool // needs namespaces
}

const (
	writersPerShard = 3
	defaultBatch    = 4
	defaultInterval = 4 * time.Millisecond
)

var trials = []trial{
	{name: "primary killed", batch: defaultBatch, interval: defaultInterval, do: (*campaign).tryKill},
	{name: "primary paused", batch: defaultBatch, interval: defaultInterval, do: (*campaign).tryPause},
	{name: "two primaries killed, including the leader", batch: defaultBatch, interval: defaultInterval, do: (*campaign).tryKillTwo, leader: true},
	{name: "CLUSTER FAILOVER", batch: 16, interval: 12 * time.Millisecond, do: (*campaign).tryManual, gap: true, lossless: true},
	{name: "primary partitioned", batch: defaultBatch, interval: defaultInterval, do: cut(true, true), gap: true, network: true},
	{name: "primary's incoming traffic dropped", batch: defaultBatch, interval: defaultInterval, do: cut(false, true), gap: true, network: true},
	{name: "primary's outgoing traffic dropped", batch: defaultBatch, interval: defaultInterval, do: cut(true, false), gap: true, network: true},
}

// failovers runs each scenario the given number of times on one cluster.
func (c *campaign) failovers(ctx context.Context, times int) (err error) {
	c.began, c.fleet.logf = time.Now(), c.logf
	if c.cluster, err = newFleet(ctx, c.fleet); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			c.cluster.saveDiagnostics()
		}
		c.cluster.close(err != nil)
	}()
	took := make(map[string][]time.Duration)
	for i := range times {
		for _, t := range trials {
			if t.network && c.cluster.network == nil {
				continue
			}
			d, err := c.runTrial(ctx, t, i)
			if err != nil {
				return fmt.Errorf("%s, trial %d: %w", t.name, i+1, err)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			took[t.name] = append(took[t.name], d)
		}
	}
	fmt.Fprintf(c.out, "\n%-46s %7s %9s %9s\n", "", "trials", "median s", "worst s")
	for _, t := range trials {
		if all := took[t.name]; len(all) > 0 {
			slices.Sort(all)
			fmt.Fprintf(c.out, "%-46s %7d %9.3f %9.3f\n", t.name, len(all), all[len(all)/2].Seconds(), all[len(all)-1].Seconds())
		}
	}
	return nil
}

// runTrial injects one fault under load, measures the downtime, heals the fault and verifies the
// writes.
func (c *campaign) runTrial(ctx context.Context, t trial, number int) (time.Duration, error) {
	if err := poll.Retry(ctx, recoveryTimeout, func() error { return c.cluster.healthy(true) }); err != nil {
		return 0, err
	}
	s, err := c.cluster.topology()
	if err != nil {
		return 0, err
	}
	if t.leader {
		if s, err = c.ensureLeaderIsPrimary(ctx, s); err != nil {
			return 0, err
		}
	}
	writers, stop := c.startWriters(ctx, t, s, number)
	defer stop()
	_ = wake.Sleep(ctx, time.Second)
	victims, began, fence, err := t.do(c, ctx, s)
	if err != nil {
		return 0, err
	}
	down, err := c.downtime(ctx, t, writers, victims, began)
	if err != nil {
		return 0, err
	}
	if fence != nil {
		if err := fence(); err != nil {
			return 0, err
		}
	}
	_ = wake.Sleep(ctx, 300*time.Millisecond)
	stop()
	if err := errors.Join(c.newTestbed().Heal(), c.cluster.startStopped()); err != nil {
		return 0, err
	}
	if err := poll.Retry(ctx, recoveryTimeout, func() error { return c.cluster.healthy(false) }); err != nil {
		return 0, err
	}
	return down, c.verify(t, writers, number, down)
}

// startWriters starts the writers of all shards and returns them keyed by the shard's primary.
func (c *campaign) startWriters(ctx context.Context, t trial, s topology, number int) (writers map[int][]*writer, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	writers = make(map[int][]*writer)
	for _, p := range s.primaries {
		members := []string{c.cluster.nodes[p].Addr()}
		for _, r := range s.replicas[p] {
			members = append(members, c.cluster.nodes[r].Addr())
		}
		for i := range writersPerShard {
			w := newWriter(c.tagOf(p, fmt.Sprintf("%s:%d:%d", t.name, number, i)), members, t.batch, t.interval)
			writers[p] = append(writers[p], w)
			wg.Go(func() { w.run(ctx) })
		}
	}
	return writers, func() { cancel(); wg.Wait() }
}

// tagOf returns a hash tag for a slot that the node owns.
func (c *campaign) tagOf(node int, name string) string {
	table, err := c.cluster.Table(c.cluster.nodes[node].Addr())
	for try := 0; err == nil; try++ {
		tag := fmt.Sprintf("%s:%d", name, try)
		for _, o := range table {
			if o.Address == c.cluster.nodes[node].Addr() && o.Owns(keys.Slot([]byte(tag))) {
				return tag
			}
		}
	}
	return name
}

// maxDowntime limits the wait for slots to accept writes again.
const maxDowntime = 30 * time.Second

// downtime waits until another node has acknowledged each writer of the victims' slots, and returns
// the longest outage.
func (c *campaign) downtime(ctx context.Context, t trial, writers map[int][]*writer, victims []int, began time.Time) (time.Duration, error) {
	worst := time.Duration(0)
	for _, v := range victims {
		for _, w := range writers[v] {
			err := poll.Retry(ctx, maxDowntime, func() error {
				d := w.since(began, c.cluster.nodes[v].Addr())
				if d == 0 {
					return fmt.Errorf("no write to the slots of node%d for %v", v, maxDowntime)
				}
				if t.gap {
					d = w.longest(began)
				}
				worst = max(worst, d)
				return nil
			})
			if err != nil {
				return 0, err
			}
		}
	}
	return worst, nil
}

// verify checks for lost acknowledged writes.
func (c *campaign) verify(t trial, writers map[int][]*writer, number int, down time.Duration) error {
	s, err := c.cluster.topology()
	if err != nil {
		return err
	}
	written, lost, errorCounts := 0, 0, make(map[string]int)
	for _, of := range writers {
		for _, w := range of {
			address := c.ownerOf(s, w.tag)
			n, err := w.lost(address)
			if err != nil {
				return err
			}
			lost += n
			written += len(w.acked)
			for kind, times := range w.errorCounts {
				errorCounts[kind] += times
			}
		}
	}
	text := ""
	for _, kind := range slices.Sorted(maps.Keys(errorCounts)) {
		text += fmt.Sprintf(", %d times %s", errorCounts[kind], kind)
	}
	c.logf("%s, trial %d: %.3f s; %d writes acknowledged, %d of them lost%s", t.name, number+1, down.Seconds(), written, lost, text)
	if lost > 0 && (t.lossless || c.fleet.acks > 0) {
		return violation{fmt.Sprintf("%d acknowledged writes were lost", lost)}
	}
	return nil
}

// ownerOf returns the address of the node that owns the tag's slot.
func (c *campaign) ownerOf(s topology, tag string) string {
	for _, p := range s.primaries {
		if table, err := c.cluster.Table(c.cluster.nodes[p].Addr()); err == nil {
			for _, o := range table {
				if o.Owns(keys.Slot([]byte(tag))) {
					return o.Address
				}
			}
		}
	}
	return ""
}

func (c *campaign) tryKill(_ context.Context, s topology) ([]int, time.Time, func() error, error) {
	victim := choose(c.random(uint64(time.Now().UnixNano())), s.primaries)
	c.cluster.nodes[victim].Kill()
	return []int{victim}, time.Now(), nil, nil
}

// tryKillTwo kills the Raft leader, which is a primary, and one other primary.
func (c *campaign) tryKillTwo(_ context.Context, s topology) ([]int, time.Time, func() error, error) {
	victims := []int{s.leader}
	for _, p := range s.primaries {
		if p != s.leader && len(victims) < 2 {
			victims = append(victims, p)
		}
	}
	for _, v := range victims {
		_ = c.cluster.nodes[v].Signal(9)
	}
	for _, v := range victims {
		c.cluster.nodes[v].Kill()
	}
	return victims, time.Now(), nil, nil
}

// ensureLeaderIsPrimary promotes the Raft leader if it is a replica.
func (c *campaign) ensureLeaderIsPrimary(ctx context.Context, s topology) (topology, error) {
	err := poll.Retry(ctx, recoveryTimeout, func() (err error) {
		if s, err = c.cluster.topology(); err != nil {
			return err
		}
		switch {
		case s.leader < 0:
			return fmt.Errorf("the Raft group has no leader")
		case slices.Contains(s.primaries, s.leader):
			return nil
		}
		_, _ = c.cluster.query(c.cluster.nodes[s.leader], "CLUSTER", "FAILOVER")
		_ = wake.Sleep(ctx, 300*time.Millisecond)
		return fmt.Errorf("the Raft leader is not a primary")
	})
	return s, err
}

// cut returns a fault that partitions a primary from all other nodes, in one or both directions.
// Clients can still reach it.
func cut(out, in bool) func(*campaign, context.Context, topology) ([]int, time.Time, func() error, error) {
	return func(c *campaign, _ context.Context, s topology) ([]int, time.Time, func() error, error) {
		victim := choose(c.random(uint64(time.Now().UnixNano())), s.primaries)
		return []int{victim}, time.Now(), nil, c.cluster.network.isolate(victim, out, in)
	}
}

func (c *campaign) tryManual(ctx context.Context, s topology) ([]int, time.Time, func() error, error) {
	victim := choose(c.random(uint64(time.Now().UnixNano())), s.primaries)
	began := time.Now()
	_, err := c.cluster.query(c.cluster.nodes[s.replicas[victim][0]], "CLUSTER", "FAILOVER")
	return []int{victim}, began, nil, err
}

// tryPause pauses a primary's process. Once another node accepts writes for its slots, the old
// primary is sent writes, resumed, and sent more writes. It must not acknowledge any of them.
func (c *campaign) tryPause(_ context.Context, s topology) ([]int, time.Time, func() error, error) {
	victim := choose(c.random(uint64(time.Now().UnixNano())), s.primaries)
	node := c.cluster.nodes[victim]
	tag := c.tagOf(victim, "fenced")
	var conns []*wire.Conn
	for range 4 {
		conn, err := node.Dial()
		if err != nil {
			return nil, time.Time{}, nil, err
		}
		conns = append(conns, conn)
	}
	if err := node.Pause(); err != nil {
		return nil, time.Time{}, nil, err
	}
	return []int{victim}, time.Now(), func() error { return fenced(node, tag, conns) }, nil
}

// fenced resumes the node and checks that it acknowledges no writes.
func fenced(node *testnode.Node, tag string, conns []*wire.Conn) error {
	for range 4 { // the kernel accepts connections for a stopped process
		if conn, err := node.Dial(); err == nil {
			conns = append(conns, conn)
		}
	}
	for _, conn := range conns {
		defer conn.Close()
		conn.Timeout = 5 * time.Second
		if err := conn.Send("SET", "{"+tag+"}", "late"); err == nil {
			_ = conn.Flush()
		}
	}
	if err := node.Resume(); err != nil {
		return err
	}
	for until := time.Now().Add(time.Second); time.Now().Before(until); {
		for _, conn := range conns {
			if v, err := conn.Receive(); err == nil && !v.IsError() {
				return violation{fmt.Sprintf("a paused primary acknowledged a write after it resumed: %v", v)}
			}
			if conn.Send("SET", "{"+tag+"}", "later") == nil {
				_ = conn.Flush()
			}
		}
	}
	return nil
}

package proxy

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	refreshInterval    = time.Second
	minRefreshInterval = 20 * time.Millisecond
	// settleTime is how long a slot is unsettled after a rejection or a change of owner.
	settleTime = 500 * time.Millisecond
	// migrationTime replaces settleTime during a key-by-key migration, which a change of owner ends.
	migrationTime = time.Minute
)

var processStart = time.Now()

// clock returns a monotonic, positive time that fits into an atomic integer.
func clock() time.Duration { return time.Since(processStart) }

// view is an immutable topology with at least one shard.
type view struct {
	wire.Topology
	// owners holds indexes into Shards. Unassigned slots go to the first shard, which rejects them.
	owners [keys.Slots]uint16
}

func newView(t wire.Topology) *view {
	v := &view{Topology: t}
	for i, shard := range t.Shards {
		for _, r := range shard.Ranges {
			for slot := r[0]; slot <= r[1]; slot++ {
				v.owners[slot] = uint16(i)
			}
		}
	}
	return v
}

func (v *view) owner(slot int) string { return v.Shards[v.owners[slot]].Primary }

func (v *view) primaries() (addrs []string) {
	for _, shard := range v.Shards {
		addrs = append(addrs, shard.Primary)
	}
	return addrs
}

func (v *view) replicas() (addrs []string) {
	for _, shard := range v.Shards {
		addrs = append(addrs, shard.Replicas...)
	}
	return addrs
}

func (v *view) members() []string { return append(v.primaries(), v.replicas()...) }

func (v *view) sameOwners(t wire.Topology) bool {
	return slices.EqualFunc(v.Shards, t.Shards, func(a, b wire.Shard) bool {
		return a.ID == b.ID && slices.Equal(a.Ranges, b.Ranges)
	})
}

// cluster is the knowledge about the nodes that all sessions share.
type cluster struct {
	o     *Options
	stats *stats
	view  atomic.Pointer[view]
	// unsettledUntil holds a clock value for each slot. Requests for an unsettled slot are not
	// pipelined, because a node might reject one and execute the next.
	unsettledUntil [keys.Slots]atomic.Int64
	// reshardingUntil is the clock value until which any slot may start to migrate key by key.
	reshardingUntil atomic.Int64
	// splitUntil is the clock value until which a sole shard is known to reject cross-slot requests.
	splitUntil atomic.Int64
	// hub is the node for pub/sub. All clients use the same one, which saves forwarding messages.
	// It stays the hub as a replica.
	hub     atomic.Pointer[hub]
	suspect chan string // requests a refresh, from the given node if it is not ""

	refreshMu sync.Mutex // held before mu
	source    string     // the node that reported the view
	hubSeen   time.Duration

	mu              sync.Mutex
	nodes           map[string]*node
	nextOutsiderLog time.Duration // a clock value
}

func newCluster(o *Options, stats *stats) *cluster {
	return &cluster{o: o, stats: stats, suspect: make(chan string, 1), nodes: map[string]*node{}}
}

// run keeps the view current and watches the nodes until ctx is done.
func (c *cluster) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { c.watchNodes(ctx) })
	wg.Go(func() { c.watchAccount(ctx) })
	for failing := false; wake.Sleep(ctx, minRefreshInterval) == nil; {
		var from string
		select {
		case <-ctx.Done():
			return
		case <-time.After(refreshInterval):
		case from = <-c.suspect:
			if from == "" { // the source may be cut off from the other nodes
				members := c.view.Load().members()
				from = members[rand.N(len(members))]
			}
		}
		err := c.refresh(ctx, from)
		if err != nil && !failing && ctx.Err() == nil {
			c.o.Logger.Warn("failed to read the topology; using the last one", "err", err)
		}
		failing = err != nil
		c.checkHub(ctx)
	}
}

// watchAccount warns if the proxy's password has become invalid. Open connections stay logged in,
// so this would otherwise show only in the next failover.
func (c *cluster) watchAccount(ctx context.Context) {
	a := c.o.Access
	for a.Password != "" && wake.Sleep(ctx, time.Minute) == nil {
		addr := c.view.Load().owner(0)
		// Endpoint.Dial could add a denial of CLUSTER INFO to the node's ACL log each time.
		dialCtx, cancel := context.WithTimeout(ctx, time.Minute)
		conn, err := remote.Login(a)(dialCtx, addr)
		cancel()
		if err == nil {
			_ = conn.Close()
		} else if wire.IsReply(err, "WRONGPASS") {
			c.o.Logger.Warn("the proxy's password is invalid, so it may miss a failover or fail to verify a restarted node; update its --password-file, or restart the proxy with the new one", "err", err)
		}
	}
}

func (c *cluster) requestRefresh(from string) {
	select {
	case c.suspect <- from:
	default:
	}
}

// refresh reads the topology, preferably from the given node. It accepts one with unassigned slots
// only if no node has a complete one, because a node that has left the cluster still responds.
func (c *cluster) refresh(ctx context.Context, from string) error {
	c.refreshMu.Lock()
	defer c.refreshMu.Unlock()
	var failures []error
	var partial wire.Topology
	var partialSource string
	old := c.view.Load()
	for addr := range c.sources(ctx, from) {
		t, err := c.readTopology(ctx, addr)
		switch {
		case err != nil:
			failures = append(failures, err)
		case t.Covered() == nil:
			c.install(t, addr)
			return nil
		case partialSource == "" || len(t.Shards) > len(partial.Shards):
			partial, partialSource = t, addr
		}
	}
	if partialSource == "" {
		return errors.Join(failures...)
	}
	if len(partial.Shards) == 0 {
		if old != nil && len(old.Shards[0].Ranges) > 0 {
			return errors.Join(append(failures, partial.Covered())...)
		}
		partial.Shards = []wire.Shard{{Primary: partialSource}}
	}
	c.install(partial, partialSource)
	return nil
}

// sources yields the nodes to ask for the topology. Those that failed last time come last.
func (c *cluster) sources(ctx context.Context, first string) iter.Seq[string] {
	known := []string{cmp.Or(first, c.source), c.source}
	if v := c.view.Load(); v != nil {
		known = append(known, v.members()...)
	}
	return func(yield func(string) bool) {
		var silent []string
		seen := map[string]bool{"": true}
		for _, addrs := range []iter.Seq[string]{slices.Values(known), remote.Expand(ctx, c.o.Seeds)} {
			for addr := range addrs {
				switch {
				case seen[addr]:
				case c.isSilent(addr):
					silent = append(silent, addr)
				case !yield(addr):
					return
				}
				seen[addr] = true
			}
		}
		slices.Values(silent)(yield)
	}
}

func (c *cluster) install(t wire.Topology, source string) {
	old, v := c.view.Load(), newView(t)
	if old != nil && !old.sameOwners(t) {
		until := int64(clock() + settleTime)
		for slot := range keys.Slots {
			if old.owner(slot) != v.owner(slot) {
				c.unsettledUntil[slot].Store(until)
			}
		}
		c.noteDemotions(old, v)
	}
	c.view.Store(v)
	c.source = source
	c.stats.refreshed.Store(int64(clock()))
	if h := c.hub.Load(); h != nil && slices.Contains(v.members(), h.addr) {
		c.hubSeen = clock()
	} else if h == nil || clock()-c.hubSeen > hubGrace {
		c.replaceHub(h)
	}
}

func (c *cluster) unsettle(slot int, d time.Duration) {
	if until := int64(clock() + d); slot < keys.Slots && until > c.unsettledUntil[slot].Load() {
		c.unsettledUntil[slot].Store(until)
	}
}

func (c *cluster) isUnsettled(slot int, now time.Duration) bool {
	return slot < keys.Slots && int64(now) < c.unsettledUntil[slot].Load()
}

// confirm returns an error unless each primary of v agrees with v about the owners of all slots.
func (c *cluster) confirm(ctx context.Context, v *view) error {
	if err := v.Covered(); err != nil || !v.Cluster {
		return err
	}
	for _, addr := range v.primaries() {
		if err := c.checkHung(addr); err != nil {
			return err
		}
		t, err := c.readTopology(ctx, addr)
		if err == nil && !v.sameOwners(t) {
			err = errOwnersChanged
		}
		if err != nil {
			c.requestRefresh(addr)
			return err
		}
	}
	return nil
}

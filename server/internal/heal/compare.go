package heal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication"
)

// primaryID is the Difference.ID under which a replica records that it differs from its primary.
const primaryID = ""

// A Difference is a set of slots in which another node's data differs from this node's.
type Difference struct {
	ID      string `json:"id,omitempty"`
	Address string `json:"address,omitempty"`
	Slots   Slots  `json:"slots"`
}

// differences has at most one entry for each node. Both nodes record a difference, so that it is
// still known after a failover.
type differences []Difference

func (ds differences) slots() (all Slots) {
	for i := range ds {
		all = all.with(ds[i].Slots)
	}
	return all
}

func (ds *differences) add(d Difference) {
	if i := slices.IndexFunc(*ds, func(e Difference) bool { return e.ID == d.ID }); i >= 0 {
		d.Slots = d.Slots.with((*ds)[i].Slots)
		(*ds)[i] = d
	} else if !d.Slots.empty() {
		*ds = append(*ds, d)
	}
}

// remove removes slots from the entries of the nodes that match.
func (ds *differences) remove(slots Slots, match func(id string) bool) {
	for i := range *ds {
		if d := &(*ds)[i]; match(d.ID) {
			d.Slots = d.Slots.without(slots)
		}
	}
	*ds = slices.DeleteFunc(*ds, func(d Difference) bool { return d.Slots.empty() })
}

// updateDifferences calls fn with h.mu held, and saves the record if fn changes the differences.
func (h *Healer) updateDifferences(fn func(ds *differences)) {
	h.locked(func() {
		before := slices.Clone(h.record.Differences)
		if fn(&h.record.Differences); !slices.Equal(before, h.record.Differences) {
			wake.Notify(h.wakeSaver)
			wake.Notify(h.wakeScrubber)
		}
	})
}

// Compared implements replication.Options.OnCompared. The primary's verdict also supersedes what
// this node found while it was a primary.
func (h *Healer) Compared(equal, different []uint16) {
	h.updateDifferences(func(ds *differences) {
		ds.remove(slotsOf(equal), func(string) bool { return true })
		ds.add(Difference{ID: primaryID, Slots: slotsOf(different)})
	})
	h.locked(func() { // the new primary completes the pass that a failover has interrupted
		if r := &h.record; h.pass == nil && r.Error == errDemoted.Error() {
			if r.Uncompared = r.Uncompared.without(slotsOf(equal)).without(slotsOf(different)); r.Uncompared.empty() {
				r.Error = ""
			}
		}
	})
}

// A replica is a node that should have the same data as this one.
type replica struct {
	address string
	// online is when its current stream began, or zero if it has none.
	online time.Time
}

// replicas returns the connected replicas and, in a cluster, those that are down. They are keyed by
// node ID in a cluster, and otherwise by address, because a restart changes a standalone node's ID.
func (h *Healer) replicas() map[string]replica {
	links, all := h.o.Replication.Status().Replicas, map[string]replica{}
	for _, l := range links {
		r := replica{address: net.JoinHostPort(l.Address, strconv.Itoa(l.Port))}
		if l.State == replication.Online {
			r.online = l.Since
		}
		all[h.replicaKey(l.NodeID, r.address)] = r
	}
	if h.o.Shard != nil {
		self, others := h.o.Shard.Members()
		for _, n := range others {
			if self.Primary == "" && n.Link(links) == nil {
				all[string(n.ID)] = replica{address: address(n)}
			}
		}
	}
	return all
}

func (h *Healer) replicaKey(id, address string) string {
	if h.o.Shard == nil {
		return address
	}
	return id
}

// A comparer compares slots with the node's replicas, and records the differences.
type comparer struct {
	h    *Healer
	rate func() int64
	// expected holds the replicas at the start. A failover or a lost connection must leave the
	// comparison incomplete, although the node then has nothing to compare with.
	expected map[string]replica
	// retries is how many more times the comparer waits for retryDelay to try slots again.
	retries    int
	retryDelay time.Duration
}

// promptComparer returns a comparer that waits only briefly for a replica.
func (h *Healer) promptComparer() comparer {
	return comparer{h: h, rate: h.o.Config.ScrubMaxBandwidth, retries: 4, retryDelay: 500 * time.Millisecond}
}

var errDemoted = errors.New("this node became a replica before it had compared all slots; scrub the new primary to compare them")

// required returns the replicas that a complete comparison includes: the current ones, and the
// expected ones unless they have left the shard.
func (c *comparer) required() map[string]replica {
	all := c.h.replicas()
	for key, r := range c.expected {
		if _, ok := all[key]; !ok && c.h.mayReturn(key) {
			all[key] = replica{address: r.address}
		}
	}
	return all
}

// mayReturn reports whether a disconnected replica is still a member of the shard. A standalone
// node cannot tell, and assumes so.
func (h *Healer) mayReturn(key string) bool {
	if h.o.Shard == nil {
		return true
	}
	_, others := h.o.Shard.Members()
	return slices.ContainsFunc(others, func(n *cluster.Node) bool { return string(n.ID) == key })
}

// compare returns the slots that could not be compared with every replica, and the reason.
func (c *comparer) compare(ctx context.Context, slots Slots, progress func(bytes int64)) (uncompared Slots, err error) {
	for ctx.Err() == nil {
		if slots, err = c.compareOnce(ctx, slots, progress); slots.empty() || c.retries == 0 || errors.Is(err, errDemoted) {
			return slots, err
		}
		c.awaitRetry(ctx)
	}
	return slots, ctx.Err()
}

// awaitRetry uses up retries until another attempt can succeed, or ctx is done. An attempt without
// one replica would make this node and the others read the slots again, so only the last retry is
// made regardless.
func (c *comparer) awaitRetry(ctx context.Context) {
	offline := func(r replica) bool { return r.online.IsZero() }
	for c.retries > 0 {
		c.retries--
		if wake.Sleep(ctx, c.retryDelay) != nil || c.h.isClusterReplica() || !slices.ContainsFunc(slices.Collect(maps.Values(c.required())), offline) {
			return
		}
	}
}

// isClusterReplica reports whether this node cannot have replicas, unlike a standalone replica.
func (h *Healer) isClusterReplica() bool { return h.o.Shard != nil && h.isReplica() }

func (c *comparer) compareOnce(ctx context.Context, slots Slots, progress func(bytes int64)) (uncompared Slots, err error) {
	h := c.h
	missing, follows := c.required(), h.isReplica()
	if h.isClusterReplica() {
		if len(c.expected) > 0 {
			return slots, errDemoted
		}
		return Slots{}, nil
	}
	var results []replication.Comparison
	if len(missing) > 0 {
		results, err = h.o.Replication.Compare(ctx, replication.CompareOptions{
			Slots: slots.list(), Rate: c.rate,
			Skip:     func(slot uint16) bool { return h.o.Shard != nil && h.o.Shard.Moving(slot) },
			Progress: func(_ int, bytes int64) { progress(bytes) },
		})
		if err != nil {
			return slots, err
		}
	}
	for _, r := range results {
		delete(missing, h.replicaKey(r.NodeID, r.Address))
		if len(r.Uncompared) > 0 {
			uncompared, err = uncompared.with(slotsOf(r.Uncompared)), fmt.Errorf("comparing with %s: %w", r.Address, r.Err)
		}
		if len(r.Different) > 0 {
			h.o.Logger.Error("scrub: a replica's data differs from this node's", "replica", r.Address, "slots", slotsOf(r.Different))
		}
	}
	for _, r := range missing {
		uncompared, err = slots, fmt.Errorf("replica %s is not connected", r.address)
	}
	h.updateDifferences(func(ds *differences) {
		if !follows { // this also forgets former members, and a former primary
			ds.remove(slots.without(uncompared), func(string) bool { return true })
		}
		for _, r := range results {
			ds.remove(slots.without(slotsOf(r.Uncompared)), func(id string) bool { return id == r.NodeID })
			ds.add(Difference{ID: r.NodeID, Address: r.Address, Slots: slotsOf(r.Different)})
		}
	})
	return uncompared, err
}

// A rechecker compares the differing slots again whenever the replicas change, so that a difference
// is no longer reported once a replica has been repaired or replaced.
type rechecker struct {
	h       *Healer
	checked map[string]replica
	// pending holds the slots that have not been compared since the change. They are tried again at
	// retryAt, after a delay that doubles.
	pending Slots
	retryAt time.Time
	delay   time.Duration
}

func (r *rechecker) run(ctx context.Context, different Slots) {
	h := r.h
	c := h.promptComparer()
	c.expected = h.replicas()
	// A standalone primary does not know whether a replica will return.
	if h.o.Shard == nil && len(c.expected) == 0 {
		return
	}
	if r.checked == nil || !maps.Equal(c.expected, r.checked) {
		r.checked, r.pending, r.delay = c.expected, different, recheckPeriod
	} else if r.pending.empty() || time.Now().Before(r.retryAt) {
		return
	}
	r.pending, _ = c.compare(ctx, h.owned(r.pending), func(int64) {}) // uncompared slots remain different
	r.delay = min(2*r.delay, incompleteInterval)
	r.retryAt = time.Now().Add(r.delay)
}

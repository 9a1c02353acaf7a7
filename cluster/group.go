package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/gate"
	"github.com/cairndb/cairn/cluster/internal/peers"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// proposeTimeout limits a proposal made for a command. A grant of recently unassigned slots
	// takes one lease longer.
	proposeTimeout = 5 * time.Second
	// refreshTimeout limits a request to the leader for a table that would eventually arrive
	// anyway.
	refreshTimeout = time.Second
	// confirmTimeout limits the wait for a node's record to agree with the table.
	confirmTimeout = 3 * time.Second
)

// groupClient opens this node's part of the Raft group, submits requests to the group, and applies
// its tables to the node table.
type groupClient struct {
	env
	channel *peers.Channel
	// options holds the options that are the same each time the group is opened.
	options epoch.Options
	// learned is called after a newer table has been published.
	learned func(*topology.Table)

	// loggedExclusion is guarded by the table's lock.
	loggedExclusion topology.Exclusion

	established atomic.Bool // see Membership
	// proposing is set while one of this node's background proposals is in flight.
	proposing atomic.Bool
	// formationGate blocks changes to claims while the Raft group is forming.
	formationGate gate.Lazy
}

// groupDialer dials the Raft group's peers by node ID.
type groupDialer struct{ *peers.Channel }

func (d groupDialer) DialNode(ctx context.Context, id slotmap.NodeID) (net.Conn, error) {
	return d.Dial(ctx, id)
}

// HasGroup reports whether dir belongs to a node that has been part of a Raft group, and whose role
// is therefore determined by that group.
func HasGroup(files vfs.FS, dir string) bool { return epoch.Joined(files, dir) }

// open opens this node's Raft group state under its current ID.
func (c *groupClient) open() error {
	o := c.options
	if o.Dir == "" {
		return nil
	}
	own := shared.Locked(c.table, (*topology.Table).Own)
	if HasGroup(o.FS, o.Dir) || own.Lost {
		c.lease.Fence() // even before this node has found the Raft group's table
	}
	o.Self, o.Lost, o.Dialer = own.ID, own.Lost, groupDialer{c.channel}
	o.Lease = c.nodeTimeout()
	o.ServesAlone = shared.Locked(c.table, (*topology.Table).LogRepaired)
	o.Seen = func() uint64 { return c.table.View().CurrentEpoch() }
	if own.Unclean {
		o.UncleanEpoch = math.MaxUint64 // no lease under any epoch until the node has made an offer
	}
	g, err := epoch.Open(o)
	if err != nil {
		return fmt.Errorf("open the Raft group: %w", err)
	}
	c.lease.SwapGroup(g)
	c.established.Store(g.Table().Formed())
	c.learn(g.Table()) // apply the known table before the node serves
	c.updateExclusion(c.table.Lock(), g)
	c.table.Unlock()
	g.OnChange(c.learn)
	c.channel.Handle(func(_ slotmap.NodeID, conn net.Conn) { g.Serve(conn) })
	return nil
}

func (c *groupClient) close() error {
	g := c.lease.SwapGroup(nil)
	if g == nil {
		return nil
	}
	c.channel.Handle(nil)
	return g.Close()
}

// reset closes and deletes this node's Raft group state, so that it can start over, possibly with a
// new ID.
func (c *groupClient) reset() error {
	if c.options.Dir == "" {
		return nil
	}
	if g := c.lease.Group(); g != nil {
		if err := errors.Join(g.Reset(), c.close()); err != nil {
			return err
		}
	}
	c.lease.Reset()
	return c.options.FS.RemoveAll(filepath.Clean(c.options.Dir))
}

// formed reports whether a Raft group controls slots and roles.
func (c *groupClient) formed() bool { return c.table.Grants() != nil }

// learn applies a table from the Raft group, if it is newer.
func (c *groupClient) learn(grants *epoch.Table) {
	t := c.table.Lock()
	defer c.table.Unlock()
	if c.tasks.Context().Err() != nil || !t.IsNewer(grants) {
		return
	}
	if !t.HasLearned() {
		c.lease.StartGrace()
		if own := t.Own(); len(own.Slots) > 0 && !own.Lost {
			c.established.Store(true)
		}
	}
	quarantined := t.Quarantined()
	if unmarked := c.table.Learn(grants); unmarked {
		// If this fails, the next nodes.conf includes the marks.
		c.tasks.Go(func() { _ = c.table.SaveMarks() })
	}
	if t.Quarantined() && !quarantined {
		c.log.Error("cluster: this node has data that the recovered Raft group does not know of; it will not replicate its primary until CLUSTER REPLICATE")
		c.tasks.Go(c.table.SaveDeferred)
	}
	c.openFormationGate(t)
	c.learned(t)
}

// awaitVersion waits until this node routes by a table of at least the given version.
func (c *groupClient) awaitVersion(ctx context.Context, version uint64) error {
	g := c.lease.Group()
	if g == nil {
		return epoch.ErrClosed
	}
	t, err := g.Await(ctx, version)
	if err == nil {
		c.learn(t)
	}
	return err
}

// catchUp waits for a table that is newer than t.
func (c *groupClient) catchUp(ctx context.Context, t *epoch.Table) error {
	return c.awaitVersion(ctx, t.Version+1)
}

// refresh fetches the latest table from the leader.
func (c *groupClient) refresh() {
	if g := c.lease.Group(); g != nil {
		ctx, cancel := context.WithTimeout(c.tasks.WaitContext(), refreshTimeout)
		defer cancel()
		c.learn(g.Refresh(ctx))
	}
}

// Propose submits a request to the Raft group and returns when this node's view reflects it.
func (c *groupClient) Propose(ctx context.Context, r epoch.Request) (epoch.Result, error) {
	g := c.lease.Group()
	if g == nil {
		return epoch.Result{}, epoch.ErrClosed
	}
	res, err := g.Propose(ctx, r)
	if err != nil {
		return res, err
	}
	t, err := g.Await(ctx, res.Version)
	if err == nil {
		c.learn(t)
	}
	return res, err
}

// proposeContext returns the context for a proposal that blocks a command.
func (c *groupClient) proposeContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.tasks.WaitContext(), proposeTimeout+2*c.nodeTimeout())
}

func (c *groupClient) nodeTimeout() time.Duration {
	return shared.Locked(c.table, (*topology.Table).Settings).NodeTimeout
}

// ProposeInBackground submits a request as inBackground does.
func (c *groupClient) ProposeInBackground(r epoch.Request) {
	c.inBackground(proposeTimeout, func(ctx context.Context) error {
		_, err := c.Propose(ctx, r)
		return err
	})
}

// inBackground runs one of this node's own proposals in a goroutine, unless another one is in
// flight.
func (c *groupClient) inBackground(timeout time.Duration, propose func(context.Context) error) {
	if !c.proposing.CompareAndSwap(false, true) {
		return
	}
	c.tasks.Go(func() {
		defer c.proposing.Store(false)
		ctx, cancel := context.WithTimeout(c.tasks.Context(), timeout)
		defer cancel()
		if err := propose(ctx); err != nil && c.tasks.Context().Err() == nil {
			c.log.Warn("cluster: Raft group request failed", "err", err)
		}
	})
}

// busy reports whether a background proposal is in flight.
func (c *groupClient) busy() bool { return c.proposing.Load() }

// grantSlots asks the Raft group to grant slots to a node's shard, or to unassign them if to is
// empty. released asserts that their owner no longer serves them, as ensured by the SETSLOT
// protocol or by the operator.
func (c *groupClient) grantSlots(set *slotmap.Set, to slotmap.NodeID, released bool) error {
	ctx, cancel := c.proposeContext()
	defer cancel()
	for {
		t := c.table.Grants()
		if t == nil {
			return topology.ErrStaleView
		}
		r := epoch.Request{Op: epoch.OpSlots, Slots: t.Expect(set), Released: released}
		if to != "" {
			s := t.ShardOf(to)
			if s == nil {
				return topology.Reject("Node %s has not been added to a shard yet", to)
			}
			if s.Primary != to || t.SlotsOf(s.ID).Len() == 0 {
				if err := c.confirmPrimary(ctx, to); err != nil {
					return err
				}
			}
			r.Shard, r.Expect = s.ID, s.Epoch
		}
		_, err := c.Propose(ctx, r)
		if stale(err) && ctx.Err() == nil {
			if err := c.catchUp(ctx, t); err != nil {
				return err
			}
			if now := c.table.Grants(); to != "" && now != nil && now.Owns(to, set) {
				return nil // another node has made the same request
			}
			continue
		}
		return err
	}
}

// confirmPrimary waits briefly until another node's gossip confirms that it is a primary.
func (c *groupClient) confirmPrimary(ctx context.Context, id slotmap.NodeID) error {
	if id == c.table.View().Self().ID {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	for {
		err := shared.Locked(c.table, func(t *topology.Table) error { return t.ConfirmsPrimary(id) })
		if n := c.table.View().Node(id); err == nil || n == nil || n.Primary != "" || wake.Sleep(ctx, pendingGrantPoll) != nil {
			return err
		}
	}
}

// stale reports whether the Raft group rejected a request because it was based on an outdated
// table.
func stale(err error) bool {
	var rejected *epoch.RejectedError
	return errors.As(err, &rejected) && rejected.Outcome == epoch.Stale
}

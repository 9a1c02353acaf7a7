package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/durability"
	"github.com/cairndb/cairn/tools/poll"
)

// scrubInterval is the mean time between two passes on a node.
const scrubInterval = 3 * time.Second

// storageStats counts the damage that a campaign has done to files, and its outcomes.
type storageStats struct {
	planted, found, overwritten, cleared  int // differences
	flips, automatic, requested, obsolete int
}

func (s storageStats) String() string {
	return fmt.Sprintf("%d differences planted: %d found, %d cleared by a repair, %d overwritten by a sync before the scrub; "+
		"%d bits flipped: %d automatic repairs, %d repairs that the node left to the operator, %d files deleted by compactions",
		s.planted, s.found, s.cleared, s.overwritten, s.flips, s.automatic, s.requested, s.obsolete)
}

// damageStorage plants differences or flips a bit after some rounds, and waits until the damage is
// repaired. The workload continues, but no other fault is active, so the outcome is predictable.
func (c *campaign) damageStorage(ctx context.Context, rng *rand.Rand, round int) (err error) {
	switch {
	case c.fleet.replicas == 0 || round <= len(c.firstRounds):
	case round%4 == 1:
		err = c.plantDifferences(ctx, rng)
	case round%4 == 3:
		err = c.flipBit(ctx, rng)
	}
	if err = errors.Join(err, c.scrubber.Err()); err != nil && ctx.Err() == nil {
		return violation{err.Error()}
	}
	return nil
}

// awaitShard waits for a healthy cluster, and returns the shard of a node, primary first.
func (c *campaign) awaitShard(ctx context.Context, node int) (shard []int, err error) {
	err = poll.Retry(ctx, recoveryTimeout, func() error {
		if err := c.cluster.healthy(false); err != nil {
			return err
		}
		s, err := c.cluster.topology()
		for p, replicas := range s.replicas {
			if shard = append([]int{p}, replicas...); slices.Contains(shard, node) {
				return nil
			}
		}
		return errors.Join(fmt.Errorf("the shard of node%d has no replica", node), err)
	})
	return shard, err
}

// flipBit flips a bit in the store of a running node, which must then repair itself.
func (c *campaign) flipBit(ctx context.Context, rng *rand.Rand) error {
	i := rng.IntN(len(c.cluster.nodes))
	shard, err := c.awaitShard(ctx, i)
	if err != nil {
		return err
	}
	if c.cold != nil { // its reads must not fail
		i = shard[1]
	}
	node, began := c.cluster.nodes[i], time.Now()
	var flip durability.Flip
	var part durability.Part
	if err := poll.Retry(ctx, readTimeout, func() (err error) {
		part = choose(rng, []durability.Part{durability.Data, durability.Index, durability.Filter, durability.Footer, durability.Blob, durability.Manifest})
		flip, err = durability.FlipBit(vfs.Default, node.Dir, part, rng)
		return err
	}); err != nil {
		return err
	}
	c.storage.flips++
	c.logf("flip: %s, %v, on node%d of the shard %v", part, flip, i, shard)
	outcome := &c.storage.obsolete
	// A file that is still being written is not yet scrubbed, and an obsolete one is deleted late.
	if err := poll.Retry(ctx, recoveryTimeout, func() error {
		err := durability.AwaitRepair(ctx, c.cluster.Cluster, node.Addr())
		if errors.Is(err, durability.ErrNeedsOperator) {
			c.logf("node%d: %v", i, err)
			outcome, err = &c.storage.requested, c.repair(ctx, i)
		}
		if err == nil && part != durability.Manifest && flip.Persists(vfs.Default, node.Dir) { // Pebble retains old MANIFESTs
			return fmt.Errorf("the scrub of node%d has missed %v", i, flip)
		}
		return err
	}); err != nil {
		return err
	}
	if s, _ := c.scrubber.Inspect(node.Addr()); outcome != &c.storage.requested && s.Succeeded("repair", began) > 0 {
		outcome = &c.storage.automatic
	}
	*outcome++
	c.logf("node%d is intact after %.2f s", i, time.Since(began).Seconds())
	_, err = c.awaitShard(ctx, i)
	return err
}

// repair replaces a node's store as an operator does, after a failover if the node is a primary.
func (c *campaign) repair(ctx context.Context, i int) error {
	node, began := c.cluster.nodes[i], time.Now()
	var requested time.Time
	return poll.Retry(ctx, 2*recoveryTimeout, func() error {
		s, err := c.scrubber.Inspect(node.Addr())
		if err != nil || s.Succeeded("repair", began) > 0 {
			return err
		}
		if s.RepairState() != "fetching" && time.Since(requested) > 2*time.Second {
			requested, err = time.Now(), c.requestRepair(i)
		}
		return errors.Join(fmt.Errorf("node%d is not repaired: %v", i, s), err)
	})
}

func (c *campaign) requestRepair(i int) error {
	_, err := c.cluster.query(c.cluster.nodes[i], "CAIRN.SCRUB", "REPAIR")
	if wire.IsReply(err, "ERR") {
		if s, _ := c.cluster.topology(); len(s.replicas[i]) > 0 {
			_, err = c.cluster.query(c.cluster.nodes[s.replicas[i][0]], "CLUSTER", "FAILOVER")
		}
	}
	return err
}

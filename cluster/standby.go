package cluster

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// Standby returns the cluster's standby record. It takes no locks. It reads the Raft group's table,
// because a lease can take effect before the view of that table is published.
func (c *Cluster) Standby() epoch.Standby {
	if g := c.lease.Group(); g != nil {
		return g.Table().Standby
	}
	return epoch.Standby{}
}

// SetStandby replaces the standby record, whose generation must be the one before that of s.
func (c *Cluster) SetStandby(s epoch.Standby) error {
	if !c.group.formed() {
		return Rejection("This node has no Raft group: create a cluster of at least two nodes")
	}
	// The releases that lack the format cannot decode the record either.
	if err := c.View().CheckNodesRead(engine.StandbyFormat); err != nil {
		return err
	}
	ctx, cancel := c.group.proposeContext()
	defer cancel()
	_, err := c.group.Propose(ctx, epoch.Request{Op: epoch.OpStandby, Standby: s})
	return err
}

// AwaitStandby waits until this node routes by a table whose standby record has at least the given
// generation.
func (c *Cluster) AwaitStandby(ctx context.Context, generation uint64) error {
	for refreshed := false; ; refreshed = true {
		if t := c.table.Grants(); t != nil && t.Standby.Generation >= generation {
			return nil
		}
		if refreshed && wake.Sleep(ctx, pendingGrantPoll) != nil {
			return TryAgain(fmt.Sprintf("This node has not received generation %d of the standby record", generation))
		}
		c.group.refresh()
	}
}

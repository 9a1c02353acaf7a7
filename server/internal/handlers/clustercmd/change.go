package clustercmd

import (
	"context"
	"errors"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/server/command"
)

// This file produces the replies to CLUSTER subcommands that change the cluster.

// replyChange replies with OK or with the error of a cluster change.
func replyChange(c *command.Ctx, err error) {
	if err != nil {
		c.Out.Error(changeError(err))
		return
	}
	c.Out.OK()
}

// changeError returns the error reply for a change that failed or whose result is unknown.
func changeError(err error) string {
	var again cluster.TryAgain
	var rejected *epoch.RejectedError
	switch {
	case errors.As(err, &again):
		return "TRYAGAIN " + err.Error()
	case errors.As(err, &rejected):
		return rejectionError(rejected.Outcome)
	case errors.Is(err, epoch.ErrLeaderUnreachable):
		return "ERR Nothing was changed: this node cannot reach the leader of the Raft group. A majority of the voters must be up (see CLUSTER INFO)"
	case errors.Is(err, epoch.ErrUnknown):
		return "ERR The Raft group did not respond in time. The change may still be applied: check CLUSTER NODES before retrying"
	case errors.Is(err, epoch.ErrClosed), errors.Is(err, context.Canceled):
		return "ERR This node is leaving its cluster or shutting down"
	}
	return "ERR " + err.Error()
}

// rejectionError returns the error reply for a change that the Raft group rejected.
func rejectionError(o epoch.Outcome) string {
	switch o {
	case epoch.Stale:
		return "TRYAGAIN The cluster configuration changed concurrently"
	case epoch.NotFormed:
		return "TRYAGAIN The Raft group has not formed yet"
	case epoch.Unknown:
		return "ERR The node or shard is unknown to the Raft group"
	case epoch.Owned:
		return "ERR Another node owns the slots and has not released them, or the node still has slots or replicas"
	case epoch.NotInSync:
		return "ERR The replica may be missing acknowledged writes"
	}
	return "ERR The Raft group rejected the change: " + o.String()
}

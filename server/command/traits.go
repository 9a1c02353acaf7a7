package command

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// Writes reports whether n runs the command as a write. This includes a CachesResult command while
// the node accepts the session's writes.
func (c *Command) Writes(n *node.Node, s *Session) bool {
	if c.Flags&(Write|CachesResult) != CachesResult {
		return c.Flags&Write != 0
	}
	if n.Replication.WriteRejection() != "" || n.StandbyRejection(s.StandbyWriter) != "" {
		return false
	}
	ok, err := n.Store.TryAdmitWrite()
	return (ok || c.Flags&RunsCommands != 0) && err == nil
}

// MayGrow reports whether the command may use more disk space than it frees. Such commands are
// rejected while the disk is nearly full. Scripts are included because their writes are not known
// in advance.
func (c *Command) MayGrow() bool { return c.mayGrow }

// deriveMayGrow determines from the flags and key specifications whether a write does more than
// delete.
func (c *Command) deriveMayGrow() bool {
	return c.Flags&RunsCommands != 0 || c.Flags&Write != 0 && (c.Flags&DenyOOM != 0 ||
		slices.ContainsFunc(c.Keys, func(k KeySpec) bool { return !slices.Contains(k.Flags, "delete") }))
}

// StaleError returns the error reply if the command needs fresher data than the node has, or "". A
// cluster primary that is about to start serving has fresh data; commands wait for its lease.
// Commands with keys on a cluster replica are checked by routing instead (ReadRejection).
func (c *Command) StaleError(n *node.Node) string {
	r := n.Replication
	if c.Flags&Stale != 0 || !n.Store.Following() {
		return ""
	}
	if v := n.View(); v.Enabled() && (v.Self().Primary == "" || len(c.Keys) > 0 || c.GetKeys != nil || c.Flags&UsesIndexes != 0) {
		return ""
	}
	if r.Filling() && n.Cluster == nil && c.Flags&Loading == 0 { // a cluster replica redirects
		return resp.ErrLoading
	}
	if text := r.ReadRejection(); text != resp.ErrStale || c.Flags&ReadOnly != 0 {
		return text
	}
	return ""
}

// IgnoresStore reports whether the command uses only the node table and counters. Such a command is
// served even while the store is being replaced, when Redis would reply LOADING. This lets tools
// and clients query a new replica, and lets the replica forget its former primary (redis-cli
// --cluster del-node).
func (c *Command) IgnoresStore() bool {
	switch c.Name {
	case "cairn.bussecret", "cluster|forget", "cluster|meet", "cluster|saveconfig", "cluster|setslot":
		// On a replica, SETSLOT only confirms the current owner.
		return true
	}
	return strings.HasPrefix(c.Name, "sentinel|") || strings.HasPrefix(c.Name, "cluster|") && c.Flags&Slow == 0
}

// AwaitsStore reports whether the command, outside MULTI, waits while the store is being replaced.
// Tools treat LOADING as a failure, and redis-cli --cluster del-node resets a node that has just
// become a replica.
func (c *Command) AwaitsStore() bool {
	return strings.HasPrefix(c.Name, "cluster|") && !c.IgnoresStore()
}

// WaitsForOthers reports whether the command may wait for other nodes, or for the commands of other
// clients to finish, even inside EXEC.
func (c *Command) WaitsForOthers(clustered bool) bool {
	switch c.Name {
	case "replicaof", "slaveof":
		return !clustered
	case "cluster|forget", "cluster|reset", "cluster|replicate", "cluster|failover", "cluster|recover":
		return clustered
	}
	return clustered && c.changesClaims()
}

// changesClaims reports whether the command changes slot claims. Such a command may have to wait
// until the node knows whether the Raft group manages slot ownership.
func (c *Command) changesClaims() bool {
	switch c.Name {
	case "cluster|addslots", "cluster|addslotsrange", "cluster|delslots", "cluster|delslotsrange", "cluster|flushslots", "cluster|setslot":
		return true
	}
	return false
}

// Subscribes reports whether the command subscribes to its arguments.
func (c *Command) Subscribes() bool {
	return c.Name == "subscribe" || c.Name == "psubscribe" || c.Name == "ssubscribe"
}

// ChannelKind returns the kind of subscription that a subscribing command creates.
func (c *Command) ChannelKind() pubsub.Kind {
	switch c.Name {
	case "psubscribe":
		return pubsub.Pattern
	case "ssubscribe":
		return pubsub.Shard
	}
	return pubsub.Channel
}

package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
)

// directiveInfo reports the directives that should be identical on all nodes, so that cairn cluster
// status can compare them. The first two fields and redis-version are omitted at their defaults.
func directiveInfo(n *node.Node, field func(name string, value any)) {
	if databases := n.Store.Databases(); databases > 1 {
		field("cluster_databases", databases)
	}
	if n.View().CrossSlot() {
		field("cluster_allow_cross_slot", "yes")
	}
	var settings []string
	for _, pair := range n.Config.Get(sharedDirectives) {
		settings = append(settings, pair[0]+"="+pair[1])
	}
	if version := n.Config.RedisVersion().String(); version != config.DefaultRedisVersion {
		settings = append(settings, "redis-version="+version)
	}
	field("cluster_settings", strings.Join(settings, ","))
}

// sharedDirectives should have the same value on all nodes, which cairn cluster status checks. None
// of them holds a secret or free text.
var sharedDirectives = append(config.ClusterWideNames(),
	"cluster-allow-reads-when-down", "cluster-preferred-endpoint-type", "cluster-require-full-coverage",
	"notify-keyspace-events", "tls-replication",
)

// GroupInfo reports the state of the Raft group for CLUSTER INFO and INFO cluster. It reports
// no group until the electors (the nodes that form the group) have chosen it. Before then, the
// group has voters and a leader but tolerates no failure.
func GroupInfo(n *node.Node, field func(name string, value any)) {
	reason, override := n.Cluster.PromotionBlocked()
	if reason != "" {
		field("cluster_promotion_blocked", reason)
	}
	if n.Cluster.DataLost() {
		field("cluster_data_lost", 1)
	}
	if reason != "" || n.Cluster.DataLost() {
		field("cluster_promotion_override", override)
	}
	s, lease, ok := n.Cluster.GroupStatus()
	if !ok || s.Cluster == "" {
		return
	}
	field("cluster_id", s.Cluster)
	if why := n.View().Exclusion(); why != "" {
		field("cluster_excluded", string(why))
	}
	field("cluster_group_state", groupState(s))
	field("cluster_group_id", s.Cluster)
	field("cluster_group_generation", s.Generation)
	field("cluster_group_leader", s.Leader)
	field("cluster_group_term", s.Term)
	field("cluster_group_voters", len(s.Voters))
	ids := make([]string, len(s.Voters))
	for i, id := range s.Voters {
		ids[i] = string(id)
	}
	field("cluster_group_voter_ids", strings.Join(ids, ","))
	field("cluster_group_epoch", s.Epoch)
	field("cluster_group_applied", s.Applied)
	field("cluster_group_digest", fmt.Sprintf("%016x", s.Digest))
	field("cluster_group_last", s.Last)
	field("cluster_group_silence_ms", s.QuietLeft.Milliseconds())
	field("cluster_lease_ms", lease.Milliseconds())
	field("cluster_log_epoch", n.Cluster.LogEpoch())
	if n.Cluster.Quarantined() {
		field("cluster_quarantined", 1)
	}
}

// groupState returns "leader", "follower" or "candidate" for a voter, and "learner" for a node that
// only replicates the table.
func groupState(s epoch.Status) string {
	switch s.State {
	case "Leader":
		return "leader"
	case "Follower":
		return "follower"
	case "Candidate":
		return "candidate"
	}
	return s.State
}

// awaitChange runs a change that may wait for other nodes, and replies. Inside EXEC it waits
// synchronously, with the store unpinned. Such a transaction holds no locks (see
// QueueNeeds). For example, redis-cli --cluster fix sends one that only adds and deletes slots.
func awaitChange(c *command.Ctx, change func() error) {
	var err error
	if c.Txn != nil {
		c.Node.WithoutStore(func() { err = change() })
		replyChange(c, err)
		return
	}
	c.Await(func(context.Context) { err = change() }, func(c *command.Ctx) { replyChange(c, err) })
}

// runAfterGrants delays a CLUSTER subcommand that depends on slot ownership until this node's view
// reflects every SETSLOT NODE that it has acknowledged (Cluster.PendingGrants). SETSLOT itself
// waits only for its own slot.
func runAfterGrants(c *command.Ctx, run func(*command.Ctx)) {
	switch c.Cmd.Name {
	case "cluster|nodes", "cluster|slots", "cluster|shards", "cluster|info", "cluster|addslots", "cluster|addslotsrange", "cluster|delslots", "cluster|delslotsrange",
		"cluster|flushslots", "cluster|migrateslots", "cluster|migration", "cluster|replicate", "cluster|failover", "cluster|forget", "cluster|reset", "cluster|trimslots":
	default:
		run(c)
		return
	}
	wait := c.Node.Cluster.PendingGrants(nil)
	switch {
	case wait == nil || c.InExec() && !c.Cmd.WaitsForOthers(true):
		run(c)
	case c.Cmd.Flags&command.Slow != 0 || c.InExec():
		// The command runs on a worker and may start another wait.
		c.Node.WithoutStore(func() { wait(c.Node.Context()) })
		run(c)
	default:
		c.Await(wait, run)
	}
}

// sharedInfo reports the CLUSTER INFO fields for cluster-wide users. Two nodes with the same digest
// have received the same changes.
func sharedInfo(n *node.Node, field func(name string, value any)) {
	state := n.Users.SharedState()
	field("cluster_users", state.Users)
	field("cluster_users_digest", fmt.Sprintf("%016x", state.Digest))
	field("cluster_users_changed_here", state.LocalChanges)
}

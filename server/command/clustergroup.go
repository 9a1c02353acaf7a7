package command

import (
	"context"
	"strings"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/server/node"
)

// directiveInfo shows the directives that all nodes should have alike, where they are not at their
// defaults: cairn cluster status compares them.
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
	field("cluster_settings", strings.Join(settings, ","))
}

// sharedDirectives should have one value on all nodes, which cairn cluster status checks. None of
// them holds a secret or free text.
var sharedDirectives = []string{
	"appendfsync", "cluster-allow-reads-when-down", "cluster-node-timeout", "cluster-preferred-endpoint-type",
	"cluster-require-full-coverage", "min-replicas-to-write", "notify-keyspace-events", "replication-acks",
	"replication-acks-timeout", "tls-replication",
}

// groupInfo shows the group of epochs, for CLUSTER INFO and INFO cluster.
func groupInfo(n *node.Node, field func(name string, value any)) {
	s, lease, ok := n.Cluster.GroupStatus()
	if !ok || s.State == "none" {
		return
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
	field("cluster_group_last", s.Last)
	field("cluster_group_silence_ms", s.Silence.Milliseconds())
	field("cluster_lease_ms", lease.Milliseconds())
}

// groupState is leader, follower or candidate of a voter, learner of a node that only follows the
// table, none before there is a group.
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

// changing answers a change that may wait for other nodes. In EXEC it is waited for in place,
// outside the node: the transaction holds nothing, as that of redis-cli --cluster fix, which only
// adds and deletes slots (see QueueNeeds).
func changing(c *Ctx, change func() error) {
	var err error
	if c.Txn != nil {
		c.Node.Outside(func() { err = change() })
		changed(c, err)
		return
	}
	c.Await(func(context.Context) { err = change() }, func(c *Ctx) { changed(c, err) })
}

// whenGranted runs a subcommand of CLUSTER that depends on the slots' owners once this node knows
// all that it has answered to SETSLOT NODE (Cluster.Awaited). SETSLOT itself waits for its own slot
// only.
func whenGranted(c *Ctx, run func(*Ctx)) {
	switch c.Cmd.Name {
	case "cluster|nodes", "cluster|slots", "cluster|shards", "cluster|info", "cluster|addslots", "cluster|addslotsrange", "cluster|delslots", "cluster|delslotsrange",
		"cluster|flushslots", "cluster|migrateslots", "cluster|migration", "cluster|replicate", "cluster|failover", "cluster|forget", "cluster|reset":
	default:
		run(c)
		return
	}
	wait := c.Node.Cluster.Awaited(nil)
	switch {
	case wait == nil || c.InExec() && !c.Cmd.waitsForOthers(true):
		run(c)
	case c.Cmd.Flags&Slow != 0 || c.InExec():
		// It runs on a worker, and may begin to wait for something else.
		c.Node.Outside(func() { wait(c.Node.Context()) })
		run(c)
	default:
		c.Await(wait, run)
	}
}

// LeavesStore reports whether the command uses nothing but the node table and counters: it is
// served even while the store is replaced, so that tools and clients that ask a new replica get an
// answer, and it can forget the primary that it had before (redis-cli --cluster del-node). (Redis
// says LOADING.)
func (c *Command) LeavesStore() bool {
	switch c.Name {
	case "cluster|forget", "cluster|meet", "cluster|saveconfig", "cluster|setslot":
		// On a replica SETSLOT only tells what is so.
		return true
	}
	return strings.HasPrefix(c.Name, "sentinel|") || strings.HasPrefix(c.Name, "cluster|") && c.Flags&Slow == 0
}

// AwaitsStore reports whether the command waits while the store is replaced, unless it is in MULTI.
// Tools take LOADING for a failure: redis-cli --cluster del-node resets a node that has just become
// a replica.
func (c *Command) AwaitsStore() bool {
	return strings.HasPrefix(c.Name, "cluster|") && !c.LeavesStore()
}

// waitsForOthers reports whether the command, in EXEC too, may wait for other nodes, or until
// others' commands have ended.
func (c *Command) waitsForOthers(clustered bool) bool {
	switch c.Name {
	case "replicaof", "slaveof":
		return !clustered
	case "cluster|forget", "cluster|reset", "cluster|replicate", "cluster|failover", "cluster|recover":
		return clustered
	}
	return clustered && c.changesClaims()
}

// changesClaims reports whether the command may wait until it is known whether the group decides
// about slots.
func (c *Command) changesClaims() bool {
	switch c.Name {
	case "cluster|addslots", "cluster|addslotsrange", "cluster|delslots", "cluster|delslotsrange", "cluster|flushslots", "cluster|setslot":
		return true
	}
	return false
}

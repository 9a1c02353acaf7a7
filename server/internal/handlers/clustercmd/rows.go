package clustercmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

// clusterCommands defines CLUSTER and its subcommands. Those that change state wait for nodes.conf
// to reach the disk, so they run on a worker. SETSLOT leaves the event loop only if it has to wait.
var clusterCommands = []*command.Command{{
	Name: "cluster", Arity: -2, Flags: command.Unlocked, Group: "cluster", Since: "3.0.0", Complexity: "Depends on subcommand.",
	Summary: "Inspects and manages the cluster from this node.",
	Sub: []*command.Command{
		clusterChangeRow("addslots", -3, "3.0.0", clusterAddSlots, "Assigns slots to this node.",
			"O(N) where N is the total number of hash slot arguments", slotArgs...),
		clusterChangeRow("addslotsrange", -4, "7.0.0", clusterAddSlotsRange, "Assigns ranges of slots to this node.",
			"O(N) where N is the number of slots in the ranges.", slotRangeArgs...),
		nondeterministic(clusterChangeRow("bumpepoch", 2, "3.0.0", clusterBumpEpoch, "Gives this node the highest config epoch in the cluster.", "O(1)")),
		nondeterministic(clusterAdminRow("count-failure-reports", 3, "3.0.0", clusterFailureReports,
			"Counts the nodes that report a node as failing.", "O(N) where N is the number of failure reports", nodeArg)),
		clusterReadRow("countkeysinslot", 3, "3.0.0", clusterCountKeys, "Counts this node's keys in a slot.", "O(1)", slotArg),
		clusterMigrationRow("cancelslotmigrations", 2, clusterCancelMigrations, "Cancels all slot migrations from this node.",
			"O(N), where N is the number of slot migration operations being cancelled."),
		clusterChangeRow("delslots", -3, "3.0.0", clusterDelSlots, "Unassigns slots in this node's view of the cluster.",
			"O(N) where N is the total number of hash slot arguments", slotArgs...),
		clusterChangeRow("delslotsrange", -4, "7.0.0", clusterDelSlotsRange, "Unassigns ranges of slots in this node's view of the cluster.",
			"O(N) where N is the number of slots in the ranges.", slotRangeArgs...),
		clusterChangeRow("failover", -2, "3.0.0", clusterFailover, "Starts a manual failover that promotes this replica to primary.", "O(1)",
			arg.Doc{Name: "options", Type: "oneof", Optional: true, Args: []arg.Doc{
				{Name: "force", Type: "pure-token", Token: "FORCE"}, {Name: "takeover", Type: "pure-token", Token: "TAKEOVER"}}}),
		flushSlotRow(),
		clusterChangeRow("flushslots", 2, "3.0.0", clusterFlushSlots, "Unassigns all of this node's slots.", "O(1)"),
		clusterChangeRow("forget", 3, "3.0.0", clusterForget, "Removes a node from this node's view of the cluster, and prevents gossip from adding it back for at least a minute.", "O(1)", nodeArg),
		nondeterministic(clusterRow("getkeysinslot", 4, "3.0.0", command.Stale|command.Slow, clusterGetKeys, "Lists up to a given number of this node's keys in a slot.",
			"O(N) where N is the number of keys returned", slotArg, arg.Doc{Name: "count", Type: "integer"})),
		nondeterministic(clusterMigrationRow("getslotmigrations", 2, clusterSlotMigrations, "Lists current and past slot migrations from and to this node.",
			"O(N), where N is the number of active slot import and export jobs.")),
		clusterRow("help", 2, "5.0.0", command.Loading|command.Stale, clusterHelp, "Describes the subcommands.", "O(1)"),
		nondeterministic(clusterReadRow("info", 2, "3.0.0", clusterInfo, "Describes the state of the cluster.", "O(1)")),
		clusterReadRow("keyslot", 3, "3.0.0", clusterKeySlot, "Returns the hash slot of a key.",
			"O(N) where N is the number of bytes in the key", arg.Doc{Name: "key", Type: "string"}),
		nondeterministic(clusterReadRow("links", 2, "7.0.0", clusterLinks, "Lists the connections to and from the other nodes.",
			"O(N) where N is the total number of cluster nodes")),
		meetRow(clusterChangeRow("meet", -4, "3.0.0", clusterMeet, "Joins this node and another node into one cluster.", "O(1)",
			arg.Doc{Name: "ip", Type: "string"}, arg.Doc{Name: "port", Type: "integer"},
			arg.Doc{Name: "cluster_bus_port", Type: "integer", Since: "4.0.0", Optional: true})),
		onWorker(clusterMigrationRow("migrateslots", -4, clusterMigrateSlots, "Migrates slots and their keys from this node to other nodes, online.",
			"O(N) where N is the number of slots in the ranges.",
			arg.Doc{Name: "migration-group", Type: "block", Multiple: true, Args: []arg.Doc{
				{Name: "slotsrange-token", Type: "pure-token", Token: "SLOTSRANGE"},
				{Name: "range", Type: "block", Multiple: true, Args: []arg.Doc{{Name: "start-slot", Type: "integer"}, {Name: "end-slot", Type: "integer"}}},
				{Name: "node-token", Type: "pure-token", Token: "NODE"},
				{Name: "node-id", Type: "string"}}})),
		migrationRow(),
		clusterReadRow("myid", 2, "3.0.0", clusterMyID, "Returns this node's ID.", "O(1)"),
		nondeterministic(clusterReadRow("myshardid", 2, "7.2.0", clusterMyShardID, "Returns the ID of this node's shard.", "O(1)")),
		nondeterministic(clusterReadRow("nodes", 2, "3.0.0", clusterNodes, "Lists the nodes, with their slots.",
			"O(N) where N is the total number of cluster nodes")),
		nondeterministic(clusterAdminRow("replicas", 3, "5.0.0", clusterReplicas, "Lists the replicas of a primary.", "O(1)", nodeArg)),
		clusterChangeRow("replicate", 3, "3.0.0", clusterReplicate, "Makes this node a replica of another one.", "O(1)", nodeArg),
		resetRow(clusterRow("reset", -2, "3.0.0", command.Admin|command.NoScript|command.Stale|command.Slow, clusterReset, "Leaves the cluster and clears this node's cluster state.",
			"O(N) where N is the number of known nodes. The command may execute a FLUSHALL as a side effect.")),
		clusterChangeRow("saveconfig", 2, "3.0.0", clusterSaveConfig, "Writes nodes.conf.", "O(1)"),
		clusterChangeRow("set-config-epoch", 3, "3.0.0", clusterSetConfigEpoch, "Sets the config epoch of a new node.", "O(1)",
			arg.Doc{Name: "config-epoch", Type: "integer"}),
		clusterRow("setslot", -4, "3.0.0", command.Admin|command.Stale|command.NoAsyncLoading|command.AfterCommit, clusterSetSlot, "Sets or clears a slot's migration state, or assigns the slot to a node.", "O(1)",
			slotArg, arg.Doc{Name: "subcommand", Type: "oneof", Args: []arg.Doc{
				{Name: "node-id", Type: "string", Token: "IMPORTING"},
				{Name: "node-id", Type: "string", Token: "MIGRATING"},
				{Name: "node-id", Type: "string", Token: "NODE"},
				{Name: "stable", Type: "pure-token", Token: "STABLE"}}}),
		clusterCairnRow("recover", 2, clusterRecover, "Rebuilds the Raft group from this node's state after a permanent loss of quorum."),
		nondeterministic(clusterReadRow("shards", 2, "7.0.0", clusterShards, "Lists the shards with their slots and nodes.",
			"O(N) where N is the total number of cluster nodes")),
		nondeterministic(clusterAdminRow("slaves", 3, "3.0.0", clusterReplicas, "Lists the replicas of a primary.", "O(1)", nodeArg)),
		slotStatsRow(clusterRow("slot-stats", -4, "8.0.0", command.Stale|command.Slow, clusterSlotStats, "Returns the key count, size and CPU time on this node for each slot in this node's shard.",
			"O(N) where N is the total number of slots based on arguments. O(N*log(N)) with ORDERBY subcommand.")),
		slotsRow(nondeterministic(clusterReadRow("slots", 2, "3.0.0", clusterSlots, "Lists the slot ranges with their nodes.",
			"O(N) where N is the total number of cluster nodes"))),
		clusterRow("trimslots", 4, "1.0.0", command.Admin|command.NoScript|command.NoMulti|command.Slow, clusterTrimSlots,
			"Deletes this node's keys in a range of slots that other shards own, and returns their number.",
			"O(N) where N is the number of slots in the range.", arg.Integer("start-slot"), arg.Integer("end-slot")),
	},
}}

var (
	nodeArg       = arg.Doc{Name: "node-id", Type: "string"}
	slotArg       = arg.Doc{Name: "slot", Type: "integer"}
	slotArgs      = []arg.Doc{{Name: "slot", Type: "integer", Multiple: true}}
	slotRangeArgs = []arg.Doc{{Name: "start-slot_end-slot", Type: "block", Multiple: true,
		Args: []arg.Doc{{Name: "start-slot", Type: "integer"}, {Name: "end-slot", Type: "integer"}}}}
)

// clusterRow returns the row of a CLUSTER subcommand. All of them are rejected outside cluster
// mode.
func clusterRow(name string, arity int, since string, flags command.Flags, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return &command.Command{
		Name: "cluster|" + name, Arity: arity, Flags: flags | command.Unlocked, Group: "cluster", Since: since,
		Complexity: complexity, Summary: summary, Args: args,
		Run: func(c *command.Ctx) {
			if c.Node.Cluster == nil {
				c.Out.Error(resp.ErrClusterOff)
				return
			}
			runAfterGrants(c, run)
		},
	}
}

func clusterReadRow(name string, arity int, since string, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return clusterRow(name, arity, since, command.Stale, run, summary, complexity, args...)
}

func clusterAdminRow(name string, arity int, since string, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return clusterRow(name, arity, since, command.Admin|command.Stale, run, summary, complexity, args...)
}

func clusterChangeRow(name string, arity int, since string, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return clusterRow(name, arity, since, command.Admin|command.Stale|command.NoAsyncLoading|command.Slow, run, summary, complexity, args...)
}

// clusterCairnRow returns the row of a Cairn-specific subcommand.
func clusterCairnRow(name string, arity int, run func(*command.Ctx), summary string) *command.Command {
	return clusterChangeRow(name, arity, "1.0.0", run, summary, "O(N) where N is the number of nodes")
}

// clusterMigrationRow returns the row of one of Valkey's slot migration subcommands.
func clusterMigrationRow(name string, arity int, run func(*command.Ctx), summary, complexity string, args ...arg.Doc) *command.Command {
	return clusterRow(name, arity, "9.0.0", command.Admin|command.Stale|command.NoAsyncLoading, run, summary, complexity, args...)
}

// onWorker keeps a subcommand that may wait off the event loop.
func onWorker(c *command.Command) *command.Command {
	c.Flags |= command.Slow
	return c
}

func nondeterministic(c *command.Command) *command.Command {
	c.Tips = []string{"nondeterministic_output"}
	return c
}

func meetRow(c *command.Command) *command.Command {
	c.History = [][2]string{{"4.0.0", "Added the optional `cluster_bus_port` argument."}}
	return c
}

func resetRow(c *command.Command) *command.Command {
	c.Args = []arg.Doc{{Name: "hard_soft", Type: "oneof", Optional: true, Args: []arg.Doc{
		{Name: "hard", Type: "pure-token", Token: "HARD"}, {Name: "soft", Type: "pure-token", Token: "SOFT"}}}}
	return c
}

func slotStatsRow(c *command.Command) *command.Command {
	c.Tips = []string{"nondeterministic_output", "request_policy:all_shards"}
	c.Args = []arg.Doc{{Name: "filter", Type: "oneof", Args: []arg.Doc{
		{Name: "slotsrange", Type: "block", Token: "SLOTSRANGE", Args: []arg.Doc{{Name: "start-slot", Type: "integer"}, {Name: "end-slot", Type: "integer"}}},
		{Name: "orderby", Type: "block", Token: "ORDERBY", Args: []arg.Doc{
			{Name: "metric", Type: "string"},
			{Name: "limit", Type: "integer", Token: "LIMIT", Optional: true},
			{Name: "order", Type: "oneof", Optional: true, Args: []arg.Doc{
				{Name: "asc", Type: "pure-token", Token: "ASC"}, {Name: "desc", Type: "pure-token", Token: "DESC"}}}}}}}}
	return c
}

func slotsRow(c *command.Command) *command.Command {
	c.History = [][2]string{{"4.0.0", "Added node IDs."}, {"7.0.0", "Added additional networking metadata field."}}
	return c
}

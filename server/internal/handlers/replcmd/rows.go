package replcmd

import (
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

var replicationCommands = []*command.Command{
	{Name: "failover", Arity: -1, Flags: command.Admin | command.NoScript | command.Unlocked | command.Stale, Run: failover,
		Group: "server", Since: "6.2.0", Complexity: "O(1)", Summary: "Starts a planned failover: promotes a replica, and makes this primary its replica.",
		Args: []arg.Doc{
			arg.Block("target", arg.String("host"), arg.Integer("port"), arg.Token("force", "FORCE").Opt()).After("TO").Opt(),
			arg.Token("abort", "ABORT").Opt(), arg.Integer("milliseconds").After("TIMEOUT").Opt(),
		}},
	{Name: "replicaof", Arity: 3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoAsyncLoading | command.Stale, Run: replicaOf,
		Group: "server", Since: "5.0.0", Complexity: "O(1)", Summary: "Makes this node a replica of another node, or promotes it to primary.",
		Args: replicaOfArgs},
	{Name: "slaveof", Arity: 3, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoAsyncLoading | command.Stale, Run: replicaOf,
		Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Makes this node a replica of another node, or promotes it to primary.",
		DeprecatedSince: "5.0.0", ReplacedBy: "`REPLICAOF`", Args: replicaOfArgs},
	{Name: "role", Arity: 1, Flags: command.NoScript | command.Loading | command.Stale | command.Fast | command.Unlocked | command.Sentinel, Run: role, Categories: []string{"admin", "dangerous"},
		Group: "server", Since: "2.8.12", Complexity: "O(1)", Summary: "Returns the node's replication role."},
	{Name: "wait", Arity: 3, Flags: command.Unlocked | command.AfterCommit, Run: wait, Categories: []string{"connection"},
		Group: "generic", Since: "3.0.0", Complexity: "O(1)", Summary: "Waits until replicas have acknowledged all previous writes.",
		Tips: []string{"request_policy:all_shards", "response_policy:agg_min"},
		Args: []arg.Doc{arg.Integer("numreplicas"), arg.Integer("timeout")}},
	{Name: "waitaof", Arity: 4, Flags: command.Unlocked | command.AfterCommit, Run: waitAOF, Categories: []string{"connection"},
		Group: "generic", Since: "7.2.0", Complexity: "O(1)", Summary: "Waits until all previous writes are synced to disk on this node and on replicas.",
		Tips: []string{"request_policy:all_shards", "response_policy:agg_min"},
		Args: []arg.Doc{arg.Integer("numlocal"), arg.Integer("numreplicas"), arg.Integer("timeout")}},
	{Name: "cairn.waitsync", Arity: -1, Flags: command.Unlocked | command.AfterCommit | command.NoScript | command.NoMulti, Run: waitSync, Categories: []string{"connection"},
		Group: "server", Since: "1.0.0", Complexity: "O(1)", Summary: "Internal: waits until this node and its in-sync replicas have synced all writes, or with PACE until they are close behind.",
		Args: []arg.Doc{arg.Token("pace", "PACE").Opt()}},
	{Name: "cairn.sync", Arity: 10, Flags: command.Admin | command.NoScript | command.Unlocked | command.NoMulti, Run: syncReplica,
		Group: "server", Since: "1.0.0", Complexity: "O(N) where N is the amount of data that the replica is missing", Summary: "Streams the log to a replica. Used internally between nodes."},
}

var replicaOfArgs = []arg.Doc{arg.OneOf("args",
	arg.Block("host-port", arg.String("host"), arg.Integer("port")),
	arg.Block("no-one", arg.Token("no", "NO"), arg.Token("one", "ONE")))}

package main

type clusterCmd struct {
	ACL       clusterACLCmd       `cmd:"" name:"acl" help:"Change ACL users on all nodes, and report nodes whose users differ."`
	Config    clusterConfigCmd    `cmd:"" help:"Show or change directives on all nodes."`
	Restart   clusterRestartCmd   `cmd:"" help:"Restart all nodes one at a time, while the cluster stays online."`
	Create    clusterCreateCmd    `cmd:"" help:"Create a cluster of one or more shards from empty nodes. Shows the plan first."`
	Add       clusterAddCmd       `cmd:"" help:"Add a shard with its replicas and move slots to it, or add replicas. Shows the plan first."`
	Remove    clusterRemoveCmd    `cmd:"" help:"Remove nodes, after moving their slots to other shards. Shows the plan first."`
	Replace   clusterReplaceCmd   `cmd:"" help:"Replace a lost or running node with an empty one. Shows the plan first."`
	Reconcile clusterReconcileCmd `cmd:"" help:"Form, grow, shrink or repair a cluster until it has the given nodes, shards and replicas."`
	PreStop   clusterPreStopCmd   `cmd:"" hidden:"" help:"The preStop hook of the Helm chart: wait until this pod may stop."`
	Failover  clusterFailoverCmd  `cmd:"" help:"Promote a replica to primary without losing writes. Shows the plan first."`
	Up        clusterUpCmd        `cmd:"" help:"Start a cluster on 127.0.0.1, or resume it with its data; Ctrl-C stops it."`
	Recover   clusterRecoverCmd   `cmd:"" help:"Rebuild the Raft group after a permanent loss of quorum."`
	Rebalance clusterRebalanceCmd `cmd:"" help:"Rebalance shards by migrating slots while the cluster stays online. Shows the plan first."`
	Restore   clusterRestoreCmd   `cmd:"" help:"Prepare one node's data directory for a new cluster that starts from a backup."`
	Scrub     clusterScrubCmd     `cmd:"" help:"Verify all data on disk, and compare replicas. Exit code 0 intact, 1 incomplete, 3 damaged."`
	Status    clusterStatusCmd    `cmd:"" help:"Show shards, versions, disk usage and problems. Exit code 0 healthy, 1 degraded, 2 unusable."`
}

// Help is shown by "cairn cluster --help".
func (clusterCmd) Help() string {
	return `The first argument of a command is the address of any node: a port, host:port, or a redis:// or rediss:// URL.
Commands that change nodes, slots or settings show a plan and ask first, and can be run again after an interruption.

  cairn cluster up                                   run a local cluster
  cairn cluster status 7000 --watch
  cairn cluster add 7000 7006 7007                   add two running, empty nodes
  cairn cluster config set 7000 appendfsync always
  cairn cluster restart 7000 --dry-run`
}

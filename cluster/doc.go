// Package cluster determines which node serves each slot. It maintains the node table and
// nodes.conf, exchanges gossip, detects failures, and applies the decisions of the Raft group
// (cluster/epoch). The package is not a stable API.
//
// Cluster assembles the components below and is their only API. Each component owns its state and
// depends only on those listed before it. The few calls in the other direction are callbacks, which
// Cluster.assemble and Cluster.start install.
//
//	internal/topology   the node table, a pure state machine, and the routing View built from it
//	internal/nodesconf  stores nodes.conf
//	internal/shared     guards the table with a lock, saves it, and publishes its views
//	internal/peers      gossip, state exchanges, discovery, and streams between nodes
//	internal/role       the lease check, role changes, and the in-sync set
//	internal/admission  generates and shares a bus secret if none is configured
//	groupClient         proposes to the Raft group and applies its tables (group.go)
//	founder             forms the Raft group (founding.go)
//	membership          moves this node into the right shard (membership.go)
//	pendingGrants       batches the grants for SETSLOT NODE (pending_grants.go)
//	slotCommands        the CLUSTER subcommands that change slot ownership (slots.go)
//	migrations          the cluster's part in atomic slot migration (migration.go)
//	failover            planned and forced failovers (failover.go, handover.go)
//
// The lock order is: the handover lock, the role lock, the lock for starting and stopping gossip,
// the table's lock, and then the lock of any one component. A function that takes a
// *topology.Table is called with the table's lock held.
package cluster

// Package role makes a node's replication follow the role that its table assigns to it, and decides
// whether the node may serve as a primary.
//
// The role is determined by the Raft group or, before one exists, by the node itself. It is applied
// in steps that can each fail and be retried:
//
//	lease.go        holds the state that commands check: leading, fenced, and the lease deadlines
//	state.go        computes the next step toward the desired role, and when a log term starts
//	keeper.go       executes those steps, and makes failover offers
//	insync.go       computes the in-sync set, and the replicas that a primary awaits
//	insync_loop.go  applies those rules and requests changes to the in-sync set
//	shutdown.go     keeps a graceful shutdown from losing writes
//	resume.go       compares a restarted primary's log with those of its replicas
//
// Every role change (by the keeper's loop, an offer or a handover) holds Keeper's lock and uses the
// same order: the node starts leading after the store accepts local writes, and stops before the
// store starts replicating. A command that was routed to this node but finds the store in replica
// mode can therefore be routed again. It is then redirected or waits at the lease gate.
package role

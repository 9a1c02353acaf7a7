// Package topology holds a node's knowledge of its cluster, and every decision that follows from
// that knowledge alone.
//
// Table is a pure state machine. Its inputs are the records that nodes gossip (record.go,
// merge.go), the liveness of peers (detector.go), the tables of the Raft group (shards.go) and the
// CLUSTER subcommands (claims.go, setslot.go). Its outputs are the routing View (snapshot.go), the
// content of nodes.conf (conf.go), this node's desired Role (candidate.go), and requests for the
// Raft group (formation.go, orphans.go, retire.go). A Table is not safe for concurrent use; package
// shared adds the lock and the file.
//
// A View is immutable. Publisher makes it available to commands, together with the current Holds.
// A Hold blocks commands for slots whose ownership is being decided.
package topology

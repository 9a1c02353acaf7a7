// Package backup keeps a store's history in a bucket, and makes a store of any moment of it.
//
// Three things lie there (package repo has their forms): snapshots, which are a store's files as a
// full sync sends them; the log, byte for byte; and cuts, which are named places in it. A snapshot
// and the log behind it give the exact state after any record.
//
// # On a node
//
// A Manager belongs to an open store. Three goroutines work for it, and none ever blocks a
// client:
//
//   - The archiver is one more reader of the log. It puts what is new every few seconds, and holds
//     back the log that the bucket does not have yet, as long as there is room for that; then the
//     archive gets a hole, and a new snapshot.
//   - The snapshotter sends the files of a checkpoint that the bucket lacks, and the manifest last.
//   - The conflict watcher reports when the bucket has a second history of the node's line.
//
// # In a cluster
//
// A shard is one line of history in the bucket, and a node's Line says which part of the work is
// the node's. The primary archives the log inside its lease, and one of its replicas makes the
// snapshots.
//
// A named backup is exact: all primaries hold writes back for some milliseconds and tell where
// their logs end (CAIRN.CUT, server/command/cut.go). A primary waits for running writes slot by
// slot, as a reader does, because with the world lock one long command would make all clients wait.
//
// # Invariants
//
//  1. Nothing is overwritten but heads, nothing is locked. Whatever ends half-way leaves objects
//     that nobody names.
//  2. A manifest is put when all objects that it names were seen in the bucket, and the log up to
//     its end is there.
//  3. Pieces of log are put in order, so that what is behind the end of the archive is never there
//     without what is before.
//  4. A head claims nothing beyond the primary's lease.
//
// # Restore
//
// Fetch puts a store and its log together in the folders that engine.Install takes, and goes on
// where it was cut. To restore several shards onto one node, Fetch takes the files of one shard,
// and Combine copies the slots of the others into that store.
package backup

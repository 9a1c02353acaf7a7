// Package backup archives a store's history to a bucket, and provides point-in-time recovery.
// The package is not a stable API.
//
// A bucket holds three kinds of data: snapshots, which are a store's files as a full sync sends
// them; a byte-for-byte copy of the log; and cuts (named backups), which are positions in the log.
// A snapshot plus the log after it reproduces the exact state after any record. Package repo
// defines the formats and the terms line, piece, head and cut.
//
// # On a node
//
// A Manager backs up an open store. It has these background tasks, none of which ever blocks a
// client:
//
//   - The archiver tails the log and uploads new records every few seconds. It retains unarchived
//     log on disk as long as space permits. Beyond that, the archive gets a hole and a new snapshot
//     is taken.
//   - The snapshotter uploads the checkpoint files that the bucket lacks, and then the manifest.
//   - The merger and the pruner clean up the bucket. The archiver never waits for them.
//   - The conflict watcher reports when the bucket has a second history of the node's line.
//
// # In a cluster
//
// Each shard is one line in the bucket, and a node's Line determines its share of the work. The
// primary archives the log while it holds its lease, and one of its replicas takes the snapshots.
// Every member holds the log that the archive lacks, so that it can continue the archive once it is
// promoted. A sync can omit the older part, which the other members then upload (discard.go).
//
// A named backup is consistent across shards: all primaries pause writes for a few milliseconds and
// report their log offsets (CAIRN.CUT). A primary waits for running writes slot by slot, as a
// reader does, because with the store-wide lock one slow command would block all clients.
//
// # Invariants
//
//  1. Only heads are overwritten, each object a bounded number of times, and nodes take no locks in
//     the bucket. An interrupted operation leaves only unreferenced objects.
//  2. A manifest is written only after every object that it references has been seen in the
//     bucket, and the log is archived up to the snapshot's end.
//  3. Log pieces are uploaded in order, so a piece never exists without its predecessors, except
//     after a hole, which another member may fill.
//  4. A head never claims a time beyond the primary's lease.
//  5. Files and log records are verified against their own checksums before they are uploaded.
//
// # Restore
//
// Fetch assembles a store and its log in the directories that engine.Install expects, and resumes
// if it was interrupted. To restore several shards onto one node, Fetch downloads the files of one
// shard, and Combine copies the slots of the others into that store.
package backup

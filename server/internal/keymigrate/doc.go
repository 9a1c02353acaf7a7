// Package keymigrate holds the state of key-by-key slot migration (SETSLOT and MIGRATE). Package
// cluster/migrate moves entire slots instead.
//
// While a slot is MIGRATING, a key that exists on the source is served there, and any other key on
// the target. Four invariants keep this correct through restarts and failovers of either side.
// "Synced" means on the disks of a shard's primary and replicas.
//
//  1. The source deletes a key only when the target's copy is synced (incoming.go).
//  2. The source redirects a write only when the slot's mark and the key's absence are synced.
//     Otherwise the key could return and hide the write (redirect.go).
//  3. The source does not modify a key while the target may have a duplicate, which would reappear
//     if the key were deleted. Duplicates need no durable record: a new primary assumes that all
//     keys that it has in the slot are duplicated (duplicates.go).
//  4. The slot changes owner only when the source has no keys, that fact is synced, and no
//     duplicates remain (release.go). A migration that ends in any other way first moves the keys
//     to the node that will own the slot (marks.go, relocate.go), and so does the assignment of an
//     unassigned slot (gather.go).
//
// Opening a slot, and 1, need every replica. The other waits continue without a failed replica once
// the Raft group has excluded it from promotion (cluster.PromotableReplicas).
package keymigrate

package epoch

import (
	"crypto/rand"
	"fmt"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Op is the operation of a Request. Its values are persisted and must not change.
type Op byte

// The operations.
const (
	// OpOpen is the no-op that starts a leader's term. It advances the table's version past all
	// earlier entries.
	OpOpen Op = 1
	// OpAdopt installs Table as the Raft group's first table.
	OpAdopt Op = 2
	// OpSlots grants Slots to Shard, or unassigns them if Shard is empty. Slots owned by another
	// shard require Released, which asserts that their primary has stopped serving them. Otherwise
	// they must be unassigned first, and are granted a full lease later.
	//
	// If Node is set, it must still be its shard's primary with epoch Revision, because its
	// assertion is void once it has been replaced. Setting Node means that it has transferred the
	// slots with all their data. The slots are added to its shard's PendingDrop.
	OpSlots Op = 3
	// OpPrimary makes Node the primary of Shard, whose epoch must still be Expect. Released means
	// that the old primary has stepped down and holds everything that Node does. Strict means that
	// the old primary was not consulted and may still hold its lease. Lossy is an operator's
	// override that allows a Node that may lack acknowledged writes.
	OpPrimary Op = 4
	// OpInSync sets InSync and Strict of Shard, whose epoch must still be Expect and whose revision
	// must still be Revision.
	OpInSync Op = 5
	// OpMember makes Node a replica of Shard or, if Shard does not exist, the primary of a new
	// shard. With Released, Node must be a replica of another shard whose revision is still Expect,
	// and the revision of Shard must still be Revision.
	OpMember Op = 6
	// OpForget removes Node from its shard.
	OpForget Op = 7
	// OpDissolve dissolves a Raft group that has not granted anything, in favor of the group
	// Cluster. That group must have a smaller ID or have granted something (Released).
	OpDissolve Op = 8
	// OpDropped records that Node, the primary of Shard with epoch Expect, has dropped its data for
	// Slots, and removes them from PendingDrop.
	OpDropped Op = 9
	// OpStandby replaces the standby record with Standby, which must have the next generation.
	OpStandby Op = 10
)

// RequestID identifies a request across retries.
type RequestID [16]byte

// NewRequestID returns a random ID.
func NewRequestID() (id RequestID) {
	_, _ = rand.Read(id[:]) // never fails (crypto/rand)
	return id
}

// SlotsAt is a range of slots and the epoch at which they were last granted.
type SlotsAt struct {
	slotmap.Range
	Epoch uint64
}

// Request is a change proposed to the Raft group. Op determines which fields are used.
type Request struct {
	// ID is chosen by Propose when it is zero.
	ID RequestID
	Op Op
	// Seen is the greatest epoch that the proposer has observed from any source.
	Seen     uint64
	Shard    ShardID
	Node     slotmap.NodeID
	Cluster  slotmap.NodeID
	Expect   uint64
	Revision uint64
	Released bool
	Strict   bool
	Lossy    bool
	InSync   []slotmap.NodeID
	Slots    []SlotsAt
	Table    *Table
	Standby  Standby
}

// Outcome is the Raft group's decision on a request. Its values are persisted and must not change.
type Outcome byte

// The outcomes.
const (
	// OK means that the request was granted.
	OK Outcome = iota
	// Stale means that the table has changed since the request was built. Re-read it and retry.
	Stale
	// NotFormed means that the Raft group does not exist yet or has dissolved.
	NotFormed
	// AlreadyFormed means that the Raft group already exists or has granted something.
	AlreadyFormed
	// Unknown means that the shard or node does not exist.
	Unknown
	// Owned means that the slots' owner has not released them, or that the node's shard still needs
	// the node.
	Owned
	// NotInSync means that the node may lack acknowledged writes.
	NotInSync
	// Exhausted means that the epoch or shard limit has been reached.
	Exhausted
	// Malformed means that the request is invalid.
	Malformed
)

var outcomeText = [...]string{
	OK: "granted", Stale: "the table was changed concurrently", NotFormed: "the Raft group is not formed", AlreadyFormed: "a Raft group is already formed",
	Unknown: "unknown shard or node", Owned: "still owned", NotInSync: "the replica is not in sync", Exhausted: "epochs or shards are exhausted", Malformed: "malformed request",
}

func (s Outcome) String() string {
	if int(s) < len(outcomeText) {
		return outcomeText[s]
	}
	return fmt.Sprintf("outcome %d", byte(s))
}

// Result is the result of a request.
type Result struct {
	Outcome Outcome
	// Epoch is the epoch minted for the grant; 0 when the operation mints none.
	Epoch uint64
	// Version is the first table version that reflects the outcome.
	Version uint64
}

// Err returns nil if the request was granted, and a *RejectedError otherwise.
func (r Result) Err() error {
	if r.Outcome == OK {
		return nil
	}
	return rejection(r.Outcome)
}

// RejectedError is the error for a request that the Raft group rejected. Nothing has changed.
type RejectedError struct{ Outcome Outcome }

func (r *RejectedError) Error() string { return "epoch: refused: " + r.Outcome.String() }

func rejection(s Outcome) error { return &RejectedError{Outcome: s} }

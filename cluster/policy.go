package cluster

import "github.com/cairndb/cairn/cluster/internal/policy"

// This file gives the command-line tools the rules that the nodes use.

type (
	// Member describes a member of a shard. The zero value is a healthy replica that is in sync.
	Member = policy.Member
	// MemberStorage is the type of Member.Storage, to which a Storage can be converted.
	MemberStorage = policy.Storage
	// Purpose is the occasion for choosing a primary.
	Purpose = policy.Purpose
	// Refusal names a member whose state prevents a promotion or an erasure.
	Refusal = policy.Refusal
)

// The purposes of a planned failover to the best replica, of one to a replica that an operator has
// named, and of the replacement of a lost primary.
const (
	PurposePlanned   = policy.Planned
	PurposeRequested = policy.Requested
	PurposeRecovery  = policy.Recovery
)

// The values of Refusal.Reason for which the tools have advice.
const (
	ReasonAhead     = policy.Ahead
	ReasonCorrupt   = policy.Corrupt
	ReasonDiffers   = policy.Differs
	ReasonDiverged  = policy.Diverged
	ReasonDown      = policy.Down
	ReasonRepairing = policy.Repairing
)

// DefaultPriority is the Member.Priority of a node that does not report it.
const DefaultPriority = policy.DefaultPriority

// Successors returns the IDs of the members that may be promoted, best first, and a refusal for
// each other replica.
func Successors(members []Member, p Purpose) ([]string, []Refusal) { return policy.Rank(members, p) }

// MayRemove reports whether a member's data may be erased once the others have synced their logs.
func MayRemove(members []Member, id string) (bool, []Refusal) {
	return policy.MayErase(members, id, policy.Removal)
}

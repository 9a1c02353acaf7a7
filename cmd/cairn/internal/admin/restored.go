package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
	"github.com/cairndb/cairn/engine/keys"
)

// Stage describes how far a running node is from being a member of a cluster.
type Stage int

// The stages of a node.
const (
	StageEmpty    Stage = iota // it is alone, and has neither slots nor keys
	StageUnjoined              // it is alone, and has keys or some of the slots
	StageMember                // it knows other nodes, or is a cluster of its own
)

// Stage returns the stage of a node that has responded.
func (answer *NodeState) Stage() Stage {
	switch slots := answer.number("cluster_slots_assigned"); {
	case len(answer.nodes) > 1 || slots == keys.Slots || answer.fields["cluster_group_id"] != "":
		return StageMember
	case slots != 0 || answer.keys != 0:
		return StageUnjoined
	}
	return StageEmpty
}

// RestoredJoin is a plan to introduce the primaries that "cairn cluster restore" has prepared.
type RestoredJoin struct{ primaries Creation }

// PlanRestoredJoin returns a plan if some nodes own slots, but neither have a Raft group nor all
// know each other. Otherwise, or if any node is unreachable, it returns nil. It fails unless each
// slot has exactly one owner, because a node would erase the slots that it loses to another.
func (a *Client) PlanRestoredJoin(ctx context.Context, addrs []string) (*RestoredJoin, error) {
	nodes := make([]*newNode, len(addrs))
	for i, addr := range addrs {
		nodes[i] = &newNode{addr: addr}
	}
	a.refreshAll(ctx, nodes)
	if slices.ContainsFunc(nodes, func(f *newNode) bool { return f.err != nil || f.fields["cluster_group_id"] != "" }) {
		return nil, nil
	}
	owners := slices.DeleteFunc(nodes, func(f *newNode) bool { return len(f.self.Slots) == 0 })
	isOutsider := func(id string) bool {
		return !slices.ContainsFunc(owners, func(f *newNode) bool { return f.id == id })
	}
	if slices.ContainsFunc(owners, func(f *newNode) bool { return slices.ContainsFunc(f.others, isOutsider) }) ||
		!slices.ContainsFunc(owners, func(f *newNode) bool { return len(f.others) < len(owners)-1 }) {
		return nil, nil
	}
	if err := checkPartition(owners); err != nil {
		return nil, fmt.Errorf("the nodes with slots are not one restored cluster: %w", err)
	}
	return &RestoredJoin{Creation{nodes: owners, primaries: len(owners)}}, nil
}

// checkPartition returns an error unless each slot belongs to exactly one of the nodes.
func checkPartition(nodes []*newNode) error {
	owners := make([]*newNode, keys.Slots)
	for _, f := range nodes {
		for _, r := range f.self.Slots {
			for slot := r.First; slot <= r.Last; slot++ {
				if other := owners[slot]; other != nil {
					return fmt.Errorf("both %s and %s own slot %d", other.addr, f.addr, slot)
				}
				owners[slot] = f
			}
		}
	}
	if slot := slices.Index(owners, nil); slot >= 0 {
		return fmt.Errorf("no node owns slot %d", slot)
	}
	return nil
}

// String describes the plan.
func (j *RestoredJoin) String() string {
	return "form a cluster from " + human.Count(j.primaries.Shards(), "restored node", "restored nodes")
}

// Form introduces the nodes, and waits until they have formed the Raft group.
func (j *RestoredJoin) Form(ctx context.Context, a *Client) error { return j.primaries.Form(ctx, a) }

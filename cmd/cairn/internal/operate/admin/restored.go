package admin

import (
	"context"
	"fmt"
	"slices"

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

// PlanRestoredJoin plans a cluster of those nodes that own slots, as "cairn cluster restore" leaves
// them. It fails unless each slot has exactly one owner, because a node would erase the slots that
// it loses to another. With separateZones, the other nodes must be able to complete the shards
// without sharing a zone.
func (a *Client) PlanRestoredJoin(ctx context.Context, addrs []string, separateZones bool) (*Creation, error) {
	nodes := make([]*newNode, len(addrs))
	for i, addr := range addrs {
		nodes[i] = &newNode{addr: addr}
	}
	a.refreshAll(ctx, nodes)
	owners := slices.DeleteFunc(slices.Clone(nodes), func(f *newNode) bool { return len(f.self.Slots) == 0 })
	isOutsider := func(id string) bool {
		return !slices.ContainsFunc(owners, func(f *newNode) bool { return f.id == id })
	}
	for _, f := range nodes {
		switch {
		case f.err != nil:
			return nil, fmt.Errorf("%s: %w", f.addr, f.err)
		case slices.ContainsFunc(f.others, isOutsider):
			return nil, fmt.Errorf("%s already belongs to a cluster", f.addr)
		}
	}
	if err := checkPartition(owners); err != nil {
		return nil, fmt.Errorf("the nodes do not hold one restored backup: %w", err)
	}
	if separateZones {
		for i, f := range nodes {
			nodes[i] = new(*f) // assignRoles modifies them
		}
		if err := assignRoles(nodes, len(owners)).CheckZones(); err != nil {
			return nil, err
		}
	}
	return &Creation{nodes: owners, primaries: len(owners)}, nil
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

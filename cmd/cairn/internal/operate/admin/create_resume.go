package admin

import (
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/placement"
)

// Cluster creation can be interrupted at any point, for example if the machine that runs it fails.
// Running the same command again resumes it. Meanwhile, nodes may have failed over or moved to
// other hosts, so the roles that they already have take precedence over the plan.

// resume reconciles the plan with the steps that the nodes have already executed. The error names a
// node whose state conflicts with the number or size of the shards.
func (c *Creation) resume() error {
	c.resumed = slices.ContainsFunc(c.nodes, func(f *newNode) bool { return len(f.others) > 0 })
	c.keepRoles()
	for shard, primary := range c.nodes[:c.primaries] {
		members := c.shard(primary)
		for _, f := range members {
			follows := slices.ContainsFunc(members, func(o *newNode) bool { return o.id == f.self.Primary })
			if f.self.Primary != "" && !follows || len(f.self.Slots) > 0 && (f != primary || !c.owns(f, shard)) {
				return fmt.Errorf("%s: it already belongs to a cluster, with a different role or slots than in this plan. "+
					"To resume an interrupted creation, pass the same nodes in the same order and the same --replicas. "+
					"Otherwise omit the node, or run CLUSTER RESET on it", f.addr)
			}
		}
	}
	return nil
}

// owns reports whether a node has exactly the slots of a shard.
func (c *Creation) owns(f *newNode, shard int) bool {
	first, last := c.slots(shard)
	return slices.Equal(f.self.Slots, []slotRange{{first, last}})
}

// keepRoles moves the nodes that have a role to matching positions, as far as the plan has any, and
// spreads the other nodes around them.
func (c *Creation) keepRoles() {
	shards := make(shardLayout, c.primaries)
	for i, primary := range c.nodes[:c.primaries] {
		for _, f := range c.shard(primary) {
			shards[i] = append(shards[i], f.member())
		}
	}
	for i := range shards {
		if owner := slices.IndexFunc(c.nodes, func(f *newNode) bool { return c.owns(f, i) }); owner >= 0 {
			shards.fix(c.nodes[owner], shards[i][:1])
		}
	}
	for _, f := range c.nodes { // replicas are assigned before slots
		if f.self.Primary == "" && slices.ContainsFunc(c.nodes, func(r *newNode) bool { return r.self.Primary == f.id }) {
			planned, _ := shards.find(f.id)
			for _, members := range slices.Concat(shardLayout{planned}, shards) {
				shards.fix(f, members[:1])
			}
		}
	}
	for _, f := range c.nodes {
		if members, _ := shards.find(f.self.Primary); members != nil {
			shards.fix(f, members[1:])
		}
	}
	placement.Spread(shards)
	c.nodes = shards.assign()
}

// find returns the node with an ID and its shard, or nil.
func (l shardLayout) find(id string) ([]plannedMember, *plannedMember) {
	for _, members := range l {
		if i := slices.IndexFunc(members, func(m plannedMember) bool { return m.Node.id == id }); i >= 0 {
			return members, &members[i]
		}
	}
	return nil, nil
}

// fix exchanges a node with the first of the candidates that is not fixed, and fixes it there. It
// does nothing if the node is already fixed.
func (l shardLayout) fix(f *newNode, candidates []plannedMember) {
	_, m := l.find(f.id)
	if i := slices.IndexFunc(candidates, func(o plannedMember) bool { return !o.Fixed }); i >= 0 && !m.Fixed {
		m.Fixed = true
		*m, candidates[i] = candidates[i], *m
	}
}

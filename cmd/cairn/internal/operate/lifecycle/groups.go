package lifecycle

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/placement"
)

// group is a shard that consists of nodes to add.
type group struct {
	primary  *joiningNode
	replicas []*joiningNode
}

// shardMember is a member of a planned shard. Its Node is nil unless it is one of the nodes to add.
type shardMember = placement.Member[*joiningNode]

func (n *joiningNode) shardMember(v *view) shardMember {
	return shardMember{Node: n, Zone: n.info("availability_zone"), Host: n.state.Host(), Fixed: !n.unassigned(v)}
}

func (g *group) shardMembers(v *view) []shardMember {
	members := []shardMember{g.primary.shardMember(v)}
	for _, r := range g.replicas {
		members = append(members, r.shardMember(v))
	}
	return members
}

// groupIntoShards groups the nodes into shards with the given number of replicas. Nodes keep the
// roles that they have. Nodes without a role first complete the existing shards, and then form new
// ones in the order given, except where another order spreads them better across zones and hosts.
func groupIntoShards(v *view, nodes []*joiningNode, replicas int) (groups []*group, err error) {
	var free []*joiningNode
	for _, n := range nodes {
		if n.unassigned(v) {
			free = append(free, n)
		} else if n.member.Primary == "" {
			groups = append(groups, &group{primary: n})
		}
	}
	for _, n := range nodes {
		if n.member == nil || n.member.Primary == "" {
			continue
		}
		i := slices.IndexFunc(groups, func(g *group) bool { return g.primary.id() == n.member.Primary })
		if i < 0 {
			return nil, n.errHasRole(v)
		}
		groups[i].replicas = append(groups[i].replicas, n)
	}
	fill := func(g *group, size int) {
		for len(g.replicas) < size && len(free) > 0 {
			members := g.shardMembers(v)
			n := slices.MinFunc(free, func(a, b *joiningNode) int {
				return cmp.Compare(a.shardMember(v).Overlap(members...), b.shardMember(v).Overlap(members...))
			})
			g.replicas, free = append(g.replicas, n), slices.DeleteFunc(free, func(f *joiningNode) bool { return f == n })
		}
	}
	for _, g := range groups {
		fill(g, replicas)
	}
	for len(free) > replicas {
		g := &group{primary: free[0]}
		free, groups = free[1:], append(groups, g)
		fill(g, replicas)
	}
	if len(free) > 0 {
		return nil, fmt.Errorf("a shard with %s needs %d nodes, which leaves no shard for %s: list more nodes or change --replicas",
			human.Count(replicas, "replica", "replicas"), replicas+1, list(free))
	}
	spread(v, groups)
	return groups, nil
}

// spread exchanges new nodes between groups. Without it, the last groups would get whichever nodes
// remain.
func spread(v *view, groups []*group) {
	shards := make([][]shardMember, len(groups))
	for i, g := range groups {
		shards[i] = g.shardMembers(v)
	}
	placement.Spread(shards)
	for i, g := range groups {
		g.primary = shards[i][0].Node
		for j, m := range shards[i][1:] {
			g.replicas[j] = m.Node
		}
	}
}

// choosePrimaries assigns each node without a role to one of the shards with the fewest live
// replicas, such that members share zones and hosts as rarely as possible.
func choosePrimaries(v *view, nodes []*joiningNode) map[*joiningNode]*node {
	owners := v.filter(func(n *node) bool { return n.Slots > 0 && n.live() })
	if len(owners) == 0 {
		return nil
	}
	shards := make([][]shardMember, len(owners))
	for i, primary := range owners {
		for _, n := range append([]*node{primary}, v.liveReplicas(primary)...) {
			shards[i] = append(shards[i], shardMember{Zone: n.state.Zone(), Host: n.state.Host(), Fixed: true})
		}
	}
	for _, n := range nodes {
		if !n.unassigned(v) {
			continue
		}
		m, best := n.shardMember(v), 0
		for i, s := range shards {
			if cmp.Or(cmp.Compare(len(s), len(shards[best])), cmp.Compare(m.Overlap(s...), m.Overlap(shards[best]...))) < 0 {
				best = i
			}
		}
		shards[best] = append(shards[best], m)
	}
	placement.Spread(shards)
	primaries := map[*joiningNode]*node{}
	for i, members := range shards {
		for _, m := range members {
			if !m.Fixed {
				primaries[m.Node] = owners[i]
			}
		}
	}
	return primaries
}

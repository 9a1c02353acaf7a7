package lifecycle

import (
	"cmp"
	"fmt"
	"net"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/human"
)

// group is a shard that consists of nodes to add.
type group struct {
	primary  *joiningNode
	replicas []*joiningNode
}

// sharing counts the group's members that are in the same zone as n or, without zones, on its host.
func (g *group) sharing(n *joiningNode) (count int) {
	domain := func(n *joiningNode) string {
		host, _, _ := net.SplitHostPort(n.Addr)
		return cmp.Or(n.info("availability_zone"), host)
	}
	for _, m := range append([]*joiningNode{g.primary}, g.replicas...) {
		if domain(m) == domain(n) {
			count++
		}
	}
	return count
}

// groupIntoShards groups the nodes into shards with the given number of replicas. Nodes keep the
// roles that they have. Nodes without a role first complete the existing shards, and then form new
// ones in the order given. For each replica, divide picks the first node that shares a zone (or,
// without zones, a host) with the fewest of the shard's members, and then improves the result with
// spread.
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
			n := slices.MinFunc(free, func(a, b *joiningNode) int { return g.sharing(a) - g.sharing(b) })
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

// spread exchanges new replicas between groups for as long as that leaves fewer pairs of members in
// the same zone. Without it, the last groups would get whichever nodes remain.
func spread(v *view, groups []*group) {
	for improved := true; improved; {
		improved = false
		for i, g := range groups {
			for _, h := range groups[:i] {
				improved = g.exchange(v, h) || improved
			}
		}
	}
}

// exchange swaps one new replica of g for one of h, and reports whether any such swap helps.
func (g *group) exchange(v *view, h *group) bool {
	for i, a := range g.replicas {
		for j, b := range h.replicas {
			if !a.unassigned(v) || !b.unassigned(v) {
				continue
			}
			before := g.sharing(a) + h.sharing(b)
			g.replicas[i], h.replicas[j] = b, a
			if g.sharing(b)+h.sharing(a) < before {
				return true
			}
			g.replicas[i], h.replicas[j] = a, b
		}
	}
	return false
}

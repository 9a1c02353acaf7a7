package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// inZones reports whether every node has an availability-zone and there is more than one zone.
func inZones(nodes []*newNode) bool {
	return !slices.ContainsFunc(nodes, func(f *newNode) bool { return f.zone == "" }) &&
		slices.ContainsFunc(nodes, func(f *newNode) bool { return f.zone != nodes[0].zone })
}

// assignRolesByZone sorts the nodes by zone and host, and assigns them to the shards round-robin.
// No shard gets two nodes of a zone unless that zone has more nodes than there are shards. Each
// shard's primary is its member in the zone with the fewest primaries so far.
func assignRolesByZone(nodes []*newNode, primaries int) *Creation {
	sorted := slices.Clone(nodes)
	slices.SortStableFunc(sorted, func(a, b *newNode) int {
		return cmp.Or(cmp.Compare(a.zone, b.zone), cmp.Compare(a.host, b.host))
	})
	shards := make([][]*newNode, primaries)
	for i, f := range sorted {
		shards[i%primaries] = append(shards[i%primaries], f)
	}
	c, primariesPerZone := &Creation{primaries: primaries}, map[string]int{}
	var replicas []*newNode
	for _, members := range shards {
		primary := slices.MinFunc(members, func(a, b *newNode) int { return primariesPerZone[a.zone] - primariesPerZone[b.zone] })
		primariesPerZone[primary.zone]++
		c.nodes = append(c.nodes, primary)
		for _, f := range members {
			if f != primary {
				f.primary, replicas = primary, append(replicas, f)
			}
		}
	}
	c.nodes = append(c.nodes, replicas...)
	return c
}

// CheckZones returns an error unless the members of each shard are in different zones.
func (c *Creation) CheckZones() error {
	var problems []error
	for _, primary := range c.nodes[:c.primaries] {
		seen := map[string]string{}
		for _, f := range c.shard(primary) {
			switch other, shared := seen[f.zone]; {
			case f.zone == "":
				problems = append(problems, fmt.Errorf("%s has no availability-zone", f.addr))
			case shared:
				problems = append(problems, fmt.Errorf("%s and %s, of one shard, are both in zone %q", other, f.addr, f.zone))
			}
			seen[f.zone] = f.addr
		}
	}
	return errors.Join(problems...)
}

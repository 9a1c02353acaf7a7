package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/placement"
)

type plannedMember = placement.Member[*newNode]

func (f *newNode) member() plannedMember { return plannedMember{Node: f, Zone: f.zone, Host: f.host} }

// shardLayout lists the members of each shard, primary first.
type shardLayout [][]plannedMember

// assignRoles divides the nodes into shards whose members share zones and hosts as rarely as
// possible. The result depends on which nodes share a host, but not on the hosts' names or
// addresses.
func assignRoles(nodes []*newNode, primaries int) *Creation {
	initial := layoutByHost
	if inZones(nodes) {
		initial = layoutByZone
	}
	shards := initial(nodes, primaries)
	placement.Spread(shards)
	return &Creation{nodes: shards.assign(), primaries: primaries}
}

// assign sets each node's primary, and returns the nodes, primaries first.
func (l shardLayout) assign() []*newNode {
	var primaries, replicas []*newNode
	for _, members := range l {
		primary := members[0].Node
		primary.primary, primaries = nil, append(primaries, primary)
		for _, m := range members[1:] {
			m.Node.primary, replicas = primary, append(replicas, m.Node)
		}
	}
	return append(primaries, replicas...)
}

func roundRobin(nodes []*newNode, primaries int) shardLayout {
	shards := make(shardLayout, primaries)
	for i, f := range nodes {
		shards[i%primaries] = append(shards[i%primaries], f.member())
	}
	return shards
}

// moveMinToFront moves the first element with the lowest cost to the front of s.
func moveMinToFront[E comparable, C cmp.Ordered](s []E, cost func(E) C) {
	best := slices.MinFunc(s, func(a, b E) int { return cmp.Compare(cost(a), cost(b)) })
	copy(s[1:], s[:slices.Index(s, best)])
	s[0] = best
}

// layoutByHost picks the primaries from the first nodes of each host, and assigns the other nodes
// to them round-robin.
func layoutByHost(nodes []*newNode, primaries int) shardLayout {
	ordered, primariesPerHost := slices.Clone(nodes), map[string]int{}
	for i := range primaries {
		moveMinToFront(ordered[i:], func(f *newNode) int { return primariesPerHost[f.host] })
		primariesPerHost[ordered[i].host]++
	}
	return roundRobin(ordered, primaries)
}

// inZones reports whether every node has an availability-zone and there is more than one zone.
func inZones(nodes []*newNode) bool {
	return !slices.ContainsFunc(nodes, func(f *newNode) bool { return f.zone == "" }) &&
		slices.ContainsFunc(nodes, func(f *newNode) bool { return f.zone != nodes[0].zone })
}

// layoutByZone sorts the nodes by zone, and assigns them to the shards round-robin. Each shard's
// primary is its member in the zone, and then on the host, with the fewest primaries so far.
func layoutByZone(nodes []*newNode, primaries int) shardLayout {
	sorted := slices.Clone(nodes)
	slices.SortStableFunc(sorted, func(a, b *newNode) int { return cmp.Compare(a.zone, b.zone) })
	shards := roundRobin(sorted, primaries)
	var chosen []plannedMember
	for _, members := range shards {
		moveMinToFront(members, func(m plannedMember) placement.Overlap { return m.Overlap(chosen...) })
		chosen = append(chosen, members[0])
	}
	return shards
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

package epoch

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Voters are spread over zones, then hosts, then shards. The search starts from the current voters,
// and exchanges one only if that strictly reduces their overlap. The voters therefore stop changing
// when the nodes do, and neither a failover nor a new leader moves them.

// fewVoters is the smallest number of voters that tolerates a failure.
const fewVoters = 3

// settling reports whether a node has joined, left or changed its failure domains within the last
// lease. Such changes come in bursts, and a full set of voters should move only at the end.
func (g *Group) settling() bool {
	return g.o.Clock.Now()-time.Duration(g.placedAt.Load()) < g.Lease()
}

func samePlacement(a, b Node) bool {
	return a.ID == b.ID && a.Zone == b.Zone && a.Host == b.Host && a.Shard == b.Shard
}

// overlap counts the voters that share a failure domain with a node. Nodes without a zone count as
// one zone.
type overlap struct{ zone, host, shard int }

func overlapOf(n Node, voters []Node) (o overlap) {
	for _, v := range voters {
		if v.ID == n.ID {
			continue
		}
		if v.Zone == n.Zone {
			o.zone++
		}
		if v.Host == n.Host {
			o.host++
		}
		if v.Shard == n.Shard {
			o.shard++
		}
	}
	return o
}

func (o overlap) compare(p overlap) int {
	return cmp.Or(cmp.Compare(o.zone, p.zone), cmp.Compare(o.host, p.host), cmp.Compare(o.shard, p.shard))
}

func (o overlap) minus(p overlap) overlap {
	return overlap{o.zone - p.zone, o.host - p.host, o.shard - p.shard}
}

// chooseVoters returns the next voter set: the current voters among nodes, grown or shrunk to
// voterCount or, if their number is right, with at most one of them exchanged.
func chooseVoters(nodes []Node, current []slotmap.NodeID) (ids []slotmap.NodeID) {
	var voters, spares []Node
	for _, n := range nodes {
		if slices.Contains(current, n.ID) {
			voters = append(voters, n)
		} else {
			spares = append(spares, n)
		}
	}
	count := voterCount(nodes)
	if len(voters) == count {
		voters = exchangeOne(voters, spares)
	}
	for len(voters) < count {
		next := slices.MinFunc(spares, preference(voters))
		voters, spares = append(voters, next), except(spares, next)
	}
	for len(voters) > count {
		voters = except(voters, slices.MaxFunc(voters, preference(voters)))
	}
	for _, n := range voters {
		ids = append(ids, n.ID)
	}
	return ids
}

// voterCount returns the greatest odd number of voters that the nodes allow. The exception is three
// zones or hosts of which two have a single node: three voters survive the loss of any, but five do
// not.
func voterCount(nodes []Node) int {
	count := max(0, min(MaxVoters, len(nodes)-(len(nodes)+1)%2))
	zones, hosts := make(map[string]int), make(map[string]int)
	for _, n := range nodes {
		zones[n.Zone]++
		hosts[n.Host]++
	}
	if needsFewVoters(zones, count) || needsFewVoters(hosts, count) {
		return fewVoters
	}
	return count
}

// needsFewVoters reports whether a failure domain would have a majority of count voters, but not of
// fewVoters.
func needsFewVoters(nodesPerDomain map[string]int, count int) bool {
	placed := 0
	for _, nodes := range nodesPerDomain {
		placed += min(nodes, majority(count)-1)
	}
	return placed < count && len(nodesPerDomain) >= fewVoters && nodesPerDomain[""] == 0
}

// exchangeOne makes the exchange that reduces the overlap most, if any does. An exchange briefly
// enlarges the quorum, so there is none while a voter is down.
func exchangeOne(voters, spares []Node) []Node {
	if len(spares) == 0 || slices.ContainsFunc(voters, func(n Node) bool { return !n.Alive }) {
		return voters
	}
	chosen, maxGain := voters, overlap{}
	for _, out := range slices.Backward(voters) {
		rest := except(voters, out)
		in := slices.MinFunc(spares, preference(rest))
		if gain := overlapOf(out, rest).minus(overlapOf(in, rest)); gain.compare(maxGain) > 0 {
			chosen, maxGain = slices.Concat(rest, []Node{in}), gain
		}
	}
	return chosen
}

// preference orders nodes by how well they complement the voters, best first.
func preference(voters []Node) func(a, b Node) int {
	return func(a, b Node) int {
		return cmp.Or(
			trueFirst(a.Alive, b.Alive),
			overlapOf(a, voters).compare(overlapOf(b, voters)),
			trueFirst(a.Primary, b.Primary),
			cmp.Compare(a.ID, b.ID),
		)
	}
}

func except(nodes []Node, n Node) []Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(x Node) bool { return x.ID == n.ID })
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

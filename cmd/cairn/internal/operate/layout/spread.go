package layout

import (
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/placement"
)

func (n Node) place() placement.Member[string] {
	return placement.Member[string]{Zone: n.Zone, Host: n.Host}
}

// overlap measures how many of the other nodes would fail together with n.
func overlap(n Node, nodes []Node) (sum placement.Overlap) {
	for _, m := range nodes {
		if m.ID != n.ID {
			sum += n.place().Overlap(m.place())
		}
	}
	return sum
}

// gain returns how much less the shard's members overlap if in replaces out.
func (s *shard) gain(out, in Node) placement.Overlap {
	return overlap(out, s.staying) - overlap(in, s.staying) + overlap(in, []Node{out})
}

// Spread returns the next change after which fewer members of a shard share a zone or a host.
// Resize must have nothing left to do.
//
// The first node of a Swap shares its zone or host with another member. Its shard lacks a member
// until the second node has synced.
func Spread(nodes []Node) (best Change) {
	fewest := 3 // the number of failovers that the best swap needs
	shards := group(nodes).serving
	for _, s := range shards {
		for _, a := range s.staying {
			if overlap(a, s.staying) == 0 {
				continue
			}
			for _, t := range shards {
				for _, b := range t.staying {
					if s == t || s.gain(a, b) <= 0 || s.gain(a, b)+t.gain(b, a) <= 0 {
						continue
					}
					primaries := slices.DeleteFunc([]Node{a, b}, func(n Node) bool { return !n.primary() })
					if len(primaries) == 0 {
						return Change{Action: Swap, Nodes: []string{a.ID, b.ID}}
					}
					if len(primaries) < fewest {
						best, fewest = Change{Action: Demote, Nodes: ids(primaries[:1])}, len(primaries)
					}
				}
			}
		}
	}
	return best
}

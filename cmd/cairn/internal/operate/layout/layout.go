// Package layout decides which change brings a cluster closer to a wanted number of shards and
// replicas. It performs no I/O, and keeps no state between decisions, so a change that was
// interrupted is resumed by deciding again.
//
// A shard receives its new members before it gives up the ones that leave. Only Swap leaves a shard
// with fewer members than it has and should have.
package layout

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/placement"
)

// Node is a running node.
type Node struct {
	ID string
	// Shard is the ID of its shard's primary. It is empty for a node without a role.
	Shard      string
	Slots      int
	Host, Zone string
	Leaving    bool
}

func (n Node) primary() bool { return n.Shard == n.ID }

// Action is a kind of change.
type Action int

// The actions apply to Change.Nodes.
const (
	None      Action = iota
	Drain            // move all slots off these primaries
	Remove           // empty these nodes; a primary with slots first hands over to a replica
	Replicate        // make this node a replica of Change.Primary
	AddShards        // complete new shards from these nodes, and move slots to them
	Demote           // promote a replica in place of this primary
	Swap             // move each of these two replicas to the shard of the other, in order
)

// Change is one change to a cluster.
type Change struct {
	Action  Action
	Nodes   []string
	Primary string
}

// shard is a primary with its replicas.
type shard struct {
	primary          Node
	staying, leaving []Node
}

// replicas returns the replicas that stay.
func (s *shard) replicas() []Node { return slices.DeleteFunc(slices.Clone(s.staying), Node.primary) }

// cluster groups the nodes by their roles.
type cluster struct {
	serving []*shard // the shards with slots
	empty   []*shard // the shards that are being built, or have been drained
	free    shard    // the nodes without a role
}

func group(nodes []Node) *cluster {
	c, byID := &cluster{}, map[string]*shard{}
	for _, n := range nodes {
		if !n.primary() {
			continue
		}
		s := &shard{primary: n}
		if byID[n.ID] = s; n.Slots > 0 {
			c.serving = append(c.serving, s)
		} else {
			c.empty = append(c.empty, s)
		}
	}
	for _, n := range nodes {
		if s := cmp.Or(byID[n.Shard], &c.free); n.Leaving {
			s.leaving = append(s.leaving, n)
		} else {
			s.staying = append(s.staying, n)
		}
	}
	return c
}

// Resize returns the next change toward the given number of shards, each with size members. Exactly
// shards*size of the nodes must be staying.
func Resize(nodes []Node, shards, size int) Change {
	c := group(nodes)
	if surplus := len(c.serving) - shards; surplus > 0 {
		return c.drain(surplus)
	}
	if leaving := c.removable(size); len(leaving) > 0 {
		return Change{Action: Remove, Nodes: ids(leaving)}
	}
	// The shard with the fewest members has the greatest need.
	if s := slices.MinFunc(c.serving, bySize); len(s.staying) < size {
		return c.complete(s, size)
	}
	if missing := shards - len(c.serving); missing > 0 {
		return c.grow(missing, size)
	}
	return Change{}
}

func bySize(a, b *shard) int { return len(a.staying) - len(b.staying) }

// drain picks the shards that keep the fewest members. A drain lowers only their number of slots,
// so the same ones are picked after an interruption.
func (c *cluster) drain(count int) Change {
	slices.SortStableFunc(c.serving, func(a, b *shard) int {
		return cmp.Or(bySize(a, b), a.primary.Slots-b.primary.Slots)
	})
	change := Change{Action: Drain}
	for _, s := range c.serving[:count] {
		change.Nodes = append(change.Nodes, s.primary.ID)
	}
	return change
}

// removable returns the leaving nodes that no shard with slots needs.
func (c *cluster) removable(size int) []Node {
	nodes := c.free.leaving
	for _, s := range slices.Concat(c.serving, c.empty) {
		if s.primary.Slots == 0 || len(s.staying) >= size {
			nodes = append(nodes, s.leaving...)
		}
	}
	return nodes
}

// complete gives a shard the spare node that fits best.
func (c *cluster) complete(to *shard, size int) Change {
	spares, cost := c.free.staying, map[string]placement.Overlap{}
	for _, from := range slices.Concat(c.empty, c.serving) {
		if from.primary.Slots == 0 || len(from.staying) > size {
			for _, n := range from.replicas() {
				spares, cost[n.ID] = append(spares, n), -overlap(n, from.staying)
			}
		}
	}
	// Taking first from the host with the most spares leaves a choice for the last shard.
	best := slices.MinFunc(spares, func(a, b Node) int {
		return cmp.Or(cmp.Compare(cost[a.ID]+overlap(a, to.staying), cost[b.ID]+overlap(b, to.staying)),
			cmp.Compare(overlap(b, spares), overlap(a, spares)))
	})
	return Change{Action: Replicate, Nodes: []string{best.ID}, Primary: to.primary.ID}
}

// grow frees the nodes for new shards, and then forms the shards.
func (c *cluster) grow(missing, size int) Change {
	for _, s := range slices.Concat(c.serving, c.empty) {
		if len(s.staying) > size || s.primary.Slots == 0 && len(c.empty) > missing {
			worst := slices.MaxFunc(s.replicas(), func(a, b Node) int { return cmp.Compare(overlap(a, s.staying), overlap(b, s.staying)) })
			return Change{Action: Remove, Nodes: []string{worst.ID}}
		}
	}
	nodes := c.free.staying
	for _, s := range c.empty {
		nodes = append(nodes, s.staying...)
	}
	return Change{Action: AddShards, Nodes: ids(nodes)}
}

func ids(nodes []Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.ID)
	}
	return all
}

// Package placement spreads the members of shards across zones, and then across hosts.
//
// Zones and hosts are only tested for equality, and ties are resolved by position. A layout
// therefore does not change if the hosts are renamed, or get other IP addresses.
package placement

import (
	"cmp"
	"slices"
)

// Member is a node in a shard.
type Member[T any] struct {
	Node T
	// If Zone is empty, the host counts as a zone.
	Zone, Host string
	// Fixed is set if the node must keep its position.
	Fixed bool
}

// Overlap counts pairs of members in the same zone, and on the same host. It is lower if there are
// fewer of the former or, with equally many, fewer of the latter.
type Overlap int64

const (
	sharedHost Overlap = 1
	sharedZone Overlap = 1 << 32
)

// Overlap returns the overlap that m would add to a shard with the given members.
func (m Member[T]) Overlap(others ...Member[T]) (sum Overlap) {
	for _, o := range others {
		if cmp.Or(m.Zone, m.Host) == cmp.Or(o.Zone, o.Host) {
			sum += sharedZone
		}
		if m.Host == o.Host {
			sum += sharedHost
		}
	}
	return sum
}

// Spread exchanges members between shards, in place, for as long as that reduces their overlap. If
// no member is fixed, the shards' sizes differ by at most one, and each host is in one zone, the
// result is optimal. The first member of a shard is its primary, and moves only as a last resort.
func Spread[T any](shards [][]Member[T]) {
	for _, firstIndex := range []int{1, 0} {
		l := newLayout(shards, firstIndex)
		for improved := true; improved; {
			improved = false
			for _, p := range l.movable {
				improved = l.improve(p) || improved
			}
		}
	}
}

type position struct{ shard, index int }

type layout[T any] struct {
	shards [][]Member[T]
	// movable holds the current position of each member that may move.
	movable []*position
}

func newLayout[T any](shards [][]Member[T], firstIndex int) *layout[T] {
	l := &layout[T]{shards: shards}
	for s, members := range shards {
		for i, m := range members {
			if i >= firstIndex && !m.Fixed {
				l.movable = append(l.movable, &position{s, i})
			}
		}
	}
	slices.SortStableFunc(l.movable, func(a, b *position) int { return a.index - b.index })
	return l
}

func (l *layout[T]) at(p *position) *Member[T] { return &l.shards[p.shard][p.index] }

// cost returns the change in a shard's overlap if the member at from replaces the one at to.
func (l *layout[T]) cost(from, to *position) Overlap {
	before, after := l.shards[to.shard][:to.index], l.shards[to.shard][to.index+1:]
	overlap := func(m *Member[T]) Overlap { return m.Overlap(before...) + m.Overlap(after...) }
	return overlap(l.at(from)) - overlap(l.at(to))
}

// A chain is a sequence of members of different shards, each of which replaces the next.
type chain struct {
	positions []*position
	cost      Overlap
}

// improve replaces the member at start if that reduces the total overlap, and reports whether it
// did. With fixed members, exchanging two may not be enough, so it searches breadth-first for a
// chain whose last member can replace the first, like an augmenting path in bipartite matching.
func (l *layout[T]) improve(start *position) bool {
	if !slices.ContainsFunc(l.movable, func(p *position) bool { return l.cost(p, start) < 0 }) {
		return false
	}
	queued := map[*position]bool{}
	for queue := []chain{{positions: []*position{start}}}; len(queue) > 0; queue = queue[1:] {
		c := queue[0]
		for _, next := range l.movable {
			if queued[next] || slices.ContainsFunc(c.positions, func(p *position) bool { return p.shard == next.shard }) {
				continue
			}
			switch cost := c.cost + l.cost(c.positions[len(c.positions)-1], next); {
			case cost+l.cost(next, start) < 0:
				l.rotate(append(c.positions, next))
				return true
			case cost <= 0:
				queued[next] = true
				queue = append(queue, chain{append(slices.Clone(c.positions), next), cost})
			}
		}
	}
	return false
}

// rotate moves each member to the position of the next, and the last to that of the first.
func (l *layout[T]) rotate(positions []*position) {
	for i := range len(positions) - 1 {
		a, b := positions[i], positions[i+1]
		*l.at(a), *l.at(b) = *l.at(b), *l.at(a)
		*a, *b = *b, *a
	}
}

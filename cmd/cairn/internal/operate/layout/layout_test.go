package layout

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/soak"
)

// model applies changes to nodes, and interrupts some of them.
type model struct {
	*testing.T
	random *rand.Rand
	nodes  []Node
	size   int
}

func (m *model) node(id string) *Node {
	return &m.nodes[slices.IndexFunc(m.nodes, func(n Node) bool { return n.ID == id })]
}

func (m *model) members(shard string) []Node {
	return slices.DeleteFunc(slices.Clone(m.nodes), func(n Node) bool { return n.Shard != shard })
}

func (m *model) demote(id string) {
	members := m.members(id)
	i := slices.IndexFunc(members, func(n Node) bool { return n.ID != id && !n.Leaving })
	if i < 0 {
		m.Fatalf("%s has no successor: %v", id, m.nodes)
	}
	for _, n := range members {
		m.node(n.ID).Shard = members[i].ID
	}
	m.node(members[i].ID).Slots, m.node(id).Slots = m.node(id).Slots, 0
}

// detach takes a node from its shard, which must be able to spare it.
func (m *model) detach(id string) {
	n := m.node(id)
	if n.Shard != "" && m.node(n.Shard).Slots > 0 && len(m.members(n.Shard)) <= m.size {
		m.Fatalf("the shard of %s cannot spare it: %v", id, m.nodes)
	}
	if n.Slots > 0 {
		m.demote(id)
	}
	for _, replica := range m.members(id) {
		m.node(replica.ID).Shard = group(m.nodes).serving[0].primary.ID
	}
	n.Shard = ""
}

// addShards completes the existing shards without slots before it starts others.
func (m *model) addShards(nodes []string, interrupted bool) {
	for _, id := range nodes {
		if n := m.node(id); n.Shard == "" {
			empty := group(m.nodes).empty
			n.Shard = id
			if i := slices.IndexFunc(empty, func(s *shard) bool { return len(s.staying) < m.size }); i >= 0 {
				n.Shard = empty[i].primary.ID
			}
		}
	}
	for _, s := range group(m.nodes).empty {
		if len(s.staying) != m.size {
			m.Fatalf("a new shard has %d members: %v", len(s.staying), m.nodes)
		}
		if !interrupted {
			m.node(s.primary.ID).Slots = 100
		}
	}
}

func (m *model) apply(c Change) {
	interrupted := m.random.IntN(3) == 0
	switch first := m.node(c.Nodes[0]); c.Action {
	case Drain:
		if first.Slots /= 2; !interrupted {
			first.Slots = 0
		}
	case Remove:
		if m.detach(first.ID); first.Leaving {
			m.nodes = slices.DeleteFunc(m.nodes, func(n Node) bool { return n.ID == c.Nodes[0] })
		}
	case Replicate:
		m.detach(first.ID)
		first.Shard = c.Primary
	case AddShards:
		m.addShards(c.Nodes, interrupted)
	case Demote:
		m.demote(first.ID)
	case Swap:
		from, second := first.Shard, m.node(c.Nodes[1])
		if first.Shard = second.Shard; !interrupted {
			second.Shard = from
		}
	}
	for _, s := range group(m.nodes).empty {
		if len(m.members(s.primary.ID)) == 1 {
			m.node(s.primary.ID).Shard = ""
		}
	}
}

// pursue takes up to limit steps toward a goal, and reports whether it is reached.
func (m *model) pursue(shards, size, limit int, host func(i int) string) bool {
	m.size = size
	for i := range m.nodes {
		m.nodes[i].Leaving = true
	}
	for i := range shards * size {
		id := fmt.Sprint(i)
		if !slices.Contains(ids(m.nodes), id) {
			m.nodes = append(m.nodes, Node{ID: id})
		}
		m.node(id).Leaving, m.node(id).Host = false, host(i)
	}
	for range limit {
		c := Resize(m.nodes, shards, size)
		if c.Action == None {
			c = Spread(m.nodes)
		}
		if c.Action == None {
			return true
		}
		m.apply(c)
	}
	return false
}

// TestConverges changes the goal at random, also before the previous one is reached.
func TestConverges(t *testing.T) {
	for seed := range soak.Size(300, 30000) {
		m := &model{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), nodes: []Node{{ID: "0", Shard: "0", Slots: 100}}}
		for range 8 {
			shards, size, hosts := 1+m.random.IntN(5), 1+m.random.IntN(3), 3+m.random.IntN(2)
			order := m.random.Perm(shards * size)
			host := func(i int) string { return fmt.Sprint(order[i] % hosts) }
			if m.random.IntN(2) == 0 {
				m.pursue(shards, size, m.random.IntN(6), host)
				continue
			}
			if !m.pursue(shards, size, 200, host) || len(m.nodes) != shards*size || len(group(m.nodes).serving) != shards {
				t.Fatalf("seed %d: want %d shards of %d: %v", seed, shards, size, m.nodes)
			}
			for _, n := range m.nodes {
				if members := m.members(n.Shard); len(members) != size || overlap(n, members) > 0 {
					t.Fatalf("seed %d: want %d members on different hosts: %v in %v", seed, size, members, m.nodes)
				}
			}
		}
	}
}

func TestZonesPrecedeHosts(t *testing.T) {
	c := Resize([]Node{
		{ID: "a", Shard: "a", Slots: 1, Zone: "east", Host: "1"}, {ID: "b", Shard: "b", Slots: 1, Zone: "west", Host: "2"},
		{ID: "c", Zone: "east", Host: "3"}, {ID: "d", Zone: "west", Host: "1"},
	}, 2, 2)
	if c.Primary != "a" || c.Nodes[0] != "d" {
		t.Errorf("got %+v, want d as a replica of a", c)
	}
}

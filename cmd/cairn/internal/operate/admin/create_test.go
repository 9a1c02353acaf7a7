package admin

import (
	"fmt"
	"strings"
	"testing"
)

// TestAssignRoles spreads the members of each shard over the hosts.
func TestAssignRoles(t *testing.T) {
	for _, c := range []struct {
		hosts     string // one letter per node
		primaries int
		want      string // the shards' hosts, primaries first
	}{
		{"abc", 1, "abc"},
		{"abc", 3, "a b c"},
		{"aabbcc", 3, "ab bc ca"},
		{"aaabbb", 2, "aab bab"},
		{"aaaaaa", 3, "aa aa aa"},
		{"aabb", 1, "aabb"},
	} {
		var nodes []*newNode
		for i, h := range strings.Split(c.hosts, "") {
			nodes = append(nodes, &newNode{addr: fmt.Sprint(h, i), host: h})
		}
		plan := assignRoles(nodes, c.primaries)
		var got []string
		for _, p := range plan.nodes[:c.primaries] {
			shard := ""
			for _, f := range plan.shard(p) {
				shard += f.host
			}
			got = append(got, shard)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s with %d primaries: %v, want %s", c.hosts, c.primaries, got, c.want)
		}
	}
}

// TestNodesWithKeys checks that a node with keys is accepted only if it already owns slots or is a
// replica.
func TestNodesWithKeys(t *testing.T) {
	t.Parallel()
	withSlots := NodeEntry{Slots: []slotRange{{0, 100}}}
	for _, c := range []struct {
		label   string
		met     bool
		self    NodeEntry
		refused bool
	}{
		{"a standalone node", false, NodeEntry{}, true},
		{"a single node that owns slots", false, withSlots, false},
		{"a node that has met the other", true, NodeEntry{}, true},
		{"a primary", true, withSlots, false},
		{"a replica", true, NodeEntry{Primary: "b"}, false},
	} {
		f := &newNode{id: "a", keys: true, self: c.self}
		nodes := []*newNode{f}
		if c.met {
			f.others = []string{"b"}
			nodes = append(nodes, &newNode{id: "b", others: []string{"a"}})
		}
		if err := f.check(nodes); (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "FLUSHALL") {
			t.Errorf("%s with keys: got error %v", c.label, err)
		}
	}
}

package epoch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestPlanVoters describes a node as id/host/shard. A ! marks a node that has been dead for a long
// time, and a ? one that has been dead only briefly.
func TestPlanVoters(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, nodes, current, want string }{
		{"one node", "a0/h/0", "a0", ""},
		{"two nodes: a second voter adds no fault tolerance", "a0/h/0 a1/h/1", "a0", ""},
		{"three", "a0/h/0 a1/h/1 a2/h/2", "a0", "+a1 +a2"},
		{"six nodes in three shards on one host", "a0/h/0 a1/h/1 a2/h/2 a3/h/0 a4/h/1 a5/h/2", "a0", "+a1 +a2 +a3 +a4"},
		{"hosts before shards", "a0/g/0 a1/g/1 a2/g/2 a3/h/0 a4/i/0", "a0 a1 a2", "+a3 -a0"},
		{"five voters would give a host the majority", "a0/g/0 a1/g/1 a2/g/2 a3/h/0 a4/i/0", "a1 a3 a4", ""},
		{"the second exchange", "a0/g/0 a1/g/1 a2/g/2 a3/h/0 a4/i/0", "a1 a2 a3", "+a4 -a2"},
		{"hosts before existing voters", "a0/g/0 a1/g/1 a2/g/2 a3/g/3 a4/g/4 a5/h/5", "a0 a1 a2 a3 a4", "+a5 -a4"},
		{"nothing to do", "a0/h/0 a1/h/1 a2/h/2 a3/h/3 a4/h/4 a5/h/5", "a1 a2 a3 a4 a5", ""},
		{"forgotten", "a0/h/0 a1/h/1 a2/h/2 a3/h/3", "a0 a1 a9", "-a9 +a2"},
		{"briefly dead", "a0/h/0 a1/h/1 a2/h/2? a3/h/3", "a0 a1 a2", ""},
		{"long dead", "a0/h/0 a1/h/1 a2/h/2! a3/h/3", "a0 a1 a2", "-a2 +a3"},
		{"long dead, no replacement", "a0/h/0 a1/h/1 a2/h/2!", "a0 a1 a2", ""},
		{"a dead node is not chosen", "a0/h/0 a1/h/1? a2/h/2 a3/h/3", "a0", "+a2 +a3"},
	} {
		v := &View{}
		for s := range strings.FieldsSeq(tc.nodes) {
			p := strings.Split(strings.TrimRight(s, "!?"), "/")
			n := Node{ID: scriptNode(p[0]), Host: p[1], Shard: scriptShard(p[2]), Alive: true}
			switch s[len(s)-1] {
			case '!':
				n.Alive, n.Dead = false, time.Hour
			case '?':
				n.Alive, n.Dead = false, time.Second
			}
			v.Nodes = append(v.Nodes, n)
		}
		var current []slotmap.NodeID
		for s := range strings.FieldsSeq(tc.current) {
			current = append(current, scriptNode(s))
		}
		var got []string
		for _, c := range planVoters(v, current, time.Minute) {
			got = append(got, fmt.Sprintf("%s%s", map[bool]string{true: "+", false: "-"}[c.add], short(c.node)))
		}
		if s := strings.Join(got, " "); s != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, s, tc.want)
		}
	}
}

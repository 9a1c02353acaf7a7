package epoch

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestVotersConverge starts from arbitrary voters in random clusters, whose roles keep changing.
// The changes must end, and with three or more zones or hosts, none may hold a majority.
func TestVotersConverge(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		v, zones, hosts := &View{}, map[string]int{}, map[string]int{}
		var voters []slotmap.NodeID
		for i := range 1 + rng.IntN(12) {
			n := Node{
				ID: slotmap.NodeID(fmt.Sprint(i)), Zone: fmt.Sprint(rng.IntN(1 + rng.IntN(4))),
				Host: fmt.Sprint(rng.IntN(1 + rng.IntN(3))), Shard: ShardID(fmt.Sprint(rng.IntN(4))), Alive: true,
			}
			n.Host += " in " + n.Zone
			v.Nodes, zones[n.Zone], hosts[n.Host] = append(v.Nodes, n), 0, 0
			if i == 0 || len(voters) < MaxVoters && rng.IntN(2) == 0 {
				voters = append(voters, n.ID)
			}
		}
		for step := 0; ; step++ {
			v.Nodes[rng.IntN(len(v.Nodes))].Primary = rng.IntN(2) == 0
			changes := planVoters(v, voters, time.Minute)
			if len(changes) == 0 {
				break
			}
			if c := changes[0]; c.add {
				voters = with(voters, c.node)
			} else {
				voters = without(voters, c.node)
			}
			if step > 4*MaxVoters || len(voters) > MaxVoters+1 {
				t.Fatalf("wrong voters %v after %d changes in %+v", voters, step, v.Nodes)
			}
		}
		for _, id := range voters {
			zone, host := v.node(id).Zone, v.node(id).Host
			if hosts[host]++; len(hosts) >= 3 && hosts[host] >= majority(len(voters)) {
				t.Fatalf("wrong voters %v: host %s has a majority in %+v", voters, host, v.Nodes)
			}
			if zones[zone]++; len(zones) >= 3 && zones[zone] >= majority(len(voters)) {
				t.Fatalf("wrong voters %v: zone %s has a majority in %+v", voters, zone, v.Nodes)
			}
		}
	}
}

// TestNoExchangeWhileAVoterIsDown checks that a better placement waits for all voters.
func TestNoExchangeWhileAVoterIsDown(t *testing.T) {
	t.Parallel()
	nodes := []Node{{ID: "1", Zone: "a", Alive: true}, {ID: "2", Zone: "a", Alive: true}, {ID: "3", Zone: "b"}, {ID: "4", Zone: "c", Alive: true}}
	current := []slotmap.NodeID{"1", "2", "3"}
	if got := chooseVoters(nodes, current); !slices.Equal(got, current) {
		t.Errorf("got %v, want %v", got, current)
	}
	nodes[2].Alive = true
	if got, want := chooseVoters(nodes, current), []slotmap.NodeID{"1", "3", "4"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

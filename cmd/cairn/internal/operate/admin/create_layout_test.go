package admin

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestAssignRolesByZone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		zones     string // one letter per node
		primaries int
		want      string // the zones of each shard, primary first
		separate  bool
	}{
		{"aaabbbccc", 3, "abc bac cab", true},
		{"cbacbacba", 3, "abc bac cab", true},
		{"aabbcc", 3, "ab ca bc", true},
		{"aaab", 2, "aa ba", false},
	} {
		var nodes []*newNode
		for i, zone := range strings.Split(c.zones, "") {
			nodes = append(nodes, &newNode{addr: fmt.Sprint(zone, i), host: fmt.Sprint(i), zone: zone})
		}
		plan := assignRoles(nodes, c.primaries)
		var got []string
		for _, p := range plan.nodes[:c.primaries] {
			shard := ""
			for _, f := range plan.shard(p) {
				shard += f.zone
			}
			got = append(got, shard)
		}
		if err := plan.CheckZones(); strings.Join(got, " ") != c.want || (err == nil) != c.separate {
			t.Errorf("%s with %d primaries: %v, %v; want %s", c.zones, c.primaries, got, err, c.want)
		}
	}
	if err := assignRoles([]*newNode{{addr: "a", zone: "a"}, {addr: "b"}}, 1).CheckZones(); err == nil {
		t.Error("CheckZones accepted a node without a zone")
	}
}

func nodesOn(hosts string) (nodes []*newNode) {
	for i, host := range hosts {
		nodes = append(nodes, &newNode{id: fmt.Sprint(i), addr: fmt.Sprint("node", i), host: string(host)})
	}
	return nodes
}

func shuffled(rng *rand.Rand, hosts string) string {
	b := []byte(hosts)
	rng.Shuffle(len(b), func(i, j int) { b[i], b[j] = b[j], b[i] })
	return string(b)
}

func TestAssignRolesSeparatesHostsInAnyOrder(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for hosts, primaries := range map[string]int{"aabbcc": 3, "aaabbbccc": 3, "aabcc": 2, "aaaabbbbccdd": 4, "aaabbbcccddd": 3} {
		for range 200 {
			order := shuffled(rng, hosts)
			plan := assignRoles(nodesOn(order), primaries)
			for _, p := range plan.nodes[:primaries] {
				seen := map[string]bool{}
				for _, f := range plan.shard(p) {
					if seen[f.host] {
						t.Fatalf("%s: a shard has two members on %s:\n%s", order, f.host, plan)
					}
					seen[f.host] = true
				}
			}
		}
	}
}

func TestAssignRolesIgnoresAddresses(t *testing.T) {
	t.Parallel()
	plan := func(hosts string) string {
		nodes := nodesOn(hosts)
		for i, f := range nodes {
			f.zone = fmt.Sprint(i % 3)
		}
		return assignRoles(nodes, 3).String()
	}
	if before, after := plan("123456"), plan("654321"); before != after {
		t.Errorf("new addresses change the plan from\n%sto\n%s", before, after)
	}
}

// TestResumeOnOtherHosts executes a random part of a plan, and then moves the nodes.
func TestResumeOnOtherHosts(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		nodes := nodesOn(shuffled(rng, "aaabbbccc"))
		first, progress := assignRoles(nodes, 3), rng.Float64()
		for i, f := range first.nodes {
			switch {
			case rng.Float64() > progress:
			case f.primary != nil:
				f.self.Primary = f.primary.id
			default:
				from, to := first.slots(i)
				f.self.Slots = []slotRange{{from, to}}
			}
		}
		for i, host := range shuffled(rng, "aaabbbccc") {
			nodes[i].host = string(host)
		}
		second := assignRoles(nodes, 3)
		if err := second.resume(); err != nil {
			t.Fatal(err)
		}
		for _, f := range nodes {
			if f.self.Primary != "" && (f.primary == nil || f.primary.id != f.self.Primary) {
				t.Fatalf("%s does not keep its primary %s:\n%s", f.addr, f.self.Primary, second)
			}
		}
	}
}

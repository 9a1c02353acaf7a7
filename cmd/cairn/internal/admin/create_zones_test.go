package admin

import (
	"fmt"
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

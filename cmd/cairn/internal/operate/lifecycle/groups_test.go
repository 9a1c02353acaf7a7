package lifecycle

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
)

func TestGroupIntoShardsSeparatesZones(t *testing.T) {
	for _, c := range []struct {
		zones    string // one letter for each node
		replicas int
		want     string
	}{
		{"abab", 1, "ab ab"},
		{"aabb", 1, "ab ab"},
		{"abcc", 1, "ac cb"},
		{"abcdcd", 2, "adc dcb"},
		{"aaab", 1, "ab aa"},
	} {
		var nodes []*joiningNode
		for i, zone := range c.zones {
			nodes = append(nodes, &joiningNode{profile: &profile{
				Addr:   fmt.Sprint("127.0.0.1:", 7000+i),
				server: wire.Value{Text: "availability_zone:" + string(zone) + "\r\n"},
			}})
		}
		groups, err := groupIntoShards(nil, nodes, c.replicas)
		var shards []string
		for _, g := range groups {
			zones := g.primary.info("availability_zone")
			for _, r := range g.replicas {
				zones += r.info("availability_zone")
			}
			shards = append(shards, zones)
		}
		if got := strings.Join(shards, " "); err != nil || got != c.want {
			t.Errorf("%s: got %q and error %v, want %q", c.zones, got, err, c.want)
		}
	}
}

// TestAddSeparatesHosts uses one zone, and a different IP address for each node.
func TestAddSeparatesHosts(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		var nodes []*sim.Node
		for _, host := range "abaabb" {
			nodes = append(nodes, s.StartNodes(1, "--availability-zone", "z", "--cluster-host-label", string(host))...)
		}
		f := create(t, s, nodes[:2], 0)
		o := &Operator{Seed: f.seed.Addr(), Access: f.access, Timeout: time.Minute, Logf: t.Logf}
		defer o.Close()
		v, err := o.begin(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		joining, err := o.inspectNewNodes(t.Context(), v, f.newNodes(nodes[2:]...))
		if err != nil {
			t.Fatal(err)
		}
		groups, err := groupIntoShards(v, joining, 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, g := range groups {
			if g.primary.info("host_label") == g.replicas[0].info("host_label") {
				t.Errorf("%v and its replica %v are on one host", g.primary, g.replicas[0])
			}
		}

		f.run(f.add(Addition{AsReplicas: true}, nodes[2], nodes[4]))
		f.follows(nodes[2], nodes[1])
		f.follows(nodes[4], nodes[0])
	})
}

package lifecycle

import (
	"fmt"
	"strings"
	"testing"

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
				NewNode: NewNode{Addr: fmt.Sprint("127.0.0.1:", 7000+i)},
				server:  wire.Value{Text: "availability_zone:" + string(zone) + "\r\n"},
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

//go:build soak

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const proxiedShards = 3

// redundantCluster has three shards with one replica each, behind two proxies.
type redundantCluster struct {
	t       *testing.T
	nodes   []*testnode.Node
	proxies []*meteredProxy
}

func startRedundantCluster(t *testing.T, directives, proxyFlags []string) *redundantCluster {
	t.Helper()
	// The Raft group grows by one voter per node timeout, so the default would delay the test.
	directives = append([]string{"--cluster-node-timeout", "5000"}, directives...)
	c := &redundantCluster{t: t, nodes: testnode.StartClusterNodes(t, 2*proxiedShards, directives...)}
	cairn(t, testnode.Binary(t), append([]string{"cluster", "create", "--yes", "--replicas", "1"}, c.addrs()...)...)
	c.awaitHealthy()
	for _, seed := range c.nodes[:2] {
		c.proxies = append(c.proxies, startMeteredProxy(t, seed, proxyFlags...))
	}
	return c
}

func (c *redundantCluster) addrs() (addrs []string) {
	for _, n := range c.nodes {
		addrs = append(addrs, n.Addr())
	}
	return addrs
}

func (c *redundantCluster) primaryOf(slot int) *testnode.Node {
	c.t.Helper()
	return c.nodes[ownerOf(c.t, c.nodes, slot, slot)]
}

// awaitHealthy waits until any one node can stop without an outage.
func (c *redundantCluster) awaitHealthy() {
	c.t.Helper()
	cluster := lincheck.Cluster{Addrs: c.addrs, Dial: wire.DialContext}
	poll.Succeeds(c.t, 2*time.Minute, func() error {
		for _, n := range c.nodes {
			if ms := wire.Fields(do(c.t, n, "CLUSTER", "INFO"))["cluster_group_silence_ms"]; ms != "" && ms != "0" {
				return fmt.Errorf("port %d grants no leases for %s ms", n.Port, ms)
			}
		}
		return cluster.Healthy(proxiedShards, true)
	})
}

// restart stops a node with SIGTERM, starts it, and waits for the cluster to recover.
func (c *redundantCluster) restart(n *testnode.Node) {
	c.t.Helper()
	if err := n.Restart(false); err != nil {
		c.t.Fatal(err)
	}
	c.awaitHealthy()
}

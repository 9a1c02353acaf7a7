package main

import (
	"bytes"
	"testing"

	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestProxyAgainstOracles compares a proxy in front of three shards with a standalone oracle.
func TestProxyAgainstOracles(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, func(t *testing.T, o oracle.Oracle, program string) {
		if o != oracle.Redis7 && !soak.Enabled {
			t.Skip("make soak runs it")
		}
		for name, setup := range map[string]proxySetup{
			"default":   {shards: 3},
			"namespace": {shards: 3, namespace: true},
			"split":     {shards: 3, splitTransactions: true},
		} {
			t.Run(name, func(t *testing.T) {
				compareProxy(t, program, setup, campaignOptions(t, soak.Size[uint64](2000, 10_000), 500))
			})
		}
	})
}

// TestOneShardProxyAgainstRedis checks that a proxy rejects no request for its slots if the only
// shard accepts cross-slot requests.
func TestOneShardProxyAgainstRedis(t *testing.T) {
	testnode.Parallel(t)
	o := campaignOptions(t, soak.Size[uint64](1000, 5000), 500)
	o.events = true
	compareProxy(t, testnode.Peer(t, "redis-server"), proxySetup{shards: 1}, o)
}

func compareProxy(t *testing.T, program string, setup proxySetup, o options) {
	o.families, o.out = workload.Families(), new(bytes.Buffer)
	proxy, err := startProxy(testnode.Binary(t), t.TempDir(), setup)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.kill)
	c := &comparison{redis: &server{node: startOracle(t, program)}, cairn: proxy}
	if found, err := c.campaign(o); err != nil || found > 0 {
		t.Fatalf("%v\n%s\n%s", err, o.out, proxy.node.LogTail(2000))
	}
	t.Log(o.out)
	if r := c.redis.restrictions; min(r.split, r.multiKey, r.queued, r.scripts) == 0 || r.rejected > o.commands/4 ||
		setup.splitTransactions && r.spanning == 0 {
		t.Errorf("the workload covers too little: %v", r)
	}
	if setup.namespace {
		if err := proxy.administer("ACL", "SETUSER", "default", "allkeys"); err != nil {
			t.Fatal(err)
		}
		if v, err := proxy.namespaceOwner().Do("GET", foreignKey); v.Text != "v" {
			t.Errorf("the key outside the namespace is %v (%v)", v, err)
		}
	}
}

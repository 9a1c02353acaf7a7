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
		compareProxy(t, program, 3, campaignOptions(t, soak.Size[uint64](2000, 10_000), 500))
	})
}

// TestOneShardProxyAgainstRedis checks that a proxy rejects no request for its slots if the only
// shard accepts cross-slot requests.
func TestOneShardProxyAgainstRedis(t *testing.T) {
	testnode.Parallel(t)
	o := campaignOptions(t, soak.Size[uint64](1000, 5000), 500)
	o.events = true
	compareProxy(t, testnode.Peer(t, "redis-server"), 1, o)
}

func compareProxy(t *testing.T, program string, shards int, o options) {
	o.families, o.out = workload.Families(), new(bytes.Buffer)
	proxy, err := startProxy(testnode.Binary(t), t.TempDir(), shards)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.kill)
	c := &comparison{redis: &server{node: startOracle(t, program)}, cairn: proxy}
	if found, err := c.campaign(o); err != nil || found > 0 {
		t.Fatalf("%v\n%s\n%s", err, o.out, proxy.node.LogTail(2000))
	}
	t.Log(o.out)
	if r := c.redis.restrictions; min(r.split, r.multiKey, r.queued, r.scripts) == 0 || r.rejected > o.commands/4 {
		t.Errorf("the workload covers too little: %v", r)
	}
}

package main

import (
	"bytes"
	"crypto/sha1"
	"fmt"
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

// TestProxyRestartFlushesScripts names a script on another shard than the one that ran it, after
// the proxy has lost its copy.
func TestProxyRestartFlushesScripts(t *testing.T) {
	testnode.Parallel(t)
	setup := proxySetup{shards: 2}
	proxy, err := startProxy(testnode.Binary(t), t.TempDir(), setup)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.kill)
	c := &comparison{redis: &server{node: testnode.StartRedis(t)}, cairn: proxy, oracle: oracle.Redis7}
	const script = "return 1"
	tags := setup.tags(0)
	if d, err := c.runCase([]step{
		command("EVAL", script, "1", tags[0]),
		{Kind: workload.Restart, Args: []string{"TERM"}},
		command("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(script))), "1", tags[1]),
	}); d != nil || err != nil {
		t.Errorf("difference %v, error %v", d, err)
	}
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

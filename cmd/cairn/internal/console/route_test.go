package console

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// startCluster starts a cluster of n primaries.
func startCluster(t *testing.T, n int) (nodes []*testnode.Node) {
	t.Helper()
	dir := t.TempDir()
	for i := range n {
		node, err := testnode.New(testnode.CairnOptions(testnode.Binary(t), filepath.Join(dir, strconv.Itoa(i)), "--cluster-enabled", "yes"))
		if err != nil {
			t.Fatal(err)
		}
		testnode.Register(t, node)
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, node)
	}
	if err := testnode.FormCluster(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	return nodes
}

func TestRouting(t *testing.T) {
	testnode.Parallel(t)
	nodes := startCluster(t, 2)
	first, second := nodes[0].Addr(), nodes[1].Addr()
	v := openConsole(t, Options{Open: true}, second)
	reached := func(line, choice string) (addrs []string) {
		for _, out := range mustPost[[]output](v, "command", m{"line": line, "node": choice, "confirmed": true}) {
			addrs = append(addrs, out.Node)
		}
		return addrs
	}
	poll.Within(t, "the console sees two healthy shards", time.Minute, func() bool {
		mustPost[clusterView](v, "state", m{})
		return len(reached("PING", allPrimaries)) == 2 && slices.Equal(reached("TIME", automatic), []string{first})
	})
	// Key a is in slot 15495 and key b in slot 3300.
	for line, want := range map[string][]string{
		"SET a 1": {second}, "SET b 1": {first},
		"OBJECT ENCODING a": {second}, "OBJECT ENCODING b": {first}, "EVAL 'return 1' 1 a": {second}, "XREAD STREAMS a 0": {second},
		"SPUBLISH a x": {second}, "CLUSTER COUNTKEYSINSLOT 15495": {second}, "CLUSTER GETKEYSINSLOT 3300 1": {first},
		"ECHO a": {first}, "ECHO b": {first}, "EVAL 'return 1' 0": {first}, "GET": {first}, "NO-SUCH-COMMAND a": {first},
		"KEYS *": {first, second}, "DBSIZE": {first, second}, "SLOWLOG LEN": {first, second}, "SLOWLOG GET 1": {first, second},
	} {
		if got := reached(line, automatic); !slices.Equal(got, want) {
			t.Errorf("%s runs on %v, want %v", line, got, want)
		}
	}
	for _, line := range []string{"SCAN 0", "FLUSHALL", "SHUTDOWN NOSAVE", "CONFIG SET maxclients 99", "FUNCTION FLUSH"} {
		if got := v.failure("command", m{"line": line, "confirmed": true}); !strings.Contains(got, "choose a node") {
			t.Errorf("%s: %s", line, got)
		}
	}
	for line, want := range map[string]string{
		"FT.DROPINDEX i dd": "deletes all keys", "FT.DROP i": "deletes all keys", `FT.DROP i ""`: "deletes all keys",
		"FT.DROPINDEX dd": "keys remain", "FT.DROP i KEEPDOCS": "keys remain",
	} {
		for _, choice := range []string{automatic, second} {
			got := mustPost[[]output](v, "command", m{"line": line, "node": choice})[0].Confirm
			if !strings.Contains(got, want) || !strings.Contains(got, "every shard") {
				t.Errorf("%s: got the question %q, want one with %q for every shard", line, got, want)
			}
		}
	}
	if got := reached("SCAN 0", second); !slices.Equal(got, []string{second}) {
		t.Errorf("SCAN on a chosen node runs on %v", got)
	}
	if out := mustPost[[]output](v, "command", m{"line": "FLUSHALL", "node": allNodes}); out[0].Confirm == "" || out[0].Node != first+", "+second {
		t.Errorf("the confirmation does not name the nodes: %+v", out)
	}
}

// TestDrainCopiesFunctions checks that draining a shard copies its function libraries to the
// target.
func TestDrainCopiesFunctions(t *testing.T) {
	testnode.Parallel(t)
	nodes := startCluster(t, 2)
	const library = "#!lua name=counters\nredis.register_function('one', function() return 1 end)"
	if reply, err := nodes[1].Do("FUNCTION", "LOAD", library); err != nil || reply.IsError() {
		t.Fatal(reply, err)
	}
	poll.Within(t, "the Raft group is formed", time.Minute, func() bool {
		return !slices.ContainsFunc(nodes, func(n *testnode.Node) bool {
			reply, _ := n.Do("CLUSTER", "INFO")
			return !strings.Contains(reply.Text, "cluster_group_state:") || !strings.Contains(reply.Text, "cluster_state:ok")
		})
	})
	v := openConsole(t, Options{Open: true}, nodes[0].Addr())
	plan := mustPost[jobState](v, "plan", m{"kind": "drain", "by": "slots", "node": nodes[1].Addr()})
	if !strings.Contains(plan.Plan, `copy function library "counters" to `+nodes[0].Addr()) {
		t.Errorf("plan:\n%s", plan.Plan)
	}
	callable := func() bool {
		reply, err := nodes[0].Do("FCALL", "one", "0")
		return err == nil && !reply.IsError()
	}
	if callable() {
		t.Error("planning copied the library")
	}
	mustPost[m](v, "start", m{"id": plan.ID})
	poll.Within(t, "the target has the function", time.Minute, callable)
}

// TestScriptRunsOnce checks that a script's error is never taken for a redirection, even from a
// server that does not mark it.
func TestScriptRunsOnce(t *testing.T) {
	testnode.Parallel(t)
	for _, node := range []*testnode.Node{testnode.StartCairn(t), testnode.StartRedis(t)} {
		v := openConsole(t, Options{Open: true}, node.Addr())
		for i, code := range []string{"MOVED", "ASK", "TRYAGAIN"} {
			const script = `"redis.call('INCR', KEYS[1]); return redis.error_reply(ARGV[1])"`
			if got := v.run("EVAL " + script + " 1 a '" + code + " 15495 " + node.Addr() + "'"); !strings.Contains(got, code) {
				t.Errorf("got %q, want the script's error", got)
			}
			v.expect("GET a", `"`+strconv.Itoa(i+1)+`"`)
		}
	}
}

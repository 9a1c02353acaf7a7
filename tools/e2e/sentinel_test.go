package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// primaryName is the Sentinel master name in these tests.
const primaryName = "mymaster"

// throughSentinel runs clients that write in Sentinel mode while the function during runs. Each
// client must recover automatically and lose at most maxLost acknowledged writes.
func throughSentinel(t *testing.T, sentinels []string, maxLost int, during func()) {
	t.Helper()
	all, maxLostArg := strings.Join(sentinels, ","), strconv.Itoa(maxLost)
	clients := map[string]func(){ // keyed by the name of the set that each writes
		"go-redis": func() { goRedisSentinel(t, sentinels, maxLost) },
	}
	script := func(name, program, file string) {
		clients[name] = func() { runScript(t, program, file, all, maxLostArg) }
	}
	t.Run("redis-py", func(t *testing.T) {
		script("redis-py", testnode.Python(t, "redis.sentinel", "python3-redis"), "sentinel.py")
	})
	t.Run("ioredis", func(t *testing.T) {
		script("ioredis", nodeWith(t, "ioredis"), filepath.Join("node", "sentinel.cjs"))
	})
	// All clients run concurrently regardless of -parallel, because none exits before the function
	// during returns.
	var running sync.WaitGroup
	defer running.Wait()
	for _, run := range clients {
		running.Go(run)
	}
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: primaryName, SentinelAddrs: sentinels, DB: 3})
	defer db.Close()
	defer poll.Succeeds(t, time.Minute, func() error { return db.Set(context.Background(), "stop", "1", 0).Err() })
	for name := range clients {
		poll.Within(t, name+" writes", time.Minute, func() bool { return db.SCard(context.Background(), name).Val() > 0 })
	}
	during()
}

func goRedisSentinel(t *testing.T, sentinels []string, maxLost int) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	options := &redis.FailoverOptions{MasterName: primaryName, SentinelAddrs: sentinels, DB: 3}
	db := redis.NewFailoverClient(options)
	defer db.Close()
	acknowledged, failures := []string{}, []error{}
	for stopped := false; !stopped && ctx.Err() == nil; {
		n := strconv.Itoa(len(acknowledged) + len(failures))
		if err := db.SAdd(ctx, "go-redis", n).Err(); err != nil {
			failures = append(failures, err)
			time.Sleep(50 * time.Millisecond)
			continue
		}
		acknowledged = append(acknowledged, n)
		stopped = db.Get(ctx, "stop").Err() == nil
		time.Sleep(5 * time.Millisecond)
	}
	t.Logf("%d writes, %d failures: %v", len(acknowledged), len(failures), failures[:min(3, len(failures))])
	there, err := db.SMembersMap(ctx, "go-redis").Result()
	if err != nil {
		t.Error(err)
		return
	}
	if lost := slices.DeleteFunc(acknowledged, func(n string) bool { _, found := there[n]; return found }); len(lost) > maxLost {
		t.Errorf("%d acknowledged writes are lost", len(lost))
	}
	options.ReplicaOnly = true
	replica := redis.NewFailoverClient(options)
	defer replica.Close()
	if err := poll.Retry(ctx, time.Minute, func() error { return replica.Get(ctx, "stop").Err() }); err != nil {
		t.Errorf("a read from a replica: %v", err)
	}
}

// startSentinels starts n redis-sentinel processes that monitor a primary.
func startSentinels(t *testing.T, primary *testnode.Node, n int) (sentinels []*testnode.Node) {
	t.Helper()
	program := testnode.Peer(t, "redis-sentinel")
	for i := range n {
		dir := filepath.Join(t.TempDir(), fmt.Sprintf("sentinel%d", i))
		file := dir + ".conf"
		text := fmt.Sprintf("sentinel monitor %[1]s %[2]s %[3]d %[4]d\nsentinel down-after-milliseconds %[1]s 1500\nsentinel failover-timeout %[1]s 10000\n",
			primaryName, primary.Host(), primary.Port, n/2+1)
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		s, err := testnode.New(testnode.Options{Command: []string{program, file}, Dir: dir})
		if err == nil {
			testnode.Register(t, s)
			err = s.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		sentinels = append(sentinels, s)
	}
	return sentinels
}

// TestStockSentinel monitors standalone nodes with redis-sentinel. It must discover the replicas
// and the other Sentinels, fail over a killed primary, and make it a replica when it returns.
func TestStockSentinel(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-sentinel")
	var nodes []*testnode.Node
	for i := range 3 {
		dir := filepath.Join(t.TempDir(), fmt.Sprintf("node%d", i))
		file := dir + ".conf"
		if err := os.WriteFile(file, []byte("# kept by Sentinel\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		args := []string{"--replication-acks", "1"}
		if i > 0 {
			args = append(args, "--replicaof", nodes[0].Host()+" "+strconv.Itoa(nodes[0].Port))
		}
		n, err := testnode.New(testnode.Options{Command: []string{testnode.Binary(t), "server", file}, Dir: dir, Args: args})
		if err == nil {
			testnode.Register(t, n)
			err = n.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
	}
	sentinels := startSentinels(t, nodes[0], 3)
	var addrs []string
	for _, s := range sentinels {
		addrs = append(addrs, s.Addr())
		poll.Succeeds(t, time.Minute, func() error {
			v, err := s.Do("SENTINEL", "MASTER", primaryName)
			if err != nil {
				return err
			}
			state := pairs(v)
			if state["num-slaves"] != "2" || state["num-other-sentinels"] != "2" || state["flags"] != "master" {
				return fmt.Errorf("port %d knows of %s replicas and %s other Sentinels: %s", s.Port, state["num-slaves"], state["num-other-sentinels"], state["flags"])
			}
			return nil
		})
	}
	// Sentinel may promote the replica that lacks writes acknowledged only by the other one.
	const inFlight = 10
	throughSentinel(t, addrs, inFlight, func() {
		nodes[0].Kill()
		took := poll.Within(t, "another primary", time.Minute, func() bool { return primaryOf(sentinels[1]) != "" && primaryOf(sentinels[1]) != nodes[0].Addr() })
		t.Logf("another primary after %v", took)
		if err := nodes[0].Start(); err != nil {
			t.Fatal(err)
		}
		for _, n := range nodes {
			poll.Succeeds(t, time.Minute, func() error {
				info, err := n.Info("replication")
				if err != nil || primaryOf(sentinels[0]) == n.Addr() && info["role"] == "master" {
					return err
				}
				if follows := info["master_host"] + ":" + info["master_port"]; follows != primaryOf(sentinels[0]) || info["master_link_status"] != "up" {
					return fmt.Errorf("port %d is a %s of %s, whose link is %s", n.Port, info["role"], follows, info["master_link_status"])
				}
				return nil
			})
		}
		if file, err := os.ReadFile(nodes[0].Dir + ".conf"); err != nil || !strings.Contains(string(file), "replicaof ") {
			t.Errorf("the configuration file has no replicaof directive: %v\n%s", err, file)
		}
	})
}

// startOneShard forms a single-shard cluster for clients that are not cluster-aware.
func startOneShard(t *testing.T) []*testnode.Node {
	t.Helper()
	// With a shorter timeout, a busy machine causes spurious failovers.
	nodes := testnode.StartClusterNodes(t, 3, "--cluster-node-timeout", "4000", "--replication-acks", "1", "--cluster-sentinel-name", primaryName,
		"--cluster-allow-cross-slot", "yes", "--cluster-databases", "16")
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	create := exec.Command(testnode.Binary(t), append([]string{"cluster", "create", "--replicas", "2", "--yes"}, addrs...)...)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return nodes
}

// TestOneShardForAnyClient runs clients that are not cluster-aware against a single shard whose
// nodes answer Sentinel commands. The primary is killed and later restored by a planned failover.
// With replication-acks, no write may be lost.
func TestOneShardForAnyClient(t *testing.T) {
	testnode.Parallel(t)
	nodes := startOneShard(t)
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr())
	}
	throughSentinel(t, addrs, 0, func() {
		first := agreedPrimary(t, nodes)
		others := slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool { return n == first })
		subscriber := inDatabase(t, others[1], 0)
		mustDo(t, subscriber, "SUBSCRIBE", "+switch-master")
		first.Kill()
		second := agreedPrimary(t, others)
		awaitSwitch(t, subscriber, first, second)
		if err := first.Start(); err != nil {
			t.Fatal(err)
		}
		if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
			t.Fatal(err)
		}
		testnode.Promote(t, first)
		awaitSwitch(t, subscriber, second, first)
		for _, n := range nodes {
			poll.Within(t, "all name the primary", time.Minute, func() bool { return primaryOf(n) == first.Addr() })
		}
		if v, err := first.Do("ROLE"); err != nil || v.Elems[0].Text != "master" {
			t.Errorf("the primary's ROLE: %v, %v", v, err)
		}
		if v, err := second.Do("SET", "k", "v"); err != nil || !strings.HasPrefix(v.Text, "READONLY ") {
			t.Errorf("a write to the replica returned %v, %v", v, err)
		}
	})
}

// primaryOf returns the primary's address according to a node's SENTINEL command, or "".
func primaryOf(sentinel *testnode.Node) string {
	v, err := sentinel.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", primaryName)
	if err != nil || len(v.Elems) != 2 {
		return ""
	}
	return v.Elems[0].Text + ":" + v.Elems[1].Text
}

// pairs parses a flat list of names and values.
func pairs(v wire.Value) map[string]string {
	m := make(map[string]string)
	for i := 0; i+1 < len(v.Elems); i += 2 {
		m[v.Elems[i].Text] = v.Elems[i+1].Text
	}
	return m
}

// agreedPrimary waits until all the given nodes agree on which of them is the primary.
func agreedPrimary(t *testing.T, nodes []*testnode.Node) (primary *testnode.Node) {
	t.Helper()
	poll.Within(t, "the nodes agree on a primary", time.Minute, func() bool {
		addr := primaryOf(nodes[0])
		i := slices.IndexFunc(nodes, func(n *testnode.Node) bool { return n.Addr() == addr })
		if i < 0 || slices.ContainsFunc(nodes, func(n *testnode.Node) bool { return primaryOf(n) != addr }) {
			return false
		}
		primary = nodes[i]
		return true
	})
	return primary
}

// awaitSwitch reads the next +switch-master message.
func awaitSwitch(t *testing.T, subscriber *wire.Conn, from, to *testnode.Node) {
	t.Helper()
	want := fmt.Sprintf("%s %s %d %s %d", primaryName, from.Host(), from.Port, to.Host(), to.Port)
	if v, err := subscriber.Receive(); err != nil || len(v.Elems) != 3 || v.Elems[2].Text != want {
		t.Errorf("received %v, %v; want %s", v, err, want)
	}
}

package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// detectFailures is the argument for tests that wait for a failure to be detected. On a busy
// machine, their nodes can lose a lease or fail over at any time.
var detectFailures = []string{"--cluster-node-timeout", testnode.NodeTimeout}

// createCluster forms a cluster with "cairn cluster create". The primaries come first.
func createCluster(t *testing.T, shards, replicasEach int, args ...string) []*testnode.Node {
	t.Helper()
	nodes := testnode.StartClusterNodes(t, shards*(1+replicasEach), args...)
	create := []string{"cluster", "create", "--yes", "--replicas", strconv.Itoa(replicasEach)}
	for _, n := range nodes {
		create = append(create, n.Addr())
	}
	cairn(t, exitOK, create...)
	if len(nodes) > 2 {
		replicated(t, nodes, shards*replicasEach)
	}
	return nodes
}

// clusterClient returns a client that outlasts slow nodes and expired leases.
func clusterClient(t *testing.T, addrs ...string) *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: addrs, DialTimeout: waitTimeout, ReadTimeout: waitTimeout, MaxRedirects: 100,
	})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// eventually repeats a command until it succeeds.
func eventually(t *testing.T, n *testnode.Node, args ...string) {
	t.Helper()
	poll.Succeeds(t, waitTimeout, func() error {
		v, err := n.Do(args...)
		return errors.Join(err, v.Err())
	})
}

// replicated waits until all nodes report a healthy cluster with the given number of in-sync
// replicas.
func replicated(t *testing.T, nodes []*testnode.Node, replicas int) {
	t.Helper()
	if err := testnode.WaitClusterOK(nodes, 60*time.Second); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, 60*time.Second, func() error {
		up := 0
		for _, n := range nodes {
			info, err := n.Info("replication")
			if err != nil {
				return err
			}
			if info["role"] == "slave" && info["master_link_status"] == "up" {
				up++
			}
			v, err := n.Do("CLUSTER", "INFO")
			if err != nil || !strings.Contains(v.Text, "cluster_group_state:") {
				return fmt.Errorf("port %d has no Raft group: %v", n.Port, err)
			}
			if strings.Contains(v.Text, "cluster_promotion_blocked:") {
				return fmt.Errorf("port %d is not in the in-sync set", n.Port)
			}
			if strings.Contains(v.Text, "cluster_group_voters:1\r") || strings.Contains(v.Text, "cluster_group_voters:2\r") {
				// A Raft group of this size cannot survive a failure.
				return fmt.Errorf("port %d: the Raft group is still growing", n.Port)
			}
			if v, err = n.Do("CLUSTER", "NODES"); err != nil || strings.Count(v.Text, "slave ") != replicas {
				return fmt.Errorf("port %d: the Raft group has not assigned all replicas yet: %v, %v", n.Port, v, err)
			}
		}
		if up != replicas {
			return fmt.Errorf("%d replicas are up", up)
		}
		return nil
	})
}

// awaitHealthy waits until "cairn cluster status" succeeds with the given arguments.
func awaitHealthy(t *testing.T, args ...string) {
	t.Helper()
	poll.Succeeds(t, waitTimeout, func() error {
		if code, stdout, stderr := runCommand(append([]string{"cluster", "status"}, args...)...); code != exitOK {
			return fmt.Errorf("exit code %d\n%s%s", code, stdout, stderr)
		}
		return nil
	})
}

// writeInterval limits the rate of a writer, to leave CPU for the nodes on a small machine.
var writeInterval = soak.Size(10*time.Millisecond, time.Millisecond)

// someWrites is the number of writes that show that a writer is being served.
var someWrites = soak.Size(20, 500)

// writer writes unique values sequentially to the keys of one slot, follows the slot's owner, and
// records the acknowledged writes.
type writer struct {
	t     *testing.T
	nodes []*testnode.Node
	key   string

	mu       sync.Mutex
	acked    map[string]string
	last     time.Time     // time of the last acknowledgement
	gap      time.Duration // longest time between two acknowledgements
	errors   map[string]int
	stopping chan struct{}
	done     chan struct{}
}

func startWriter(t *testing.T, nodes []*testnode.Node, key string) *writer {
	w := &writer{
		t: t, nodes: nodes, key: key, acked: map[string]string{}, errors: map[string]int{},
		stopping: make(chan struct{}), done: make(chan struct{}),
	}
	go w.run()
	t.Cleanup(w.stop)
	return w
}

func (w *writer) run() {
	defer close(w.done)
	var conn *wire.Conn
	at := 0
	drop := func() {
		if conn != nil {
			_ = conn.Close()
			conn = nil
		}
	}
	defer drop()
	ticker := time.NewTicker(writeInterval)
	defer ticker.Stop()
	for i := 0; ; i++ {
		select {
		case <-w.stopping:
			return
		case <-ticker.C:
		}
		if conn == nil {
			c, err := wire.Dial(w.nodes[at].Addr())
			if err != nil {
				at = (at + 1) % len(w.nodes)
				continue
			}
			c.Timeout = time.Second // then try another node
			conn = c
		}
		key, value := fmt.Sprintf("{%s}%d", w.key, i), fmt.Sprintf("value-%d", i)
		v, err := conn.Do("SET", key, value)
		switch {
		case err != nil:
			w.failed("connection")
			drop()
			at = (at + 1) % len(w.nodes)
		case v.Kind == '+':
			w.acknowledged(key, value)
		case strings.HasPrefix(v.Text, "MOVED "):
			drop()
			at = w.index(v.Text)
		default:
			w.failed(v.Text)
			drop()
			at = (at + 1) % len(w.nodes)
		}
	}
}

func (w *writer) index(moved string) int {
	for i, n := range w.nodes {
		if strings.HasSuffix(moved, fmt.Sprintf(":%d", n.Port)) {
			return i
		}
	}
	return 0
}

func (w *writer) failed(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errors[text]++
}

func (w *writer) acknowledged(key, value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if !w.last.IsZero() {
		w.gap = max(w.gap, now.Sub(w.last))
	}
	w.acked[key], w.last = value, now
}

// resetGap resets the longest gap, and returns the number of acknowledged writes.
func (w *writer) resetGap() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gap = 0
	return len(w.acked)
}

// progress waits for n further acknowledgements.
func (w *writer) progress(n int, limit time.Duration) {
	w.t.Helper()
	w.mu.Lock()
	begin := len(w.acked)
	w.mu.Unlock()
	poll.Succeeds(w.t, limit, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acked) < begin+n {
			return fmt.Errorf("%d writes acknowledged, errors %v", len(w.acked)-begin, w.errors)
		}
		return nil
	})
}

// longest returns the longest time between two acknowledgements since resetGap.
func (w *writer) longest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gap
}

func (w *writer) stop() {
	select {
	case <-w.stopping:
	default:
		close(w.stopping)
	}
	<-w.done
}

// lost counts the acknowledged writes that the slot's owner does not have.
func (w *writer) lost() (n int) {
	w.t.Helper()
	w.stop()
	owner := owner(w.t, w.nodes, w.key)
	conn, err := owner.Dial()
	if err != nil {
		w.t.Fatal(err)
	}
	defer conn.Close()
	keys := slices.Collect(maps.Keys(w.acked))
	for some := range slices.Chunk(keys, 500) {
		for _, key := range some {
			if err := conn.Send("GET", key); err != nil {
				w.t.Fatal(err)
			}
		}
		if err := conn.Flush(); err != nil {
			w.t.Fatal(err)
		}
		for _, key := range some {
			v, err := conn.Receive()
			if err != nil || v.Kind == '-' {
				w.t.Fatalf("GET: %v %v", v, err)
			}
			if v.Text != w.acked[key] {
				n++
			}
		}
	}
	return n
}

// owner returns the node that serves a key's slot.
func owner(t *testing.T, nodes []*testnode.Node, key string) *testnode.Node {
	t.Helper()
	var found *testnode.Node
	poll.Succeeds(t, 30*time.Second, func() error {
		for _, n := range nodes {
			if !n.Running() {
				continue
			}
			if v, err := n.Do("GET", "{"+key+"}"); err == nil && v.Kind != '-' {
				found = n
				return nil
			}
		}
		return errors.New("no node owns the slot")
	})
	return found
}

// replicaOf returns a running replica of primary.
func replicaOf(t *testing.T, nodes []*testnode.Node, primary *testnode.Node) *testnode.Node {
	t.Helper()
	for _, n := range nodes {
		if info, err := n.Info("replication"); err == nil && info["master_port"] == fmt.Sprint(primary.Port) {
			return n
		}
	}
	t.Fatal("no replica")
	return nil
}

// role waits until a node has a role.
func role(t *testing.T, n *testnode.Node, want string, limit time.Duration) {
	t.Helper()
	poll.Succeeds(t, limit, func() error {
		v, err := n.Do("CLUSTER", "NODES")
		if err != nil {
			return err
		}
		for line := range strings.Lines(v.Text) {
			if strings.Contains(line, "myself") && strings.Contains(line, want) {
				return nil
			}
		}
		return fmt.Errorf("port %d is not a %s:\n%s", n.Port, want, v.Text)
	})
}

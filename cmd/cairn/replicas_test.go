package main

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestReplicasWithRedisCLI creates a cluster with replicas using redis-cli, and inspects it as a
// client.
func TestReplicasWithRedisCLI(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := testnode.StartClusterNodes(t, 6)
	create := []string{"--cluster", "create"}
	for _, n := range nodes {
		create = append(create, n.Addr())
	}
	create = append(create, "--cluster-replicas", "1", "--cluster-yes")
	if out, err := exec.CommandContext(t.Context(), cli, create...).CombinedOutput(); err != nil || strings.Contains(string(out), "[ERR]") {
		t.Fatalf("%v\n%s", err, out)
	}
	replicated(t, nodes, 3)
	out, err := exec.CommandContext(t.Context(), cli, "--cluster", "check", nodes[0].Addr()).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "[OK] All 16384 slots covered") || strings.Count(string(out), "\nS: ") != 3 {
		t.Fatalf("%v\n%s", err, out)
	}
}

// TestPausedPrimary suspends a primary's process during writes, which the promoted replica serves
// meanwhile.
func TestPausedPrimary(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 1, 2, detectFailures...)
	w := startWriter(t, nodes, "c")
	w.progress(someWrites, time.Minute)
	old := owner(t, nodes, "c")
	conn, err := old.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	w.resetGap()
	if err := old.Pause(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(conn.Send("SET", "{c}late", "x"), conn.Flush()); err != nil {
		t.Fatal(err)
	}
	w.progress(someWrites, time.Minute)
	w.mu.Lock()
	t.Logf("writes resumed after %v; errors %v", w.gap, w.errors)
	w.mu.Unlock()
	if err := old.Resume(); err != nil {
		t.Fatal(err)
	}
	if v, err := conn.Receive(); err == nil && v.Kind == '+' {
		t.Error("the old primary acknowledged a write sent while it was paused")
	}
	w.progress(someWrites, time.Minute)
	w.stop()
	began := time.Now()
	replicated(t, nodes, 2)
	t.Logf("the old primary caught up as a replica after %v", time.Since(began))
	lost := w.lost()
	t.Logf("%d writes acknowledged; %d lost", len(w.acked), lost)
}

// TestAddAndRemoveReplica adds and removes a replica with redis-cli.
func TestAddAndRemoveReplica(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := createCluster(t, 3, 0)
	fresh := testnode.StartClusterNodes(t, 1)[0]
	w := startWriter(t, nodes, "e")
	w.progress(someWrites, time.Minute)
	mustDo(t, dial(t, owner(t, nodes, "e")), "SET", "{e}1", "value-1") // the writer skips rejected keys
	primary, err := owner(t, nodes, "e").Do("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), cli, append([]string{"--cluster"}, args...)...).CombinedOutput()
		if err != nil || strings.Contains(string(out), "ERR") {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	run("add-node", fresh.Addr(), nodes[0].Addr(), "--cluster-slave", "--cluster-master-id", primary.Text)
	all := append(slices.Clone(nodes), fresh)
	replicated(t, all, 1)
	if v, err := fresh.Do("GET", "{e}1"); err != nil || !strings.HasPrefix(v.Text, "MOVED ") {
		t.Errorf("replica without READONLY: got %v, %v; want MOVED", v, err)
	}
	conn, err := fresh.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Must("READONLY"); err != nil {
		t.Fatal(err)
	}
	newReplyPoller(t, fresh, "READONLY").await("GET {e}1", `$"value-1"`, "$null")
	writesAreRedirected(t, conn, owner(t, nodes, "e"))
	id, err := fresh.Do("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	run("del-node", nodes[0].Addr(), id.Text)
	replicated(t, nodes, 0)
	poll.Succeeds(t, time.Minute, func() error {
		info, err := fresh.Do("CLUSTER", "INFO")
		if err != nil {
			return err
		}
		size, err := fresh.Do("DBSIZE")
		if err != nil || size.Int() != 0 || !strings.Contains(info.Text, "cluster_known_nodes:1\r\n") {
			return fmt.Errorf("%v keys, %v\n%s", size, err, info.Text)
		}
		return nil
	})
	run("check", nodes[1].Addr())
}

// writesAreRedirected checks that a replica redirects all possible writes on a READONLY connection
// to its primary, but runs no-writes scripts itself, both alone and in MULTI.
func writesAreRedirected(t *testing.T, replica *wire.Conn, primary *testnode.Node) {
	t.Helper()
	const (
		key     = "{e}1"
		writes  = "#!lua\nreturn redis.call('get', KEYS[1])"
		reads   = "#!lua flags=no-writes\nreturn redis.call('get', KEYS[1])"
		library = `#!lua name=flags
			local function get(keys) return redis.call('get', keys[1]) end
			redis.register_function('writes', get)
			redis.register_function{function_name = 'reads', callback = get, flags = {'no-writes'}}`
	)
	ask := func(args ...string) wire.Value {
		t.Helper()
		v, err := replica.Do(args...)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	if v := do(t, primary.Port, "FUNCTION", "LOAD", library); v.IsError() {
		t.Fatal(v)
	}
	poll.Until(t, "the replica has the library", func() bool { return len(ask("FUNCTION", "LIST").Elems) == 1 })
	moved := fmt.Sprintf("-MOVED %d %s", keys.Slot([]byte(key)), primary.Addr())
	redirected := []string{moved, "+OK", moved, "-EXECABORT Transaction discarded because of previous errors."}
	served := []string{`$"value-1"`, "+OK", "+QUEUED", `*[$"value-1"]`}
	for _, c := range []struct{ request, want []string }{
		{[]string{"SET", key, "x"}, redirected},
		{[]string{"EVAL", writes, "1", key}, redirected},
		{[]string{"EVALSHA", ask("SCRIPT", "LOAD", writes).Text, "1", key}, redirected},
		{[]string{"FCALL", "writes", "1", key}, redirected},
		{[]string{"EVAL", reads, "1", key}, served},
		{[]string{"EVALSHA", ask("SCRIPT", "LOAD", reads).Text, "1", key}, served},
		{[]string{"FCALL", "reads", "1", key}, served},
	} {
		var got []string
		for _, request := range [][]string{c.request, {"MULTI"}, c.request, {"EXEC"}} {
			got = append(got, ask(request...).String())
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%q on a replica, alone and in MULTI: got %q, want %q", c.request, got, c.want)
		}
	}
}

// TestRemovePrimaryWithReplica removes an empty primary with redis-cli, which first assigns its
// replica to another primary and so causes a full sync.
func TestRemovePrimaryWithReplica(t *testing.T) {
	testnode.Parallel(t)
	cli := testnode.Peer(t, "redis-cli")
	nodes := createCluster(t, 3, 0)
	for _, key := range []string{"a", "b", "c"} {
		w := startWriter(t, nodes, key)
		w.progress(soak.Size(20, 3000), 60*time.Second)
		w.stop()
	}
	fresh := testnode.StartClusterNodes(t, 2)
	id := func(n *testnode.Node) string { return do(t, n.Port, "CLUSTER", "MYID").Text }
	run := func(args ...string) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), cli, append([]string{"--cluster"}, args...)...).CombinedOutput()
		if err != nil || strings.Contains(string(out), "[ERR]") || strings.Contains(string(out), "replied with error") {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	run("add-node", fresh[0].Addr(), nodes[0].Addr())
	replicated(t, append(slices.Clone(nodes), fresh[0]), 0)
	run("add-node", fresh[1].Addr(), nodes[0].Addr(), "--cluster-slave", "--cluster-master-id", id(fresh[0]))
	replicated(t, append(slices.Clone(nodes), fresh...), 1)
	run("del-node", nodes[0].Addr(), id(fresh[0]))
	replicated(t, append(slices.Clone(nodes), fresh[1]), 1)
	run("check", nodes[1].Addr())
}

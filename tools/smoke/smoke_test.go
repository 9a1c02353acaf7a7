package smoke

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	keys    = 100
	timeout = 2 * time.Minute
)

func TestMain(m *testing.M) {
	defer testnode.IsolateCache()()
	m.Run()
}

// TestFailoverAndRestore creates a cluster of three shards with replicas, kills a primary, and
// restores a backup that has the writes from before and after the failover.
func TestFailoverAndRestore(t *testing.T) {
	storage := "file://" + t.TempDir()
	create := []string{"cluster", "create", "--replicas=1", "--yes"}
	var nodes []*testnode.Node
	var profilers []string
	for range 6 {
		port, err := testnode.FreePort()
		if err != nil {
			t.Fatal(err)
		}
		profiler := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		n := testnode.StartCairn(t, "--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout,
			"--backup-url", storage, "--backup-recipients", "none", "--pprof-address", profiler)
		nodes, profilers, create = append(nodes, n), append(profilers, profiler), append(create, n.Addr())
	}
	cairn(t, create...)
	if err := testnode.WaitVoters(nodes, 3, timeout); err != nil {
		t.Fatal(err)
	}
	write(t, nodes, "before")

	primary := awaitReplicatedPrimary(t, nodes)
	primary.Kill()
	survivors := slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool { return n == primary })
	verify(t, survivors, "before")
	write(t, survivors, "after")

	if err := primary.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, "the former primary follows its successor", timeout, func() bool {
		info, err := primary.Info("replication")
		return err == nil && info["master_link_status"] == "up"
	})
	cairn(t, "backup", survivors[0].Addr(), "--name=smoke")
	for i, n := range nodes {
		checkNoLeaks(t, profilers[i])
		n.Kill()
	}

	restored := []*testnode.Node{testnode.StartCairn(t)}
	cairn(t, "restore", storage, "--at=smoke", "--replace", "--into", restored[0].Addr())
	verify(t, restored, "before")
	verify(t, restored, "after")
}

// checkNoLeaks fails the test if a node has goroutines that can never be unblocked.
func checkNoLeaks(t *testing.T, profiler string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+profiler+"/debug/pprof/goroutineleak?debug=1", nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if profile, err := io.ReadAll(response.Body); err != nil || !strings.HasPrefix(string(profile), "goroutineleak profile: total 0\n") {
		t.Errorf("got leaked goroutines, want none: %v\n%s", err, profile)
	}
}

// awaitReplicatedPrimary returns a primary once its replica has acknowledged all its writes.
func awaitReplicatedPrimary(t *testing.T, nodes []*testnode.Node) *testnode.Node {
	t.Helper()
	var i int
	poll.Within(t, "a replica is online and has no lag", timeout, func() bool {
		i = slices.IndexFunc(nodes, func(n *testnode.Node) bool {
			info, err := n.Info("replication")
			return err == nil && strings.Contains(info["slave0"], "state=online,offset="+info["master_repl_offset"]+",")
		})
		return i >= 0
	})
	return nodes[i]
}

func write(t *testing.T, nodes []*testnode.Node, prefix string) {
	t.Helper()
	for i := range keys {
		do(t, nodes, "SET", fmt.Sprint(prefix, i), strconv.Itoa(i))
	}
}

func verify(t *testing.T, nodes []*testnode.Node, prefix string) {
	t.Helper()
	for i := range keys {
		if got, want := do(t, nodes, "GET", fmt.Sprint(prefix, i)), strconv.Itoa(i); got != want {
			t.Fatalf("%s%d: got %q, want %q", prefix, i, got, want)
		}
	}
}

// do sends a command to each node in turn until one accepts it, and returns the reply.
func do(t *testing.T, nodes []*testnode.Node, args ...string) (reply string) {
	t.Helper()
	poll.Succeeds(t, timeout, func() (err error) {
		for _, n := range nodes {
			v, failure := n.Do(args...)
			if err = cmp.Or(failure, v.Err()); err == nil {
				reply = v.Text
				break
			}
		}
		return err
	})
	return reply
}

func cairn(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command(testnode.Binary(t), args...).CombinedOutput(); err != nil {
		t.Fatalf("cairn %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/standby"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// standbyRun is a process of "cairn standby run".
type standbyRun struct {
	*exec.Cmd
	log   string
	ended chan struct{}
}

func startStandbyRun(t *testing.T, args ...string) *standbyRun {
	t.Helper()
	log, err := os.CreateTemp(t.TempDir(), "run")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	r := &standbyRun{exec.Command(testnode.Binary(t), append([]string{"standby", "run"}, args...)...), log.Name(), make(chan struct{})}
	r.Stdout, r.Stderr = log, log
	testnode.DieWithParent(r.Cmd)
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(r.ended)
		_ = r.Wait()
	}()
	t.Cleanup(func() {
		if r.kill(); t.Failed() {
			t.Logf("cairn standby run:\n%s", r.output())
		}
	})
	return r
}

func (r *standbyRun) kill() {
	_ = r.Process.Kill()
	<-r.ended
}

func (r *standbyRun) output() string {
	text, _ := os.ReadFile(r.log)
	return string(text)
}

// awaitStandby waits for a role, or for a state of a standby.
func awaitStandby(t *testing.T, n *testnode.Node, want string) (s standby.Status) {
	t.Helper()
	poll.Succeeds(t, 2*time.Minute, func() error {
		_, stdout, stderr := runCommand("standby", "status", n.Addr(), "--json")
		s = standby.Status{}
		if json.Unmarshal([]byte(stdout), &s) != nil || s.State != want && s.Role != want {
			return fmt.Errorf("the status is not %s: %s%s", want, stdout, stderr)
		}
		return nil
	})
	return s
}

// awaitOutput repeats a command of cairn cli until its output has some text.
func awaitOutput(t *testing.T, n *testnode.Node, want string, args ...string) {
	t.Helper()
	poll.Succeeds(t, 2*time.Minute, func() error {
		if _, stdout, stderr := runCommand(append([]string{"cli", "--no-raw", n.Addr()}, args...)...); !strings.Contains(stdout+stderr, want) {
			return fmt.Errorf("%q: got %s%s, want %s", args, stdout, stderr, want)
		}
		return nil
	})
}

func awaitEqual(t *testing.T, a, b *testnode.Node) {
	t.Helper()
	poll.Succeeds(t, 2*time.Minute, func() error {
		if code, stdout, stderr := runCommand("compare", a.Addr(), b.Addr()); code != exitOK {
			return fmt.Errorf("the data differs: %s%s", stdout, stderr)
		}
		return nil
	})
}

// succeeds repeats a command that a busy machine can make fail without an effect.
func succeeds(t *testing.T, args ...string) (output string) {
	t.Helper()
	poll.Succeeds(t, 2*time.Minute, func() error {
		code, stdout, stderr := runCommand(args...)
		if output = stdout + stderr; code != exitOK {
			return fmt.Errorf("%q: exit code %d: %s", args, code, output)
		}
		return nil
	})
	return output
}

func fails(t *testing.T, want string, args ...string) {
	t.Helper()
	if code, stdout, stderr := runCommand(args...); code != exitFailure || !strings.Contains(stderr, want) {
		t.Fatalf("%q: got exit code %d and %s%s, want %q", args, code, stdout, stderr, want)
	}
}

// setStandbyRole changes a cluster's record as the tools would, and returns the new generation.
func setStandbyRole(t *testing.T, nodes []*testnode.Node, role, peer string, term int) string {
	t.Helper()
	info, err := nodes[0].Info("cluster")
	if err != nil {
		t.Fatal(err)
	}
	previous, _ := strconv.Atoi(info["standby_generation"])
	generation := strconv.Itoa(previous + 1)
	eventually(t, nodes[0], "CAIRN.STANDBY", "SET", generation, role, peer, strconv.Itoa(term))
	for _, n := range nodes {
		eventually(t, n, "CAIRN.STANDBY", "SYNC", generation)
	}
	return generation
}

func TestStandbyFence(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 2, 0)
	n, peer := owner(t, nodes, "k"), strings.Repeat("a", 40)
	client, blocked, queued, writer := dial(t, n), dial(t, n), dial(t, n), dial(t, n)
	mustDo(t, client, "SET", "{k}", "before")
	mustDo(t, queued, "MULTI")
	mustDo(t, queued, "SET", "{k}", "queued")
	blocked.Send("BLPOP", "{k}list", "0")
	if err := blocked.Flush(); err != nil {
		t.Fatal(err)
	}
	awaitOutput(t, n, "blocked_clients:1", "INFO", "clients")

	generation := setStandbyRole(t, nodes, "standby", peer, 1)
	if v, err := blocked.Receive(); err != nil || v.Text != resp.ErrStandby {
		t.Errorf("BLPOP: got %v, %v, want READONLY", v, err)
	}
	if v, err := queued.Do("EXEC"); err != nil || !strings.Contains(v.Text, resp.ErrStandby) {
		t.Errorf("EXEC: got %v, %v, want READONLY", v, err)
	}
	rejectsClients := func() {
		t.Helper()
		for _, args := range [][]string{
			{"SET", "{k}", "stray"}, {"FLUSHALL"}, {"CLUSTER", "FLUSHSLOT", "1"}, {"FT.CREATE", "i", "SCHEMA", "f", "TAG"},
			{"EVAL", "return redis.call('SET', KEYS[1], 1)", "1", "{k}"}, {"EVAL", "return redis.call('SET', '{k}', 1)", "0"},
			{"FUNCTION", "FLUSH"},
		} {
			if v, err := n.Do(args...); err != nil || !strings.Contains(v.Text, resp.ErrStandby) {
				t.Errorf("%q: got %v, %v, want READONLY", args, v, err)
			}
		}
		if v, err := n.Do("EVAL", "return redis.call('GET', KEYS[1])", "1", "{k}"); err != nil || v.Text != "before" {
			t.Errorf("a script that reads: got %v, %v, want before", v, err)
		}
	}
	rejectsClients()
	if v, err := testnode.StartProxy(t, n).Do("SET", "{k}", "stray"); err != nil || v.Text != resp.ErrStandby {
		t.Errorf("the proxy: got %v, %v, want READONLY", v, err)
	}

	// A key that has expired is invisible, but only the writer deletes it.
	mustDo(t, writer, "CAIRN.STANDBY", "WRITER", generation)
	mustDo(t, writer, "SET", "{k}expiring", "v", "PX", "1")
	mustDo(t, writer, "CAIRN.STANDBY", "SAVE", "90000000", "position")
	awaitOutput(t, n, "(nil)", "GET", "{k}expiring")
	cairn(t, exitOK, "keys", "purge", n.Addr(), "--yes") // it must not wait for expiry to resume
	metrics := loopback(freeRange(t, 1))
	n.SetArgs("--cluster-enabled", "yes", "--metrics-address", metrics)
	if err := n.Restart(true); err != nil {
		t.Fatal(err)
	}
	eventually(t, n, "GET", "{k}")
	rejectsClients()
	writer = dial(t, n)
	if got := mustReply(t, writer, "CAIRN.STANDBY", "PROGRESS").Field("progress").Text; got != "position" {
		t.Errorf("got the progress %q, want position", got)
	}
	if got := mustDo(t, writer, "DBSIZE"); got != "2" {
		t.Errorf("got %s keys, want 2", got)
	}
	reply, err := http.Get("http://" + metrics + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if text, _ := io.ReadAll(reply.Body); !strings.Contains(string(text), "\ncairn_standby_lag_seconds 90") {
		t.Error("the metrics lack the lag of 90,000 seconds")
	}

	mustDo(t, writer, "CAIRN.STANDBY", "WRITER", generation)
	for _, role := range []string{"standby", "active"} {
		setStandbyRole(t, nodes, role, peer, 1)
		for _, args := range [][]string{{"SET", "{k}", "stale"}, {"CAIRN.STANDBY", "SAVE", "0", "stale"}} {
			if v, err := writer.Do(args...); err != nil || v.Text != resp.ErrStaleWriter {
				t.Errorf("%q of an earlier writer: got %v, %v, want READONLY", args, v, err)
			}
		}
	}
	if v, err := n.Do("CAIRN.STANDBY", "SET", generation, "standby", peer, "1"); err != nil || v.Code() != "TRYAGAIN" {
		t.Errorf("an outdated change: got %v, %v, want TRYAGAIN", v, err)
	}
	awaitOutput(t, n, "(integer) 1", "--this-node", "DBSIZE")
	if err := n.Stop(waitTimeout); err != nil {
		t.Fatal(err)
	}
	cairn(t, exitOK, "check", n.Dir)
}

func TestStandbySwitchover(t *testing.T) {
	testnode.Parallel(t)
	east, west := createCluster(t, 2, 0), createCluster(t, 3, 0)
	cairn(t, exitOK, "cli", west[0].Addr(), "SET", "stray", "1")
	fails(t, "must be the first address", "standby", "run", east[0].Addr(), west[0].Addr(), "--replace")
	cairn(t, exitOK, "cli", east[0].Addr(), "SET", "old", "1", "EX", "100000")
	fails(t, "--replace", "standby", "run", east[0].Addr(), west[0].Addr())
	fails(t, "same cluster", "standby", "run", east[0].Addr(), east[1].Addr())
	fails(t, "never had", "standby", "switchover", east[0].Addr(), west[0].Addr(), "--yes")
	run := startStandbyRun(t, east[0].Addr(), west[0].Addr(), "--replace")
	peer := awaitStandby(t, west[0], standby.Live).ClusterID

	for i, pair := range [][2][]*testnode.Node{{east, west}, {west, east}} {
		from, to := pair[0], pair[1]
		w := startWriter(t, from, "key"+strconv.Itoa(i))
		w.progress(someWrites, waitTimeout)
		t.Log(succeeds(t, "standby", "switchover", from[0].Addr(), to[0].Addr(), "--yes"))
		run.kill() // the copy must be complete already
		w.stop()
		if w.nodes = to; w.lost() > 0 {
			t.Fatalf("switchover %d has lost %d writes", i, w.lost())
		}
		awaitOutput(t, from[0], "READONLY", "SET", "stray", "2")
		cairn(t, exitOK, "cli", to[0].Addr(), "SET", "after", strconv.Itoa(i))
		run = startStandbyRun(t, east[0].Addr(), west[0].Addr())
		awaitEqual(t, from[0], to[0])
	}

	// A switchover that finds the fence of an earlier one, and no writer, lifts it.
	if err := run.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	setStandbyRole(t, east, "fenced", peer, 3)
	awaitOutput(t, east[0], "READONLY", "CAIRN.ACL", "SETUSER", "undone")
	fails(t, "rejects writes", "standby", "status", east[0].Addr())
	fails(t, "accepts writes again", "standby", "switchover", east[0].Addr(), west[0].Addr(), "--yes", "--wait", "200ms")
	cairn(t, exitOK, "cli", east[0].Addr(), "SET", "after", "canceled")

	startStandbyRun(t, east[0].Addr(), west[0].Addr())
	awaitEqual(t, east[0], west[0])
	if err := run.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	select {
	case <-run.ended:
	case <-time.After(2 * time.Minute):
		t.Fatal("the earlier run continues")
	}
	if run.ProcessState.ExitCode() != exitFailure || !strings.Contains(run.output(), standby.ErrSuperseded.Error()) {
		t.Errorf("the earlier run has ended with %v: %s", run.ProcessState, run.output())
	}

	// A switchover that has left two standbys is finished by its repetition.
	generation := setStandbyRole(t, east, "fenced", peer, 3)
	for _, n := range west {
		awaitOutput(t, n, `drained\":`+generation, "--this-node", "CAIRN.STANDBY", "PROGRESS")
	}
	setStandbyRole(t, east, "standby", peer, 4)
	fails(t, "first address must be the active", "standby", "switchover", west[0].Addr(), east[0].Addr(), "--yes")
	succeeds(t, "standby", "switchover", east[0].Addr(), west[0].Addr(), "--yes")
	cairn(t, exitOK, "cli", west[0].Addr(), "SET", "after", "resumed")
	awaitEqual(t, west[0], east[0])
}

func TestStandbyCopiesDefinitions(t *testing.T) {
	testnode.Parallel(t)
	east, west := createCluster(t, 2, 0), createCluster(t, 2, 0)
	onEast := func(commands ...[]string) {
		for _, args := range commands {
			eventually(t, east[0], args...)
		}
	}
	library := func(name string) string {
		return "#!lua name=" + name + "\nredis.register_function{function_name='" + name + "', callback=function() return 7 end, flags={'no-writes'}}"
	}
	onEast([]string{"FUNCTION", "LOAD", library("first")}, strings.Fields("FT.CREATE kept PREFIX 1 doc: SCHEMA title TEXT"),
		strings.Fields("FT.CREATE dropped SCHEMA f TAG"), strings.Fields("FT.ALIASADD alias dropped"), strings.Fields("FT.DICTADD words a b"),
		strings.Fields("CAIRN.ACL SETUSER app on >secret ~app:* +get (~other:* +set)"), strings.Fields("CAIRN.ACL SETUSER gone on nopass"))
	cairn(t, exitOK, "cli", east[0].Addr(), "HSET", "doc:1", "title", "boat", "year", "1990")
	eventually(t, west[0], "CAIRN.ACL", "SETUSER", "local", "on", "nopass")
	eventually(t, west[0], strings.Fields("FT.CREATE leftover TEMPORARY 9000 PREFIX 1 doc: SCHEMA title TEXT")...)
	startStandbyRun(t, east[0].Addr(), west[0].Addr(), "--replace")
	awaitOutput(t, west[1], "gone", "ACL", "USERS")
	awaitOutput(t, west[1], "doc:1", "FT.SEARCH", "kept", "boat")
	awaitOutput(t, west[1], "7", "FCALL_RO", "first", "0")

	// The switchover must not depend on the periodic copy.
	awaitStandby(t, west[0], standby.Live)
	onEast([]string{"FUNCTION", "FLUSH"}, []string{"FUNCTION", "LOAD", library("second")}, strings.Fields("FT.ALIASUPDATE alias kept"),
		strings.Fields("FT.DROPINDEX dropped"), strings.Fields("FT.ALTER kept SCHEMA ADD year NUMERIC"), strings.Fields("FT.SYNUPDATE kept g boat ship"),
		strings.Fields("FT.DICTDEL words a"), strings.Fields("CAIRN.ACL DELUSER gone"), strings.Fields("CAIRN.ACL SETUSER app +del"))
	succeeds(t, "standby", "switchover", east[0].Addr(), west[0].Addr(), "--yes")
	for command, want := range map[string]string{
		"FCALL_RO second 0": "7", "FCALL_RO first 0": "not found", "FT.SEARCH alias @year:[1990,1990]": "doc:1", "FT.SEARCH kept ship": "doc:1",
		"FT.INFO dropped": "Unknown index", "FT.DICTDUMP words": `1) "b"`, "ACL GETUSER gone": "(nil)", "ACL GETUSER local": "nopass",
		"ACL DRYRUN app DEL app:1": "OK", "ACL DRYRUN app SET other:1 v": "OK", "ACL DRYRUN app SET app:1 v": "no permissions",
	} {
		awaitOutput(t, west[1], want, strings.Fields(command)...)
	}
	if v, err := west[0].Do("FT._LIST"); err != nil || len(v.Elems) != 1 {
		t.Errorf("got the indexes %v, %v, want one", v, err)
	}
}

func TestStandbyThroughFailovers(t *testing.T) {
	testnode.Parallel(t)
	east, west := createCluster(t, 1, 2, detectFailures...), createCluster(t, 1, 2, detectFailures...)
	startStandbyRun(t, east[0].Addr(), west[0].Addr())
	awaitStandby(t, west[0], standby.Live)
	w := startWriter(t, east, "key")
	var survivors []*testnode.Node
	for _, nodes := range [][]*testnode.Node{west, east} {
		w.progress(someWrites, waitTimeout)
		owner(t, nodes, "key").Kill()
		survivors = append(survivors, owner(t, nodes, "key"))
	}
	w.progress(someWrites, waitTimeout)
	w.stop()
	awaitOutput(t, survivors[0], "READONLY", "SET", "stray", "1")
	awaitEqual(t, survivors[1], survivors[0])
	awaitStandby(t, survivors[0], standby.Live)
}

func TestStandbyPromoteAndRejoin(t *testing.T) {
	testnode.Parallel(t)
	east, west := createCluster(t, 2, 0), createCluster(t, 2, 0)
	set := func(n *testnode.Node, args ...string) { succeeds(t, append([]string{"cli", n.Addr()}, args...)...) }
	large := []string{"HSET", "large"}
	for i := range 2000 {
		large = append(large, strconv.Itoa(i), "v")
	}
	set(east[0], large...)
	set(east[0], "SET", "copied", "1")
	set(east[0], "SET", "deleted", "1")
	run := startStandbyRun(t, east[0].Addr(), west[0].Addr())
	awaitStandby(t, west[0], standby.Live)
	fails(t, "the active cluster responds", "standby", "promote", west[0].Addr(), "--yes")
	fails(t, "only a standby", "standby", "promote", east[0].Addr(), "--yes")

	run.kill()
	set(east[0], "SET", "lost", "1")
	lostAt := time.Now()
	set(east[0], "HSET", "large", "lost", "1")
	set(east[0], "DEL", "deleted")
	for _, n := range east {
		n.Kill()
	}
	var result standby.PromoteResult
	code, stdout, stderr := runCommand("standby", "promote", west[0].Addr(), "--yes", "--json")
	if code != exitOK || json.Unmarshal([]byte(stdout), &result) != nil || result.CompleteUntil.IsZero() || result.CompleteUntil.After(lostAt) {
		t.Fatalf("got exit code %d and %s%s, want a time before %v", code, stdout, stderr, lostAt)
	}
	set(west[0], "SET", "promoted", "1")

	for _, n := range east {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	awaitOutput(t, east[0], "1", "GET", "lost")
	startStandbyRun(t, east[0].Addr(), west[0].Addr())
	file := filepath.Join(t.TempDir(), "lost.jsonl")
	fails(t, "may be swapped", "standby", "rejoin", east[0].Addr(), west[0].Addr(), "-o", file, "--yes")
	cairn(t, exitOK, "standby", "rejoin", west[0].Addr(), east[0].Addr(), "-o", file, "--yes")
	saved, _ := os.ReadFile(file)
	deleted, _ := os.ReadFile(file + standby.DeletedSuffix)
	if strings.Count(string(saved), `"key":`) != 2 || !strings.Contains(string(saved), `"key":"lost"`) ||
		!strings.Contains(string(saved), `"1999":"v"`) || !strings.Contains(string(deleted), `"key":"deleted"`) {
		t.Errorf("the wrong keys were saved: %.500s\ndeleted: %s", saved, deleted)
	}
	awaitStandby(t, east[0], standby.Live)
	awaitEqual(t, west[0], east[0])
	awaitOutput(t, east[0], "(nil)", "GET", "lost")
	cairn(t, exitOK, "load", file, "--addr", west[0].Addr(), "--replace")
	awaitOutput(t, east[0], `"1"`, "HGET", "large", "lost")
}

// TestStandbyCopiesAgainAfterShardLeaves covers a shard whose slots are reassigned without their
// keys, which the standby cannot tell from this removal.
func TestStandbyCopiesAgainAfterShardLeaves(t *testing.T) {
	testnode.Parallel(t)
	east, west := createCluster(t, 2, 0), createCluster(t, 3, 0)
	succeeds(t, "cli", east[0].Addr(), "SET", "foo", "1")
	run := startStandbyRun(t, east[0].Addr(), west[0].Addr())
	awaitStandby(t, west[0], standby.Live)
	run.kill()
	succeeds(t, "cluster", "remove", west[0].Addr(), west[2].Addr(), "--yes")
	if out := succeeds(t, "standby", "promote", west[0].Addr(), "--force", "--dry-run"); !strings.Contains(out, "first copy has not finished") {
		t.Errorf("the standby counts as complete: %s", out)
	}
	startStandbyRun(t, east[0].Addr(), west[0].Addr())
	awaitStandby(t, west[0], standby.Live)
	awaitEqual(t, east[0], west[0])
}

// TestStandbyNeedsUpgradedNodes protects the nodes that could not read the Raft table afterwards.
func TestStandbyNeedsUpgradedNodes(t *testing.T) {
	testnode.Parallel(t)
	old := testnode.Start(t, testnode.CairnOptions(testnode.ReleasedBinary(t), t.TempDir(), "--cluster-enabled", "yes"))
	mixed, other := append(testnode.StartClusterNodes(t, 1), old), createCluster(t, 2, 0)
	if err := testnode.FormCluster(mixed, time.Minute); err != nil {
		t.Fatal(err)
	}
	awaitOutput(t, mixed[0], "cluster_id:", "CLUSTER", "INFO")
	fails(t, "upgrade it first", "standby", "run", mixed[0].Addr(), other[0].Addr())
	fails(t, "upgrade it first", "standby", "run", other[0].Addr(), mixed[0].Addr())
	fails(t, "1.0.0-rc.1", "standby", "status", old.Addr())
	awaitOutput(t, mixed[0], "standby_role:none", "--this-node", "INFO", "cluster")
}

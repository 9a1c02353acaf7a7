package e2e

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// maxDeltaRecord bounds the log record of a small change.
const maxDeltaRecord = 300

// loggedBytes runs a command, and returns by how much the log has grown.
func loggedBytes(t *testing.T, n *testnode.Node, command string) int {
	t.Helper()
	before, _ := strconv.Atoi(replicationField(t, n, "master_repl_offset"))
	do(t, n, strings.Fields(command)...)
	after, _ := strconv.Atoi(replicationField(t, n, "master_repl_offset"))
	return after - before
}

func format4State(t *testing.T, n *testnode.Node) (state string) {
	t.Helper()
	conn := inDatabase(t, n, 0)
	for _, read := range format4Reads {
		state += fixtureLine(t, conn, read)
	}
	return state
}

func TestSmallChangesLogLittle(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	mustPipeline(t, inDatabase(t, n, 0), format4Writes(0))
	if err := n.Restart(false); err != nil { // the first round reads its values from disk
		t.Fatal(err)
	}
	for round := 1; round <= 2; round++ {
		for _, command := range append(format4Writes(round), "PERSIST session", "GETEX session EX 1000") {
			if size := loggedBytes(t, n, command); size == 0 || size > maxDeltaRecord {
				t.Errorf("%s has logged %d bytes", command, size)
			}
		}
	}
}

func TestMigratingSlotLogsWholeValues(t *testing.T) {
	testnode.Parallel(t)
	from, to := testnode.StartCairn(t, "--cluster-enabled", "yes"), testnode.StartCairn(t, "--cluster-enabled", "yes")
	if err := testnode.FormCluster([]*testnode.Node{from, to}, time.Minute); err != nil {
		t.Fatal(err)
	}
	key := tagIn(0)
	logsDelta := func() bool { return loggedBytes(t, from, "APPEND "+key+" x") <= maxDeltaRecord }
	do(t, from, "SET", key, numbered("%d,", 0, 2000))
	poll.Until(t, "deltas are logged", logsDelta)
	do(t, from, "CONFIG", "SET", "slot-migration-max-bandwidth", slowBandwidth)
	do(t, from, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "0", "NODE", idOf(t, to))
	poll.Until(t, "whole values are logged", func() bool { return !logsDelta() })
	do(t, from, "CLUSTER", "CANCELSLOTMIGRATIONS")
	poll.Until(t, "deltas are logged again", logsDelta)
}

// TestDeltasWithAnOldRelease attaches an old replica to a primary that has logged deltas, and then
// downgrades the primary.
func TestDeltasWithAnOldRelease(t *testing.T) {
	testnode.Parallel(t)
	testnode.EachRelease(t, testDeltasWithAnOldRelease)
}

func testDeltasWithAnOldRelease(t *testing.T, old string) {
	program, url, dir := testnode.Binary(t), "file://"+t.TempDir(), t.TempDir()
	primary := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")
	b := &backedUp{t: t, node: primary}
	write := func(round int) { mustPipeline(t, inDatabase(t, primary, 0), format4Writes(round)) }
	write(0)
	b.backup("before")
	write(1)
	if info, err := primary.Info("engine"); err != nil || info["engine_directory_format"] != "4" {
		t.Fatalf("got the directory format %s, %v", info["engine_directory_format"], err)
	}
	awaitFormat(t, primary, 1)
	replica := testnode.Start(t, testnode.CairnOptions(old, filepath.Join(dir, "replica"), "--replicaof", primary.Host(), strconv.Itoa(primary.Port)))
	for round := 2; round <= 3; round++ {
		poll.Until(t, "the link is up", func() bool { return replicationField(t, replica, "master_link_status") == "up" })
		if round == 2 {
			replica.Kill()
		}
		if write(round); round == 2 {
			if err := replica.Start(); err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitReplicaOf(t, primary, replica)
	if info, err := primary.Info("stats"); err != nil || info["sync_full"] != "1" {
		t.Errorf("got %s full syncs, %v; want 1", info["sync_full"], err)
	}
	want := format4State(t, primary)
	wantState := func(name string, n *testnode.Node) {
		if got := format4State(t, n); got != want {
			t.Errorf("%s has\n%swant\n%s", name, got, want)
		}
	}
	wantState("the replica", replica)

	do(t, primary, "CONFIG", "SET", "log-deltas", "no")
	if err := primary.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	wantFailure(t, "a newer version of Cairn", old, "restore", url, filepath.Join(dir, "rejected"))
	cairn(t, program, "restore", url, filepath.Join(dir, "restored"))
	wantState("the restored node", testnode.Start(t, testnode.CairnOptions(program, filepath.Join(dir, "restored"))))
	target := testnode.StartCairn(t)
	cairn(t, program, "restore", url, "--into", target.Addr(), "--replace", "--key", "text")
	if do(t, target, "GET", "text") != do(t, replica, "GET", "text") {
		t.Error("the restored key differs")
	}
	cairn(t, old, "check", primary.Dir)
	primary.SetProgram(old)
	if err := primary.Start(); err != nil {
		t.Fatal(err)
	}
	wantState("the downgraded primary", primary)
	write(4)
	b.backup("after")
	cairn(t, old, "restore", url, filepath.Join(dir, "after"), "--at", "after")
}

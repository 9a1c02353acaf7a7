package e2e

import (
	"errors"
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

// TestLeavingFormat4 restores a backup with deltas, and returns a directory to its data's format.
func TestLeavingFormat4(t *testing.T) {
	testnode.Parallel(t)
	program, url, restored := testnode.Binary(t), "file://"+t.TempDir(), filepath.Join(t.TempDir(), "restored")
	n := testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")
	wantDirectoryFormat := func(want string) {
		t.Helper()
		if info, err := n.Info("engine"); err != nil || info["engine_directory_format"] != want {
			t.Fatalf("got the directory format %s, %v; want %s", info["engine_directory_format"], err, want)
		}
	}
	mustPipeline(t, inDatabase(t, n, 0), format4Writes(0))
	(&backedUp{t: t, node: n}).backup("before")
	mustPipeline(t, inDatabase(t, n, 0), format4Writes(1))
	wantDirectoryFormat("4")
	awaitFormat(t, n, 1)
	want := format4State(t, n)
	wantState := func(name string, n *testnode.Node) {
		if got := format4State(t, n); got != want {
			t.Errorf("%s has\n%swant\n%s", name, got, want)
		}
	}

	do(t, n, "CONFIG", "SET", "log-deltas", "no")
	if err := errors.Join(n.Stop(time.Minute), n.Start()); err != nil {
		t.Fatal(err)
	}
	wantDirectoryFormat("1")
	wantState("the restarted node", n)
	cairn(t, program, "restore", url, restored)
	wantState("the restored node", testnode.Start(t, testnode.CairnOptions(program, restored)))
	target := testnode.StartCairn(t)
	cairn(t, program, "restore", url, "--into", target.Addr(), "--replace", "--key", "text")
	if do(t, target, "GET", "text") != do(t, n, "GET", "text") {
		t.Error("the restored key differs")
	}
}

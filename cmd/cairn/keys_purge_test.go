package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// newMarker returns a random word, which a search index stores unchanged.
func newMarker() string { return "m" + strings.ToLower(rand.Text()) + "0" }

// plant stores the marker in key names and values of one slot, and waits until all copies of the
// shard have it in their files. The returned function deletes them in several ways.
func plant(t *testing.T, primary *testnode.Node, tag, marker string, replicas ...*testnode.Node) (remove func(primary *testnode.Node)) {
	t.Helper()
	expand := strings.NewReplacer("TAG", "{"+tag+"}", "MARK", marker).Replace
	large := []string{"HSET", expand("TAG:large")}
	for i := range 600 {
		large = append(large, strconv.Itoa(i), marker+rand.Text())
	}
	eventually(t, primary, large...)
	runScript(t, primary, expand(`SET TAG:MARK v; SET TAG:overwritten MARK; SET TAG:expired MARK; SET TAG:kept value;
		HSET doc:TAG:gone body MARK; HSET doc:TAG:kept body value`))
	for _, n := range append([]*testnode.Node{primary}, replicas...) {
		poll.Until(t, "the marker is in the store", func() bool {
			_, _ = n.Do("SAVE")
			return len(filesWith(t, filepath.Join(n.Dir, "store"), marker)) > 0
		})
	}
	return func(primary *testnode.Node) {
		eventually(t, primary, "UNLINK", expand("TAG:large"))
		runScript(t, primary, expand(`DEL TAG:MARK doc:TAG:gone; SET TAG:overwritten new; PEXPIRE TAG:expired 1`))
		nextMillisecond(t)
	}
}

func filesWith(t *testing.T, dir, marker string) []string {
	t.Helper()
	found, err := erasetest.Find(nil, dir, marker)
	if err != nil {
		t.Fatal(err)
	}
	return found[marker]
}

func expectErased(t *testing.T, marker string, nodes ...*testnode.Node) {
	t.Helper()
	for _, n := range nodes {
		if files := filesWith(t, n.Dir, marker); len(files) > 0 {
			t.Errorf("%s still has the marker in %v", n.Addr(), files)
		}
	}
}

func purgeStatus(n *testnode.Node, field string) int64 {
	v, _ := n.Do("CAIRN.PURGE", "STATUS")
	return v.Field(field).Int()
}

// awaitPurge waits until a node has completed the latest request that another one has.
func awaitPurge(t *testing.T, n, requested *testnode.Node) {
	t.Helper()
	poll.Until(t, "the node has purged", func() bool { return purgeStatus(n, "completed-id") == purgeStatus(requested, "requested-id") })
}

func mustPurge(t *testing.T, args ...string) (r admin.PurgeResult) {
	t.Helper()
	code, stdout, stderr := runCommand(append([]string{"keys", "purge", "--yes", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || code != exitOK || !r.Complete {
		t.Fatalf("exit code %d, %v\n%s%s", code, err, stdout, stderr)
	}
	return r
}

func TestPurgeErasesEveryCopyInACluster(t *testing.T) {
	testnode.Parallel(t)
	bucket, marker := t.TempDir(), newMarker()
	nodes := createCluster(t, 2, 1, "--backup-url", "file://"+bucket, "--backup-recipients", "none", "--backup-log-interval", "1",
		"--slowlog-log-slower-than", "0", "--slowlog-max-len", "100000")
	eventually(t, nodes[0], "FT.CREATE", "idx", "PREFIX", "1", "doc:", "SCHEMA", "body", "TEXT", "NOSTEM")
	var removals []func()
	for _, tag := range []string{"a", "b"} { // on different shards
		primary := owner(t, nodes, tag)
		remove := plant(t, primary, tag, marker)
		removals = append(removals, func() { remove(primary) })
	}
	poll.Succeeds(t, waitTimeout, func() error {
		if code, stdout, stderr := runCommand("backup", nodes[0].Addr(), "--name", "before"); code != exitOK {
			return fmt.Errorf("%s%s", stdout, stderr)
		}
		return nil
	})
	for _, remove := range removals {
		remove()
	}
	for _, n := range nodes {
		if len(filesWith(t, n.Dir, marker)) == 0 {
			t.Fatalf("%s does not have the marker before the purge", n.Addr())
		}
	}

	expectOutput(t, exitUsage, "keys purge "+nodes[3].Addr(), "4 nodes", "pass --yes")
	expectOutput(t, exitFailure, "keys purge --resume "+nodes[3].Addr(), "no purge to resume")
	r := mustPurge(t, nodes[3].Addr())
	expectErased(t, marker, nodes...)
	if len(r.Nodes) != 4 || len(r.Backups) != 1 || !slices.Equal(r.Backups[0].Named, []string{"before"}) ||
		r.Backups[0].RemovedBy.Before(r.Time.AddDate(0, 0, 30)) {
		t.Errorf("got %+v", r)
	}
	for _, n := range nodes {
		info, _ := n.Info("engine")
		if slow := do(t, n.Port, "SLOWLOG", "GET", "-1").String(); strings.Contains(slow, marker) || info["purge_last_time"] == "0" {
			t.Errorf("%s has the marker in its slow log, or reports the time %s", n.Addr(), info["purge_last_time"])
		}
	}
	if found := do(t, nodes[0].Port, "FT.SEARCH", "idx", "value", "NOCONTENT"); found.Elems[0].Int() != 2 {
		t.Errorf("the remaining documents are %v", found)
	}
	expectOutput(t, exitOK, "keys purge --resume "+nodes[0].Addr(), "from 4 nodes", "named backups: before", "Retention removes the last of them by")

	cairn(t, exitOK, "backup", nodes[0].Addr(), "--name", "after")
	for name, want := range map[string]bool{"before": true, "after": false} {
		dir := filepath.Join(t.TempDir(), "restored")
		cairn(t, exitOK, "restore", "file://"+bucket, dir, "--at", name)
		if files := filesWith(t, dir, marker); len(files) > 0 != want {
			t.Errorf("the backup %s has the marker in %v", name, files)
		}
	}
}

// TestPurgeSurvivesFailover kills a primary that has the request, and then has it return.
func TestPurgeSurvivesFailover(t *testing.T) {
	testnode.Parallel(t)
	nodes, marker := createCluster(t, 1, 2, detectFailures...), newMarker()
	primary := owner(t, nodes, "a")
	replicas := slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool { return n == primary })
	plant(t, primary, "a", marker, replicas...)(primary)
	eventually(t, primary, "WAIT", "2", "0")

	done := make(chan string)
	go func() {
		code, stdout, stderr := runCommand("keys", "purge", primary.Addr(), "--yes", "--wait", waitTimeout.String())
		done <- fmt.Sprintf("exit code %d\n%s%s", code, stdout, stderr)
	}()
	poll.Until(t, "the primary has the request", func() bool { return purgeStatus(primary, "requested-id") > 0 })
	primary.Kill()
	owner(t, replicas, "a")
	if err := primary.Start(); err != nil {
		t.Fatal(err)
	}
	if text := <-done; !strings.HasPrefix(text, "exit code 0") || !strings.Contains(text, "from 3 nodes") {
		t.Fatal(text)
	}
	expectErased(t, marker, nodes...)
}

// TestAbsentShardPurgesOnReturn has no replication through which the node could learn of the purge.
func TestAbsentShardPurgesOnReturn(t *testing.T) {
	testnode.Parallel(t)
	nodes, marker := createCluster(t, 3, 0), newMarker()
	absent := owner(t, nodes, "a")
	other := nodes[(slices.Index(nodes, absent)+1)%len(nodes)]
	plant(t, absent, "a", marker)(absent)
	absent.Kill()
	expectOutput(t, exitFailure, "keys purge --yes --wait 100ms "+other.Addr(), "NOT CONFIRMED: it is unreachable", "incomplete on "+absent.Addr())
	if err := absent.Start(); err != nil {
		t.Fatal(err)
	}
	awaitPurge(t, absent, other)
	expectErased(t, marker, absent)
	mustPurge(t, other.Addr(), "--resume")
}

func TestPurgeDuringSlotMigration(t *testing.T) {
	testnode.Parallel(t)
	nodes, marker := createCluster(t, 2, 0), newMarker()
	source := owner(t, nodes, "a")
	target := nodes[1-slices.Index(nodes, source)]
	remove := plant(t, source, "a", marker)
	for i := range 40 {
		eventually(t, source, "SET", fmt.Sprint("{a}", i), strings.Repeat(rand.Text(), 10000))
	}
	slot := strconv.Itoa(int(keys.Slot([]byte("a"))))
	eventually(t, source, "CONFIG", "SET", "slot-migration-max-bandwidth", "100kb")
	eventually(t, source, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", do(t, target.Port, "CLUSTER", "MYID").Text)
	remove(source)
	expectOutput(t, exitFailure, "keys purge --yes --wait 100ms "+target.Addr(), source.Addr()+" is migrating slots")
	eventually(t, source, "CONFIG", "SET", "slot-migration-max-bandwidth", "0")
	mustPurge(t, target.Addr(), "--wait", waitTimeout.String())
	expectErased(t, marker, nodes...)
}

func TestPurgeStandaloneNodeAndItsReplicas(t *testing.T) {
	testnode.Parallel(t)
	primary, replica, chained := testnode.StartCairn(t), testnode.StartCairn(t), testnode.StartCairn(t)
	catchUp(t, replica, primary)
	catchUp(t, chained, replica)
	marker := newMarker()
	plant(t, primary, "a", marker, replica, chained)(primary)
	if r := mustPurge(t, chained.Addr()); len(r.Nodes) != 3 {
		t.Errorf("got %+v", r)
	}
	expectErased(t, marker, primary, replica, chained)

	// The replica misses the deletions, and the log that has them.
	marker = newMarker()
	remove := plant(t, primary, "a", marker, replica, chained)
	chained.Kill()
	remove(primary)
	expectOutput(t, exitFailure, "keys purge --yes --wait 100ms "+primary.Addr(), "NOT CONFIRMED", "--forget "+chained.Addr())
	if err := chained.Start(); err != nil {
		t.Fatal(err)
	}
	awaitPurge(t, chained, primary)
	mustPurge(t, primary.Addr(), "--resume")
	expectErased(t, marker, primary, replica, chained)

	expectOutput(t, exitFailure, "keys purge --yes --forget "+replica.Addr()+" "+primary.Addr(), "is a current member")
	if err := chained.Stop(waitTimeout); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the replica is absent", func() bool {
		return len(do(t, replica.Port, "CAIRN.PURGE", "STATUS").Field("absent-peers").Elems) > 0
	})
	mustPurge(t, primary.Addr(), "--forget", chained.Addr())
	if r := mustPurge(t, primary.Addr()); len(r.Nodes) != 2 {
		t.Errorf("got %+v", r)
	}
}

func TestPurgeEndsSearchCursors(t *testing.T) {
	testnode.Parallel(t)
	n, marker := testnode.StartCairn(t), newMarker()
	runScript(t, n, `FT.CREATE docs SCHEMA rank NUMERIC SORTABLE; HSET a rank 1 body kept; HSET b rank 2 body `+marker)
	first := do(t, n.Port, strings.Fields("FT.AGGREGATE docs * LOAD 1 @body SORTBY 2 @rank ASC WITHCURSOR COUNT 1")...)
	cursor := first.Elems[1].Int()
	if cursor == 0 {
		t.Fatalf("no rows remain after %v", first)
	}
	runScript(t, n, `DEL b`)
	mustPurge(t, n.Addr())
	if rest, err := n.Do("FT.CURSOR", "READ", "docs", strconv.FormatInt(cursor, 10)); err != nil || !strings.Contains(rest.Text, "Cursor not found") {
		t.Errorf("got %v, %v", rest, err)
	}
}

func TestPurgeKeepsRollbackFilesUnlessAsked(t *testing.T) {
	testnode.Parallel(t)
	a, b, marker := testnode.StartCairn(t), testnode.StartCairn(t), newMarker()
	runScript(t, a, `SET shared v`)
	catchUp(t, b, a)
	runScript(t, b, `REPLICAOF NO ONE; SET other v`)
	runScript(t, a, `SET lost `+marker)
	catchUp(t, a, b)
	info, _ := a.Info("engine")
	file := info["rollback_last_file"]

	expectOutput(t, exitFailure, "keys purge --yes "+b.Addr(), "nothing was changed", a.Addr()+": "+file, "--rollbacks")
	expectOutput(t, exitOK, "keys purge --dry-run --rollbacks "+b.Addr(), file)
	if _, err := os.Stat(file); err != nil || purgeStatus(b, "requested-id") != 0 {
		t.Fatal("something was changed:", err)
	}
	expectOutput(t, exitOK, "keys purge --yes --rollbacks "+b.Addr(), "deleted "+file)
	expectErased(t, marker, a, b)
	if info, _ = a.Info("engine"); info["rollbacks"] != "0" {
		t.Errorf("%s rollbacks remain", info["rollbacks"])
	}
}

func TestPurgeNamesMembersThatCannotPurge(t *testing.T) {
	testnode.Parallel(t)
	primary := testnode.StartCairn(t)
	old := testnode.Start(t, testnode.CairnOptions(testnode.ReleasedBinary(t), t.TempDir()))
	catchUp(t, old, primary)
	expectOutput(t, exitFailure, "keys purge --yes "+primary.Addr(), "nothing was changed", old.Addr()+": its release cannot purge")

	// The old replica ignores the announcement.
	runScript(t, primary, `CAIRN.PURGE START`)
	awaitPurge(t, primary, primary)
	runScript(t, primary, `SET k v; WAIT 1 0; ACL SETUSER app on >pw ~* +@all -@admin +cluster|nodes`)
	if info, _ := primary.Info("stats"); info["sync_partial_ok"] > "1" {
		t.Errorf("the replica has reconnected: %s partial syncs", info["sync_partial_ok"])
	}
	expectOutput(t, exitFailure, "keys purge --yes redis://app:pw@"+primary.Addr(), "nothing was changed", "NOPERM")
}

func TestRemovedNodesKeepNoValues(t *testing.T) {
	testnode.Parallel(t)
	marker := newMarker()
	nodes := createCluster(t, 2, 1)
	eventually(t, nodes[0], "FT.CREATE", "idx", "PREFIX", "1", "doc:", "SCHEMA", "body", "TEXT", "NOSTEM")
	for _, tag := range []string{"a", "b"} { // on different shards
		plant(t, owner(t, nodes, tag), tag, marker)
	}
	primary := owner(t, nodes, "a")
	id := do(t, primary.Port, "CLUSTER", "MYID").Text
	leaving := slices.DeleteFunc(slices.Clone(nodes), func(n *testnode.Node) bool {
		return n != primary && !strings.Contains(do(t, n.Port, "CLUSTER", "NODES").Text, "myself,slave "+id)
	})
	if len(leaving) != 2 {
		t.Fatalf("the shard has %d members, want 2", len(leaving))
	}
	for _, n := range leaving {
		poll.Until(t, "the node has the marker", func() bool { return len(filesWith(t, n.Dir, marker)) > 0 })
	}
	cairn(t, exitOK, "cluster", "remove", owner(t, nodes, "b").Addr(), leaving[0].Addr(), leaving[1].Addr(), "--yes")
	expectErased(t, marker, leaving...)
}

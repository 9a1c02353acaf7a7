package e2e

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// newTypeWrites maps each type of data format 2 to a command that creates a key of that type. The
// key is named after the type, and is inserted as the first argument.
var newTypeWrites = map[string]string{
	"ReJSON-RL": `JSON.SET $ {"a":1}`,
	"TSDB-TYPE": "TS.ADD 1000 1.5",
	"array":     "ARSET 7 v",
	"MBbloom--": "BF.ADD item",
	"MBbloomCF": "CF.ADD item",
	"CMSk-TYPE": "CMS.INITBYDIM 10 2",
	"TopK-TYPE": "TOPK.RESERVE 3",
	"TDIS-TYPE": "TDIGEST.CREATE",
}

// newTypeKey returns the key of a type, which is in slot 0.
func newTypeKey(typ string) string { return tagIn(0) + typ }

func newTypeWrite(typ string) []string {
	words := strings.Fields(newTypeWrites[typ])
	return append([]string{words[0], newTypeKey(typ)}, words[1:]...)
}

// writeNewTypes creates a key of each type, once the node has learned that all nodes are upgraded.
func writeNewTypes(t *testing.T, n *testnode.Node) {
	t.Helper()
	for typ := range newTypeWrites {
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do(newTypeWrite(typ)...)
			return errors.Join(err, v.Err())
		})
	}
	awaitFormat(t, n, 2)
}

func wantNewTypes(t *testing.T, n *testnode.Node) {
	t.Helper()
	for typ := range newTypeWrites {
		if got := do(t, n, "TYPE", newTypeKey(typ)); got != typ {
			t.Errorf("port %d: got type %s, want %s", n.Port, got, typ)
		}
	}
}

// wantRejected waits until a request fails with an error that contains reason. Until gossip has
// caught up, the error may name another node.
func wantRejected(t *testing.T, n *testnode.Node, reason string, request ...string) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		v, err := n.Do(request...)
		if err != nil || !v.IsError() {
			t.Fatalf("%q was not rejected: %v, %v", request, v, err)
		}
		if !strings.Contains(v.Text, "needs a newer data format") || !strings.Contains(v.Text, reason) {
			return fmt.Errorf("%q: got %q, want a rejection with %q", request, v.Text, reason)
		}
		return nil
	})
}

func wantNewTypesRejected(t *testing.T, n *testnode.Node, reason string) {
	t.Helper()
	for typ := range newTypeWrites {
		wantRejected(t, n, reason, newTypeWrite(typ)...)
		if got := do(t, n, "EXISTS", newTypeKey(typ)); got != "0" {
			t.Errorf("the rejected key of type %s exists", typ)
		}
	}
	poll.Succeeds(t, time.Minute, func() error {
		v, err := n.Do("FT.CREATE", "index", "SCHEMA", "n", "NUMERIC")
		if err != nil || !v.IsError() {
			t.Fatalf("FT.CREATE was not rejected: %v, %v", v, err)
		}
		if !strings.Contains(v.Text, reason) {
			return fmt.Errorf("FT.CREATE: got %q, want a rejection with %q", v.Text, reason)
		}
		return nil
	})
	if v, err := n.Do("FT.SEARCH", "index", "*"); err != nil || v.Text != "index: no such index" {
		t.Errorf("FT.SEARCH: got %v, %v", v, err)
	}
	// A label query must not raise the format by creating its index.
	if v, err := n.Do("TS.QUERYINDEX", "a=b"); err != nil || v.String() != "*[]" && !strings.Contains(v.Text, "newer release") {
		t.Errorf("TS.QUERYINDEX: got %v, %v", v, err)
	}
	awaitFormat(t, n, 1)
}

func awaitFormat(t *testing.T, n *testnode.Node, format int) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		info, err := n.Info("engine")
		if got := info["engine_data_format"]; err == nil && got != strconv.Itoa(format) {
			err = fmt.Errorf("port %d: got data format %s, want %d", n.Port, got, format)
		}
		return err
	})
}

// wantFailure runs a program that must fail with the given text.
func wantFailure(t *testing.T, text, program string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), text) {
		t.Errorf("%q: got %v, want a failure with %q:\n%s", args, err, text, out)
	}
}

// TestFormatWithAnOldReplica upgrades a standalone primary before its replica.
func TestFormatWithAnOldReplica(t *testing.T) {
	testnode.Parallel(t)
	testnode.EachFormat1Release(t, testFormatWithAnOldReplica)
}

func testFormatWithAnOldReplica(t *testing.T, old string) {
	program := testnode.Binary(t)
	source := testnode.StartCairn(t)
	writeNewTypes(t, source)
	primary := testnode.StartCairn(t)
	replica := testnode.Start(t, testnode.CairnOptions(old, filepath.Join(t.TempDir(), "replica"),
		"--replicaof", primary.Host(), strconv.Itoa(primary.Port)))
	poll.Until(t, "the link is up", func() bool { return replicationField(t, replica, "master_link_status") == "up" })

	address := fmt.Sprintf("replica %s does not read format 2", replica.Addr())
	wantNewTypesRejected(t, primary, address)
	for typ := range newTypeWrites {
		wantRejected(t, primary, address, "RESTORE", "k", "0", do(t, source, "DUMP", newTypeKey(typ)))
		wantRejected(t, primary, address, append([]string{"EVAL", "return redis.call(unpack(ARGV))", "0"}, newTypeWrite(typ)...)...)
	}

	if err := replica.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	writeNewTypes(t, primary)
	if err := replica.Start(); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the old replica is rejected", func() bool { return strings.Contains(replica.Log(), "upgrade the replica") })

	replica.SetProgram(program)
	if err := replica.Restart(false); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "the link is up", func() bool { return replicationField(t, replica, "master_link_status") == "up" })
	awaitReplicaOf(t, primary, replica)
	wantNewTypes(t, replica)
	if err := replica.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	wantFailure(t, "version 2", old, "check", replica.Dir)
}

// TestRestoreAcrossFormats restores points in time before and after the upgrade to data format 2,
// with this build and with a release that predates that format.
func TestRestoreAcrossFormats(t *testing.T) {
	testnode.Parallel(t)
	testnode.EachFormat1Release(t, testRestoreAcrossFormats)
}

func testRestoreAcrossFormats(t *testing.T, old string) {
	program, dir := testnode.Binary(t), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	url := "file://" + t.TempDir()
	b := &backedUp{t: t, node: testnode.StartCairn(t, "--backup-url", url, "--backup-recipients", "none")}
	do(t, b.node, "SET", "core", "v")
	b.backup("before")
	writeNewTypes(t, b.node)
	if err := b.node.Stop(time.Minute); err != nil { // archives the log, without a new snapshot
		t.Fatal(err)
	}

	const newer = "a newer version of Cairn"
	wantFailure(t, newer, old, "restore", url, in("old-log"))
	cairn(t, old, "restore", url, in("old-before"), "--at", "before")
	cairn(t, program, "restore", url, in("before"), "--at", "before")
	cairn(t, old, "check", in("before"))
	cairn(t, program, "restore", url, in("log"))
	wantFailure(t, "version 2", old, "check", in("log"))
	wantNewTypes(t, testnode.Start(t, testnode.CairnOptions(program, in("log"))))

	target := testnode.StartCairn(t)
	args := []string{"restore", url, "--into", target.Addr(), "--replace"}
	for typ := range newTypeWrites {
		args = append(args, "--key", newTypeKey(typ))
	}
	cairn(t, program, args...)
	wantNewTypes(t, target)

	if err := b.node.Start(); err != nil {
		t.Fatal(err)
	}
	b.backup("after")
	wantFailure(t, newer, old, "restore", url, in("old-after"), "--at", "after")
	cairn(t, program, "restore", url, in("after"), "--at", "after")
	wantFailure(t, "version 2", old, "check", in("after"))
	cairn(t, program, "backup", "verify", url, "--read")
}

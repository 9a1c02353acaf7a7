package e2e

import (
	"errors"
	"fmt"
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

// writeNewTypes creates a key of each type, once the node knows that all nodes read its format.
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

// TestRestoreAcrossFormats restores points in time before and after the switch to data format 2.
func TestRestoreAcrossFormats(t *testing.T) {
	testnode.Parallel(t)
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

	cairn(t, program, "restore", url, in("before"), "--at", "before")
	awaitFormat(t, testnode.Start(t, testnode.CairnOptions(program, in("before"))), 1)
	cairn(t, program, "restore", url, in("log"))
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
	cairn(t, program, "restore", url, in("after"), "--at", "after")
	awaitFormat(t, testnode.Start(t, testnode.CairnOptions(program, in("after"))), 2)
	cairn(t, program, "backup", "verify", url, "--read")
}

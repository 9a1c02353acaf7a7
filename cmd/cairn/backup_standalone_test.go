package main

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestBackupOfOneNode backs up a single-node cluster, and checks that the backup continues at the
// same URL after other nodes have joined and received slots.
func TestBackupOfOneNode(t *testing.T) {
	testnode.Parallel(t)
	url := "file://" + t.TempDir()
	nodes := testnode.StartClusterNodes(t, 2, "--backup-url", url, "--backup-recipients", "none", "--backup-log-interval", "1")
	do := func(n *testnode.Node, args ...string) {
		t.Helper()
		if v, err := n.Do(args...); err != nil || v.IsError() {
			t.Fatal(args, v, err)
		}
	}
	client := shardClient{conns: make(map[string]*wire.Conn)}
	defer client.close()
	want := make(map[string]string)
	write := func(name string) map[string]string {
		for i, end := 0, len(want)+soak.Size(50, 300); len(want) < end; i++ {
			// With all keys in the first slots, the rebalance moves few slots.
			if key := fmt.Sprint(name, i); keys.Slot([]byte(key)) < soak.Size[uint16](256, keys.Slots) {
				want[key] = strconv.Itoa(i)
				client.mustSet(t, nodes[0].Addr(), key, want[key])
			}
		}
		return maps.Clone(want)
	}
	backedUp := func(n *testnode.Node) {
		t.Helper()
		poll.Succeeds(t, 30*time.Second, func() error {
			f, err := n.Info("backup")
			if err == nil && f["backup_state"] != "ok" {
				err = errors.New(f["backup_state"] + ": " + f["backup_last_error"])
			}
			return err
		})
	}
	do(nodes[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	backedUp(nodes[0])
	alone := write("alone")
	cairn(t, 0, "backup", nodes[0].Addr(), "--name", "alone")

	do(nodes[0], "CLUSTER", "MEET", nodes[1].Host(), strconv.Itoa(nodes[1].Port))
	if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	cairn(t, 0, "cluster", "rebalance", nodes[0].Addr(), "--yes")
	together := write("together")
	backedUp(nodes[0])
	backedUp(nodes[1])
	cairn(t, 0, "backup", nodes[1].Addr(), "--name", "together")

	for name, want := range map[string]map[string]string{"alone": alone, "together": together} {
		for _, n := range []int{1, 2} {
			if got := restoreOnto(t, url, name, n); !maps.Equal(got, want) {
				t.Errorf("%s on %d nodes: got %d keys, want %d", name, n, len(got), len(want))
			}
		}
	}
}

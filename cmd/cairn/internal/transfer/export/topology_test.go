package export

import (
	"crypto/rand"
	"encoding/base64"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestExportDuringTopologyChanges changes the cluster while an export waits after its first key.
func TestExportDuringTopologyChanges(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3)
	first, second, replica := nodes[0], nodes[1], nodes[2]
	check(t, testnode.FormCluster(nodes[:2], time.Minute))
	id := func(n *testnode.Node) string { return do(t, n, "CLUSTER", "MYID").Text }
	do(t, replica, "CLUSTER", "MEET", first.Host(), strconv.Itoa(first.Port))
	check(t, testnode.WaitClusterOK(nodes, time.Minute))
	poll.Until(t, "the replica is accepted", func() bool {
		v, err := replica.Do("CLUSTER", "REPLICATE", id(first))
		return err == nil && !v.IsError()
	})

	// The values exceed the socket buffers, so the first shard is still reading during the change.
	want, random := map[string]string{}, make([]byte, 192<<10)
	client := openClient(t, first)
	for i := range 80 {
		key := "k:{b}" + strconv.Itoa(i) // slot 3300
		if i%10 == 0 {
			key = "k:{a}" + strconv.Itoa(i)
		}
		_, _ = rand.Read(random)
		want[key] = base64.StdEncoding.EncodeToString(random)
		_, err := client.Do(t.Context(), 0, key, "SET", key, want[key])
		check(t, err)
	}
	export := func(change func()) error {
		t.Helper()
		got, err := exportStrings(t, wire.Endpoint{Addr: second.Addr()}, Options{Match: "k:*"}, change)
		if err == nil && !maps.Equal(got, want) {
			t.Fatalf("wrong export: got %d keys, want %d with their values", len(got), len(want))
		}
		return err
	}

	check(t, export(func() { testnode.Promote(t, replica) }))
	check(t, export(func() {
		do(t, replica, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", id(second))
		poll.Within(t, "the slot has moved", time.Minute, func() bool {
			v, err := second.Do("EXISTS", "k:{b}1")
			return err == nil && v.Int() == 1
		})
	}))
	if err := export(second.Kill); err != nil && !strings.Contains(err.Error(), "stopped sending its snapshot") {
		t.Errorf("got error %v, want one that names the stopped node", err)
	}
}

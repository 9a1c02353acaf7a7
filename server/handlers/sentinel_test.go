package handlers_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestSentinelMode follows a replica that cannot log in to its primary at first, as seen from the
// primary, the replica itself and a third node.
func TestSentinelMode(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3, "--cluster-sentinel-name", "db", "--masterauth", "secret")
	primary, replica := nodes[0], nodes[1]
	dial := func(n *testnode.Node) *wire.Conn {
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	conns := []*wire.Conn{dial(primary), dial(replica), dial(nodes[2])}
	must(t, conns[0], "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
	for i, c := range conns {
		next := nodes[(i+1)%len(nodes)]
		must(t, c, "CLUSTER", "MEET", next.Host(), strconv.Itoa(next.Port))
	}
	if err := testnode.WaitClusterOK(nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	// A node publishes no events for the first state that it observes, so let that settle.
	if err := testnode.WaitVoters(nodes, len(nodes), time.Minute); err != nil {
		t.Fatal(err)
	}
	checkSentinelHandshakes(t, dial(primary), dial(primary))
	address := fmt.Sprintf(`*[$%q $"%d"]`, primary.Host(), primary.Port)
	expect(t, conns[2], address, "SENTINEL", "GET-PRIMARY-ADDR-BY-NAME", "db")
	if got := fieldsOf(must(t, conns[2], "SENTINEL", "PRIMARY", "db")); got["name"] != "db" {
		t.Errorf("SENTINEL PRIMARY: %v", got)
	}

	subscriber := dial(nodes[2])
	must(t, subscriber, "PSUBSCRIBE", "*")
	await := func(event, flags, link string) {
		t.Helper()
		for _, c := range conns {
			poll.Within(t, "the replica is "+flags+" with link "+link, time.Minute, func() bool {
				replicas := must(t, c, "SENTINEL", "REPLICAS", "db").Elems
				return len(replicas) == 1 && fieldsOf(replicas[0])["flags"] == flags && fieldsOf(replicas[0])["master-link-status"] == link
			})
		}
		for {
			m, err := subscriber.Receive()
			if err != nil {
				t.Fatalf("waiting for %s: %v", event, err)
			}
			if m.Elems[2].Text == event && strings.HasPrefix(m.Elems[3].Text, "slave "+replica.Addr()) {
				return
			}
		}
	}
	must(t, conns[0], "CONFIG", "SET", "requirepass", "other")
	id := must(t, conns[0], "CLUSTER", "MYID").Text
	poll.Succeeds(t, time.Minute, func() error {
		_, err := conns[1].Must("CLUSTER", "REPLICATE", id)
		return err
	})
	await("+sdown", "slave,s_down", "err")
	must(t, conns[0], "CONFIG", "SET", "requirepass", "secret")
	await("-sdown", "slave", "ok")
}

// checkSentinelHandshakes sends what StackExchange.Redis sends to a Sentinel and to a data node.
func checkSentinelHandshakes(t *testing.T, sentinel, data *wire.Conn) {
	mode := func(c *wire.Conn, want string) {
		t.Helper()
		if info := must(t, c, "INFO", "server").Text; !strings.Contains(info, "redis_mode:"+want) {
			t.Errorf("want redis_mode:%s in %q", want, info)
		}
	}
	mode(sentinel, "cluster")
	must(t, sentinel, "SENTINEL", "MASTERS")
	must(t, sentinel, "INFO", "replication")
	mode(sentinel, "sentinel")
	must(t, sentinel, "CLUSTER", "NODES")
	mode(sentinel, "cluster")

	must(t, data, "CONFIG", "GET", "databases")
	must(t, data, "SENTINEL", "PRIMARIES")
	mode(data, "cluster")
}

// fieldsOf converts a flat list of names and values to a map.
func fieldsOf(v wire.Value) map[string]string {
	fields := make(map[string]string)
	for i := 1; i < len(v.Elems); i += 2 {
		fields[v.Elems[i-1].Text] = v.Elems[i].Text
	}
	return fields
}

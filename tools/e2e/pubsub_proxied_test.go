package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestLeavingNodeWaitsForProxiedSubscribers plays the proxy's part in moving a subscriber. A
// subscriber on another node must also get the events of keys that expire during the restart.
func TestLeavingNodeWaitsForProxiedSubscribers(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3, "--notify-keyspace-events", "Ex")
	if err := testnode.WaitVoters(nodes, 3, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	attach := func(n *testnode.Node) *subscriber {
		c := newSubscriber(t, n)
		c.wantReply("+OPEN", "CAIRN.PROXY", "ATTACH", "", "")
		return c
	}
	attach(nodes[0]).wantReply("*[", "SUBSCRIBE", "news")
	move := func(leave func() error) {
		t.Helper()
		c := attach(nodes[1])
		defer c.Close()
		c.wantReply("*[", "SUBSCRIBE", "news")
		if err := leave(); err != nil {
			t.Fatal(err)
		}
		if v, err := c.Receive(); err != nil || v.String() != "+LEAVING" {
			t.Fatalf("received %v, %v; want LEAVING", v, err)
		}
		attach(nodes[2]).wantReply(":2", "PUBLISH", "news", "last")
		c.wantReply("+M ", "CAIRN.PROXY", "SYNC")
		c.wantMessage("message news last")
	}

	const keys = 2000
	events := attach(nodes[0])
	events.wantReply("*[", "SUBSCRIBE", "__keyevent@0__:expired")
	do(t, nodes[1], "EVAL", "for i = 1, tonumber(ARGV[1]) do redis.call('SET', KEYS[1]..i, 1, 'PX', i) end", "1", "{c}", fmt.Sprint(keys))
	move(func() error { return nodes[1].Signal(syscall.SIGTERM) })
	if err := nodes[1].Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := nodes[1].Start(); err != nil {
		t.Fatal(err)
	}
	attach(nodes[1]).wantReply(":1", "PUBLISH", "news", "first")
	for i := range 2 * keys { // each has a stamp
		if _, err := events.Receive(); err != nil {
			t.Fatalf("received %d of %d events: %v", i/2, keys, err)
		}
	}

	move(func() error {
		admin := newSubscriber(t, nodes[1])
		admin.Send("CLUSTER", "RESET", "HARD")
		return admin.Flush()
	})
}

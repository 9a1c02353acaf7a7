package e2e

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestKeyspaceEventsOfACluster checks that a replica publishes its primary's keyspace
// notifications. With cluster-keyspace-events, a subscriber on any node receives those of all nodes
// exactly once.
func TestKeyspaceEventsOfACluster(t *testing.T) {
	testnode.Parallel(t)
	args := []string{"--notify-keyspace-events", "E$"}
	nodes := testnode.StartCluster(t, 2, args...)
	replica := testnode.StartClusterNodes(t, 1, args...)[0]
	do(t, replica, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
	if err := testnode.WaitClusterOK(append(nodes, replica), 30*time.Second); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, 30*time.Second, func() error {
		v, err := replica.Do("CLUSTER", "REPLICATE", idOf(t, nodes[0]))
		if err == nil {
			err = v.Err()
		}
		return err
	})
	l := newSubscriber(t, replica)
	l.wantReply("*[", "SUBSCRIBE", "__keyevent@0__:set")
	const here, there = "b", "a" // slots 3300 and 15495
	set := func(n *testnode.Node, key string) { do(t, n, "SET", key, "1") }
	// Notifications are not replayed, so write until the replica publishes one. Later notifications
	// may still be in flight.
	written := 0
	poll.Until(t, "the replica publishes notifications", func() bool {
		written++
		set(nodes[0], fmt.Sprintf("{%s}early%d", here, written))
		_ = l.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
		_, err := l.Reader().Peek(1)
		return err == nil
	})
	for last := fmt.Sprintf("{%s}early%d", here, written); ; {
		v, err := l.Receive()
		if err != nil {
			t.Fatal(err)
		}
		if v.Elems[2].Text == last {
			break
		}
	}
	set(nodes[1], there)
	set(nodes[0], here)
	l.wantMessage("message __keyevent@0__:set " + here)
	for _, n := range nodes {
		do(t, n, "CONFIG", "SET", "cluster-keyspace-events", "yes")
	}
	for i := range 20 {
		set(nodes[1], there)
		l.wantMessage("message __keyevent@0__:set " + there)
		set(nodes[0], fmt.Sprintf("{%s}%d", here, i))
		l.wantMessage(fmt.Sprintf("message __keyevent@0__:set {%s}%d", here, i))
	}
}

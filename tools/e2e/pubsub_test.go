package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// subscriber is a pub/sub client.
type subscriber struct {
	*wire.Conn
	t *testing.T
}

func newSubscriber(t *testing.T, n *testnode.Node) *subscriber {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &subscriber{c, t}
}

// wantMessage checks the next message, with its elements joined by spaces.
func (l *subscriber) wantMessage(want string) {
	l.t.Helper()
	v, err := l.Receive()
	if err != nil {
		l.t.Fatalf("%v instead of %q", err, want)
	}
	var words []string
	for _, e := range v.Elems {
		words = append(words, e.Text)
	}
	if got := strings.Join(words, " "); got != want {
		l.t.Fatalf("received %q, want %q", got, want)
	}
}

func (l *subscriber) wantReply(want string, args ...string) {
	l.t.Helper()
	v, err := l.Do(args...)
	if err != nil || !strings.HasPrefix(v.String(), want) {
		l.t.Fatalf("%q: %v, %v, want %s", args, v, err, want)
	}
}

// TestPubSubAcrossNodes checks that a confirmed subscription receives everything published
// afterwards on any node, and each node's messages in order.
func TestPubSubAcrossNodes(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 3)
	for round := range 20 {
		channel := fmt.Sprint("news", round)
		l := newSubscriber(t, nodes[round%3])
		l.wantReply("*[", "SUBSCRIBE", channel)
		for i, n := range nodes {
			for m := range 3 {
				do(t, n, "PUBLISH", channel, fmt.Sprint(i, " ", m))
				l.wantMessage(fmt.Sprintf("message %s %d %d", channel, i, m))
			}
		}
		l.Close()
	}
	l := newSubscriber(t, nodes[0])
	l.wantReply("*[", "PSUBSCRIBE", "a*", "ab*")
	l.wantMessage("psubscribe ab* 2")
	l.wantReply("*[", "SUBSCRIBE", "abc")
	do(t, nodes[1], "PUBLISH", "abc", "x")
	l.wantMessage("message abc x")
	l.wantMessage("pmessage a* abc x")
	l.wantMessage("pmessage ab* abc x")
	do(t, nodes[2], "PUBLISH", "other", "x")
	do(t, nodes[2], "PUBLISH", "a", strings.Repeat("y", 1<<20))
	l.wantMessage("pmessage a* a " + strings.Repeat("y", 1<<20))

	// A dead node must not block subscriptions. After it restarts, its messages are delivered
	// again.
	nodes[2].Kill()
	start := time.Now()
	l.wantReply("*[", "SUBSCRIBE", "late")
	if took := time.Since(start); soak.Enabled && took > 10*time.Second {
		t.Errorf("a subscription took %v while a node was dead", took)
	}
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	l.Timeout = 200 * time.Millisecond
	poll.Within(t, "messages arrive from the restarted node", 30*time.Second, func() bool {
		if _, err := nodes[2].Do("PUBLISH", "late", "x"); err != nil {
			return false
		}
		_, err := l.Receive()
		return err == nil
	})
}

// TestShardChannelsFollowTheirSlot checks that shard channels are served by the nodes of one shard,
// and that clients are unsubscribed when the slot's owner changes.
func TestShardChannelsFollowTheirSlot(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	replica := testnode.StartClusterNodes(t, 1)[0]
	do(t, replica, "CLUSTER", "MEET", nodes[0].Host(), strconv.Itoa(nodes[0].Port))
	all := append(nodes, replica)
	if err := testnode.WaitClusterOK(all, 30*time.Second); err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, 30*time.Second, func() error {
		v, err := replica.Do("CLUSTER", "REPLICATE", idOf(t, nodes[0]))
		if err == nil {
			err = v.Err()
		}
		return err
	})
	const channel, other = "b", "a" // slots 3300 and 15495
	here, there := newSubscriber(t, nodes[0]), newSubscriber(t, replica)
	here.wantReply("-MOVED 15495 ", "SSUBSCRIBE", other)
	here.wantReply("-CROSSSLOT", "SSUBSCRIBE", channel, other)
	here.wantReply("*[", "SSUBSCRIBE", channel)
	poll.Within(t, "the replica knows its shard", 30*time.Second, func() bool {
		v, err := there.Do("SSUBSCRIBE", channel)
		return err == nil && !v.IsError()
	})
	for i, publisher := range []*testnode.Node{nodes[0], replica} {
		do(t, publisher, "SPUBLISH", channel, strconv.Itoa(i))
		for _, l := range []*subscriber{here, there} {
			l.wantMessage("smessage b " + strconv.Itoa(i))
		}
	}
	if v, err := nodes[1].Do("SPUBLISH", channel, "3"); err != nil || !strings.HasPrefix(v.Text, "MOVED 3300 ") {
		t.Fatal(v, err)
	}
	do(t, nodes[0], "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", idOf(t, nodes[1]))
	here.wantMessage("sunsubscribe b 0")
	there.wantMessage("sunsubscribe b 0")
	here.wantReply("-MOVED 3300 ", "SSUBSCRIBE", channel)
	here.wantReply("*[", "SSUBSCRIBE", "c") // slot 7365
	testnode.Promote(t, replica)
	here.wantMessage("sunsubscribe c 0")
}

// TestPubSubWithLastRelease checks that pub/sub works in both directions between the last release
// and this build.
func TestPubSubWithLastRelease(t *testing.T) {
	testnode.Parallel(t)
	u := newUpgrade(t, testnode.ReleasedBinary(t))
	for _, program := range []string{u.old, u.new, u.new} {
		u.add(program)
	}
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	for i, n := range u.nodes {
		l, channel := newSubscriber(t, n), "news"+strconv.Itoa(i)
		l.wantReply("*[", "SUBSCRIBE", channel)
		for from, publisher := range u.nodes {
			do(t, publisher, "PUBLISH", channel, strconv.Itoa(from))
			l.wantMessage("message " + channel + " " + strconv.Itoa(from))
		}
	}
	if err := testnode.WaitClusterOK(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
}

// TestRedisCLISubscribes checks that redis-cli's subscribe mode shows published messages.
func TestRedisCLISubscribes(t *testing.T) {
	testnode.Parallel(t)
	testnode.Peer(t, "redis-cli")
	n := testnode.StartCairn(t)
	shows := startCLI(t, n, "SUBSCRIBE", "news")
	poll.Until(t, "redis-cli has subscribed", func() bool { return do(t, n, "PUBLISH", "news", "hello") == "1" })
	shows("message\nnews\nhello\n")
}

package e2e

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

// listener is a client that listens.
type listener struct {
	*wire.Conn
	t *testing.T
}

func listenAt(t *testing.T, n *testnode.Node) *listener {
	t.Helper()
	c, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return &listener{c, t}
}

// hears expects the next message, in words.
func (l *listener) hears(want string) {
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
		l.t.Fatalf("heard %q, want %q", got, want)
	}
}

func (l *listener) does(want string, args ...string) {
	l.t.Helper()
	v, err := l.Do(args...)
	if err != nil || !strings.HasPrefix(v.String(), want) {
		l.t.Fatalf("%q: %v, %v, want %s", args, v, err, want)
	}
}

// TestMessagesCrossTheCluster: a subscription that is answered hears everything that is published
// later on any node, and each node's messages in their order.
func TestMessagesCrossTheCluster(t *testing.T) {
	t.Parallel()
	nodes := testnode.StartCluster(t, 3, "--cluster-node-timeout", "2000")
	for round := range 20 {
		channel := fmt.Sprint("news", round)
		l := listenAt(t, nodes[round%3])
		l.does("*[", "SUBSCRIBE", channel)
		for i, n := range nodes {
			for m := range 3 {
				do(t, n, "PUBLISH", channel, fmt.Sprint(i, " ", m))
				l.hears(fmt.Sprintf("message %s %d %d", channel, i, m))
			}
		}
		l.Close()
	}
	l := listenAt(t, nodes[0])
	l.does("*[", "PSUBSCRIBE", "a*", "ab*")
	l.hears("psubscribe ab* 2")
	l.does("*[", "SUBSCRIBE", "abc")
	do(t, nodes[1], "PUBLISH", "abc", "x")
	l.hears("message abc x")
	l.hears("pmessage a* abc x")
	l.hears("pmessage ab* abc x")
	do(t, nodes[2], "PUBLISH", "other", "x")
	do(t, nodes[2], "PUBLISH", "a", strings.Repeat("y", 1<<20))
	l.hears("pmessage a* a " + strings.Repeat("y", 1<<20))

	// A dead node holds nobody up for long; when it is back, what is published there is heard
	// again.
	nodes[2].Kill()
	start := time.Now()
	l.does("*[", "SUBSCRIBE", "late")
	if took := time.Since(start); took > 10*time.Second {
		t.Errorf("a subscription took %v while a node was dead", took)
	}
	if err := nodes[2].Start(); err != nil {
		t.Fatal(err)
	}
	l.Timeout = 200 * time.Millisecond
	poll.Within(t, "the node that is back is heard", 30*time.Second, func() bool {
		if _, err := nodes[2].Do("PUBLISH", "late", "x"); err != nil {
			return false
		}
		_, err := l.Receive()
		return err == nil
	})
}

// TestShardChannelsLiveWithTheirSlot: they are served on the nodes of one shard, and clients are
// told when another one has the slot.
func TestShardChannelsLiveWithTheirSlot(t *testing.T) {
	t.Parallel()
	nodes := testnode.StartCluster(t, 2, "--cluster-node-timeout", "2000")
	replica := testnode.StartClusterNodes(t, 1, "--cluster-node-timeout", "2000")[0]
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
	here, there := listenAt(t, nodes[0]), listenAt(t, replica)
	here.does("-MOVED 15495 ", "SSUBSCRIBE", other)
	here.does("-CROSSSLOT", "SSUBSCRIBE", channel, other)
	here.does("*[", "SSUBSCRIBE", channel)
	poll.Within(t, "the replica knows its shard", 30*time.Second, func() bool {
		v, err := there.Do("SSUBSCRIBE", channel)
		return err == nil && !v.IsError()
	})
	for i, publisher := range []*testnode.Node{nodes[0], replica} {
		do(t, publisher, "SPUBLISH", channel, strconv.Itoa(i))
		for _, l := range []*listener{here, there} {
			l.hears("smessage b " + strconv.Itoa(i))
		}
	}
	if v, err := nodes[1].Do("SPUBLISH", channel, "3"); err != nil || !strings.HasPrefix(v.Text, "MOVED 3300 ") {
		t.Fatal(v, err)
	}
	do(t, nodes[0], "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "3300", "3300", "NODE", idOf(t, nodes[1]))
	here.hears("sunsubscribe b 0")
	there.hears("sunsubscribe b 0")
	here.does("-MOVED 3300 ", "SSUBSCRIBE", channel)
	here.does("*[", "SSUBSCRIBE", "c") // slot 7365
	do(t, replica, "CLUSTER", "FAILOVER")
	here.hears("sunsubscribe c 0")
}

// TestMessagesBesideTheLastRelease: pub/sub works in both directions between the last release and
// this build.
func TestMessagesBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	u := startReleased(t)
	for _, program := range []string{u.old, u.new, u.new} {
		u.add(program)
	}
	if err := testnode.FormCluster(u.nodes, time.Minute); err != nil {
		t.Fatal(err)
	}
	for i, n := range u.nodes {
		l, channel := listenAt(t, n), "news"+strconv.Itoa(i)
		l.does("*[", "SUBSCRIBE", channel)
		for from, publisher := range u.nodes {
			do(t, publisher, "PUBLISH", channel, strconv.Itoa(from))
			l.hears("message " + channel + " " + strconv.Itoa(from))
		}
	}
	if err := testnode.WaitClusterOK(u.nodes, 10*time.Second); err != nil {
		t.Fatal(err)
	}
}

// TestRedisCLIListens: redis-cli's subscribe mode shows what is published.
func TestRedisCLIListens(t *testing.T) {
	t.Parallel()
	testnode.Peer(t, "redis-cli")
	n := testnode.StartCairn(t)
	heard := make(chan string, 1)
	go func() { heard <- cliFor(t, 5*time.Second, n, "", "SUBSCRIBE", "news") }()
	poll.Within(t, "redis-cli has heard it", 30*time.Second, func() bool { return do(t, n, "PUBLISH", "news", "hello") == "1" })
	if text := <-heard; !strings.Contains(text, "message") || !strings.Contains(text, "hello") {
		t.Errorf("redis-cli shows %q", text)
	}
}

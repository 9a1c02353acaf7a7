package server

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/internal/pubsub/relay"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// distantConn delays its writes, so that a reply that does not wait for a peer overtakes them.
type distantConn struct{ net.Conn }

func (c distantConn) Write(b []byte) (int, error) {
	time.Sleep(10*time.Millisecond + time.Duration(len(b))*3*time.Microsecond)
	return c.Conn.Write(b)
}

// startRelayed starts two servers that are connected only by their relays.
func startRelayed(t *testing.T, s setup) (a, b *testServer) {
	var servers [2]*testServer
	for i := range servers {
		s.prepare = func(srv *Server) {
			srv.node.Relay = relay.New(relay.Options{
				Hub: srv.node.Hub, Tick: func() {}, Logger: srv.log,
				Peers:     func() []slotmap.NodeID { return []slotmap.NodeID{"peer"} },
				IsReplica: func(slotmap.NodeID) bool { return false },
				Dial: func(context.Context, slotmap.NodeID) (net.Conn, error) {
					here, there := net.Pipe()
					go servers[1-i].node.Relay.Serve("peer", distantConn{there})
					return distantConn{here}, nil
				},
			})
		}
		servers[i] = start(t, s)
	}
	for _, srv := range servers {
		srv.node.Relay.Greet()
		if srv.dialAsProxy(); srv.node.Relay.Greeted() != nil {
			t.Fatal("ATTACH did not wait for the greeting")
		}
	}
	return servers[0], servers[1]
}

func (s *testServer) dialAsProxy() *wire.Conn {
	c := s.dial()
	expect(s.t, c, "CAIRN.PROXY ATTACH - -", "+OPEN "+s.node.RunID)
	return c
}

func expectStamped(t *testing.T, c *wire.Conn, payload string) {
	t.Helper()
	if v, err := c.Receive(); err != nil || !strings.HasPrefix(v.String(), "+M ") {
		t.Fatalf("received %v, %v; want a stamp", v, err)
	}
	expectMessage(t, c, payload)
}

func TestProxiedCountsCoverAllNodes(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		a, b := startRelayed(t, s)
		c, near, far := a.dialAsProxy(), a.dialAsProxy(), b.dialAsProxy()
		for _, line := range []string{"PSUBSCRIBE c*", "SUBSCRIBE c"} {
			do(t, near, line)
			do(t, far, line)
		}
		expect(t, c, "PUBSUB NUMSUB c", `*[$"c" :2]`)
		do(t, far, "PSUBSCRIBE x*")
		expect(t, c, "PUBSUB NUMPAT", ":2")
		do(t, far, "SUBSCRIBE a")
		expect(t, c, "PUBSUB CHANNELS", `*[$"a" $"c"]`)
		expect(t, c, "PUBSUB CHANNELS c*", `*[$"c"]`)
		do(t, far, "UNSUBSCRIBE a")
		expect(t, c, "PUBLISH a 1", ":0")
		expect(t, c, "PUBLISH c 1", ":4")
		expect(t, c, "EVAL return(redis.call('publish','c',1)) 0", ":4")
		expect(t, a.dial(), "PUBLISH c 1", ":2")
		far.Close()
		poll.Until(t, "the subscriber is no longer counted", func() bool { return do(t, c, "PUBLISH c 1") == ":2" })
	})
}

func TestProxiedRepliesFollowTheirMessages(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--notify-keyspace-events", "El")
		a, b := startRelayed(t, s)
		subscriber := b.dialAsProxy()
		do(t, subscriber, "SUBSCRIBE c")
		do(t, subscriber, "SUBSCRIBE __keyevent@0__:lpush")
		for _, test := range []struct {
			pipeline string
			replies  int // up to that of the request that publishes
		}{
			{"PUBLISH c m", 1},
			{"PUBLISH c m;QUIT", 1},
			{"PUBLISH c m;BLPOP none 0", 1},
			{"PUBLISH c m;KEYS *", 1},
			{"PUBLISH c m;SET k v;KEYS *", 1},
			{"MULTI;SET k v;PUBLISH c m;EXEC", 4},
			{"EVAL redis.call('publish','c','m') 0", 1},
			{"LPUSH m 1", 1},
		} {
			c := a.dialAsProxy()
			send(t, c, strings.Split(test.pipeline, ";")...)
			for range test.replies {
				if v, err := c.Receive(); err != nil || v.IsError() {
					t.Fatal(test.pipeline, v, err)
				}
			}
			if a.node.Relay.Sync(relay.Publications) != nil {
				t.Errorf("%s: answered before the peer had the message", test.pipeline)
			}
			expectStamped(t, subscriber, "m")
		}
	})
}

func TestProxySyncFollowsEarlierMessages(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		a, b := startRelayed(t, s)
		subscriber := b.dialAsProxy()
		do(t, subscriber, "SUBSCRIBE c")
		do(t, a.dial(), "PUBLISH c m")
		send(t, subscriber, "CAIRN.PROXY SYNC")
		expectStamped(t, subscriber, "m")
		if v, err := subscriber.Receive(); err != nil || v.String() != "+OK" {
			t.Fatal(v, err)
		}
	})
}

func TestShutdownForwardsMessages(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		a, b := startRelayed(t, s)
		subscriber, c, payload := b.dial(), a.dial(), strings.Repeat("x", 64<<10)
		do(t, subscriber, "SUBSCRIBE c")
		do(t, c, "PUBLISH c "+payload)
		if err := a.Shutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		expectMessage(t, subscriber, payload)
	})
}

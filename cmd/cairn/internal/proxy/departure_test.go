package proxy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// pause pauses the writes to key a, and returns a connection to its node.
func (f fixture) pause(t *testing.T) testClient {
	t.Helper()
	node := connect(t, f.nodes[2].Addr())
	node.play("CLIENT PAUSE 600000 WRITE => OK")
	t.Cleanup(func() { node.play("CLIENT UNPAUSE => OK") })
	return node
}

func awaitPaused(t *testing.T, node testClient, n int) {
	t.Helper()
	poll.Until(t, fmt.Sprint(n, " connections are paused"), func() bool { return strings.Count(node.do("CLIENT LIST"), "b db=") == n })
}

func testDepartures(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	c.play("RPUSH a 1 2 3 => 3")
	node := f.pause(t)
	for _, requests := range [][]string{{"LPOP a"}, {"BLPOP a 0"}, {"MULTI", "LPOP a", "EXEC"}, {"EVAL return~~redis.call('lpop','a') 1 a"}} {
		leaving := connect(t, f.addr)
		leaving.send(requests...)
		awaitPaused(t, node, 1)
		leaving.send("SET b " + strings.Repeat("v", 100_000))
		leaving.Close()
		f.awaitSessions(t, 2)
		awaitPaused(t, node, 0)
	}
	node.play("CLIENT UNPAUSE => OK")
	c.play("RPUSH a 4 => 4; GET b => nil")
}

// TestDepartureBehindSlowRead uses a read, which the proxy does not recall.
func TestDepartureBehindSlowRead(t *testing.T) {
	t.Parallel()
	for _, halfClose := range []bool{false, true} {
		n := startFakeNode(t, "+OK"+held, "+OK")
		p := startProxy(t, n.addr, func(o *Options) { o.MaxClients = 1 })
		c := connect(t, p.addr)
		c.send("GET a", "PING", "SET b old")
		poll.Until(t, "the read has reached the node", func() bool { return n.received() != "" })
		time.Sleep(signLifetime)
		if closeWrite(c.Conn.Conn); !halfClose {
			c.Close()
		}
		poll.Until(t, "the client no longer counts", func() bool { return p.stats.clients.Load() == 0 })
		connect(t, p.addr).play("SET b new => OK")
		close(n.release)
		p.awaitSessions(t, 1)
		if ran := strings.Contains(n.received(), "old"); ran != halfClose {
			t.Errorf("half-close %t: the node received %q", halfClose, n.received())
		}
	}
}

func testHalfClose(t *testing.T, f fixture) {
	const slow = "EVAL for~~i=1,2e7~~do~~end~~return~~redis.call('incr','a') 1 a"
	c := connect(t, f.addr)
	c.play("MGET a b => [nil nil]")
	c.send(slow, "WAIT 0 0", "INCR a", "MULTI", "INCR b", "EXEC")
	c.send(slices.Repeat([]string{"SET c v"}, 2000)...)
	closeWrite(c.Conn.Conn)
	c.expect(slices.Concat([]string{"1", "0", "2", "OK", "QUEUED", "[1]"}, slices.Repeat([]string{"OK"}, 2000), []string{closed})...)
}

// testRecalledBatch lets every second client leave while batches are paused.
func testRecalledBatch(t *testing.T, f fixture) {
	clients := make([]testClient, 24)
	for i := range clients {
		clients[i] = connect(t, f.addr)
		clients[i].play("SET a 1 => OK")
		for range warmUpWrites {
			clients[i].play("GET a => 1")
		}
	}
	node := f.pause(t)
	batches := &f.cluster.findNode(f.nodes[2].Addr()).batches
	batches.mu.Lock() // gathers the sessions
	for i, c := range clients {
		c.send(fmt.Sprint("INCR {a}", i))
	}
	time.Sleep(minWait)
	batches.mu.Unlock()
	for i := 0; i < len(clients); i += 2 {
		clients[i].Close()
	}
	f.awaitSessions(t, 1+len(clients)/2)
	node.play("CLIENT UNPAUSE => OK")
	for i := 1; i < len(clients); i += 2 {
		clients[i].expect("1")
		clients[i].play(fmt.Sprintf("WAIT 0 0 => 0; MGET {a}%d {a}%d => [nil 1]", i-1, i))
	}
}

func TestHalfCloseDuringOutage(t *testing.T) {
	t.Parallel()
	outage := append(slices.Repeat([]string{"-CLUSTERDOWN x"}, 9), "+OK") // lasts over 200 ms
	for request, want := range map[string]string{"GET a": "OK", "SET a 1": "-" + string(errAbandoned)} {
		l := listen(t)
		c := connect(t, l.Addr().String())
		c.send(request)
		closeWrite(c.Conn.Conn)
		startProxyOn(t, l, startFakeNode(t, outage...).addr)
		c.expect(want)
	}
}

func TestEachAbandonedWriteGetsAnError(t *testing.T) {
	t.Parallel()
	l := listen(t)
	c := connect(t, l.Addr().String())
	c.send("SET a 1", "INCR b", "MSET a 1 b 2", "BLPOP a 0", "FLUSHALL", "EVAL s 1 a", "INCR c")
	closeWrite(c.Conn.Conn)
	startProxyOn(t, l, startFakeNode(t, "-CLUSTERDOWN x").addr, func(o *Options) { o.RetryFor = time.Hour })
	c.expect(append(slices.Repeat([]string{"-" + string(errAbandoned)}, 7), closed)...)
}

// The node discards the first write, and the later ones are never sent.
func TestHalfCloseDuringPause(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCairn(t).Addr()
	p := startProxy(t, addr)
	c, node := connect(t, p.addr), connect(t, addr)
	node.play("CLIENT PAUSE 600000 WRITE => OK")
	c.send("INCR a", "MULTI", "INCR b", "EXEC", "GET b", "INCR c")
	awaitPaused(t, node, 1)
	closeWrite(c.Conn.Conn)
	abandoned := "-" + string(errAbandoned)
	c.expect(abandoned, "OK", "QUEUED", abandoned, "nil", abandoned, closed)
	node.play("CLIENT UNPAUSE => OK")
	node.play("EXISTS a b c => 0")
}

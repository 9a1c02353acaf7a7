package server

import (
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestFailover swaps a primary and its replica while a client writes. The new primary must have
// exactly the acknowledged writes.
func TestFailover(t *testing.T) {
	t.Parallel()
	p, r := replicated(t, setup{}), replicated(t, setup{})
	host, port := r.hostPort()
	expect(t, r.dial(), "CONFIG SET replica-announce-port "+port, "+OK")
	follow(t, r, p)
	writer, admin := p.dial(), p.dial()
	acked := 0
	var writes sync.WaitGroup
	writes.Go(func() {
		for {
			v, err := writer.Do("INCR", "n")
			if err != nil || v.IsError() {
				if v.Text != resp.ErrReadOnly {
					t.Errorf("last write: got %v, %v; want READONLY", v, err)
				}
				return
			}
			acked++
		}
	})
	poll.Until(t, "the writer has started", func() bool { return do(t, admin, "GET n") != "$null" })
	expect(t, admin, "FAILOVER", "+OK")
	writes.Wait()
	expect(t, r.dial(), "GET n", `$"`+strconv.Itoa(acked)+`"`)
	expect(t, r.dial(), "SET k v", "+OK")
	poll.Until(t, "the old primary replicates from the new one", func() bool { return do(t, admin, "GET k") == `$"v"` })
	capable := p.dial()
	expect(t, capable, "CLIENT CAPA redirect", "+OK")
	expect(t, capable, "GET k", "-REDIRECT "+r.addr)
	expect(t, capable, "READONLY", "+OK")
	expect(t, capable, "GET k", `$"v"`)
	expect(t, capable, "SET k w", "-REDIRECT "+r.addr)
	expect(t, admin, "CONFIG GET replicaof", `*[$"replicaof" $"`+host+" "+port+`"]`)
	poll.Until(t, "the failover has ended", func() bool { return failoverState(t, admin) == "no-failover" })
}

// sendWaiting sends a write that blocks on a slot lock, and returns once it has blocked. The write
// continues when the lock is released.
func sendWaiting(t *testing.T, srv *testServer, c *wire.Conn) (lock *engine.Txn) {
	t.Helper()
	lock = srv.Store().NewTxn()
	lock.Lock([]uint16{keys.Slot([]byte("a"))}, false)
	_ = c.Send("MSET", "a", "1", "b", "2")
	if err := c.Flush(); err != nil {
		lock.Discard()
		t.Fatal(err)
	}
	poll.Until(t, "the write blocks", func() bool { return hasWriter(srv, "a") })
	return lock
}

// hasWriter reports whether a writer holds or waits for the key's slot.
func hasWriter(srv *testServer, key string) bool {
	txn := srv.Store().NewTxn()
	defer txn.Discard()
	return !txn.TryLock(keys.Slot([]byte(key)), false)
}

// TestPauseDuringAWrite checks that a write is paused even if it passed the pause check earlier and
// acquired its lock only afterwards. FAILOVER and CLIENT PAUSE rely on this.
func TestPauseDuringAWrite(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{portable: true})
	writer, admin := srv.dial(), srv.dial()
	lock := sendWaiting(t, srv, writer)
	paused := do(t, admin, "CLIENT PAUSE 60000 WRITE")
	lock.Discard()
	if paused != "+OK" {
		t.Fatal(paused)
	}
	poll.Until(t, "the write has released its locks", func() bool { return !hasWriter(srv, "a") })
	expect(t, admin, "EXISTS a b", ":0")
	expect(t, admin, "CLIENT UNPAUSE", "+OK")
	if v, err := writer.Receive(); err != nil || v.String() != "+OK" {
		t.Errorf("the write: %v, %v", v, err)
	}
}

func failoverState(t testing.TB, c *wire.Conn) string {
	_, rest, _ := strings.Cut(do(t, c, "INFO replication"), "master_failover_state:")
	state, _, _ := strings.Cut(rest, `\r`)
	return state
}

// withSilentReplica starts a primary whose replica advertises a port that never responds.
func withSilentReplica(t *testing.T) (p, r *testServer, port string) {
	t.Helper()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { silent.Close() })
	_, port, _ = net.SplitHostPort(silent.Addr().String())
	p, r = replicated(t, setup{}), replicated(t, setup{}, "--replica-announce-port", port)
	follow(t, r, p)
	return p, r, port
}

// TestFailoverThatFails checks that writes stay paused while the replica does not respond, and
// resume when the failover is aborted or rejected.
func TestFailoverThatFails(t *testing.T) {
	t.Parallel()
	p, r, elsewhere := withSilentReplica(t)
	admin, writer := p.dial(), p.dial()
	expect(t, admin, "FAILOVER TO 127.0.0.1 "+elsewhere+" TIMEOUT 20000", "+OK")
	poll.Until(t, "the failover is in progress", func() bool { return failoverState(t, admin) == "failover-in-progress" })
	_ = writer.Send("SET", "k", "v")
	if err := writer.Flush(); err != nil {
		t.Fatal(err)
	}
	expect(t, admin, "GET k", "$null")
	expect(t, admin, "FAILOVER", "-ERR FAILOVER already in progress.")
	expect(t, admin, "REPLICAOF NO ONE", "-ERR REPLICAOF not allowed while failing over.")
	expect(t, admin, "FAILOVER ABORT", "+OK")
	if v, err := writer.Receive(); err != nil || v.String() != "+OK" {
		t.Errorf("the write: %v, %v", v, err)
	}
	host, port := r.hostPort()
	expect(t, r.dial(), "CONFIG SET replica-announce-port "+port, "+OK")
	expect(t, admin, "CONFIG SET masterauth unknown", "+OK")
	expect(t, admin, "CLIENT KILL TYPE replica", ":1")
	poll.Until(t, "the failover starts", func() bool { return do(t, admin, "FAILOVER TO "+host+" "+port) == "+OK" })
	expect(t, writer, "SET k w", "+OK")
	expect(t, admin, "FAILOVER ABORT", "-ERR No failover in progress.")
	caughtUp(t, r, p)
}

// TestFailoverSameAsRedis compares the errors for invalid FAILOVER requests with Redis's.
func TestFailoverSameAsRedis(t *testing.T) {
	testnode.Parallel(t)
	theirs, ours := []*testnode.Node{testnode.StartRedis(t, "--repl-diskless-sync-delay", "0"), testnode.StartRedis(t)}, []*testServer{replicated(t, setup{}), replicated(t, setup{})}
	same := func(i int, lines string) {
		t.Helper()
		redis, err := theirs[i].Dial()
		if err != nil {
			t.Fatal(err)
		}
		defer redis.Close()
		cairn := ours[i].dial()
		for line := range strings.Lines(lines) {
			line = strings.TrimSpace(line)
			if want, got := do(t, redis, line), do(t, cairn, line); got != want {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	}
	same(0, `FAILOVER
		FAILOVER ABORT
		FAILOVER ABORT x
		FAILOVER FORCE
		FAILOVER TO a
		FAILOVER TO a x
		FAILOVER TO a 1
		FAILOVER TO a 1 TO a 1
		FAILOVER TIMEOUT
		FAILOVER TIMEOUT x
		FAILOVER TIMEOUT 0
		FAILOVER TIMEOUT 5 TIMEOUT 6
		FAILOVER x`)
	follow(t, ours[1], ours[0])
	redis, err := theirs[1].Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	expect(t, redis, "REPLICAOF 127.0.0.1 "+strconv.Itoa(theirs[0].Port), "+OK")
	poll.Until(t, "Redis's replica is up", func() bool { return strings.Contains(do(t, redis, "INFO replication"), "master_link_status:up") })
	same(0, `FAILOVER FORCE
		FAILOVER FORCE TIMEOUT 5
		FAILOVER TO 127.0.0.1 1
		FAILOVER TO 127.0.0.1 1 FORCE`)
	same(1, `FAILOVER
		FAILOVER TO 127.0.0.1 1`)
}

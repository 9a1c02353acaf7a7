package server

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// hold locks the slots of the keys, as a slow command would, until release is called.
func (s *testServer) hold(write bool, names ...string) (release func()) {
	var slots []uint16
	for _, name := range names {
		slots = append(slots, keys.Slot([]byte(name)))
	}
	txn := s.Store().NewTxn()
	txn.Lock(slots, write)
	s.t.Cleanup(txn.Discard)
	return txn.Discard
}

// awaitLockWaiters waits until n jobs have a ticket or are parked, and returns the tickets.
func (s *testServer) awaitLockWaiters(n int) (tickets int) {
	s.t.Helper()
	if _, portable := s.driver.(*netDriver); portable {
		s.t.Skip("the portable driver has no workers")
	}
	l := &s.workers.locks
	poll.Until(s.t, "the requests wait for their locks", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		tickets = l.tickets
		return tickets+int(l.parked.Load()) == n
	})
	return tickets
}

// lastReply reads n replies and returns the last.
func lastReply(t *testing.T, c *wire.Conn, n int) string {
	t.Helper()
	var v wire.Value
	for range n {
		var err error
		if v, err = c.Receive(); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
	}
	return v.String()
}

// Requests that wait for a slot hold neither a worker nor their other slots.
func TestLockWaitersDelayNoOthers(t *testing.T) {
	t.Parallel()
	const incr = "redis.call('incr','n')redis.call('get','hot')"
	// The slot of b precedes that of hot, and the slot of a follows it.
	for name, lines := range map[string][]string{
		"read":                    {"GET hot", "INCR n"},
		"after other requests":    {"DEBUG SLEEP 0", "INCR n", "SET hot 1"},
		"several slots":           {"MSET a 1 hot 1 b 1", "INCR n"},
		"transaction":             {"MULTI", "GET b", "INCR n", "GET hot", "EXEC"},
		"linked key":              {"TS.ADD series * 1", "INCR n"},
		"undeclared key":          {"EVAL " + incr + " 1 n"},
		"script in a transaction": {"MULTI", "EVAL " + incr + " 2 n hot", "EXEC"},
		"undeclared in the same":  {"MULTI", "EVAL " + incr + " 1 n", "EXEC"},
	} {
		t.Run(name, func(t *testing.T) {
			const waiters = 3 * ticketsPerLock
			srv := start(t, setup{args: []string{"--worker-threads", "1"}})
			other := srv.dial()
			send(t, other, "TS.CREATE series DUPLICATE_POLICY last", "TS.CREATE {hot}sums", "TS.CREATERULE series {hot}sums AGGREGATION sum 10")
			lastReply(t, other, 3)
			release := srv.hold(true, "hot")
			var conns []*wire.Conn
			for i := range waiters {
				conns = append(conns, srv.dial())
				send(t, conns[i], lines...)
				srv.awaitLockWaiters(i + 1)
			}
			poll.Until(t, "most requests are parked", func() bool { return srv.awaitLockWaiters(waiters) <= 2*ticketsPerLock })
			expect(t, other, "DEBUG SLEEP 0", "+OK")
			expect(t, other, "MSET a 2 b 2 {n}x 2 {series}x 2", "+OK")
			release()
			for _, c := range conns {
				lastReply(t, c, len(lines))
			}
			expect(t, other, "GET n", fmt.Sprintf(`$"%d"`, waiters))
			srv.awaitLockWaiters(0)
		})
	}
}

// Without a free ticket, a request still waits only for its own slot.
func TestMoreLockedSlotsThanTickets(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{prepare: func(s *Server) { s.workers.locks.limit = 2 }})
	srv.hold(true, "a", "b")
	send(t, srv.dial(), "GET a")
	send(t, srv.dial(), "GET b")
	srv.awaitLockWaiters(2)
	c, release := srv.dial(), srv.hold(true, "c")
	send(t, c, "INCR c")
	expectSilence(t, "a locked key was written", c)
	srv.awaitLockWaiters(2)
	release()
	if got := lastReply(t, c, 1); got != ":1" {
		t.Errorf("got %s", got)
	}
}

// A script that was parked for the world lock must get it, although it first asks for its slots.
func TestParkedScriptsGetWorldLock(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{prepare: func(s *Server) { s.workers.locks.limit = 2 }})
	clients := make([]*wire.Conn, 40)
	for i := range clients {
		clients[i] = srv.dial()
	}
	for range 5 {
		for i, c := range clients {
			send(t, c, fmt.Sprint("EVAL redis.call('sort',KEYS[1],'by','w*')return(redis.call('incr','n')) 1 k", i))
		}
		for _, c := range clients {
			lastReply(t, c, 1)
		}
	}
	expect(t, clients[0], "GET n", `$"200"`)
}

// A writer of several slots gets its turn among readers that never leave any of them free.
func TestReadersDoNotStarveWriter(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 4 * ticketsPerLock {
			c, key := srv.dial(), "ab"[i%2:][:1]
			wg.Go(func() {
				for {
					v, err := c.Must("EVAL_RO", "for i = 1, 20000 do end return redis.call('get', KEYS[1])", "1", key)
					if err != nil {
						t.Error(err)
					}
					if v.Text == "9" || t.Failed() {
						return
					}
				}
			})
		}
		c := srv.dial()
		for i := range 10 {
			expect(t, c, fmt.Sprint("MSET a ", i, " b ", i), "+OK")
		}
	})
}

func TestScriptInTransactionLocksItsKeys(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		srv.hold(true, "hot")
		c := srv.dial()
		send(t, c, "WATCH a", "MULTI", "INCR a", "EVAL return(redis.call('incr','b')) 1 a", "EXEC")
		if got := lastReply(t, c, 5); got != "*[:1 :1]" {
			t.Errorf("got %s", got)
		}
	})
}

// A transaction that runs again because its script lacks a lock takes effect once, and keeps its
// watches in between.
func TestTransactionRerun(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{})
	c, other, subscriber := srv.dial(), srv.dial(), srv.dial()
	do(t, subscriber, "SUBSCRIBE ch")
	for _, step := range [][2]string{{"SET a 1", "*null"}, {"GET a", "*[:2 :1 +OK :1]"}} {
		release := srv.hold(false, "hot")
		send(t, c, "WATCH a", "MULTI", "INCR a", "PUBLISH ch first", "SELECT 1", "EVAL return(redis.call('incr','hot')) 0", "EXEC")
		srv.awaitLockWaiters(1)
		do(t, other, step[0])
		release()
		if got := lastReply(t, c, 7); got != step[1] {
			t.Errorf("after %s: got %s, want %s", step[0], got, step[1])
		}
	}
	expect(t, other, "PUBLISH ch second", ":1")
	if got := lastReply(t, subscriber, 2); !strings.Contains(got, "second") {
		t.Errorf("got %s as the second message", got)
	}
	if info := do(t, other, "INFO commandstats"); !strings.Contains(info, "cmdstat_incr:calls=2,") {
		t.Errorf("INCR was not counted twice: %s", info)
	}

	// FLUSHDB needs the world lock, and CLIENT SETNAME cannot be rolled back.
	const flush = "EVAL return(redis.call('flushdb')) 0"
	send(t, c, "MULTI", "INCR hot", flush, "EXEC")
	if got := lastReply(t, c, 4); got != "*[:2 +OK]" {
		t.Errorf("got %s", got)
	}
	send(t, c, "MULTI", "CLIENT GETNAME", "CLIENT SETNAME x", flush, "EXEC")
	if got := lastReply(t, c, 5); got != "*[$null +OK +OK]" {
		t.Errorf("got %s", got)
	}
}

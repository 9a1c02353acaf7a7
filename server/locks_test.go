package server

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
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
	steps := 20_000
	if testing.Short() { // under the race detector, such long scripts would starve other tests
		steps = 500
	}
	script := fmt.Sprintf("for i = 1, %d do end return redis.call('get', KEYS[1])", steps)
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 4 * ticketsPerLock {
			c, key := srv.dial(), "ab"[i%2:][:1]
			wg.Go(func() {
				for {
					v, err := c.Must("EVAL_RO", script, "1", key)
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

func TestStalledWritersHoldNoWorker(t *testing.T) {
	t.Parallel()
	var blocked atomic.Bool
	resumed := make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	srv := start(t, setup{args: []string{"--worker-threads", "1"}, store: func(o *engine.Options) {
		o.RecordCacheBytes, o.MemTableBytes, o.MemTables = 4<<20, 1<<20, 4
		o.FS = errorfs.Wrap(o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") && blocked.Load() {
				<-resumed
			}
			return nil
		}))
	}})
	// The copy is admitted before the stall, and meets it when it commits a part.
	other, copier := srv.dial(), srv.dial()
	expect(t, other, "RPUSH list"+numbered(" %d", 5000), ":5000")
	release := srv.hold(true, "list")
	send(t, copier, "COPY list {list}2")
	srv.awaitLockWaiters(1)
	blocked.Store(true)
	for i := range 33 { // only a flush can end the stall that this much log causes
		k := engine.Key{Slot: keys.Slot([]byte("f")), Name: fmt.Appendf(nil, "{f}%d", i)}
		txn := srv.Store().NewTxn()
		txn.Lock([]uint16{k.Slot}, true)
		if err := errors.Join(txn.Put(k, keys.Header{Type: keys.TypeString}, make([]byte, 1<<20)), txn.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	poll.Until(t, "writes stall", func() bool { return srv.Store().Stats().Stalled })
	release()
	srv.awaitLockWaiters(0)
	const writers = 6 * ticketsPerLock
	conns := []*wire.Conn{copier}
	for i := range writers {
		conns = append(conns, srv.dial())
		send(t, conns[i+1], []string{"INCR n", "DEL missing"}[i%2])
	}
	if tickets := srv.awaitLockWaiters(writers); tickets > 2*ticketsPerLock {
		t.Errorf("%d writers have a goroutine", tickets)
	}
	expect(t, other, "DEBUG SLEEP 0", "+OK")
	resume()
	for _, c := range conns {
		lastReply(t, c, 1)
	}
	expect(t, other, "GET n", fmt.Sprintf(`$"%d"`, writers/2))
	srv.awaitLockWaiters(0)
}

func TestWaitingMigrateHoldsNoWorker(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--worker-threads", "1"}})
	c, release := srv.dial(), srv.hold(true, "k")
	send(t, c, "MIGRATE "+strings.Replace(srv.addr, ":", " ", 1)+" k 0 1000")
	expectSilence(t, "a locked key was read", c)
	expect(t, srv.dial(), "DEBUG SLEEP 0", "+OK")
	release()
	if got := lastReply(t, c, 1); got != "+NOKEY" {
		t.Errorf("got %s", got)
	}
}

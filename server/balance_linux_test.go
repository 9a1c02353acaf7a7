package server

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// connsPerLoop returns the number of connections of each loop.
func connsPerLoop(srv *testServer) []int {
	loops := srv.driver.(*epollDriver).loops
	counts := make([]int, len(loops))
	srv.node.Clients.Each(func(c *clients.Client) bool {
		counts[slices.Index(loops, c.Conn.(*conn).loop.Load())]++
		return true
	})
	return counts
}

func TestConnectionsFollowLoopsInUse(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{
		noServe: true,
		args:    []string{"--io-threads", "1", "--cold-io-threads", "3"},
		store:   func(o *engine.Options) { o.RecordCacheBytes = 1 << 20 },
	})
	// Rounds end by count instead of time, because a slow machine serves too few reads in each.
	runLoops(t, srv, func(l, _ *loop) {
		l.lastCron = time.Now().Add(time.Hour)
		if l.traffic.requests >= minBalancedReads {
			l.lastCron = time.Now().Add(-cronEvery)
		}
	})
	var conns []*wire.Conn
	for range 6 {
		conns = append(conns, srv.dial())
	}
	await := func(want ...int) {
		t.Helper()
		poll.Until(t, fmt.Sprint("the loops have ", want, " connections"), func() bool {
			for i := range minBalancedReads * len(conns) {
				expect(t, conns[i%len(conns)], "EXISTS missing", ":0")
			}
			return slices.Equal(connsPerLoop(srv), want)
		})
	}
	await(6, 0, 0)
	for i := range 200 {
		expect(t, conns[0], fmt.Sprintf("SET k%d %010000d", i, i), "+OK")
	}
	await(2, 2, 2)
	expect(t, conns[0], "FLUSHALL", "+OK")
	await(6, 0, 0)
}

// runLoops runs the loops of a server started with noServe. Before each iteration, it calls
// fn on the loop's goroutine, with that loop and the next one.
func runLoops(t *testing.T, srv *testServer, fn func(l, next *loop)) {
	loops := srv.driver.(*epollDriver).loops
	var running sync.WaitGroup
	for i, l := range loops {
		running.Go(func() {
			for events := make([]unix.EpollEvent, maxEvents); !l.stopped; l.turn(events) {
				fn(l, loops[(i+1)%len(loops)])
			}
		})
	}
	t.Cleanup(func() {
		for _, l := range loops {
			l.stopRequested.Store(true)
			l.notify()
		}
		running.Wait()
	})
}

// startMoving starts a server whose loops pass on half of their connections after every iteration.
func startMoving(t *testing.T) *testServer {
	srv := start(t, setup{noServe: true, args: []string{"--io-threads", "3", "--appendfsync", "always"}})
	runLoops(t, srv, func(l, next *loop) {
		for _, c := range l.conns {
			if c != nil && c.movable() && rand.IntN(2) == 0 && !l.stopRequested.Load() {
				l.move(c, next)
			}
		}
	})
	return srv
}

func TestShutdownAnswersMovingConnection(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{noServe: true, args: []string{"--io-threads", "1", "--cold-io-threads", "2"}})
	loops, events := srv.driver.(*epollDriver).loops, make([]unix.EpollEvent, maxEvents)
	source, target := loops[0], loops[1]
	c := srv.dial()
	ping := func() {
		if _, err := c.Write([]byte("PING\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	ping()
	var moving *conn
	poll.Until(t, "the first request is answered", func() bool {
		source.turn(events)
		if i := slices.IndexFunc(source.conns, func(c *conn) bool { return c != nil && c.movable() }); i >= 0 {
			moving = source.conns[i]
		}
		return moving != nil
	})
	ping()
	poll.Until(t, "the second request has arrived", func() bool {
		n, _ := unix.IoctlGetInt(moving.fd, unix.SIOCINQ)
		return n > 0
	})
	source.move(moving, target)
	target.stopRequested.Store(true)
	target.x.pinStore()
	target.shutdownStep() // before it has seen its inbox
	target.x.unpinStore()
	for !target.stopped {
		target.turn(events)
	}
	for range 2 {
		if v, err := c.Receive(); err != nil || v.Text != "PONG" {
			t.Fatalf("got %v, %v; want PONG", v, err)
		}
	}
}

func TestMovingConnections(t *testing.T) {
	t.Parallel()
	srv := startMoving(t)
	writer, subscriber, popper := srv.dial(), srv.dial(), srv.dial()
	receive := func(c *wire.Conn, want string) {
		t.Helper()
		if v, err := c.Receive(); err != nil || strings.Join(v.Strings(), " ") != want {
			t.Fatalf("got %v, %v; want %s", v, err, want)
		}
	}
	do(t, subscriber, "SUBSCRIBE news")
	for i := range 20 {
		popper.Send("BLPOP", "list", "0")
		if err := popper.Flush(); err != nil {
			t.Fatal(err)
		}
		expect(t, writer, "MULTI", "+OK")
		expect(t, writer, fmt.Sprint("PUBLISH news ", i), "+QUEUED")
		expect(t, writer, fmt.Sprint("RPUSH list ", i), "+QUEUED")
		expect(t, writer, "EXEC", "*[:1 :1]")
		receive(subscriber, fmt.Sprint("message news ", i))
		receive(popper, fmt.Sprint("list ", i))
	}
	expect(t, writer, "CLIENT KILL USER default", ":2")
	poll.Until(t, "the killed connections are closed", func() bool { return srv.node.Clients.Len() == 1 })
	if srv.node.Stats.Sum(stats.Moves) == 0 {
		t.Error("no connection moved")
	}
}

// Loops that compete for the same slots run each request once, and count it once.
func TestLoopsCountExactly(t *testing.T) {
	t.Parallel()
	const conns, rounds, pipeline = 8, 10, 50
	srv := start(t, setup{args: []string{"--io-threads", "8"}})
	admin := srv.dial()
	lock := srv.Store().NewTxn()
	defer lock.Discard()
	lock.Lock([]uint16{keys.Slot([]byte("n"))}, true)
	var all sync.WaitGroup
	for range conns {
		c := srv.dial()
		all.Go(func() {
			for range rounds {
				_, err := c.Write([]byte(strings.Repeat("GET missing\r\nINCR n\r\nGET n\r\n", pipeline)))
				for i := 0; i < 3*pipeline && err == nil; i++ {
					_, err = c.Receive()
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	poll.Until(t, "all requests wait on workers", func() bool { return srv.node.Stats.Sum(stats.Handovers) >= conns })
	expect(t, admin, "PING", "+PONG")
	lock.Discard()
	all.Wait()
	check := func(request string, parts ...string) {
		t.Helper()
		got := do(t, admin, request)
		for _, want := range parts {
			if !strings.Contains(got, want) {
				t.Errorf("%s: missing %s in %s", request, want, got)
			}
		}
	}
	check("INFO stats commandstats", "keyspace_hits:4000", "keyspace_misses:4000", "cmdstat_get:calls=8000,", "total_commands_processed:12001")
	check("LATENCY HISTOGRAM incr", `"calls" :4000 `)
	expect(t, admin, "GET n", `$"4000"`)
	expect(t, admin, "CONFIG RESETSTAT", "+OK")
	check("INFO stats", "keyspace_hits:0", "eventloop_worker_handovers:0", "eventloop_lock_collisions:0")
	expect(t, admin, "LATENCY HISTOGRAM incr", "*[]")
}

package server

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/stats"
)

// feed adds requests to the connection's input.
func (c *benchConn) feed(requests string) {
	c.reader.Filled(copy(c.reader.Space(len(requests)), requests))
}

// interleave runs INCRs of random keys on eight executors, one request each in turn, as on eight
// cores. Each executor assumes the given number of loops. It returns the fractions of the requests
// that collided and that needed a worker.
func interleave(t *testing.T, loops int) (collided, handedOver float64) {
	const (
		executors, rounds = 8, 3000
		// A loop retries after it has served other connections, here one pipeline.
		retryAfter = 16
	)
	srv := start(t, setup{noServe: true})
	var conns [executors][retryAfter]*benchConn
	for i := range conns {
		for j := range conns[i] {
			conns[i][j] = newBenchConnTo(t, srv)
		}
		x := conns[i][0].loop
		x.setLoops(loops)
		x.pinStore()
		defer x.unpinStore()
		defer x.commitGroup()
	}
	rng := rand.New(rand.NewPCG(1, 2))
	requests := 0.0
	for round := range rounds {
		for i := range conns {
			x, c := conns[i][0].loop, conns[i][round%retryAfter]
			first := c.reader.Buffered() == 0
			if first {
				c.feed(fmt.Sprintf("INCR k%d\r\n", rng.Int()))
				requests++
			}
			x.busy = 0 // the size of a group must not depend on the machine
			v := x.run(c.conn)
			if first && (v == contended || v == wouldBlock) {
				collided++
			}
			switch v {
			case full:
				x.commitGroup()
			case wouldBlock:
				handedOver++
				_, _, _ = c.reader.Next() // a worker would wait for the other executors
			}
		}
	}
	return collided / requests, handedOver / requests
}

func TestCollisionsOfEightLoops(t *testing.T) {
	t.Parallel()
	baseline, _ := interleave(t, 1)
	collided, handedOver := interleave(t, 8)
	t.Logf("%.1f%% of requests collide (with full groups: %.1f%%), and %.2f%% need a worker", 100*collided, 100*baseline, 100*handedOver)
	if collided == 0 || collided > 0.04 || handedOver > 0.001 {
		t.Error("want some collisions, at most 4%, and at most 0.1% on workers")
	}
}

func TestCollisionCommitsAndRetries(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{noServe: true})
	c := newBenchConnTo(t, srv)
	x := c.loop
	x.setLoops(2)
	x.pinStore()
	defer x.unpinStore()
	defer x.commitGroup()
	run := func(want verdict) {
		t.Helper()
		v := x.run(c.conn)
		for ; v == full; v = x.run(c.conn) { // groupTime passed on a busy machine
			x.commitGroup()
		}
		if v != want {
			t.Fatalf("got verdict %d, want %d", v, want)
		}
	}
	lock := srv.Store().NewTxn()
	defer lock.Discard()
	slot := []uint16{keys.Slot([]byte("a"))}

	lock.Lock(slot, true)
	c.feed("INCR b\r\nMSET c 1 a 1\r\nINCR b\r\n")
	run(contended)
	if x.txn.Locked(keys.Slot([]byte("b"))) || x.txn.Locked(keys.Slot([]byte("c"))) {
		t.Error("the loop kept its locks after a collision")
	}
	lock.Discard()
	run(ran)
	x.commitGroup()
	if got := strings.Join(strings.Fields(string(c.Out.Buf)), " "); got != ":1 +OK :2" {
		t.Errorf("got replies %s", got)
	}

	lock.Lock(slot, true)
	c.feed("GET a\r\n")
	for range maxCollisions - 1 {
		run(contended)
	}
	run(wouldBlock)
	if n := srv.node.Stats.Sum(stats.Collisions); n != 1+maxCollisions {
		t.Errorf("counted %d collisions", n)
	}
}

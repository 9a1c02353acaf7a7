package server

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"golang.org/x/sys/unix"
)

// A connection with a huge pipeline delays others by about one commit group. Another client is
// answered in the same loop iteration, which runs at most two groups of the pipeline: one just read
// and one left over.
func TestEnormousPipelineIsFair(t *testing.T) {
	for name, requests := range map[string]string{
		"writes": "INCR n\r\n",
		"cheap":  "INCR n\r\n" + strings.Repeat("PING\r\n", 9),
		"large":  "INCR n\r\nECHO " + strings.Repeat("v", 20_000) + "\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkFairness(t, requests)
		})
	}
}

// onWorker reports whether the loop is not currently serving the connection.
func onWorker(c *conn) bool { return c != nil && c.phase != serving }

// checkFairness repeatedly sends the requests, one of which is INCR n.
func checkFairness(t *testing.T, requests string) {
	srv := start(t, setup{noServe: true})
	l := srv.driver.(*epollDriver).loops[0]
	events := make([]unix.EpollEvent, maxEvents)
	defer func() {
		for l.stopRequested.Store(true); !l.stopped; {
			l.turn(events)
		}
	}()
	greedy, other := srv.dial(), srv.dial()
	first := make(chan error, 1)
	go func() {
		_, err := other.Must("SET", "n", "0")
		first <- err
	}()
	for len(first) == 0 { // possibly through a worker
		l.turn(events)
	}
	if err := <-first; err != nil {
		t.Fatal(err)
	}

	times := min(100_000, 32<<20/len(requests))
	pipeline := bytes.Repeat([]byte(requests), times)
	var client sync.WaitGroup
	defer client.Wait()
	defer greedy.Close()
	client.Go(func() { _, _ = greedy.Write(pipeline) })
	client.Go(func() { _, _ = io.Copy(io.Discard, greedy.Conn) })
	last := int64(0)
	for last < int64(times)/4 {
		other.Send("INCRBY", "n", "0")
		if err := other.Flush(); err != nil {
			t.Fatal(err)
		}
		l.turn(events)
		direct := true // no worker was involved
		for ; slices.ContainsFunc(l.conns, onWorker); direct = false {
			l.turn(events)
		}
		v, err := other.Receive()
		if err != nil {
			t.Fatal(err)
		}
		if ran := (v.Int() - last) * int64(strings.Count(requests, "\n")); direct && ran > 2*groupCommands {
			t.Errorf("%d pipelined commands ran between two requests", ran)
		}
		last = v.Int()
	}
}

// TestManyPipelinesAreFair checks that clients that send again as soon as they get their replies
// do not starve others. An iteration runs each client's input about once.
func TestManyPipelinesAreFair(t *testing.T) {
	t.Parallel()
	const clients, pipeline = 200, 16
	srv := start(t, setup{noServe: true})
	l := srv.driver.(*epollDriver).loops[0]
	events := make([]unix.EpollEvent, maxEvents)
	request := bytes.Repeat([]byte("INCR n\r\n"), pipeline)
	var all sync.WaitGroup
	defer all.Wait()
	for range clients {
		c := srv.dial()
		defer c.Close()
		all.Go(func() {
			for {
				if _, err := c.Write(request); err != nil {
					return
				}
				for range pipeline {
					if _, err := c.Receive(); err != nil {
						return
					}
				}
			}
		})
	}
	defer func() {
		for l.stopRequested.Store(true); !l.stopped; {
			l.turn(events)
		}
	}()
	peak := uint64(0)
	for range seeds.Cases(soak.Size(32, 100)) {
		before := srv.node.Stats.TotalCalls()
		l.turn(events)
		peak = max(peak, srv.node.Stats.TotalCalls()-before)
	}
	t.Logf("at most %d commands per iteration", peak)
	if peak > 3*clients*pipeline {
		t.Errorf("one iteration ran %d commands for %d clients with pipelines of %d", peak, clients, pipeline)
	}
}

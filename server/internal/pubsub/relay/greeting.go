package relay

import (
	"bufio"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// A restarted node knows no subscribers until its peers reconnect, so its messages would be lost
// during their backoff. It therefore greets each peer on a short-lived stream. The peer answers
// once it has reconnected.

const (
	// GreetTimeout is how long Greet waits for the peers.
	GreetTimeout = ackTimeout
	// welcomePoll is how often a greeted node checks its link, and retries if it has failed.
	welcomePoll = 10 * time.Millisecond
	// returnTimeout is how long a greeting overrides the report that its sender has failed.
	returnTimeout = time.Minute
)

// Greet asks all peers to connect. Call it once, as soon as their streams are passed to Serve.
func (r *Relay) Greet() {
	r.wg.Go(func() {
		defer close(r.greeted)
		ctx, cancel := context.WithTimeout(r.ctx, GreetTimeout)
		defer cancel()
		var greetings sync.WaitGroup
		for _, id := range r.o.Peers() {
			greetings.Go(func() { r.greet(ctx, id) })
		}
		greetings.Wait()
	})
}

// Greeted returns a channel that is closed once all reachable peers have answered Greet, or nil if
// they have.
func (r *Relay) Greeted() <-chan struct{} { return unlessClosed(r.greeted) }

func (r *Relay) greet(ctx context.Context, id slotmap.NodeID) {
	conn, err := r.o.Dial(ctx, id)
	if err != nil {
		return
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	// Nodes that ignore the greeting also acknowledge the second frame.
	if _, err := conn.Write(appendInterest(appendSeq(nil, frameGreeting, 0), 0, nil)); err == nil {
		_, _, _ = readFrame(bufio.NewReader(conn), nil)
	}
}

// welcome returns once a peer that has just started knows this node's interests.
func (r *Relay) welcome(id slotmap.NodeID) {
	r.mu.Lock()
	if !slices.Contains(r.o.Peers(), id) {
		r.returned[id] = time.Now()
	}
	r.connect()
	r.announce(nil, nil)
	l, seq := r.links[id], r.seq
	r.mu.Unlock()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(l.ctx, GreetTimeout)
	defer cancel()
	for !l.acks.reached(seq) && ctx.Err() == nil {
		wake.Notify(l.redial)
		wake.Sleep(ctx, welcomePoll)
	}
}

// peers returns the nodes to connect to. The caller holds mu.
func (r *Relay) peers() map[slotmap.NodeID]bool {
	peers := make(map[slotmap.NodeID]bool)
	for _, id := range r.o.Peers() {
		peers[id] = true
	}
	for id, at := range r.returned {
		if peers[id] || time.Since(at) > returnTimeout {
			delete(r.returned, id)
		} else {
			peers[id] = true
		}
	}
	return peers
}

// Package relay forwards pub/sub messages between the nodes of a cluster.
//
// A node with subscribers opens a dedicated stream to every other node, announces the channels and
// patterns that it is interested in, and receives the matching messages over the same stream. A
// message therefore goes only to nodes that have subscribers for it, and a node without subscribers
// causes no traffic. A subscription is confirmed once every reachable node has acknowledged it
// (Relay.Subscribe).
//
// A proxy presents the cluster as one server, so its connections need more: each node also reports
// its subscriber counts (counts.go), replies wait for the peers (Relay.Sync), and a node that
// starts asks its peers to connect (greeting.go). A hung peer is awaited only once (acks.go).
//
// Each frame is length(4) type(1) body. Integers are big-endian.
//
//	subscriber → publisher   'w'  seq(8) changes      changes of interest, up to seq
//	publisher → subscriber   'k'  seq(8)              acknowledges changes up to seq
//	publisher → subscriber   'm'  kind(1) length(4) channel payload
//	publisher → subscriber   's'  origin(8) seq(8) proxiedOnly(1), then as 'm'; see pubsub.Stamp
//	subscriber → publisher   'c'  kind(1) hash(8) subscribers(4) proxied(4) name
//	publisher → subscriber   'p'  seq(8)              probe: asks for a receipt
//	subscriber → publisher   'r'  seq(8)              the messages before the probe are delivered
//	starting node → peer     'g'  0(8)                greeting
//
//	change: '+' or '-', kind(1), then hash(8) of a channel, or length(4) pattern
//
// Channels are announced by hash. A collision only forwards a message that has no subscriber. A
// node ignores frames of unknown types, and any bytes after the fields that it knows. A stream
// starts with receipt 0 and probe 0, without which release 1.0.0-rc.1 uses only 'w', 'k' and 'm'.
package relay

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// Options configure a Relay.
type Options struct {
	Hub *pubsub.Hub
	// Peers returns the other nodes that may be reachable.
	Peers func() []slotmap.NodeID
	// Dial opens a stream to a peer, which passes it to Serve.
	Dial func(ctx context.Context, to slotmap.NodeID) (net.Conn, error)
	// IsReplica reports whether a peer is a replica of this node.
	IsReplica func(slotmap.NodeID) bool
	// Tick is called several times per second while there are subscribers.
	Tick   func()
	Logger *slog.Logger
}

const (
	// tickInterval is how often the relay checks for new nodes.
	tickInterval = 200 * time.Millisecond
	// countInterval is the minimum time between reports of counts that no client waits for.
	countInterval = 10 * time.Millisecond
	// removalGrace is how long proxied subscribers still receive from a node that has been removed,
	// because proxies publish there until they notice.
	removalGrace = 6 * time.Second
	// interestTTL is how long an interest is retained after its last subscriber leaves, so that
	// short-lived subscribers do not cause an announcement to all nodes each time.
	interestTTL = 10 * time.Second
)

// Relay is one node's endpoint for forwarding messages.
type Relay struct {
	o       Options
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	kick    chan struct{} // wakes run when an interest is added
	changed chan struct{} // wakes reportCounts
	greeted chan struct{} // see Greeted

	mu        sync.Mutex
	interests map[topic]*interest
	seq       uint64 // sequence number of the last announcement
	links     map[slotmap.NodeID]*link
	returned  map[slotmap.NodeID]time.Time // greetings from nodes that Peers omits

	readers readers
}

// topic identifies a channel or pattern.
type topic struct {
	kind pubsub.Kind
	name string
}

// interest is the state of a topic that is announced to the other nodes.
type interest struct {
	seq      uint64          // of its announcement
	acked    <-chan struct{} // closed or nil once every reachable node has acknowledged it
	lastUsed time.Time       // when it was last subscribed to or seen to have subscribers
}

// New returns a relay that delivers messages from other nodes to the hub, and forwards the messages
// that are published through the hub to other nodes.
func New(o Options) *Relay {
	r := &Relay{
		o: o, kick: make(chan struct{}, 1), changed: make(chan struct{}, 1), greeted: make(chan struct{}),
		interests: make(map[topic]*interest), links: make(map[slotmap.NodeID]*link), returned: make(map[slotmap.NodeID]time.Time),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	o.Hub.Forward, o.Hub.ProxiedElsewhere = r.forward, r.proxiedElsewhere
	o.Hub.OnChange = func() { wake.Notify(r.changed) }
	r.wg.Go(r.reportCounts)
	r.wg.Go(r.run)
	return r
}

// Close closes all streams.
func (r *Relay) Close() {
	r.mu.Lock() // connect must not start a link during the wait
	r.cancel()
	r.mu.Unlock()
	r.readers.close()
	r.wg.Wait()
}

// HasSubscribers reports whether any peer subscribes to messages from this node.
func (r *Relay) HasSubscribers() bool { return r.readers.count.Load() > 0 }

// Subscribe announces interest in names. It returns a channel that is closed once all reachable
// nodes have acknowledged the interest, or nil if they already have. The caller must subscribe to
// the names in the hub within a few seconds.
func (r *Relay) Subscribe(kind pubsub.Kind, names [][]byte) <-chan struct{} {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	var changes []change
	var newest interest // its acknowledgement implies those of the others
	for _, name := range names {
		t := topic{kind, string(name)}
		e := r.interests[t]
		if e == nil {
			e = new(interest)
			r.interests[t] = e
			changes = append(changes, change{true, t})
		}
		if e.lastUsed = now; e.seq > newest.seq {
			newest = *e
		}
	}
	if len(changes) == 0 {
		return unlessClosed(newest.acked)
	}
	b := newBarrier()
	r.confirm(b, changes)
	for _, c := range changes {
		e := r.interests[c.topic]
		e.seq, e.acked = r.seq, b.done
	}
	wake.Notify(r.kick)
	return b.wait()
}

// Scope selects the streams that Sync waits for.
type Scope uint8

const (
	// Publications waits until the peers have delivered this node's messages to their mailboxes.
	Publications Scope = 1 << iota
	// Events is like Publications, but only for keyspace notifications to proxied subscribers.
	Events
	// Subscriptions waits until the peers have this node's subscriber counts, and this node has
	// delivered their messages to its mailboxes.
	Subscriptions
)

// Sync returns a channel that is closed once the reachable peers have caught up with the time of
// the call, or nil if they already have. It is closed within a second.
func (r *Relay) Sync(scope Scope) <-chan struct{} {
	b := newBarrier()
	if scope&(Publications|Events) != 0 {
		for peer := range r.readers.each {
			peer.receipts.await(b, peer.probe(scope))
		}
	}
	if scope&Subscriptions != 0 {
		r.mu.Lock()
		r.confirm(b, nil)
		r.mu.Unlock()
	}
	return b.wait()
}

// confirm announces changes and the current counts, and makes b wait for the acknowledgements. The
// caller holds mu.
func (r *Relay) confirm(b *barrier, changes []change) {
	r.announce(changes, r.o.Hub.TakeChanges())
	r.connect()
	for _, l := range r.links {
		l.acks.await(b, r.seq)
	}
}

// announce queues changes and counts for all peers under a new sequence number. The caller holds
// mu.
func (r *Relay) announce(changes []change, counts []pubsub.Count) {
	r.seq++
	for _, l := range r.links {
		l.announce(changes, counts)
	}
}

// reportCounts announces the changes of the subscriber counts.
func (r *Relay) reportCounts() {
	for {
		select {
		case <-r.changed:
		case <-r.ctx.Done():
			return
		}
		r.mu.Lock()
		if counts := r.o.Hub.TakeChanges(); len(counts) > 0 {
			r.announce(nil, counts)
		}
		r.mu.Unlock()
		wake.Sleep(r.ctx, countInterval)
	}
}

// connect opens a link to each peer and closes all other links. Without interests, it closes every
// link. The caller holds mu.
func (r *Relay) connect() {
	var peers map[slotmap.NodeID]bool
	if len(r.interests) > 0 && r.ctx.Err() == nil {
		peers = r.peers()
	}
	for id := range peers {
		if r.links[id] == nil {
			r.links[id] = newLink(r, id)
		}
	}
	now := time.Now()
	for id, l := range r.links {
		switch {
		case peers[id]:
			l.listed = now
		case l.connected && r.o.Hub.HasProxied() && now.Sub(l.listed) < removalGrace:
		default:
			l.cancel()
			delete(r.links, id)
		}
	}
}

// run maintains the links while there are interests.
func (r *Relay) run() {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	swept := time.Now()
	for {
		select {
		case <-tick.C:
		case <-r.ctx.Done():
			return
		}
		r.o.Tick()
		r.mu.Lock()
		if now := time.Now(); now.Sub(swept) > interestTTL/2 {
			swept = now
			r.sweep(now)
		}
		r.connect()
		idle := len(r.interests) == 0
		r.mu.Unlock()
		if idle {
			tick.Stop()
			select {
			case <-r.kick:
				tick.Reset(tickInterval)
			case <-r.ctx.Done():
				return
			}
		}
	}
}

// sweep withdraws the interests that have had no subscriber for interestTTL. The caller holds mu.
func (r *Relay) sweep(now time.Time) {
	var changes []change
	for t, e := range r.interests {
		switch {
		case r.o.Hub.Subscribers(t.kind, []byte(t.name)) > 0:
			e.lastUsed = now
		case now.Sub(e.lastUsed) > interestTTL:
			delete(r.interests, t)
			changes = append(changes, change{false, t})
		}
	}
	if len(changes) > 0 {
		r.announce(changes, nil)
	}
}

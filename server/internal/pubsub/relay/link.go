package relay

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

const (
	// minBackoff and maxBackoff bound the delay between attempts to connect to a node.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
	// pingInterval is the time between heartbeats, and streamTimeout is how long a read or write
	// may block.
	pingInterval  = 2 * time.Second
	streamTimeout = 3 * pingInterval
)

// link is the stream over which this node sends its interests to a peer and receives the matching
// messages.
type link struct {
	r      *Relay
	to     slotmap.NodeID
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // signals that there is something to send
	redial chan struct{} // ends the backoff
	acks   acks          // of Relay.seq
	probed atomic.Uint64 // the last probe on the current stream

	// Guarded by Relay.mu:
	listed    time.Time // when the peer was last among Relay.peers
	connected bool
	changes   []change       // not yet sent to the peer
	counts    []pubsub.Count // likewise
}

func newLink(r *Relay, to slotmap.NodeID) *link {
	l := &link{r: r, to: to, wake: make(chan struct{}, 1), redial: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(r.ctx)
	r.wg.Go(l.run)
	return l
}

// announce queues changes and counts for the peer. The caller holds Relay.mu.
func (l *link) announce(changes []change, counts []pubsub.Count) {
	if l.connected { // otherwise, announceAll covers them
		l.changes, l.counts = append(l.changes, changes...), append(l.counts, counts...)
		wake.Notify(l.wake)
	}
}

// run keeps the stream open, reconnecting as needed, until the link is canceled.
func (l *link) run() {
	defer l.cancel()
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		if conn, err := l.r.o.Dial(l.ctx, l.to); err == nil {
			backoff = minBackoff
			l.serve(conn)
		}
		l.r.mu.Lock()
		l.connected, l.changes, l.counts = false, nil, nil
		l.r.mu.Unlock()
		l.acks.setFailed(true)
		select {
		case <-time.After(backoff):
		case <-l.redial:
		case <-l.ctx.Done():
			return
		}
	}
}

// serve sends this node's interests and receives messages until the stream fails.
func (l *link) serve(conn net.Conn) {
	stop := context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	defer stop()
	writerDone := make(chan struct{})
	ended := make(chan struct{})
	l.probed.Store(0)
	l.announceAll()
	l.r.wg.Go(func() {
		defer close(writerDone)
		l.write(conn, ended)
	})
	l.read(conn)
	_ = conn.Close()
	close(ended)
	<-writerDone
}

// announceAll queues all current interests and counts for the peer.
func (l *link) announceAll() {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	l.connected, l.counts = true, l.r.o.Hub.Counts()
	for t := range l.r.interests {
		l.changes = append(l.changes, change{true, t})
	}
	l.acks.setFailed(false)
	wake.Notify(l.wake)
}

// write sends receipts and announcements. It also sends an announcement periodically as a
// heartbeat, which the peer acknowledges.
func (l *link) write(conn net.Conn, ended <-chan struct{}) {
	ping := time.NewTicker(pingInterval)
	defer ping.Stop()
	for announced := uint64(0); ; {
		select {
		case <-l.wake:
		case <-ping.C:
			announced = 0
		case <-ended:
			return
		}
		l.r.mu.Lock()
		seq, changes, counts := l.r.seq, l.changes, l.counts
		l.changes, l.counts = nil, nil
		l.r.mu.Unlock()
		frames := appendSeq(nil, frameReceipt, l.probed.Load())
		for _, c := range counts {
			frames = appendCount(frames, c)
		}
		if seq != announced {
			frames, announced = appendInterest(frames, seq, changes), seq
		}
		_ = conn.SetWriteDeadline(time.Now().Add(streamTimeout))
		if _, err := conn.Write(frames); err != nil {
			_ = conn.Close()
			return
		}
	}
}

// read handles acknowledgements, probes and messages from the peer.
func (l *link) read(conn net.Conn) {
	in := bufio.NewReaderSize(conn, readSize)
	var buf []byte
	for {
		_ = conn.SetReadDeadline(time.Now().Add(streamTimeout))
		kind, body, err := readFrame(in, buf)
		if err != nil {
			l.r.o.Logger.Debug("pub/sub stream from a peer ended", "node", l.to, "err", err)
			return
		}
		buf = body
		switch {
		case kind == frameAck && len(body) >= 8:
			l.acks.ack(binary.BigEndian.Uint64(body))
		case kind == frameProbe && len(body) >= 8:
			l.probed.Store(binary.BigEndian.Uint64(body))
			wake.Notify(l.wake)
		case kind == frameMessage || kind == frameStamped:
			if p, ok := parseMessage(kind, body); ok && kind == frameMessage {
				l.r.o.Hub.DeliverUnnumbered(p)
			} else if ok {
				l.r.o.Hub.Deliver(p)
			}
		}
	}
}

package relay

import (
	"bufio"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// maxQueuedBytes bounds the messages queued for a peer. A peer that reads too slowly loses them and
// must reconnect.
const maxQueuedBytes = 64 << 20

// readers is the set of peers that subscribe to messages published on this node.
type readers struct {
	count   atomic.Int32
	proxied atomic.Int64 // number of proxied subscriptions on all peers

	mu        sync.RWMutex
	closed    bool
	all       map[*reader]struct{}
	channels  map[uint64][]*reader
	nameBytes int // see maxNameBytes
}

// reader is a subscribing peer.
type reader struct {
	id       slotmap.NodeID
	conn     net.Conn
	box      *pubsub.Mailbox
	wake     chan struct{}
	channels map[uint64]struct{} // readers.mu guards channels, patterns and counts
	patterns map[string]struct{}
	counts   counts

	opened   bool          // probe 0 has been sent; only Relay.read uses this
	unprobed atomic.Bool   // a message has been posted since the last probe
	probeMu  sync.Mutex    // orders probes
	probes   atomic.Uint64 // sequence number of the last probe
	receipts acks
	// These are like unprobed and probes, for keyspace notifications to proxied subscribers.
	unprobedEvent atomic.Bool
	eventProbe    uint64 // guarded by probeMu
}

// forward sends a message to the interested peers. It implements Hub.Forward.
func (r *Relay) forward(p pubsub.Publication) {
	s := &r.readers
	if s.count.Load() == 0 {
		return
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	h := hash(p.Kind, p.Channel)
	var stamped, proxiedOnly *pubsub.Message
	post := func(peer *reader) {
		variant, text := p, &stamped
		proxiedEvent := p.Event && p.Stamp.Seq != 0 && peer.counts.proxied(h, p.Channel)
		if p.ShardOnly && !r.o.IsReplica(peer.id) {
			if !proxiedEvent {
				return
			}
			variant.ProxiedOnly, text = true, &proxiedOnly
		}
		if *text == nil {
			*text = pubsub.NewMessage(messageFrame(variant), nil)
		}
		peer.box.Post(*text, maxQueuedBytes)
		if !peer.unprobed.Load() { // cheaper than the store
			peer.unprobed.Store(true)
		}
		if proxiedEvent {
			peer.unprobedEvent.Store(true)
		}
	}
	named := s.channels[h]
	for _, peer := range named {
		post(peer)
	}
	if p.Kind != pubsub.Channel {
		return
	}
	for peer := range s.all {
		if len(peer.patterns) > 0 && !slices.Contains(named, peer) && peer.matches(p.Channel) {
			post(peer)
		}
	}
}

// probe returns the sequence number of a probe that follows all messages in scope so far.
func (r *reader) probe(scope Scope) uint64 {
	r.probeMu.Lock()
	defer r.probeMu.Unlock()
	event := r.unprobedEvent.Swap(false)
	if !event && scope&Publications == 0 {
		return r.eventProbe
	}
	if r.unprobed.Swap(false) {
		r.postSeq(frameProbe, r.probes.Add(1))
	}
	if event {
		r.eventProbe = r.probes.Load()
	}
	return r.probes.Load()
}

func (r *reader) postSeq(kind byte, seq uint64) {
	r.box.Post(pubsub.NewMessage(appendSeq(nil, kind, seq), nil), maxQueuedBytes)
}

func (r *reader) matches(channel []byte) bool {
	for p := range r.patterns {
		if glob.Match([]byte(p), channel, false) {
			return true
		}
	}
	return false
}

// Serve sends a peer the locally published messages that it subscribes to, until the stream ends.
func (r *Relay) Serve(from slotmap.NodeID, conn net.Conn) {
	defer conn.Close()
	reader := &reader{id: from, conn: conn, wake: make(chan struct{}, 1), channels: make(map[uint64]struct{}), patterns: make(map[string]struct{})}
	reader.counts = counts{{}, {}}
	reader.box = pubsub.NewMailbox(func() { wake.Notify(reader.wake) })
	if !r.readers.add(reader) {
		return
	}
	defer r.readers.remove(reader)
	ended := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() { reader.write(ended) })
	r.read(reader)
	_ = conn.Close()
	close(ended)
	writing.Wait()
}

func (s *readers) add(r *reader) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if s.all == nil {
		s.all, s.channels = make(map[*reader]struct{}), make(map[uint64][]*reader)
	}
	s.all[r] = struct{}{}
	s.count.Add(1)
	return true
}

func (s *readers) remove(r *reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := range r.channels {
		s.drop(r, h)
	}
	for kind, counts := range r.counts {
		for h := range counts {
			s.setCount(r, pubsub.Kind(kind), h, count{})
		}
	}
	r.receipts.setFailed(true)
	delete(s.all, r)
	s.count.Add(-1)
}

// drop removes a peer's interest in a channel. The caller holds mu.
func (s *readers) drop(r *reader, h uint64) {
	delete(r.channels, h)
	rest := slices.DeleteFunc(slices.Clone(s.channels[h]), func(o *reader) bool { return o == r })
	if len(rest) == 0 {
		delete(s.channels, h)
	} else {
		s.channels[h] = rest
	}
}

func (s *readers) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for r := range s.all {
		_ = r.conn.Close()
	}
}

// read handles a peer's frames until the stream fails.
func (r *Relay) read(peer *reader) {
	in := bufio.NewReaderSize(peer.conn, readSize)
	var buf []byte
	for {
		_ = peer.conn.SetReadDeadline(time.Now().Add(streamTimeout))
		kind, body, err := readFrame(in, buf)
		if err != nil || r.handle(peer, kind, body) != nil {
			return
		}
		buf = body
	}
}

func (r *Relay) handle(peer *reader, kind byte, body []byte) error {
	switch {
	case kind == frameGreeting:
		r.welcome(peer.id)
	case kind == frameCount:
		return r.readers.applyCount(peer, body)
	case kind == frameReceipt && len(body) >= 8:
		if !peer.opened {
			peer.opened = true
			peer.postSeq(frameProbe, 0)
		}
		peer.receipts.ack(binary.BigEndian.Uint64(body))
	case kind == frameInterest && len(body) >= 8:
		if err := r.readers.applyChanges(peer, body[8:]); err != nil {
			return err
		}
		// The acknowledgement is queued after all earlier messages. The peer receives every message
		// that is published from now on.
		peer.postSeq(frameAck, binary.BigEndian.Uint64(body))
	}
	return nil
}

// applyChanges applies the encoded changes to a peer's interests.
func (s *readers) applyChanges(r *reader, changes []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(changes) > 0 {
		add, kind, h, pattern, rest, err := nextChange(changes)
		if err != nil {
			return err
		}
		changes = rest
		_, has := r.channels[h]
		switch {
		case kind == pubsub.Pattern && add:
			r.patterns[pattern] = struct{}{}
		case kind == pubsub.Pattern:
			delete(r.patterns, pattern)
		case add && !has:
			r.channels[h] = struct{}{}
			s.channels[h] = append(s.channels[h], r)
		case !add && has:
			s.drop(r, h)
		}
	}
	return nil
}

// write sends the contents of the peer's mailbox.
func (r *reader) write(ended <-chan struct{}) {
	var buf []byte
	for {
		select {
		case <-r.wake:
		case <-ended:
			return
		}
		for r.box.Pending() {
			if cap(buf) > 4*readSize {
				buf = nil
			}
			buf = r.box.Take(buf[:0], true, readSize)
			_ = r.conn.SetWriteDeadline(time.Now().Add(streamTimeout))
			if _, err := r.conn.Write(buf); err != nil {
				_ = r.conn.Close()
				return
			}
		}
		if r.box.Overflowed() {
			_ = r.conn.Close()
			return
		}
	}
}

package replication

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

// A primary sends messages to its replicas alongside the log. Messages are never stored: a replica
// receives only those published while it is streaming. Each is delivered after all records that
// were in the primary's log when it was published, so a client that is notified of a write on a
// replica can read it there.

const (
	// maxOutboxBytes limits the messages queued for a replica. Further messages are dropped.
	maxOutboxBytes = 64 << 20
	// maxMessage limits the size of a message: two values of proto-max-bulk-len, which is at most
	// 512 MB.
	maxMessage  = 1<<30 + 64
	messageHead = 4
)

// outboxes holds the outboxes of the replicas that accept messages.
type outboxes struct {
	count atomic.Int32
	mu    sync.RWMutex
	all   []*outbox
}

// outbox queues the messages for one replica, each prefixed with its 4-byte length.
type outbox struct {
	ready chan struct{} // signalled when messages are queued

	mu      sync.Mutex
	waiting []byte
	dropped int

	// Owned by the session's sender: the dequeued messages, and the offset up to which the log must
	// be sent before them.
	batch []byte
	after engine.Offset
}

// HasSubscribers reports whether any replica receives the messages passed to Publish.
func (m *Manager) HasSubscribers() bool { return m.outboxes.count.Load() > 0 }

// Publish sends a message, the concatenation of parts, to all streaming replicas, which forward it
// to their own replicas. It does nothing on a replica.
func (m *Manager) Publish(parts ...[]byte) {
	if m.HasSubscribers() && !m.Store().Following() {
		m.outboxes.publish(parts...)
	}
}

func (b *outboxes) publish(parts ...[]byte) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	for _, o := range b.all {
		o.put(parts)
	}
}

func (b *outboxes) add(o *outbox) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all = append(b.all, o)
	b.count.Add(1)
}

func (b *outboxes) remove(o *outbox) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.all = slices.DeleteFunc(b.all, func(other *outbox) bool { return other == o })
	b.count.Add(-1)
}

func (o *outbox) put(parts [][]byte) {
	size := 0
	for _, p := range parts {
		size += len(p)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waiting) > 0 && len(o.waiting)+messageHead+size > maxOutboxBytes {
		o.dropped++
		return
	}
	if len(o.waiting) == 0 {
		wake.Notify(o.ready)
	}
	o.waiting = binary.LittleEndian.AppendUint32(o.waiting, uint32(size))
	for _, p := range parts {
		o.waiting = append(o.waiting, p...)
	}
}

// take swaps the queued messages for an empty buffer. It returns them and the number of messages
// dropped since the last call.
func (o *outbox) take(empty []byte) (waiting []byte, dropped int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	waiting, dropped = o.waiting, o.dropped
	o.waiting, o.dropped = empty[:0], 0
	return waiting, dropped
}

// sendMessages sends the queued messages, provided that the records written before them have been
// sent. sent is the offset up to which the log has been sent.
func (s *session) sendMessages(sent engine.Offset) error {
	o := s.outbox
	for o != nil {
		if len(o.batch) == 0 {
			s.takeMessages()
		}
		if len(o.batch) == 0 || sent < o.after {
			return nil
		}
		for piece := range slices.Chunk(o.batch, chunkSize) {
			if err := s.w.write(frameMessages, 0, piece); err != nil {
				return err
			}
		}
		o.batch = o.batch[:0]
	}
	return nil
}

func (s *session) takeMessages() {
	o := s.outbox
	if cap(o.batch) > 4*chunkSize {
		o.batch = nil
	}
	var dropped int
	o.batch, dropped = o.take(o.batch)
	o.after = s.store.Log().Written()
	if dropped > 0 {
		s.m.o.Logger.Warn("replication: replica is too slow; dropped pub/sub messages", "replica", s.hello.nodeID, "messages", dropped)
	}
}

// messagesReady returns a channel that is signalled when messages are queued, or nil if the replica
// does not accept messages.
func (s *session) messagesReady() <-chan struct{} {
	if s.outbox == nil {
		return nil
	}
	return s.outbox.ready
}

// inbox reassembles messages that are split across frames.
type inbox struct{ partial []byte }

// take calls fn for each message that piece completes. fn must not retain the message.
func (b *inbox) take(piece []byte, fn func(message []byte)) error {
	joined := len(b.partial) > 0
	if joined {
		b.partial = append(b.partial, piece...)
		piece = b.partial
	}
	for len(piece) >= messageHead {
		size := binary.LittleEndian.Uint32(piece)
		if size > maxMessage {
			return errFrame
		}
		rest := piece[messageHead:]
		if uint64(size) > uint64(len(rest)) {
			break
		}
		fn(rest[:size])
		piece = rest[size:]
	}
	// Avoid copying the entire prefix of a large message for each of its pieces.
	if joined && len(piece) == len(b.partial) {
		return nil
	}
	if len(piece) == 0 && cap(b.partial) > 4*chunkSize {
		b.partial = nil
	}
	b.partial = append(b.partial[:0], piece...)
	return nil
}

// deliverMessages passes the primary's messages to this node and forwards them to its replicas.
func (c *linkConn) deliverMessages(f *frame) error {
	m := c.l.m
	return c.inbox.take(f.payload, func(message []byte) {
		if m.o.OnMessage != nil {
			m.o.OnMessage(message)
		}
		if m.HasSubscribers() {
			m.outboxes.publish(message)
		}
	})
}

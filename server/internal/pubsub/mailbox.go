package pubsub

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/server/internal/budget"
)

// Mailbox is the message queue of one connection. Any goroutine may post messages; only the
// connection's owner takes them.
type Mailbox struct {
	subs     [kinds]map[string]*subscription // guarded by Hub.mu
	counts   [kinds]atomic.Int32             // sizes of subs
	subBytes atomic.Int64                    // memory of subs
	// Memory, if set before the first Post, accounts for the messages of a mailbox whose subscriber
	// has fallen behind.
	Memory *budget.Budget
	// Proxied marks a proxy's connection. The owner may change it while there is no subscription.
	Proxied bool

	mu         sync.Mutex
	queued     []entry // posted since the last refill
	bytes      int64   // size of all messages that the owner has not written
	woken      bool    // the owner has been woken and has not refilled yet
	overflowed bool    // the limit was exceeded; further messages are dropped
	closed     bool
	wake       func() // nil once closed, so that the mailbox does not retain its owner

	// Used only by the owner: the messages moved out of queued, and the next one to write.
	taken []entry
	next  int
	split int // bytes of that message already written; see TakePiece
}

// entry is a queued message. held is set if the budget accounts for it.
type entry struct {
	*Message
	held bool
}

// unaccounted is the backlog, in bytes, up to which a mailbox does not account for its messages. A
// subscriber that keeps up then touches no shared counter.
const unaccounted = 16 << 10

// hold accounts for a queued message. Its text counts once, however many mailboxes have it.
func (m *Mailbox) hold(text *Message) {
	if text.holders.Add(1) == 1 {
		m.Memory.Add(text.size())
	} else {
		m.Memory.Add(messageOverhead)
	}
}

// release undoes hold for those of the entries that are held, and clears them.
func (m *Mailbox) release(entries []entry) {
	bytes := int64(0)
	for _, e := range entries {
		switch {
		case !e.held:
		case e.holders.Add(-1) == 0:
			bytes += e.size()
		default:
			bytes += messageOverhead
		}
	}
	if clear(entries); bytes > 0 {
		m.Memory.Add(-bytes)
	}
}

// NewMailbox returns an empty mailbox. wake is called when a message arrives and the owner has seen
// all earlier ones. It may be called from any goroutine with locks held, and must not block.
func NewMailbox(wake func()) *Mailbox { return &Mailbox{wake: wake} }

// Count returns the number of the mailbox's subscriptions of a kind.
func (m *Mailbox) Count(kind Kind) int { return int(m.counts[kind].Load()) }

// SubscriptionBytes returns the approximate memory of the mailbox's subscriptions.
func (m *Mailbox) SubscriptionBytes() int64 { return m.subBytes.Load() }

// Subscribed reports whether the mailbox has any subscription.
func (m *Mailbox) Subscribed() bool { return m.total() > 0 }

func (m *Mailbox) total() (n int32) {
	for kind := range m.counts {
		n += m.counts[kind].Load()
	}
	return n
}

// Post queues a message. If more than limit bytes would then be queued, the mailbox overflows
// instead. A limit of 0 is unlimited.
func (m *Mailbox) Post(text *Message, limit int64) {
	m.mu.Lock()
	if m.overflowed || m.closed {
		m.mu.Unlock()
		return
	}
	m.bytes += text.size()
	if limit > 0 && m.bytes > limit {
		m.overflowed = true
		m.release(m.queued)
		m.queued = nil
	} else {
		held := m.Memory != nil && m.bytes > unaccounted
		if held {
			m.hold(text)
		}
		m.queued = append(m.queued, entry{text, held})
	}
	woken, wake := m.woken && !m.overflowed, m.wake // on overflow, the owner may be blocked on the client
	m.woken = true
	m.mu.Unlock()
	if !woken {
		wake()
	}
}

// Overflowed reports whether the queued messages have exceeded the limit.
func (m *Mailbox) Overflowed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.overflowed
}

// Closed reports whether the connection has closed or the mailbox has overflowed.
func (m *Mailbox) Closed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed || m.overflowed
}

// Size returns the number of queued bytes.
func (m *Mailbox) Size() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.bytes
}

// Pending reports whether there are messages to take.
func (m *Mailbox) Pending() bool {
	if m.next < len(m.taken) {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.queued) > 0
}

// Take appends queued messages to buf in RESP2 or RESP3, until it has added about maxBytes. If
// messages remain, the owner is not woken for them: it must check Pending and call Take again.
func (m *Mailbox) Take(buf []byte, proto3 bool, maxBytes int) []byte {
	return m.take(buf, proto3, maxBytes, math.MaxInt, false)
}

// TakePiece is like Take, for an owner that must not copy a large message in one step. It writes a
// message of more than maxBytes in pieces, one per call, and begins such a message only if begin is
// set. While Split reports true, nothing else may be written to the connection.
func (m *Mailbox) TakePiece(buf []byte, proto3 bool, maxBytes int, begin bool) []byte {
	return m.take(buf, proto3, maxBytes, maxBytes, begin)
}

// Split reports whether a message has been written in part.
func (m *Mailbox) Split() bool { return m.split > 0 }

func (m *Mailbox) take(buf []byte, proto3 bool, maxBytes, piece int, begin bool) []byte {
	start, first, size := len(buf), m.next, int64(0)
	for len(buf)-start < maxBytes {
		if m.next == len(m.taken) {
			m.release(m.taken[first:])
			if !m.refill(size) {
				return buf
			}
			first, size = 0, 0
		}
		text := m.taken[m.next]
		if m.split > 0 || proto3 || !text.subscribersOnly || m.Subscribed() {
			length := len(text.encoding(proto3))
			if m.split == 0 && length > piece && (!begin || len(buf) > start) {
				break
			}
			end := m.split + min(length-m.split, piece)
			if buf = text.appendPart(buf, proto3, m.split, end); end < length {
				m.split = end
				break
			}
		}
		m.next, m.split = m.next+1, 0
		size += text.size()
	}
	m.release(m.taken[first:m.next])
	m.mu.Lock()
	m.bytes -= size
	m.mu.Unlock()
	return buf
}

// Discard drops the messages that the owner of a closed mailbox has not written.
func (m *Mailbox) Discard() {
	m.release(m.taken[m.next:])
	m.taken, m.next, m.split = nil, 0, 0
}

// maxIdleCap is the maximum capacity, in messages, that an empty queue retains.
const maxIdleCap = 1 << 10

// refill moves the queued messages to taken, and reports whether there were any. size is the number
// of written bytes to deduct from the mailbox's size.
func (m *Mailbox) refill(size int64) bool {
	empty := m.taken[:0]
	if cap(empty) > maxIdleCap {
		empty = nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes -= size
	m.woken = false
	m.taken, m.queued, m.next = m.queued, empty, 0
	return len(m.taken) > 0
}

// close discards the queued messages and all future ones.
func (m *Mailbox) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.release(m.queued)
	m.queued, m.bytes, m.wake = nil, 0, nil
}

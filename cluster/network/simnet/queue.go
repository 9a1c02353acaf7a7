package simnet

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"time"
)

// Linux's initial and maximum retransmission timeouts.
const (
	minRetransmit = 200 * time.Millisecond
	maxRetransmit = 2 * time.Minute
)

// packet is a datagram, the data of one write to a stream, or the end of a stream.
type packet struct {
	from netip.AddrPort
	due  time.Time
	data []byte
	end  error // if set, the stream ends here with this error
}

// queue holds the packets that are addressed to one socket. Packets are moved from inFlight to
// arrived lazily, so the network needs no goroutine. Net.mu guards it.
type queue struct {
	net *Net
	to  netip.Addr
	// stream is set if packets arrive in order and survive partitions.
	stream bool

	inFlight []packet
	arrived  []packet
	bytes    int // in both lists
	// drained is the time at which a throttled link has sent all packets.
	drained  time.Time
	closed   bool
	deadline time.Time
	changed  signal
}

func (n *Net) newQueue(to netip.Addr, stream bool) *queue {
	q := &queue{net: n, to: to, stream: stream}
	n.queues[q] = struct{}{}
	return q
}

// send puts a packet in flight. It takes ownership of the data.
func (q *queue) send(p packet) {
	if q.closed {
		return
	}
	link, sent := path{p.from.Addr(), q.to}, time.Now()
	if rate := q.net.rate[link]; rate > 0 && q.stream {
		sent = sent.Add(max(0, q.drained.Sub(sent)) + sendTime(len(p.data), rate))
		q.drained = sent
	}
	p.due = sent.Add(q.net.transit(link))
	q.inFlight = append(q.inFlight, p)
	q.bytes += len(p.data)
	q.changed.notify()
}

func sendTime(bytes, rate int) time.Duration {
	return time.Duration(bytes) * time.Second / time.Duration(rate)
}

// capacity returns the size of the next packet that a stream accepts. If only the link's rate
// prevents one, it also returns when to try again.
func (q *queue) capacity(from netip.Addr) (bytes int, retry time.Time) {
	rate := q.net.rate[path{from, q.to}]
	if rate == 0 {
		return window - q.bytes, time.Time{}
	}
	if retry = q.drained.Add(-sendTime(sendBuffer, rate)); retry.After(time.Now()) {
		return 0, retry
	}
	return min(window-q.bytes, throttledPacket), time.Time{}
}

// deliver moves the packets that have arrived, and returns when the next one is due. The time is
// zero if no packet can arrive until a fault ends.
func (q *queue) deliver(now time.Time) (next time.Time) {
	n, blocked := q.net, false
	q.inFlight = slices.DeleteFunc(q.inFlight, func(p packet) bool {
		switch from := p.from.Addr(); {
		case blocked:
		case n.paused[from] || n.paused[q.to] || q.stream && n.cut[path{from, q.to}]:
		case p.due.After(now):
			next = earliest(next, p.due)
		default:
			q.arrived = append(q.arrived, p)
			return true
		}
		blocked = q.stream
		return false
	})
	return next
}

// retransmit postpones a stream that a partition has stalled until the sender's next attempt. The
// interval between attempts doubles.
func (q *queue) retransmit(now time.Time) {
	if !q.stream || len(q.inFlight) == 0 {
		return
	}
	p := &q.inFlight[0]
	if !q.net.cut[path{p.from.Addr(), q.to}] {
		return
	}
	for interval := minRetransmit; p.due.Before(now); interval = min(2*interval, maxRetransmit) {
		p.due = p.due.Add(interval)
	}
}

// head waits for a packet and returns it without removing it.
func (q *queue) head() (*packet, error) {
	for {
		now := time.Now()
		next := q.deliver(now)
		switch {
		case q.closed:
			return nil, net.ErrClosed
		case expired(q.deadline, now):
			return nil, os.ErrDeadlineExceeded
		case len(q.arrived) > 0:
			return &q.arrived[0], nil
		}
		q.net.wait(&q.changed, earliest(next, q.deadline), nil)
	}
}

// consume removes n bytes from the first packet, and the packet itself if it is then empty.
func (q *queue) consume(n int) {
	p := &q.arrived[0]
	if p.data = p.data[n:]; len(p.data) == 0 {
		q.arrived = q.arrived[1:]
	}
	q.bytes -= n
	q.changed.notify()
}

func (q *queue) setDeadline(t time.Time) {
	q.deadline = t
	q.changed.notify()
}

func (q *queue) close() {
	q.closed, q.inFlight, q.arrived = true, nil, nil
	delete(q.net.queues, q)
	q.changed.notify()
}

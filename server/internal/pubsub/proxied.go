package pubsub

import (
	"math/rand/v2"
	"strconv"
)

// A proxy moves a subscriber to another node by subscribing there before it disconnects here. So
// that it can skip the messages that arrive twice, each is preceded by the line "+M origin seq".
//
// Invariant: a publication is numbered and posted to all mailboxes, including those of the relay,
// under Hub.stampMu. Every subscriber therefore sees the numbers of one origin in ascending order.
// Publications without a proxied subscriber are not numbered, and do not take that lock.

// Stamp identifies a publication on all nodes. Seq is 0 if the publication is not numbered.
type Stamp struct{ Origin, Seq uint64 }

// leaving asks a proxy to move its subscriber to another node.
var leaving = []byte("+LEAVING\r\n")

// number stamps a publication that has a proxied subscriber here or elsewhere, and reports whether
// it did. If so, the caller must deliver it and unlock stampMu. If not, proxied subscribers that
// arrive before the delivery do not receive it.
func (h *Hub) number(p *Publication, elsewhere bool) bool {
	if p.Kind != Channel {
		return false
	}
	if p.unnumbered = !elsewhere && !h.proxiedHere(p.Channel); p.unnumbered {
		return false
	}
	h.stampMu.Lock()
	if h.stamp.Seq == 0 {
		h.stamp.Origin = rand.Uint64()
	}
	h.stamp.Seq++
	p.Stamp = h.stamp
	return true
}

// DeliverUnnumbered is like Deliver, for a message whose publisher knew of no proxied subscriber.
// If there is one by now, it is new and has no second copy, so this node can number the message.
func (h *Hub) DeliverUnnumbered(p Publication) {
	if h.number(&p, false) {
		defer h.stampMu.Unlock()
	}
	h.Deliver(p)
}

// stamped returns the message in the form that proxied subscribers receive.
func (m *Message) stamped(s Stamp) *Message {
	if s.Seq == 0 {
		return m
	}
	const maxLine = 40
	b := append(make([]byte, 0, maxLine+len(m.text)), "+M "...)
	b = append(strconv.AppendUint(b, s.Origin, 36), ' ')
	b = append(strconv.AppendUint(b, s.Seq, 10), "\r\n"...)
	return &Message{text: append(b, m.text...), stampLen: uint8(len(b))}
}

// proxiedHere reports whether a proxied subscriber on this node receives a channel's messages.
func (h *Hub) proxiedHere(channel []byte) bool {
	if !h.HasProxied() {
		return false
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if t := h.topics[Channel][string(channel)]; t != nil && t.proxied > 0 {
		return true
	}
	for _, p := range h.patterns {
		if p.proxied > 0 && matches(p, channel) {
			return true
		}
	}
	return false
}

// HasProxied reports whether the node has a proxied subscriber.
func (h *Hub) HasProxied() bool { return h.hasProxied.Load() }

// addProxied registers a proxied mailbox at its first subscription. The caller holds mu.
func (h *Hub) addProxied(m *Mailbox) {
	if h.proxied == nil {
		h.proxied = make(map[*Mailbox]struct{})
	}
	h.proxied[m] = struct{}{}
	h.hasProxied.Store(true)
	if h.leaving > 0 {
		m.Post(NewMessage(leaving, nil), 0)
	}
}

// removeProxied undoes addProxied. The caller holds mu.
func (h *Hub) removeProxied(m *Mailbox) {
	delete(h.proxied, m)
	h.hasProxied.Store(len(h.proxied) > 0)
}

// AnnounceLeaving asks the proxied subscribers to move to another node, including those that
// subscribe until end is called.
func (h *Hub) AnnounceLeaving() (end func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.leaving++; h.leaving == 1 {
		text := NewMessage(leaving, nil)
		for m := range h.proxied {
			m.Post(text, 0)
		}
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.leaving--
	}
}

// BetweenPublications calls fn while no numbered publication has been delivered only in part.
func (h *Hub) BetweenPublications(fn func()) {
	h.stampMu.Lock()
	defer h.stampMu.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	fn()
}

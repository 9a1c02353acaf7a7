// Package pubsub tracks pub/sub subscriptions, and queues messages for each subscriber until its
// connection sends them. It also implements client-side caching invalidation (Tracking) and the
// fan-out for MONITOR. It has no knowledge of sockets or commands.
//
// A message is delivered in three steps:
//
//   - The sender (package server) holds a Notice until the preceding writes can no longer be lost.
//   - Hub.Dispatch encodes the message once and posts it to the mailbox of each current subscriber.
//     It never blocks: a full mailbox is closed instead.
//   - The owner of the subscriber's connection is woken once for all new messages, and writes them
//     between two replies (Mailbox.Take).
//
// Subscribers behind a proxy also receive the lines that let it move them between nodes
// (proxied.go), and the hub reports subscriber counts for the other nodes (counts.go).
package pubsub

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/server/glob"
)

// Kind is the type of a subscription.
type Kind uint8

// The kinds of subscriptions.
const (
	// Channel is a global channel, which is available on every node of the cluster.
	Channel Kind = iota
	// Pattern is a glob pattern that matches global channels.
	Pattern
	// Shard is a shard channel, which belongs to the shard that owns the slot of its name.
	Shard

	kinds
)

// Hub is the registry of a node's subscriptions. The zero value is ready for use.
//
// Lock order: Hub.stampMu, Hub.mu, Mailbox.mu, then any lock that is taken to wake a connection.
type Hub struct {
	// Limit is the maximum number of bytes queued in a mailbox before it is closed; 0 is unlimited.
	Limit atomic.Int64

	// The optional functions below connect the hub to other nodes, and are set before it is used.

	// Forward receives each message that is published on this node.
	Forward func(Publication)
	// ProxiedElsewhere reports whether another node has a proxied subscriber for a global channel.
	ProxiedElsewhere func(channel []byte) bool
	// OnChange is called when TakeChanges has a result again. It must not block.
	OnChange func()

	hasProxied atomic.Bool // proxied is not empty

	stampMu sync.Mutex
	stamp   Stamp // of the last numbered publication

	mu       sync.RWMutex
	topics   [kinds]map[string]*topic
	patterns []*topic              // the topics of kind Pattern
	boxes    int                   // number of mailboxes with a subscription
	proxied  map[*Mailbox]struct{} // those of them that are proxied
	leaving  int                   // calls of AnnounceLeaving that have not ended
	changed  map[topicKey]*topic   // see TakeChanges
}

// topic is a channel or pattern that has subscribers.
type topic struct {
	name        string
	subscribers []*subscription
	proxied     int // number of proxied subscribers
	index       int // index in Hub.patterns, for a pattern
}

// subscriptionBytes returns the approximate memory of a subscription that is the topic's only one.
func (t *topic) subscriptionBytes() int64 { return int64(192 + len(t.name)) }

// subscription links a mailbox to a topic.
type subscription struct {
	box   *Mailbox
	topic *topic
	index int // index in topic.subscribers
}

// Subscribe subscribes a mailbox to a channel or pattern, and reports whether the subscription is
// new.
func (h *Hub) Subscribe(m *Mailbox, kind Kind, name []byte) (added bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.subs[kind][string(name)] != nil {
		return false
	}
	t := h.topics[kind][string(name)]
	if t == nil {
		t = h.open(kind, string(name))
	}
	s := &subscription{m, t, len(t.subscribers)}
	t.subscribers = append(t.subscribers, s)
	if m.subs[kind] == nil {
		m.subs[kind] = make(map[string]*subscription)
	}
	m.subs[kind][t.name] = s
	m.counts[kind].Add(1)
	m.subBytes.Add(t.subscriptionBytes())
	if m.total() == 1 {
		h.boxes++
	}
	if m.Proxied {
		if t.proxied++; m.total() == 1 {
			h.addProxied(m)
		}
	}
	h.noteChange(kind, t)
	return true
}

func (h *Hub) open(kind Kind, name string) *topic {
	t := &topic{name: name}
	if h.topics[kind] == nil {
		h.topics[kind] = make(map[string]*topic)
	}
	h.topics[kind][name] = t
	if kind == Pattern {
		t.index = len(h.patterns)
		h.patterns = append(h.patterns, t)
	}
	return t
}

// Unsubscribe removes a subscription and reports whether it existed. Messages that are already
// queued stay in the mailbox, and no further ones are added.
func (h *Hub) Unsubscribe(m *Mailbox, kind Kind, name []byte) (removed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := m.subs[kind][string(name)]
	if s == nil {
		return false
	}
	h.remove(s, kind)
	return true
}

// remove unlinks a subscription from its topic and its mailbox. The caller holds mu.
func (h *Hub) remove(s *subscription, kind Kind) {
	t, last := s.topic, len(s.topic.subscribers)-1
	t.subscribers[s.index] = t.subscribers[last]
	t.subscribers[s.index].index = s.index
	t.subscribers[last] = nil
	t.subscribers = t.subscribers[:last]
	if last == 0 {
		delete(h.topics[kind], t.name)
		if kind == Pattern {
			h.closePattern(t)
		}
	}
	if s.box.Proxied {
		if t.proxied--; s.box.total() == 1 {
			h.removeProxied(s.box)
		}
	}
	h.noteChange(kind, t)
	delete(s.box.subs[kind], t.name)
	s.box.counts[kind].Add(-1)
	s.box.subBytes.Add(-t.subscriptionBytes())
	if s.box.total() == 0 {
		h.boxes--
	}
}

// closePattern removes a topic from h.patterns. The caller holds mu.
func (h *Hub) closePattern(t *topic) {
	last := len(h.patterns) - 1
	h.patterns[t.index] = h.patterns[last]
	h.patterns[t.index].index = t.index
	h.patterns[last] = nil
	h.patterns = h.patterns[:last]
}

// Names returns the mailbox's subscriptions of a kind, in sorted order.
func (h *Hub) Names(m *Mailbox, kind Kind) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	names := make([]string, 0, len(m.subs[kind]))
	for name := range m.subs[kind] {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// UnsubscribeAll removes all subscriptions of a mailbox. If closed is set, it also closes the
// mailbox, which discards its queued messages.
func (h *Hub) UnsubscribeAll(m *Mailbox, closed bool) {
	if m.Subscribed() {
		h.mu.Lock()
		for kind := range kinds {
			for _, s := range m.subs[kind] {
				h.remove(s, kind)
			}
		}
		h.mu.Unlock()
	}
	if closed {
		m.close()
	}
}

// Drop removes all subscriptions to the topics of a kind for which shouldDrop returns true, and
// sends each subscriber an unsubscribe message.
func (h *Hub) Drop(kind Kind, shouldDrop func(name string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name, t := range h.topics[kind] {
		if !shouldDrop(name) {
			continue
		}
		for len(t.subscribers) > 0 {
			s := t.subscribers[len(t.subscribers)-1]
			h.remove(s, kind)
			s.box.Post(Unsubscribed(kind, []byte(name), s.box.Count(kind)), h.Limit.Load())
		}
	}
}

// Receivers returns the number of messages that publishing to a channel would deliver locally. A
// client that subscribes to the channel and to matching patterns counts once per subscription.
func (h *Hub) Receivers(kind Kind, channel []byte) (n int) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if t := h.topics[kind][string(channel)]; t != nil {
		n = len(t.subscribers)
	}
	if kind == Channel {
		for _, p := range h.patterns {
			if matches(p, channel) {
				n += len(p.subscribers)
			}
		}
	}
	return n
}

func matches(pattern *topic, channel []byte) bool {
	return glob.Match([]byte(pattern.name), channel, false)
}

// Publish delivers a message to the current subscribers on this and other nodes, and returns the
// number of local deliveries.
func (h *Hub) Publish(kind Kind, channel, payload []byte) int {
	return h.publish(&Publication{Kind: kind, Channel: channel, Payload: payload}, nil)
}

// PublishEvent is like Publish, for a keyspace notification. See Publication for shardOnly.
func (h *Hub) PublishEvent(channel, payload []byte, shardOnly bool) {
	h.publish(&Publication{Channel: channel, Payload: payload, Event: true, ShardOnly: shardOnly}, nil)
}

func (h *Hub) publish(p *Publication, except *Mailbox) int {
	if h.number(p, h.ProxiedElsewhere != nil && h.ProxiedElsewhere(p.Channel)) {
		defer h.stampMu.Unlock()
	}
	if h.Forward != nil {
		h.Forward(*p)
	}
	return h.deliver(p, except)
}

// Dispatch delivers notices to their recipients, in order.
func (h *Hub) Dispatch(notices []Notice) {
	for i := range notices {
		n := &notices[i]
		if n.To != nil {
			n.To.Post(n.Text, h.Limit.Load())
			continue
		}
		h.publish(&Publication{Kind: n.Kind, Channel: n.Channel, Payload: n.Payload}, n.Except)
	}
}

// Deliver delivers a message to the local subscribers only.
func (h *Hub) Deliver(p Publication) {
	if p.Kind == Channel || p.Kind == Shard {
		h.deliver(&p, nil)
	}
}

// deliver posts a message to the mailboxes of all subscribers of the channel, other than except.
func (h *Hub) deliver(p *Publication, except *Mailbox) (n int) {
	limit := h.Limit.Load()
	h.mu.RLock()
	defer h.mu.RUnlock()
	if t := h.topics[p.Kind][string(p.Channel)]; t != nil {
		n += t.deliver(p, message(p.Kind, p.Channel, p.Payload), limit, except)
	}
	if p.Kind == Channel {
		for _, t := range h.patterns {
			if matches(t, p.Channel) {
				n += t.deliver(p, patternMessage(t.name, p.Channel, p.Payload), limit, except)
			}
		}
	}
	return n
}

func (t *topic) deliver(p *Publication, m *Message, limit int64, except *Mailbox) int {
	var stamped *Message
	if t.proxied > 0 {
		stamped = m.stamped(p.Stamp)
	}
	for _, s := range t.subscribers {
		switch {
		case s.box == except, s.box.Proxied && p.unnumbered:
		case s.box.Proxied:
			s.box.Post(stamped, limit)
		case !p.ProxiedOnly:
			s.box.Post(m, limit)
		}
	}
	return len(t.subscribers)
}

// MessagesFor returns the messages that one mailbox would receive if payload were published to
// channel.
func (h *Hub) MessagesFor(m *Mailbox, kind Kind, channel, payload []byte) (own []*Message) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if m.subs[kind][string(channel)] != nil {
		own = append(own, message(kind, channel, payload))
	}
	if kind == Channel && len(m.subs[Pattern]) > 0 {
		for _, p := range h.patterns {
			if m.subs[Pattern][p.name] != nil && matches(p, channel) {
				own = append(own, patternMessage(p.name, channel, payload))
			}
		}
	}
	return own
}

// Active returns the names of a kind that have subscribers and match pattern, in sorted order. A
// nil pattern matches all names.
func (h *Hub) Active(kind Kind, pattern []byte) []string {
	h.mu.RLock()
	defer h.mu.RUnlock()
	var names []string
	for name := range h.topics[kind] {
		if Selects(pattern, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Selects reports whether Active lists a name for pattern.
func Selects(pattern []byte, name string) bool {
	return pattern == nil || glob.MatchAll(pattern) || glob.Match(pattern, []byte(name), false)
}

// Subscribers returns the number of subscribers to exactly this name.
func (h *Hub) Subscribers(kind Kind, name []byte) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if t := h.topics[kind][string(name)]; t != nil {
		return len(t.subscribers)
	}
	return 0
}

// Len returns the number of names of a kind that have subscribers.
func (h *Hub) Len(kind Kind) int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return len(h.topics[kind])
}

// Mailboxes returns the number of mailboxes that have a subscription.
func (h *Hub) Mailboxes() int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.boxes
}

package relay

import (
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// The names of other nodes' channels are needed only to list them. Channels beyond these limits are
// still counted.
const (
	maxName      = 64 << 10
	maxNameBytes = 16 << 20 // for all peers
)

// count is the number of a peer's subscribers to one channel or pattern.
type count struct {
	subscribers, proxied uint32
	name                 string // may be empty for a channel; see maxName
}

// counts holds a peer's counts by kind (Channel or Pattern) and hash. readers.mu guards it.
type counts [pubsub.Pattern + 1]map[uint64]count

// receivers returns the number of deliveries of a message.
func (c *counts) receivers(h uint64, channel []byte) int {
	n := int(c[pubsub.Channel][h].subscribers)
	for _, p := range c[pubsub.Pattern] {
		if glob.Match([]byte(p.name), channel, false) {
			n += int(p.subscribers)
		}
	}
	return n
}

// proxied reports whether a proxied subscriber receives a channel's messages.
func (c *counts) proxied(h uint64, channel []byte) bool {
	if c[pubsub.Channel][h].proxied > 0 {
		return true
	}
	for _, p := range c[pubsub.Pattern] {
		if p.proxied > 0 && glob.Match([]byte(p.name), channel, false) {
			return true
		}
	}
	return false
}

// applyCount applies the body of a count frame.
func (s *readers) applyCount(r *reader, body []byte) error {
	kind, h, c, err := parseCount(body)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setCount(r, kind, h, c)
	return nil
}

// setCount replaces one of a peer's counts. The caller holds mu.
func (s *readers) setCount(r *reader, kind pubsub.Kind, h uint64, c count) {
	if c.subscribers == 0 {
		c = count{}
	}
	old := r.counts[kind][h]
	s.proxied.Add(int64(c.proxied) - int64(old.proxied))
	if kind == pubsub.Channel {
		if s.nameBytes -= len(old.name); s.nameBytes+len(c.name) > maxNameBytes {
			c.name = ""
		}
		s.nameBytes += len(c.name)
	}
	if c.subscribers == 0 {
		delete(r.counts[kind], h)
	} else {
		r.counts[kind][h] = c
	}
}

// each iterates over the peers, and holds mu meanwhile.
func (s *readers) each(yield func(*reader) bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for r := range s.all {
		if !yield(r) {
			return
		}
	}
}

// HasProxied reports whether another node has a proxied subscriber.
func (r *Relay) HasProxied() bool { return r.readers.proxied.Load() > 0 }

// proxiedElsewhere implements Hub.ProxiedElsewhere.
func (r *Relay) proxiedElsewhere(channel []byte) bool {
	if !r.HasProxied() {
		return false
	}
	h := hash(pubsub.Channel, channel)
	r.readers.mu.RLock()
	defer r.readers.mu.RUnlock()
	for peer := range r.readers.all {
		if peer.counts.proxied(h, channel) {
			return true
		}
	}
	return false
}

// Receivers is like Hub.Receivers, for a global channel on the other nodes.
func (r *Relay) Receivers(channel []byte) (n int) {
	h := hash(pubsub.Channel, channel)
	for peer := range r.readers.each {
		n += peer.counts.receivers(h, channel)
	}
	return n
}

// Subscribers is like Hub.Subscribers, for a global channel on the other nodes.
func (r *Relay) Subscribers(channel []byte) (n int) {
	h := hash(pubsub.Channel, channel)
	for peer := range r.readers.each {
		n += int(peer.counts[pubsub.Channel][h].subscribers)
	}
	return n
}

// Active is like Hub.Active, for the global channels or the patterns of the other nodes. The names
// are unsorted, and may repeat. ok is false if a name is unknown because of the limits on names.
func (r *Relay) Active(kind pubsub.Kind, pattern []byte) (names []string, ok bool) {
	for peer := range r.readers.each {
		for h, c := range peer.counts[kind] {
			if c.name == "" && h != hash(kind, "") {
				return nil, false
			}
			if pubsub.Selects(pattern, c.name) {
				names = append(names, c.name)
			}
		}
	}
	return names, true
}

package types

import (
	"bytes"
	"slices"
	"sync"
)

// streamCache is the in-memory state of an active stream (see engine.Txn.Derived). It holds decoded
// records, so that commands need not parse them again, and the next entries to deliver to each
// consumer group, so that deliveries need not seek. It is read under the slot's lock and modified
// under its write lock.
type streamCache struct {
	record     parsed[streamState]
	groups     []*cachedGroup // at most maxCachedGroups
	readAheads []*readAhead
	accounted  int // size last reported to the transaction, in bytes

	// ages is indexed by group number. Readers also add to it, so mu protects it.
	mu        sync.Mutex
	ages      map[uint64]*pendingAges
	agesBytes int
}

// parsed is a stored value together with its decoded form.
type parsed[T any] struct {
	value   []byte
	decoded T
}

func (p *parsed[T]) set(value []byte, decoded T) {
	p.value, p.decoded = append(p.value[:0], value...), decoded
}

// get returns the decoded form if value equals the cached one.
func (p *parsed[T]) get(value []byte) (decoded T, ok bool) {
	if len(p.value) == 0 || !bytes.Equal(p.value, value) {
		return decoded, false
	}
	return p.decoded, true
}

// cachedGroup is a cached consumer group and some of its consumers.
type cachedGroup struct {
	parsed[groupState]
	name string
	// consumers holds the most recently used consumers, indexed by number modulo
	// maxCachedConsumers.
	consumers [maxCachedConsumers]*cachedConsumer
	names     map[string]*cachedConsumer
}

type cachedConsumer struct {
	parsed[Consumer]
	id uint64
}

const (
	// minCachedLen is the minimum number of entries for which a stream is cached.
	minCachedLen = 64
	// These constants limit the cached groups and consumers, and the length of their names.
	maxCachedGroups    = 8
	maxCachedConsumers = 64
	maxCachedNameLen   = 64 // bytes
	// aheadEntries and aheadBytes limit the number of entries in a readAhead and their total size.
	aheadEntries = 256
	aheadBytes   = 64 << 10
	// cacheOverhead is the approximate size of a streamCache and of each cached group.
	// cachedConsumerBytes is that of each cached consumer.
	cacheOverhead       = 2 << 10
	cachedConsumerBytes = 320
)

// ensureCache creates the stream's cache if the stream is large enough, and reports whether it has
// one.
func (s *Stream) ensureCache() bool {
	if s.cache == nil && s.rec.Count >= minCachedLen {
		s.cache = &streamCache{}
		s.account()
	}
	return s.cache != nil
}

// cacheRecord caches the stream's decoded record.
func (s *Stream) cacheRecord(value []byte) {
	if s.ensureCache() {
		s.cache.record.set(value, s.streamState)
	}
}

// account reports the size of the cache to the transaction if it has grown.
func (s *Stream) account() {
	size := cacheOverhead*(1+len(s.cache.groups)) + s.cache.agesBytes
	for _, g := range s.cache.groups {
		size += cachedConsumerBytes * len(g.names)
	}
	for _, h := range s.cache.readAheads {
		size += h.bytes
	}
	if size > s.cache.accounted {
		s.cache.accounted = size + cacheOverhead
		s.txn.SetDerived(s.key.Slot, s.rec.ID, s.cache, s.cache.accounted)
	}
}

// group returns the cached group with the given name, or nil.
func (k *streamCache) group(name []byte) *cachedGroup {
	if k == nil {
		return nil
	}
	for _, g := range k.groups {
		if g.name == string(name) {
			return g
		}
	}
	return nil
}

// cacheRecord caches the group's decoded record.
func (g *Group) cacheRecord(value []byte) {
	if g.s.cache == nil || len(g.Name) > maxCachedNameLen {
		return
	}
	k := g.s.cache.group(g.Name)
	if k == nil {
		if len(g.s.cache.groups) == maxCachedGroups {
			g.s.cache.groups = slices.Delete(g.s.cache.groups, 0, 1)
		}
		g.s.cache.groups = append(g.s.cache.groups, &cachedGroup{name: string(g.Name), names: map[string]*cachedConsumer{}})
		k = g.s.cache.groups[len(g.s.cache.groups)-1]
	}
	k.set(value, g.groupState)
	g.s.account()
}

// named returns the number of the consumer with the given name, if it is cached.
func (k *cachedGroup) named(name []byte) (id uint64, ok bool) {
	if k == nil {
		return 0, false
	}
	c := k.names[string(name)]
	if c == nil {
		return 0, false
	}
	return c.id, true
}

func (k *cachedGroup) consumer(id uint64) *cachedConsumer {
	if k == nil {
		return nil
	}
	if c := k.consumers[id%maxCachedConsumers]; c != nil && c.id == id {
		return c
	}
	return nil
}

// cacheConsumer caches a consumer's decoded record.
func (g *Group) cacheConsumer(c *Consumer, value []byte) {
	in := g.s.cache.group(g.Name)
	if in == nil || len(c.Name) > maxCachedNameLen {
		return
	}
	k := in.consumer(c.id)
	if k == nil || string(k.decoded.Name) != string(c.Name) {
		if old := in.consumers[c.id%maxCachedConsumers]; old != nil && in.names[string(old.decoded.Name)] == old {
			delete(in.names, string(old.decoded.Name))
		}
		k = &cachedConsumer{id: c.id}
		k.decoded.Name = bytes.Clone(c.Name)
		in.consumers[c.id%maxCachedConsumers] = k
		in.names[string(c.Name)] = k
		defer g.s.account()
	}
	decoded := *c
	decoded.Name = k.decoded.Name
	k.set(value, decoded)
}

// readAhead buffers the next entries to deliver to a consumer group. It holds all entries in [from,
// to].
type readAhead struct {
	group    uint64
	from, to StreamID
	entries  []readAheadEntry
	at       int // index of the next entry
	bytes    int
	ahead    int // number of entries to read per fill
}

type readAheadEntry struct {
	id    StreamID
	value []byte
}

// next returns the first entry at or after from, which must exist in the stream, or nil if the
// buffer does not cover it.
func (h *readAhead) next(from StreamID) *readAheadEntry {
	if h == nil || from.Compare(h.from) < 0 || from.Compare(h.to) > 0 {
		return nil
	}
	if h.at == len(h.entries) || h.entries[h.at].id.Compare(from) < 0 || h.at > 0 && h.entries[h.at-1].id.Compare(from) >= 0 {
		h.at, _ = slices.BinarySearchFunc(h.entries, from, func(e readAheadEntry, id StreamID) int { return e.id.Compare(id) })
	}
	if h.at == len(h.entries) {
		return nil
	}
	h.at++
	return &h.entries[h.at-1]
}

func (h *readAhead) add(id StreamID, value []byte) {
	h.entries = append(h.entries, readAheadEntry{id, value})
	h.to = id
	h.bytes += len(value) + 64
}

func (s *Stream) readAhead(group uint64) *readAhead {
	if s.cache == nil {
		return nil
	}
	i := slices.IndexFunc(s.cache.readAheads, func(h *readAhead) bool { return h.group == group })
	if i < 0 {
		return nil
	}
	return s.cache.readAheads[i]
}

// fill reads at least count entries starting at from, if they exist, for delivery to a group. It
// reads further ahead if the group is reading sequentially.
func (s *Stream) fill(group uint64, from StreamID, count int) (*readAhead, error) {
	old := s.readAhead(group)
	h := &readAhead{group: group, from: from, to: from, ahead: count}
	if old != nil {
		if next, ok := old.to.Next(); ok && next == from {
			h.ahead = min(max(4*old.ahead, count), aheadEntries)
		}
	}
	h.entries = make([]readAheadEntry, 0, h.ahead)
	var values []byte
	if old != nil && len(old.entries) > 0 { // assume similar entry sizes
		values = make([]byte, 0, min(h.ahead*(old.bytes/len(old.entries)), aheadBytes))
	}
	err := s.rawRange(from, MaxStreamID, false, func(id StreamID, value []byte) bool {
		at := len(values)
		values = append(values, value...)
		h.add(id, values[at:len(values):len(values)])
		return len(h.entries) < h.ahead && (len(h.entries) < count || h.bytes < aheadBytes)
	})
	if err != nil || !s.ensureCache() {
		return h, err
	}
	s.cache.readAheads = slices.DeleteFunc(s.cache.readAheads, func(h *readAhead) bool { return h == old })
	if len(s.cache.readAheads) == maxCachedGroups {
		s.cache.readAheads = slices.Delete(s.cache.readAheads, 0, 1)
	}
	if h.bytes <= aheadBytes+aheadBytes/2 {
		s.cache.readAheads = append(s.cache.readAheads, h)
		s.account()
	}
	return h, nil
}

// extendReadAheads adds a newly appended entry to the buffers that reach the end of the stream.
func (s *Stream) extendReadAheads(before, id StreamID, value []byte) {
	if s.cache == nil || len(s.cache.readAheads) == 0 {
		return
	}
	s.cache.readAheads = slices.DeleteFunc(s.cache.readAheads, func(h *readAhead) bool {
		if id.Compare(h.to) <= 0 {
			return true // XSETID moved the last ID back
		}
		if h.to.Compare(before) < 0 {
			return false
		}
		if len(h.entries) == aheadEntries || h.bytes+len(value) > aheadBytes {
			h.dropDelivered()
		}
		if len(h.entries) < aheadEntries && h.bytes+len(value) <= aheadBytes {
			h.add(id, bytes.Clone(value))
		}
		return false
	})
	s.account()
}

// dropDelivered discards the entries that were already delivered.
func (h *readAhead) dropDelivered() {
	if h.at == 0 {
		return
	}
	h.from, _ = h.entries[h.at-1].id.Next()
	for _, e := range h.entries[:h.at] {
		h.bytes -= len(e.value) + 64
	}
	h.entries = slices.Delete(h.entries, 0, h.at)
	h.at = 0
}

// invalidateReadAheads removes the deleted entries in [from, to] from the read-ahead buffers.
func (s *Stream) invalidateReadAheads(from, to StreamID) {
	if s.cache == nil {
		return
	}
	s.cache.readAheads = slices.DeleteFunc(s.cache.readAheads, func(h *readAhead) bool {
		switch {
		case to.Compare(h.from) < 0 || from.Compare(h.to) > 0:
			return false
		case h.at > 0 && to.Compare(h.entries[h.at-1].id) <= 0:
			h.dropDelivered() // they were already delivered
			return false
		}
		return true
	})
}

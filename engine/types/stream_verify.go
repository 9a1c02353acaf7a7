package types

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// streamVerifier checks that a stream's sub-keys are consistent with its record and with each
// other. The sub-keys arrive in this order: nodes, entries, groups, idempotency records, group
// members.
type streamVerifier struct {
	streamState
	count       uint64 // number of entries according to the header
	nodes       []streamNode
	at          int        // index of the node that holds the previous entry
	seen        streamNode // observed counts of that node
	entries     uint64
	last        StreamID // last entry seen
	groups      map[uint64]*groupVerifier
	idempotency idempotencyVerifier
}

// groupVerifier holds a consumer group's record and its observed counts.
type groupVerifier struct {
	*Group
	bytes     uint64
	names     uint64
	pending   uint64
	consumers map[uint64]*consumerVerifier
}

type consumerVerifier struct {
	*Consumer
	pending, owned uint64
	// sum is the sum of the hashes of the pending IDs minus that of the owned IDs.
	sum uint64
}

func verifyStream(rec engine.Record) (engine.Verifier, error) {
	v := &streamVerifier{count: rec.Count, groups: map[uint64]*groupVerifier{}}
	if rec.ID == 0 {
		return nil, errors.New("stream has no collection ID")
	}
	if err := v.decode(rec.Value); err != nil {
		return nil, err
	}
	if v.streamState.nodes > 1 {
		v.nodes = append(v.nodes, v.head)
	}
	return v, nil
}

// Sub implements engine.Verifier.
func (v *streamVerifier) Sub(sub, value []byte) error {
	if len(sub) == 0 {
		return errors.New("empty sub-key")
	}
	id, ok := keyID(sub)
	switch kind := sub[0]; {
	case kind == streamNodes && ok && len(sub) == 17:
		n, err := decodeNode(id, value)
		v.nodes = append(v.nodes, n)
		return err
	case kind == streamEntries && ok && len(sub) == 17:
		return v.entry(id, sub, value)
	case kind == streamGroups:
		return v.group(bytes.Clone(sub[1:]), value)
	case kind == streamIdempotency:
		return v.idempotency.sub(sub, value)
	case kind == streamMembers:
		return v.member(sub, value)
	}
	return fmt.Errorf("unknown sub-key %x", sub)
}

func (v *streamVerifier) entry(id StreamID, sub, value []byte) error {
	if v.entries == 0 {
		v.beginEntries()
		if id != v.first {
			return fmt.Errorf("first entry is %v, expected %v: %w", id, v.first, errStreamNodes)
		}
	}
	v.entries++
	v.last = id
	for v.at < len(v.nodes) && id.Compare(v.nodes[v.at].last) > 0 {
		if err := v.endNode(); err != nil {
			return err
		}
	}
	if v.at == len(v.nodes) || id.Compare(v.nodes[v.at].first) < 0 {
		return fmt.Errorf("entry %v belongs to no node: %w", id, errStreamNodes)
	}
	v.seen.live++
	v.seen.bytes += keys.SubBytes(sub, value)
	_, err := decodeFields(value)
	return err
}

// beginEntries is called after the last node sub-key.
func (v *streamVerifier) beginEntries() {
	if v.streamState.nodes > 0 {
		v.nodes = append(v.nodes, v.tail)
	}
}

// endNode checks the current node against its observed counts.
func (v *streamVerifier) endNode() error {
	n := v.nodes[v.at]
	if n.live != v.seen.live || n.bytes != v.seen.bytes {
		return fmt.Errorf("node %v has %d entries (%d bytes), but records %d (%d bytes): %w", n.first, v.seen.live, v.seen.bytes, n.live, n.bytes, errStreamNodes)
	}
	v.at++
	v.seen = streamNode{}
	return nil
}

func (v *streamVerifier) group(name, value []byte) error {
	g, err := (&Stream{}).decodeGroup(name, value)
	if err != nil {
		return err
	}
	if v.groups[g.id] != nil || g.id >= v.nextGroup {
		return fmt.Errorf("consumer group number %d is duplicated or not yet allocated", g.id)
	}
	v.groups[g.id] = &groupVerifier{Group: g, consumers: map[uint64]*consumerVerifier{}}
	return nil
}

func (v *streamVerifier) member(sub, value []byte) error {
	id, rest, ok := takeNumber(sub[1:])
	g := v.groups[id]
	if !ok || g == nil || len(rest) == 0 {
		return fmt.Errorf("sub-key %x belongs to no consumer group", sub)
	}
	g.bytes += keys.SubBytes(sub, value)
	part, rest := rest[0], rest[1:]
	switch part {
	case groupConsumers:
		return g.consumer(rest, value)
	case groupNames:
		r := fieldReader{b: value}
		c := g.consumers[r.uint()]
		if c == nil || !bytes.Equal(c.Name, rest) {
			return fmt.Errorf("consumer name %q refers to a different or missing consumer", rest)
		}
		g.names++
		return r.err()
	case groupPending:
		return g.pendingEntry(rest, value)
	case groupOwned:
		return g.owned(rest)
	}
	return fmt.Errorf("unknown sub-key %x", sub)
}

func (g *groupVerifier) consumer(rest, value []byte) error {
	id, rest, ok := takeNumber(rest)
	if !ok || len(rest) > 0 || id >= g.nextConsumer {
		return errors.New("malformed consumer")
	}
	c, err := decodeConsumer(id, bytes.Clone(value))
	g.consumers[id] = &consumerVerifier{Consumer: c}
	return err
}

func (g *groupVerifier) pendingEntry(rest, value []byte) error {
	id, ok := keyID(rest)
	p, err := decodePending(id, value)
	if err != nil {
		return err
	}
	c := g.consumers[p.consumer]
	if !ok || len(rest) != 16 || c == nil || !g.span.contains(id) || !c.span.contains(id) {
		return fmt.Errorf("pending entry %v has no consumer or is out of bounds", id)
	}
	g.pending++
	c.pending++
	c.sum += hashID(id)
	return nil
}

func (g *groupVerifier) owned(rest []byte) error {
	number, rest, ok := takeNumber(rest)
	id, hasID := keyID(rest)
	c := g.consumers[number]
	if !ok || !hasID || len(rest) != 16 || c == nil {
		return fmt.Errorf("pending entry %v is indexed under an unknown consumer", id)
	}
	c.owned++
	c.sum -= hashID(id)
	return nil
}

func (p *pendingSpan) contains(id StreamID) bool {
	return p.low.Compare(id) <= 0 && id.Compare(p.high) <= 0
}

func hashID(id StreamID) uint64 {
	var b [17]byte
	sum := keys.Hash(id.appendKey(b[:0]))
	b[16] = 1
	return uint64(sum)<<32 | uint64(keys.Hash(b[:]))
}

// End implements engine.Verifier.
func (v *streamVerifier) End() error {
	if v.entries == 0 {
		v.beginEntries()
	}
	for v.at < len(v.nodes) {
		if err := v.endNode(); err != nil {
			return err
		}
	}
	switch {
	case v.entries != v.count:
		return fmt.Errorf("stream has %d entries, but its record has a count of %d: %w", v.entries, v.count, errStreamNodes)
	case v.last != v.top:
		return fmt.Errorf("last entry is %v, expected %v", v.last, v.top)
	case v.top.Compare(v.streamState.last) > 0:
		return fmt.Errorf("last entry %v is greater than the last ID %v", v.top, v.streamState.last)
	case uint64(len(v.nodes)) != v.streamState.nodes:
		return fmt.Errorf("stream has %d nodes, but its record has a count of %d: %w", len(v.nodes), v.streamState.nodes, errStreamNodes)
	case uint64(len(v.groups)) != v.streamState.groups:
		return fmt.Errorf("stream has %d consumer groups, but its record has a count of %d", len(v.groups), v.streamState.groups)
	}
	for _, g := range v.groups {
		if err := g.end(); err != nil {
			return fmt.Errorf("consumer group %q: %w", g.Name, err)
		}
	}
	return v.idempotency.end()
}

func (g *groupVerifier) end() error {
	consumers := uint64(len(g.consumers))
	switch {
	case consumers != g.Consumers() || g.names != consumers:
		return fmt.Errorf("found %d consumers and %d names, expected %d", consumers, g.names, g.Consumers())
	case g.pending != g.Pending():
		return fmt.Errorf("found %d pending entries, expected %d", g.pending, g.Pending())
	case g.bytes != g.Group.bytes:
		return fmt.Errorf("found %d bytes, expected %d", g.bytes, g.Group.bytes)
	}
	for _, c := range g.consumers {
		if c.pending != c.Pending() || c.owned != c.pending || c.sum != 0 {
			return fmt.Errorf("consumer %q has %d pending entries and %d index entries, expected %d", c.Name, c.pending, c.owned, c.Pending())
		}
	}
	return nil
}

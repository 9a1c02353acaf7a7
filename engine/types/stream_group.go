package types

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Kinds of a consumer group's sub-keys. The kind follows the group number.
const (
	groupConsumers = 'c'
	groupNames     = 'n'
	groupPending   = 'p'
	groupOwned     = 'q'
	groupEnd       = groupOwned + 1
)

// UnknownRead is the value of Group.Read when the number of entries read is unknown.
const UnknownRead = -1

// Group is a consumer group. Its changes are saved with the stream, except that an assignment to a
// field needs Group.Save.
type Group struct {
	Name []byte
	groupState

	s             *Stream
	firstLoaded   *Consumer            // first consumer loaded
	loaded        map[uint64]*Consumer // other loaded consumers
	firstConsumer Consumer             // storage for the first consumer read
	changed       []*Consumer
	dirty         bool   // the group is in s.dirtyGroups
	old           []byte // stored record, if available
}

// groupState is the decoded record of a consumer group.
type groupState struct {
	// LastID is the ID of the last delivered entry. Read is the number of stream entries up to
	// LastID (entries-read in Redis), or UnknownRead.
	LastID StreamID
	Read   int64

	id           uint64
	pending      uint64 // number of pending entries
	consumers    uint64 // number of consumers
	nextConsumer uint64 // number to assign to the next consumer
	bytes        uint64 // size of the group's sub-keys, excluding its own record
	span         pendingSpan
	stored       int // length of the record, or absent
}

// Consumer is a consumer of a group.
type Consumer struct {
	Name []byte
	// Seen is the time of the last attempted read or claim, and Active that of the last successful
	// one. Both are in Unix milliseconds; -1 means never.
	Seen, Active int64

	id      uint64
	pending uint64
	span    pendingSpan
	changed bool
	stored  int
}

// pendingSpan bounds the IDs of pending entries, so that scans avoid the tombstones of recently
// acknowledged ones. All pending entries are within the bounds, along with the few that were
// acknowledged since the bounds were last narrowed.
type pendingSpan struct {
	low, high StreamID
	removed   uint64 // entries removed since the bounds were last narrowed
}

// spanSlack is the number of removals after which the bounds are narrowed.
const spanSlack = 512

func (p *pendingSpan) include(id StreamID, first bool) {
	if first {
		*p = pendingSpan{low: id, high: id}
		return
	}
	p.low, p.high = minID(p.low, id), maxID(p.high, id)
}

func (p *pendingSpan) append(dst []byte) []byte {
	return binary.AppendUvarint(p.high.appendValue(p.low.appendValue(dst)), p.removed)
}

func (p *pendingSpan) decode(r *fieldReader) {
	p.low, p.high = r.id(), r.id()
	p.removed = r.uint()
}

func (g *groupState) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, g.id)
	dst = g.LastID.appendValue(dst)
	dst = binary.AppendVarint(dst, g.Read)
	for _, n := range [...]uint64{g.pending, g.consumers, g.nextConsumer, g.bytes} {
		dst = binary.AppendUvarint(dst, n)
	}
	if g.pending > 0 {
		dst = g.span.append(dst)
	}
	return dst
}

func (s *Stream) decodeGroup(name, value []byte) (*Group, error) {
	g := &Group{Name: name, s: s}
	return g, g.decode(value)
}

func (g *groupState) decode(value []byte) error {
	*g = groupState{stored: len(value)}
	r := fieldReader{b: value}
	g.id = r.uint()
	g.LastID = r.id()
	g.Read = r.int()
	for _, n := range [...]*uint64{&g.pending, &g.consumers, &g.nextConsumer, &g.bytes} {
		*n = r.uint()
	}
	if g.pending > 0 {
		g.span.decode(&r)
	}
	return r.err()
}

func (c *Consumer) append(dst []byte) []byte {
	dst = appendBytes(dst, c.Name)
	dst = binary.AppendVarint(binary.AppendVarint(dst, c.Seen), c.Active)
	dst = binary.AppendUvarint(dst, c.pending)
	if c.pending > 0 {
		dst = c.span.append(dst)
	}
	return dst
}

func decodeConsumer(id uint64, value []byte) (*Consumer, error) {
	c := &Consumer{id: id, stored: len(value)}
	r := fieldReader{b: value}
	c.Name = r.bytes()
	c.Seen, c.Active = r.int(), r.int()
	if c.pending = r.uint(); c.pending > 0 {
		c.span.decode(&r)
	}
	return c, r.err()
}

// appendNumber appends a group or consumer number to a key.
func appendNumber(dst []byte, n uint64) []byte {
	size := max((bits.Len64(n)+7)/8, 1)
	dst = append(dst, byte(size))
	for i := size - 1; i >= 0; i-- {
		dst = append(dst, byte(n>>(8*i)))
	}
	return dst
}

// takeNumber is the inverse of appendNumber.
func takeNumber(key []byte) (n uint64, rest []byte, ok bool) {
	if len(key) == 0 || key[0] == 0 || key[0] > 8 || len(key) < 1+int(key[0]) {
		return 0, nil, false
	}
	rest = key[1+key[0]:]
	for _, b := range key[1 : 1+key[0]] {
		n = n<<8 | uint64(b)
	}
	return n, rest, true
}

// prefix returns the common prefix of one kind of the group's sub-keys.
func (g *Group) prefix(part byte) []byte {
	return append(appendNumber(append(make([]byte, 0, 40), streamMembers), g.id), part)
}

// Each of the following keys is valid until the next one is built.

func (g *Group) consumerKey(id uint64) []byte { return appendNumber(g.subKey(groupConsumers), id) }

func (g *Group) nameKey(name []byte) []byte { return append(g.subKey(groupNames), name...) }

func (g *Group) pendingKey(id StreamID) []byte { return id.appendKey(g.subKey(groupPending)) }

func (g *Group) ownedKey(consumer uint64, id StreamID) []byte {
	return id.appendKey(appendNumber(g.subKey(groupOwned), consumer))
}

func (g *Group) subKey(part byte) []byte {
	return append(appendNumber(append(g.s.sub[:0], streamMembers), g.id), part)
}

func groupKey(name []byte) []byte {
	return append(append(make([]byte, 0, 1+len(name)), streamGroups), name...)
}

func (g *Group) markDirty() {
	if !g.dirty {
		g.dirty, g.s.dirtyGroups = true, append(g.s.dirtyGroups, g)
	}
	g.s.markDirty()
}

// put and drop wrap the Stream methods and also update the group's size.
func (g *Group) put(sub, value []byte, old int) error {
	g.markDirty()
	before := g.s.rec.Bytes
	err := g.s.put(sub, value, old)
	g.bytes += g.s.rec.Bytes - before
	return err
}

func (g *Group) drop(sub []byte, old int) error {
	g.markDirty()
	before := g.s.rec.Bytes
	err := g.s.drop(sub, old)
	g.bytes -= before - g.s.rec.Bytes
	return err
}

// putOwned and dropOwned are put and drop for the index of pending entries by consumer. Its keys
// have no value and are only scanned.

func (g *Group) putOwned(sub []byte) error {
	g.countOwned(sub, 1)
	return g.s.txn.PutSub(g.s.key.Slot, g.s.rec.ID, sub, nil)
}

func (g *Group) dropOwned(sub []byte) error {
	g.countOwned(sub, -1)
	return g.s.txn.DeleteSub(g.s.key.Slot, g.s.rec.ID, sub)
}

func (g *Group) countOwned(sub []byte, n int64) {
	g.markDirty()
	size := uint64(n * int64(keys.SubBytes(sub, nil)))
	g.bytes += size
	g.s.rec.Bytes += size
}

// Group returns the consumer group with the given name, or nil if there is none.
func (s *Stream) Group(name []byte) (*Group, error) {
	if s.groups == 0 {
		return nil, nil
	}
	if g := s.dirtyGroup(name); g != nil {
		return g, nil
	}
	value, ok, err := s.get(groupKey(name))
	if err != nil || !ok {
		return nil, err
	}
	g := &s.firstGroup
	if g.s != nil {
		g = &Group{}
	}
	g.Name, g.s, g.old = name, s, value
	if k := s.cache.group(name); k != nil {
		if g.groupState, ok = k.get(value); ok {
			return g, nil
		}
	}
	if err := g.decode(value); err != nil {
		return nil, err
	}
	return g, nil
}

// dirtyGroup returns the group with the given name if it is newer than its record, or nil.
func (s *Stream) dirtyGroup(name []byte) *Group {
	for _, g := range s.dirtyGroups {
		if bytes.Equal(g.Name, name) {
			return g
		}
	}
	return nil
}

// EachGroup calls fn for each consumer group in name order, until fn returns false. fn must not
// write.
func (s *Stream) EachGroup(fn func(g *Group) bool) error {
	if s.groups == 0 {
		return nil
	}
	if len(s.dirtyGroups) > 0 {
		if err := s.Save(); err != nil {
			return err
		}
	}
	var bad error
	err := s.walk(engine.SubRange{From: []byte{streamGroups}, To: []byte{streamGroups + 1}}, false, func(sub, value []byte) bool {
		var g *Group
		if g, bad = s.decodeGroup(bytes.Clone(sub[1:]), value); bad != nil {
			return false
		}
		return fn(g)
	})
	return firstError(err, bad)
}

// CreateGroup creates a consumer group. It returns ErrGroupExists if the name is taken.
func (s *Stream) CreateGroup(name []byte, last StreamID, read int64) (*Group, error) {
	g, err := s.Group(name)
	if err != nil {
		return nil, err
	}
	if g != nil {
		return nil, ErrGroupExists
	}
	g = &Group{Name: name, s: s, LastID: last, Read: read, id: s.nextGroup, nextConsumer: 1, stored: absent}
	s.nextGroup++
	s.groups++
	g.markDirty()
	return g, nil
}

// SetLastID sets LastID and Read.
func (g *Group) SetLastID(last StreamID, read int64) {
	g.LastID, g.Read = last, read
	g.markDirty()
}

// Destroy deletes the group with its consumers and pending entries.
func (g *Group) Destroy() error {
	if g.bytes > 0 {
		prefix := g.prefix(0)
		r := engine.SubRange{From: prefix[:len(prefix)-1], To: g.prefix(groupEnd)}
		if err := g.s.txn.DeleteSubRange(g.s.key.Slot, g.s.rec.ID, r); err != nil {
			return err
		}
		g.s.rec.Bytes -= g.bytes
	}
	g.dropAges()
	g.s.groups--
	g.s.dirtyGroups = slices.DeleteFunc(g.s.dirtyGroups, func(other *Group) bool { return other == g })
	return g.s.drop(groupKey(g.Name), g.stored)
}

// Save saves the group and its stream.
func (g *Group) Save() error {
	g.markDirty()
	return g.s.Save()
}

// write writes the changed records of the group and its consumers.
func (g *Group) write() error {
	for _, c := range g.changed {
		if err := g.narrow(&c.span, c.pending, appendNumber(g.prefix(groupOwned), c.id)); err != nil {
			return err
		}
		value := c.append(g.s.scratch[:0])
		if err := g.put(g.consumerKey(c.id), value, c.stored); err != nil {
			return err
		}
		c.changed, c.stored = false, len(value)
		g.cacheConsumer(c, value)
	}
	g.changed = g.changed[:0]
	if err := g.narrow(&g.span, g.pending, g.prefix(groupPending)); err != nil {
		return err
	}
	value := g.append(g.s.scratch[:0])
	if !bytes.Equal(value, g.old) {
		if err := g.s.put(groupKey(g.Name), value, g.stored); err != nil {
			return err
		}
		g.stored, g.old = len(value), nil // another Save, if any, writes unconditionally
		g.cacheRecord(value)
	}
	g.dirty = false
	return nil
}

// narrow tightens span if many entries were removed from it. pending is the number of remaining
// entries, and prefix their key prefix.
func (g *Group) narrow(span *pendingSpan, pending uint64, prefix []byte) error {
	if pending == 0 {
		*span = pendingSpan{}
	}
	if span.removed < spanSlack {
		return nil
	}
	r := spanRange(prefix, span.low, span.high)
	for _, end := range [...]struct {
		id      *StreamID
		reverse bool
	}{{&span.low, false}, {&span.high, true}} {
		ok := false
		err := g.s.walk(r, end.reverse, func(sub, _ []byte) bool {
			*end.id, ok = keyID(sub)
			return false
		})
		if err != nil {
			return err
		}
		if !ok {
			return errStream
		}
	}
	span.removed = 0
	return nil
}

// spanRange returns the range of keys that consist of prefix and an ID in [from, to].
func spanRange(prefix []byte, from, to StreamID) engine.SubRange {
	return engine.SubRange{From: from.appendKey(bytes.Clone(prefix)), To: append(to.appendKey(bytes.Clone(prefix)), 0)}
}

// Pending returns the number of pending entries.
func (g *Group) Pending() uint64 { return g.pending }

// Consumers returns the number of consumers.
func (g *Group) Consumers() uint64 { return g.consumers }

// Pending returns the number of the consumer's pending entries.
func (c *Consumer) Pending() uint64 { return c.pending }

// Consumer returns the consumer with the given name, or nil if there is none.
func (g *Group) Consumer(name []byte) (*Consumer, error) {
	if g.consumers == 0 {
		return nil, nil
	}
	if id, ok := g.s.cache.group(g.Name).named(name); ok {
		if c, err := g.find(id); err != nil || c != nil && bytes.Equal(c.Name, name) {
			return c, err
		}
	}
	value, ok, err := g.s.get(g.nameKey(name))
	if err != nil || !ok {
		return nil, err
	}
	r := fieldReader{b: value}
	id := r.uint()
	if err := r.err(); err != nil {
		return nil, err
	}
	return g.consumer(id)
}

// consumer returns the consumer with the given number, which must exist.
func (g *Group) consumer(id uint64) (*Consumer, error) {
	c, err := g.find(id)
	if c == nil && err == nil {
		err = errStream
	}
	return c, err
}

// find returns the consumer with the given number, or nil if there is none.
func (g *Group) find(id uint64) (*Consumer, error) {
	if g.firstLoaded != nil && g.firstLoaded.id == id {
		return g.firstLoaded, nil
	}
	if c := g.loaded[id]; c != nil {
		return c, nil
	}
	value, ok, err := g.s.get(g.consumerKey(id))
	if err != nil || !ok {
		return nil, err
	}
	c := &g.firstConsumer
	if c.id != 0 {
		c = &Consumer{}
	}
	if k := g.s.cache.group(g.Name).consumer(id); k != nil {
		if *c, ok = k.get(value); ok {
			g.load(c)
			return c, nil
		}
	}
	if c, err = decodeConsumer(id, value); err != nil {
		return nil, err
	}
	g.load(c)
	return c, nil
}

func (g *Group) load(c *Consumer) {
	switch {
	case g.firstLoaded == nil:
		g.firstLoaded = c
		return
	case g.loaded == nil:
		g.loaded = make(map[uint64]*Consumer)
	}
	g.loaded[c.id] = c
}

// markConsumerDirty schedules the consumer's record to be written with the group.
func (g *Group) markConsumerDirty(c *Consumer) {
	g.markDirty()
	if !c.changed {
		c.changed = true
		g.changed = append(g.changed, c)
	}
}

// CreateConsumer returns the consumer with the given name, creating it if necessary. A new consumer
// has Seen set to the current time and Active to -1.
func (g *Group) CreateConsumer(name []byte) (c *Consumer, created bool, err error) {
	if c, err = g.Consumer(name); c != nil || err != nil {
		return c, false, err
	}
	c = &Consumer{Name: name, Seen: g.s.txn.Now(), Active: -1, id: g.nextConsumer, stored: absent}
	g.nextConsumer++
	g.consumers++
	g.load(c)
	g.markConsumerDirty(c)
	return c, true, g.put(g.nameKey(name), binary.AppendUvarint(nil, c.id), absent)
}

// SetTimes sets when a consumer was last seen and active.
func (g *Group) SetTimes(c *Consumer, seen, active int64) {
	c.Seen, c.Active = seen, active
	g.markConsumerDirty(c)
}

// dropBacklog deletes the pending entries of a consumer. They are interleaved with those of other
// consumers, so only the consumer's index of them can be deleted as a range.
func (g *Group) dropBacklog(c *Consumer) error {
	if err := g.s.expectDrops(int64(c.pending)); err != nil {
		return err
	}
	byRange := g.s.prefersRange(c.pending)
	for from, more := c.span.low, true; more; {
		ids, err := g.ownedIDs(c, from, MaxStreamID, minStreamRangeDelete)
		if err != nil {
			return err
		}
		if len(ids) == 0 {
			break
		}
		for _, id := range ids {
			sub := g.pendingKey(id)
			value, ok, err := g.s.get(sub)
			if err != nil || !ok {
				return firstError(err, errStream)
			}
			if err := g.drop(sub, len(value)); err != nil {
				return err
			}
			if owned := g.ownedKey(c.id, id); byRange {
				g.countOwned(owned, -1)
			} else if err := g.dropOwned(owned); err != nil {
				return err
			}
		}
		g.pending -= uint64(len(ids))
		g.span.removed += uint64(len(ids))
		from, more = ids[len(ids)-1].Next()
	}
	if !byRange {
		return nil
	}
	r := spanRange(appendNumber(g.prefix(groupOwned), c.id), c.span.low, c.span.high)
	return g.s.txn.DeleteSubRange(g.s.key.Slot, g.s.rec.ID, r)
}

// DeleteConsumer deletes a consumer and its pending entries.
func (g *Group) DeleteConsumer(c *Consumer) error {
	if err := g.dropBacklog(c); err != nil {
		return err
	}
	g.consumers--
	if delete(g.loaded, c.id); g.firstLoaded == c {
		g.firstLoaded = nil
	}
	g.changed = slices.DeleteFunc(g.changed, func(other *Consumer) bool { return other == c })
	if err := g.drop(g.nameKey(c.Name), len(binary.AppendUvarint(nil, c.id))); err != nil {
		return err
	}
	return g.drop(g.consumerKey(c.id), c.stored)
}

// EachConsumer calls fn for each consumer in name order, until fn returns false. fn must not write.
func (g *Group) EachConsumer(fn func(c *Consumer) bool) error {
	if g.consumers == 0 {
		return nil
	}
	var bad error
	r := engine.SubRange{From: g.prefix(groupNames), To: g.prefix(groupNames + 1)}
	err := g.s.walk(r, false, func(_, value []byte) bool {
		in := fieldReader{b: value}
		id := in.uint()
		if bad = in.err(); bad != nil {
			return false
		}
		var c *Consumer
		if c, bad = g.consumer(id); bad != nil {
			return false
		}
		return fn(c)
	})
	return firstError(err, bad)
}

// Lag returns the number of undelivered entries; ok is false if it cannot be determined. If the
// group is before the first entry or at or after the last, the lag is known regardless of
// deletions. Otherwise it is derived from the number of entries read, provided that no later entry
// was explicitly deleted.
func (g *Group) Lag() (lag int64, ok bool) {
	s := g.s
	switch {
	case !g.Undelivered():
		return 0, true
	case g.LastID.Compare(s.first) < 0:
		return int64(s.rec.Count), true
	case g.Read != UnknownRead && !s.deletedAfter(g.LastID):
		return int64(s.added) - g.Read, true
	}
	if read := s.estimateEntriesRead(g.LastID); read != UnknownRead {
		return int64(s.added) - read, true
	}
	return 0, false
}

// deletedAfter reports whether an entry after id may have been explicitly deleted
// (streamRangeHasTombstones in Redis).
func (s *Stream) deletedAfter(id StreamID) bool {
	return s.rec.Count > 0 && s.first.Compare(s.maxDeleted) <= 0 && id.Compare(s.maxDeleted) < 0
}

// estimateEntriesRead returns the number of entries ever added up to id, or UnknownRead if it
// cannot be derived from the state (streamEstimateDistanceFromFirstEverEntry in Redis).
func (s *Stream) estimateEntriesRead(id StreamID) int64 {
	added, count := int64(s.added), int64(s.rec.Count)
	last := id.Compare(s.last)
	switch {
	case added == 0:
		return 0
	case count == 0 && last <= 0, last == 0:
		return added
	case last > 0:
		return UnknownRead
	}
	if !s.maxDeleted.IsZero() && s.maxDeleted.Compare(s.first) >= 0 {
		return UnknownRead
	}
	switch first := id.Compare(s.first); {
	case first < 0:
		return added - count
	case first == 0:
		return added - count + 1
	}
	return UnknownRead
}

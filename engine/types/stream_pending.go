package types

import (
	"encoding/binary"
	"math"
)

// PendingEntry is an entry that has been delivered but not acknowledged.
type PendingEntry struct {
	ID StreamID
	// Delivered is the time of the last delivery in Unix milliseconds, and Count the number of
	// deliveries.
	Delivered int64
	Count     uint64

	consumer uint64 // consumer number
	stored   int
}

func (p *PendingEntry) append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(dst, p.consumer), p.Delivered)
	return binary.AppendUvarint(dst, p.Count)
}

func decodePending(id StreamID, value []byte) (p PendingEntry, err error) {
	p = PendingEntry{ID: id, stored: len(value)}
	r := fieldReader{b: value}
	p.consumer, p.Delivered, p.Count = r.uint(), r.int(), r.uint()
	return p, r.err()
}

// Idle returns the number of milliseconds since the last delivery.
func (p *PendingEntry) Idle(now int64) int64 { return now - p.Delivered }

// countDelivery increments the delivery count. A count that is already at the maximum marks a
// permanently failed entry, and is left unchanged.
func (p *PendingEntry) countDelivery() {
	if p.Count < math.MaxInt64 {
		p.Count++
	}
}

// pendingEntry returns the pending entry with the given ID.
func (g *Group) pendingEntry(id StreamID) (p PendingEntry, ok bool, err error) {
	if g.pending == 0 || id.Compare(g.span.low) < 0 || id.Compare(g.span.high) > 0 {
		return p, false, nil
	}
	value, ok, err := g.s.get(g.pendingKey(id))
	if ok && err == nil {
		p, err = decodePending(id, value)
	}
	return p, ok && err == nil, err
}

// assign stores p as pending for c. was is the entry's previous state, or nil if it was not
// pending.
func (g *Group) assign(p *PendingEntry, was *PendingEntry, c *Consumer) error {
	old := absent
	if was != nil {
		old = was.stored
	}
	if was == nil || was.consumer != c.id {
		if was != nil {
			if err := g.unassign(was); err != nil {
				return err
			}
		} else {
			g.span.include(p.ID, g.pending == 0)
			g.pending++
		}
		c.span.include(p.ID, c.pending == 0)
		c.pending++
		if err := g.putOwned(g.ownedKey(c.id, p.ID)); err != nil {
			return err
		}
		g.markConsumerDirty(c)
	}
	p.consumer = c.id
	g.delivered(p, was == nil)
	return g.put(g.pendingKey(p.ID), p.append(make([]byte, 0, 24)), old)
}

// unassign removes a pending entry from its consumer.
func (g *Group) unassign(p *PendingEntry) error {
	c, err := g.consumer(p.consumer)
	if err != nil {
		return err
	}
	if c.pending == 0 {
		return errStream
	}
	c.pending--
	c.span.removed++
	g.markConsumerDirty(c)
	return g.dropOwned(g.ownedKey(c.id, p.ID))
}

// acknowledge removes p from the pending entries list.
func (g *Group) acknowledge(p *PendingEntry) error {
	if err := g.unassign(p); err != nil {
		return err
	}
	g.pending--
	g.span.removed++
	return g.drop(g.pendingKey(p.ID), p.stored)
}

// AddPending makes an entry pending for c, taking it from its previous consumer if it has one.
func (g *Group) AddPending(c *Consumer, id StreamID, delivered int64, count uint64) error {
	p := PendingEntry{ID: id, Delivered: delivered, Count: count}
	was, ok, err := g.pendingEntry(id)
	if err != nil {
		return err
	}
	if !ok {
		return g.assign(&p, nil, c)
	}
	return g.assign(&p, &was, c)
}

// Undelivered reports whether the stream has entries that were not yet delivered to the group.
func (g *Group) Undelivered() bool { return g.s.rec.Count > 0 && g.s.top.Compare(g.LastID) > 0 }

// Deliver calls fn for up to count entries after the last delivered one; 0 means no limit. The
// entries become pending for c unless noAck is true. The fields are valid only during the call, and
// fn must not write.
func (g *Group) Deliver(c *Consumer, count uint64, noAck bool, fn func(id StreamID, f Fields)) error {
	return g.DeliverWhile(c, count, noAck, func(id StreamID, f Fields) bool {
		fn(id, f)
		return true
	})
}

// DeliverWhile is like Deliver, but stops at the first entry for which fn returns false. That entry
// is not delivered.
func (g *Group) DeliverWhile(c *Consumer, count uint64, noAck bool, fn func(id StreamID, f Fields) bool) error {
	ids := g.s.ids[:0]
	err := g.eachNew(count, func(id StreamID, f Fields) bool {
		if !fn(id, f) {
			return false
		}
		g.advance(id)
		if !noAck {
			ids = append(ids, id)
		}
		return true
	})
	if err != nil {
		return err
	}
	g.s.ids = ids
	now := g.s.txn.Now()
	for _, id := range ids {
		if err := g.AddPending(c, id, now, 1); err != nil {
			return err
		}
	}
	if len(ids) > 0 {
		g.SetTimes(c, c.Seen, now)
	}
	return nil
}

// eachNew calls fn for up to count entries (0 means no limit) after the last delivered one, until
// fn returns false. fn must advance LastID.
func (g *Group) eachNew(count uint64, fn func(id StreamID, f Fields) bool) error {
	from, ok := g.LastID.Next()
	if !ok {
		return nil
	}
	if count == 0 || count > aheadEntries {
		n := uint64(0)
		return g.s.Range(from, MaxStreamID, false, func(id StreamID, f Fields) bool {
			n++
			return fn(id, f) && n != count
		})
	}
	h := g.s.readAhead(g.id)
	for left := int(count); left > 0 && g.Undelivered(); left-- {
		from, _ := g.LastID.Next()
		e := h.next(from)
		if e == nil {
			var err error
			if h, err = g.s.fill(g.id, from, left); err != nil {
				return err
			}
			if e = h.next(from); e == nil {
				return errStream
			}
		}
		f, err := decodeFields(e.value)
		if err != nil {
			return err
		}
		if !fn(e.id, f) {
			return nil
		}
	}
	return nil
}

// advance records the delivery of id, the entry after the last delivered one. Read can simply be
// incremented only if no entry between the two was deleted.
func (g *Group) advance(id StreamID) {
	if g.Read != UnknownRead && g.LastID.Compare(g.s.first) >= 0 && !g.s.deletedAfter(g.LastID) {
		g.Read++
	} else if g.s.added > 0 {
		g.Read = g.s.estimateEntriesRead(id)
	}
	g.LastID = id
	g.markDirty()
}

// History calls fn for up to count (0 means no limit) of c's pending entries, starting at from. ok
// is false for an entry that was deleted from the stream. The other entries count as delivered
// again.
func (g *Group) History(c *Consumer, from StreamID, count uint64, fn func(id StreamID, f Fields, ok bool)) error {
	return g.HistoryWhile(c, from, count, func(id StreamID, f Fields, ok bool) bool {
		fn(id, f, ok)
		return true
	})
}

// HistoryWhile is like History, but stops at the first entry for which fn returns false. That entry
// does not count as delivered.
func (g *Group) HistoryWhile(c *Consumer, from StreamID, count uint64, fn func(id StreamID, f Fields, ok bool) bool) error {
	ids, err := g.ownedIDs(c, from, MaxStreamID, count)
	if err != nil {
		return err
	}
	for _, id := range ids {
		f, ok, err := g.s.Entry(id)
		if err != nil {
			return err
		}
		if !fn(id, f, ok) {
			return nil
		}
		if !ok {
			continue
		}
		was, ok, err := g.pendingEntry(id)
		if err != nil || !ok {
			return firstError(err, errStream)
		}
		p := was
		p.Delivered = g.s.txn.Now()
		p.countDelivery()
		if err := g.assign(&p, &was, c); err != nil {
			return err
		}
	}
	return nil
}

// ownedIDs returns the IDs of up to limit (0 means no limit) of c's pending entries in [from, to].
func (g *Group) ownedIDs(c *Consumer, from, to StreamID, limit uint64) (ids []StreamID, err error) {
	err = g.walkOwned(c, from, to, false, func(id StreamID) bool {
		ids = append(ids, id)
		return uint64(len(ids)) != limit
	})
	return ids, err
}

func (g *Group) walkOwned(c *Consumer, from, to StreamID, reverse bool, fn func(id StreamID) bool) error {
	return g.walkSpan(&c.span, c.pending, appendNumber(g.prefix(groupOwned), c.id), from, to, reverse, func(id StreamID, _ []byte) bool { return fn(id) })
}

// walkSpan calls fn for each pending entry in [from, to] whose key starts with prefix. span and
// pending are the bounds and the number of all entries with that prefix.
func (g *Group) walkSpan(span *pendingSpan, pending uint64, prefix []byte, from, to StreamID, reverse bool, fn func(id StreamID, value []byte) bool) error {
	from, to = maxID(from, span.low), minID(to, span.high)
	if pending == 0 || from.Compare(to) > 0 {
		return nil
	}
	var bad error
	err := g.s.walk(spanRange(prefix, from, to), reverse, func(sub, value []byte) bool {
		id, ok := keyID(sub)
		if !ok || len(sub) != len(prefix)+16 {
			bad = errStream
			return false
		}
		return fn(id, value)
	})
	return firstError(err, bad)
}

// EachPending calls fn with each pending entry in [from, to] and its consumer, in ascending or
// reverse order, until fn returns false. If only is not nil, it visits only that consumer's
// entries. fn must not write.
func (g *Group) EachPending(only *Consumer, from, to StreamID, reverse bool, fn func(p PendingEntry, c *Consumer) bool) error {
	var bad error
	visit := func(p PendingEntry, err error) bool {
		var c *Consumer
		if bad = err; bad == nil {
			c, bad = g.consumer(p.consumer)
		}
		return bad == nil && fn(p, c)
	}
	var err error
	if only != nil {
		err = g.walkOwned(only, from, to, reverse, func(id StreamID) bool {
			p, ok, err := g.pendingEntry(id)
			if !ok {
				err = firstError(err, errStream)
			}
			return visit(p, err)
		})
	} else {
		err = g.walkSpan(&g.span, g.pending, g.prefix(groupPending), from, to, reverse, func(id StreamID, value []byte) bool {
			return visit(decodePending(id, value))
		})
	}
	return firstError(err, bad)
}

// PendingEnds returns the smallest and largest pending IDs. The group must have pending entries.
func (g *Group) PendingEnds() (first, last StreamID, err error) {
	for _, end := range [...]struct {
		id      *StreamID
		reverse bool
	}{{&first, false}, {&last, true}} {
		err := g.EachPending(nil, StreamID{}, MaxStreamID, end.reverse, func(p PendingEntry, _ *Consumer) bool {
			*end.id = p.ID
			return false
		})
		if err != nil {
			return first, last, err
		}
	}
	return first, last, nil
}

// Acknowledge removes entries from the pending entries list and returns the number that were
// pending.
func (g *Group) Acknowledge(ids []StreamID) (n int, err error) {
	for _, id := range ids {
		ok, err := g.acknowledgeID(id)
		if err != nil {
			return n, err
		}
		if !ok {
			continue
		}
		n++
		if err := g.s.expectMoreDrops(n, 1); err != nil {
			return n, err
		}
	}
	return n, nil
}

// Claim holds the options for claiming pending entries.
type Claim struct {
	MinIdle   int64 // in milliseconds; entries that are less idle are not claimed
	Delivered int64 // new delivery time, in Unix milliseconds
	Count     int64 // new delivery count, or -1 to increment it
	// Force also claims entries that are not pending. JustID does not increment the delivery count.
	Force, JustID bool
}

// Claim assigns the entry with the given ID to c if it satisfies opts. If the entry is no longer in
// the stream, Claim removes it from the pending entries list instead.
func (g *Group) Claim(c *Consumer, id StreamID, opts Claim) (f Fields, claimed bool, err error) {
	was, pending, err := g.pendingEntry(id)
	if err != nil {
		return f, false, err
	}
	f, there, err := g.s.Entry(id)
	if err != nil {
		return f, false, err
	}
	if !there {
		if pending {
			err = g.acknowledge(&was)
		}
		return f, false, err
	}
	if !pending && !opts.Force || pending && opts.MinIdle > 0 && was.Idle(g.s.txn.Now()) < opts.MinIdle {
		return f, false, nil
	}
	old := &was
	p := was
	if !pending {
		old, p = nil, PendingEntry{ID: id, Count: 1}
	}
	return f, true, g.claim(&p, old, c, opts)
}

func (g *Group) claim(p, was *PendingEntry, c *Consumer, opts Claim) error {
	p.Delivered = opts.Delivered
	if opts.Count >= 0 {
		p.Count = uint64(opts.Count)
	} else if !opts.JustID {
		p.countDelivery()
	}
	g.SetTimes(c, c.Seen, g.s.txn.Now())
	return g.assign(p, was, c)
}

// AutoClaim examines up to attempts pending entries starting at from, claims up to count of them
// for c, and calls fn for each claimed entry. Entries that are no longer in the stream are removed
// from the pending entries list, count towards count, and are returned in deleted. next is the
// first pending entry that was not examined, or zero at the end.
func (g *Group) AutoClaim(c *Consumer, from StreamID, attempts, count int64, opts Claim, fn func(id StreamID, f Fields)) (next StreamID, deleted []StreamID, err error) {
	var claimed, gone []PendingEntry
	now := g.s.txn.Now()
	err = g.eachPendingRaw(from, MaxStreamID, func(p PendingEntry) (bool, error) {
		if attempts == 0 || count == 0 {
			next = p.ID
			return false, nil
		}
		attempts--
		value, there, err := g.s.entry(p.ID)
		if err != nil {
			return false, err
		}
		switch {
		case !there:
			gone = append(gone, p)
			count--
		case opts.MinIdle > 0 && p.Idle(now) < opts.MinIdle:
		default:
			f, err := decodeFields(value)
			if err != nil {
				return false, err
			}
			fn(p.ID, f)
			claimed = append(claimed, p)
			count--
		}
		return true, nil
	})
	if err != nil {
		return next, nil, err
	}
	for i := range gone {
		deleted = append(deleted, gone[i].ID)
		if err := g.acknowledge(&gone[i]); err != nil {
			return next, nil, err
		}
	}
	for i := range claimed {
		p := claimed[i]
		if err := g.claim(&p, &claimed[i], c, opts); err != nil {
			return next, nil, err
		}
	}
	return next, deleted, nil
}

func (g *Group) eachPendingRaw(from, to StreamID, fn func(p PendingEntry) (bool, error)) error {
	var bad error
	err := g.walkSpan(&g.span, g.pending, g.prefix(groupPending), from, to, false, func(id StreamID, value []byte) bool {
		p, err := decodePending(id, value)
		more := false
		if err == nil {
			more, err = fn(p)
		}
		bad = err
		return more && err == nil
	})
	return firstError(err, bad)
}

package types

// An entry that a consumer releases with XNACK remains pending, and any consumer can claim it
// immediately. It is assigned to a placeholder consumer that has no name and has never been seen.
// Older versions of Cairn treat the placeholder as an ordinary consumer. The entry's delivery time
// is moved so far into the past that it satisfies any minimum idle time. Released entries are
// claimed in the order of their release.

// releaseOffset is the number of milliseconds, about 35,000 years, by which the delivery time of a
// released entry is moved back.
const releaseOffset = 1 << 50

// IsPlaceholder reports whether c is the placeholder consumer that owns released entries.
func (c *Consumer) IsPlaceholder() bool { return len(c.Name) == 0 && c.Seen == 0 }

// Released reports whether the entry was released, and so belongs to the placeholder consumer.
func (p *PendingEntry) Released() bool { return p.Delivered < 0 }

// Release releases a pending entry and reports whether it did. count maps the entry's delivery
// count to its new one. If force is true, an entry that is in the stream but not pending is added
// as released.
func (g *Group) Release(id StreamID, force bool, count func(was uint64) uint64) (ok bool, err error) {
	was, pending, err := g.pendingEntry(id)
	if err != nil {
		return false, err
	}
	old := &was
	if !pending {
		if !force {
			return false, nil
		}
		if _, there, err := g.s.blankEntry(id); err != nil || !there {
			return false, err
		}
		old = nil
	}
	placeholder, created, err := g.CreateConsumer(nil)
	if err != nil {
		return false, err
	}
	if created {
		g.SetTimes(placeholder, 0, -1)
	}
	p := PendingEntry{ID: id, Delivered: g.s.txn.Now() - releaseOffset, Count: count(was.Count)}
	return true, g.assign(&p, old, placeholder)
}

// NamedConsumers returns the number of consumers, excluding the placeholder.
func (g *Group) NamedConsumers() (uint64, error) {
	c, err := g.Consumer(nil)
	if err != nil || c == nil || !c.IsPlaceholder() {
		return g.consumers, err
	}
	return g.consumers - 1, nil
}

// ReleasedCount returns the number of released entries that are pending. used is false if no entry
// of the group was ever released.
func (g *Group) ReleasedCount() (n uint64, used bool, err error) {
	c, err := g.Consumer(nil)
	if err != nil || c == nil || !c.IsPlaceholder() {
		return 0, false, err
	}
	return c.Pending(), true, nil
}

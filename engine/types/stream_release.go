package types

// An entry that a consumer gives back stays pending, for anybody to claim at once. It belongs to
// nobody then: to a consumer without a name, which no client has ever been, so that nodes which
// don't know of nobody see a consumer like any other. Its delivery lies so far back that it is idle
// for as long as anybody may ask for, and what was given back first is claimed first.

// longAgo is how much earlier an entry counts as delivered that was given back, in milliseconds:
// some 35,000 years.
const longAgo = 1 << 50

// Nobody reports whether c is the consumer to which entries belong that were given back.
func (c *Consumer) Nobody() bool { return len(c.Name) == 0 && c.Seen == 0 }

// Released reports whether the entry was given back, and belongs to nobody.
func (p *PendingEntry) Released() bool { return p.Delivered < 0 }

// Release gives a pending entry back, and reports whether it was there; count returns the number of
// its deliveries from what it was. With force an entry of the stream is made pending that was not.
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
		if _, there, err := g.s.entry(id); err != nil || !there {
			return false, err
		}
		old = nil
	}
	nobody, created, err := g.CreateConsumer(nil)
	if err != nil {
		return false, err
	}
	if created {
		g.SetTimes(nobody, 0, -1)
	}
	p := PendingEntry{ID: id, Delivered: g.s.txn.Now() - longAgo, Count: count(was.Count)}
	return true, g.assign(&p, old, nobody)
}

// NamedConsumers is the number of consumers without nobody.
func (g *Group) NamedConsumers() (uint64, error) {
	c, err := g.Consumer(nil)
	if err != nil || c == nil || !c.Nobody() {
		return g.consumers, err
	}
	return g.consumers - 1, nil
}

// ReleasedCount returns the number of released entries that are pending. used is false if no entry
// of the group was ever released.
func (g *Group) ReleasedCount() (n uint64, used bool, err error) {
	c, err := g.Consumer(nil)
	if err != nil || c == nil || !c.Nobody() {
		return 0, false, err
	}
	return c.Pending(), true, nil
}

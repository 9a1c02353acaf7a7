package types

import "cmp"

// References specifies how deleting an entry affects the consumer groups in which it is pending.
type References uint8

const (
	// KeepReferences leaves the entry pending, although it can no longer be read (KEEPREF).
	KeepReferences References = iota
	// DropReferences removes the entry from the pending entries lists of all groups (DELREF).
	DropReferences
	// OnlyAcknowledged deletes only entries that every group has received and acknowledged (ACKED).
	OnlyAcknowledged
)

// Outcome is the result of an attempt to delete an entry.
type Outcome int8

const (
	// Missing means that the entry does not exist, or was not pending in the acknowledging group.
	Missing Outcome = -1
	// Deleted means that the entry was deleted.
	Deleted Outcome = 1
	// Referenced means that a consumer group still needs the entry.
	Referenced Outcome = 2
)

// referrers holds the consumer groups that may reference an entry that is being deleted.
type referrers struct {
	references References
	groups     []*Group
	trimmed    int // number of entries that trim has deleted
}

// referrers loads all groups if references requires them, and otherwise only the group with the
// given name, if any.
func (s *Stream) referrers(references References, name []byte) (r referrers, err error) {
	r.references = references
	if references != KeepReferences {
		err = s.EachGroup(func(g *Group) bool {
			r.groups = append(r.groups, g)
			return true
		})
		return r, err
	}
	if name != nil {
		g, err := s.Group(name)
		if g == nil || err != nil {
			return r, err
		}
		r.groups = []*Group{g}
	}
	return r, nil
}

func (r *referrers) named(name []byte) *Group {
	for _, g := range r.groups {
		if string(g.Name) == string(name) {
			return g
		}
	}
	return nil
}

// acknowledgeID removes an entry from the pending entries list and reports whether it was pending.
func (g *Group) acknowledgeID(id StreamID) (ok bool, err error) {
	p, ok, err := g.pendingEntry(id)
	if !ok || err != nil {
		return false, err
	}
	return true, g.acknowledge(&p)
}

// release reports whether an entry may be deleted. With DropReferences, it also removes the
// references to it.
func (r *referrers) release(id StreamID) (ok bool, err error) {
	switch r.references {
	case DropReferences:
		for _, g := range r.groups {
			if _, err := g.acknowledgeID(id); err != nil {
				return false, err
			}
		}
	case OnlyAcknowledged:
		for _, g := range r.groups {
			_, pending, err := g.pendingEntry(id)
			if pending || err != nil || id.Compare(g.LastID) > 0 {
				return false, err
			}
		}
	}
	return true, nil
}

// beforeID prepares for the i-th ID of a command. Until the command has changed the stream, it must
// not copy it, because that counts as a modification.
func (d *deletion) beforeID(i int) error {
	if !d.anyDeleted && len(d.s.dirtyGroups) == 0 {
		return nil
	}
	return d.s.expectMoreDrops(i+1, len(d.s.dirtyGroups))
}

// DeleteReferenced deletes entries, handling consumer group references as specified, and calls fn
// with the outcome for each.
func (s *Stream) DeleteReferenced(ids []StreamID, references References, fn func(Outcome)) error {
	r, err := s.referrers(references, nil)
	if err != nil {
		return err
	}
	d := deletion{s: s}
	for i, id := range ids {
		if err := d.beforeID(i); err != nil {
			return err
		}
		_, there, err := s.blankEntry(id)
		if err != nil {
			return err
		}
		free := true
		if there || references == DropReferences {
			if free, err = r.release(id); err != nil {
				return err
			}
		}
		switch {
		case !there:
			fn(Missing)
			continue
		case !free:
			fn(Referenced)
			continue
		}
		if _, err := d.delete(id); err != nil {
			return err
		}
		fn(Deleted)
	}
	return d.end()
}

// AcknowledgeAndDelete is like DeleteReferenced, but applies only to entries that are pending in
// the given group, and acknowledges them first. A pending entry that is no longer in the stream
// counts as deleted. If the group does not exist, every outcome is Missing.
func (s *Stream) AcknowledgeAndDelete(group []byte, ids []StreamID, references References, fn func(Outcome)) error {
	r, err := s.referrers(references, group)
	if err != nil {
		return err
	}
	g := r.named(group)
	d := deletion{s: s}
	for i, id := range ids {
		if err := d.beforeID(i); err != nil {
			return err
		}
		ok := false
		if g != nil {
			if ok, err = g.acknowledgeID(id); err != nil {
				return err
			}
		}
		if !ok {
			fn(Missing)
			continue
		}
		if ok, err = r.release(id); err != nil {
			return err
		}
		if !ok {
			fn(Referenced)
			continue
		}
		if _, err := d.delete(id); err != nil {
			return err
		}
		fn(Deleted)
	}
	return d.end()
}

// trimReferenced implements Trim when consumer group references matter. With OnlyAcknowledged, it
// stops at the smallest last-delivered ID of all groups.
func (s *Stream) trimReferenced(trim Trim) (removed uint64, err error) {
	r, err := s.referrers(trim.References, nil)
	if err != nil {
		return 0, err
	}
	if err := s.trimEmptyNode(trim); err != nil {
		return 0, err
	}
	limit := s.rec.Count
	to := s.top
	if trim.ByID {
		before, ok := trim.MinID.Prev()
		if !ok {
			return 0, nil
		}
		to = minID(to, before)
	} else {
		limit -= min(limit, trim.MaxLen)
	}
	if trim.References == OnlyAcknowledged {
		for _, g := range r.groups {
			to = minID(to, g.LastID)
		}
	}
	if removed, err = s.trimUnreferenced(r.groups, to, min(limit, cmp.Or(trim.Limit, limit))); err != nil {
		return 0, err
	}
	d, from, maxDeleted := deletion{s: s}, s.first, s.maxDeleted
	if trim.ByID {
		d.minID = &trim.MinID
	}
	for removed < limit && from.Compare(to) <= 0 {
		end := to
		if trim.Limit > 0 { // as in Redis, trim a node only if all of it fits in the limit
			n, found, err := s.nextNode(from, to)
			if err != nil {
				return removed, err
			}
			if !found || removed+n.live > trim.Limit {
				break
			}
			end = minID(to, n.last)
		}
		n, err := r.trim(&d, from, end, limit-removed)
		if removed += n; err != nil {
			return removed, err
		}
		if end == to {
			break
		}
		from, _ = end.Next()
	}
	s.maxDeleted = maxDeleted // only deletions by ID advance it
	return removed, d.end()
}

// trimEmptyNode removes the first node if an earlier trim has left it empty, and trim covers it.
func (s *Stream) trimEmptyNode(trim Trim) error {
	first, drop := &s.tail, s.dropTail
	if s.nodes > 1 {
		first, drop = &s.head, s.dropHead
	}
	covered := s.rec.Count > trim.MaxLen
	if trim.ByID {
		covered = first.last.Compare(trim.MinID) < 0
	}
	if s.nodes == 0 || first.live > 0 || !covered {
		return nil
	}
	return drop()
}

// trimUnreferenced deletes the nodes that precede both to and the first pending entry, without
// reading their entries. It deletes at most limit entries, and leaves short trims to the caller.
func (s *Stream) trimUnreferenced(groups []*Group, to StreamID, limit uint64) (removed uint64, err error) {
	if limit < minStreamRangeDelete || s.nodes < 2 || s.head.last.Compare(to) >= 0 {
		return 0, nil
	}
	for _, g := range groups {
		err := g.eachPendingRaw(s.first, to, func(p PendingEntry) (bool, error) {
			to = p.ID
			return false, nil
		})
		if err != nil {
			return 0, err
		}
	}
	return s.Trim(Trim{ByID: true, MinID: to, Approximate: true, Limit: limit})
}

// trimEntry deletes a released entry.
func (r *referrers) trimEntry(d *deletion, id StreamID) error {
	r.trimmed++
	if err := d.s.expectMoreDrops(r.trimmed, len(d.s.dirtyGroups)); err != nil {
		return err
	}
	_, err := d.delete(id)
	return err
}

// trim deletes up to limit entries in [from, to], except those that a group still needs.
func (r *referrers) trim(d *deletion, from, to StreamID, limit uint64) (removed uint64, err error) {
	for {
		batch, err := d.s.frontEntries(from, to, minStreamRangeDelete, nil)
		if err != nil || len(batch) == 0 {
			return removed, err
		}
		for _, e := range batch {
			free, err := r.release(e.id)
			if free && err == nil {
				err = r.trimEntry(d, e.id)
				removed++
			}
			if err != nil || removed == limit || e.id == to {
				return removed, err
			}
		}
		from, _ = batch[len(batch)-1].id.Next()
	}
}

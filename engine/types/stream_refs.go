package types

// References says what deleting an entry means to the groups in which it is pending.
type References uint8

const (
	// KeepReferences leaves the entry pending, although it can't be read any more.
	KeepReferences References = iota
	// DropReferences takes it from the pending entries of all groups.
	DropReferences
	// OnlyAcknowledged deletes only what each group was given and has acknowledged.
	OnlyAcknowledged
)

// Outcome is what has become of an entry that was to be deleted.
type Outcome int8

const (
	// Missing: there is no such entry, or it was not pending in the group that was to acknowledge
	// it.
	Missing Outcome = -1
	// Deleted: it is gone.
	Deleted Outcome = 1
	// Referenced: a group still needs it.
	Referenced Outcome = 2
)

// referrers are the groups of a stream that may know an entry which is to be deleted.
type referrers struct {
	references References
	groups     []*Group
	changed    []*Group
}

// referrers loads the groups, as far as references needs them, and those of a name in any case.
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

// acknowledge takes an entry from the pending ones of a group, and reports whether it was there.
func (r *referrers) acknowledge(g *Group, id StreamID) (ok bool, err error) {
	p, ok, err := g.pendingEntry(id)
	if !ok || err != nil {
		return false, err
	}
	r.change(g)
	return true, g.acknowledge(&p)
}

func (r *referrers) change(g *Group) {
	for _, known := range r.changed {
		if known == g {
			return
		}
	}
	r.changed = append(r.changed, g)
}

// release reports whether an entry may be deleted, and drops the references to it that have to go.
func (r *referrers) release(id StreamID) (ok bool, err error) {
	switch r.references {
	case DropReferences:
		for _, g := range r.groups {
			if _, err := r.acknowledge(g, id); err != nil {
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

func (r *referrers) save() error {
	for _, g := range r.changed {
		if err := g.Save(); err != nil {
			return err
		}
	}
	return nil
}

// DeleteReferenced deletes entries with regard to the groups that know them, and calls fn with what
// has become of each. It saves the stream.
func (s *Stream) DeleteReferenced(ids []StreamID, references References, fn func(Outcome)) error {
	r, err := s.referrers(references, nil)
	if err != nil {
		return err
	}
	d := deletion{s: s}
	for _, id := range ids {
		_, there, err := s.entry(id)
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
	return s.endDeletion(&d, &r)
}

// AcknowledgeAndDelete is DeleteReferenced for entries that are pending in a group, which
// acknowledges them first. What is pending there and no longer in the stream counts as deleted.
// Without such a group all are Missing.
func (s *Stream) AcknowledgeAndDelete(group []byte, ids []StreamID, references References, fn func(Outcome)) error {
	r, err := s.referrers(references, group)
	if err != nil {
		return err
	}
	g := r.named(group)
	d := deletion{s: s}
	for _, id := range ids {
		ok := false
		if g != nil {
			if ok, err = r.acknowledge(g, id); err != nil {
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
	return s.endDeletion(&d, &r)
}

func (s *Stream) endDeletion(d *deletion, r *referrers) error {
	if err := d.end(); err != nil {
		return err
	}
	if err := r.save(); err != nil {
		return err
	}
	return s.Save()
}

// trimReferenced is Trim for entries that groups know. It looks at entries one by one, but at none
// behind what each group was given when only acknowledged ones go.
func (s *Stream) trimReferenced(trim Trim) (removed uint64, err error) {
	r, err := s.referrers(trim.References, nil)
	if err != nil {
		return 0, err
	}
	most := s.rec.Count
	from, to := s.first, s.top
	if trim.ByID {
		before, ok := trim.MinID.Prev()
		if !ok {
			return 0, nil
		}
		to = minID(to, before)
	} else {
		most -= min(most, trim.MaxLen)
	}
	if trim.References == OnlyAcknowledged {
		for _, g := range r.groups {
			to = minID(to, g.LastID)
		}
	}
	d, maxDeleted := deletion{s: s}, s.maxDeleted
	for removed < most && from.Compare(to) <= 0 {
		end := to
		if trim.Limit > 0 { // as in Redis, a node is entered only if all of it is within the limit
			n, found, err := s.nextNode(from, to)
			if err != nil {
				return removed, err
			}
			if !found || removed+n.live > trim.Limit {
				break
			}
			end = minID(to, n.last)
		}
		n, err := r.trim(&d, from, end, most-removed)
		if removed += n; err != nil {
			return removed, err
		}
		if end == to {
			break
		}
		from, _ = end.Next()
	}
	s.maxDeleted = maxDeleted // only deletions by ID advance it
	return removed, s.endDeletion(&d, &r)
}

// trim deletes up to limit entries between two IDs, except those that a group still needs.
func (r *referrers) trim(d *deletion, from, to StreamID, limit uint64) (removed uint64, err error) {
	for {
		batch, err := d.s.frontEntries(from, to, rangeWorth, nil)
		if err != nil || len(batch) == 0 {
			return removed, err
		}
		for _, e := range batch {
			free, err := r.release(e.id)
			if free && err == nil {
				_, err = d.delete(e.id)
				removed++
			}
			if err != nil || removed == limit || e.id == to {
				return removed, err
			}
		}
		from, _ = batch[len(batch)-1].id.Next()
	}
}

package types

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/engine"
)

// groupUpdate collects the changes of one consumer group.
type groupUpdate struct {
	*Group
	changed          bool
	acked            []StreamID
	removedConsumers [][]byte
	// assigned has the changed consumers by number, each with its changed pending entries.
	assigned map[uint64][]PendingEntry
}

// stream reports only whether the idempotency records have changed.
func (u *updater) stream() error {
	s, err := OpenStream(u.txn, u.key)
	if err != nil {
		return err
	}
	u.needsWhole = slices.ContainsFunc(u.Ranges, s.hidesChanges)
	u.add(EditStream, s.first.Append(nil), s.last.Append(nil), s.maxDeleted.Append(nil), strconv.AppendUint(nil, s.added, 10))
	ofGroups, ofIdempotency := false, false
	err = u.each(func(sub []byte) error {
		ofGroups = ofGroups || hasKind(sub, streamGroups) || hasKind(sub, streamMembers)
		ofIdempotency = ofIdempotency || hasKind(sub, streamIdempotency)
		if id, ok := keyID(sub); ok && hasKind(sub, streamEntries) {
			return u.entry(s, id)
		}
		return nil
	})
	if ofIdempotency {
		u.add(EditIdempotency)
	}
	if err != nil || !ofGroups {
		return err
	}
	return u.groups(s)
}

func hasKind(sub []byte, kind byte) bool { return len(sub) > 0 && sub[0] == kind }

// hidesChanges reports whether a range deletion has removed data that no edit can name: a group, or
// entries other than those before the first one.
func (s *Stream) hidesChanges(r engine.SubRange) bool {
	if hasKind(r.From, streamMembers) {
		_, part, _ := takeNumber(r.From[1:])
		return len(part) == 0
	}
	return hasKind(r.From, streamEntries) && s.Len() > 0 && bytes.Compare(r.To, streamKey(streamEntries, s.first)) > 0
}

func (u *updater) entry(s *Stream, id StreamID) error {
	fields, found, err := s.Entry(id)
	switch trimmed := s.Len() == 0 || id.Compare(s.first) < 0; {
	case found:
		args := [][]byte{id.Append(nil)}
		fields.Each(func(p []byte) { args = append(args, p) })
		u.add(EditEntry, args...)
	case !trimmed:
		u.add(EditRemove, id.Append(nil))
	}
	return err
}

func (u *updater) groups(s *Stream) error {
	var all []*groupUpdate
	byName, byNumber := map[string]*groupUpdate{}, map[uint64]*groupUpdate{}
	err := s.EachGroup(func(group *Group) bool {
		g := &groupUpdate{Group: group, assigned: map[uint64][]PendingEntry{}}
		all, byName[string(g.Name)], byNumber[g.id] = append(all, g), g, g
		return true
	})
	if err != nil {
		return err
	}
	err = u.each(func(sub []byte) error {
		switch {
		case hasKind(sub, streamGroups):
			if g := byName[string(sub[1:])]; g != nil {
				g.changed = true
			} else {
				u.needsWhole = true
			}
		case hasKind(sub, streamMembers):
			// A group that is missing has been destroyed, which makes the feed send the whole stream.
			if number, rest, _ := takeNumber(sub[1:]); len(rest) > 0 && byNumber[number] != nil {
				return byNumber[number].note(rest[0], rest[1:])
			}
		}
		return nil
	})
	for i := 0; i < len(all) && err == nil; i++ {
		if all[i].changed {
			err = u.group(all[i])
		}
	}
	return err
}

// note records the current state of the group's sub-key of a kind.
func (g *groupUpdate) note(kind byte, rest []byte) error {
	g.changed = true
	switch kind {
	case groupConsumers:
		number, _, _ := takeNumber(rest)
		c, err := g.find(number)
		if _, listed := g.assigned[number]; c != nil && !listed {
			g.assigned[number] = nil
		}
		return err
	case groupNames:
		c, err := g.Consumer(rest)
		if c == nil {
			g.removedConsumers = append(g.removedConsumers, rest)
		}
		return err
	case groupPending:
		id, _ := keyID(rest)
		p, found, err := g.pendingEntry(id)
		if found {
			g.assigned[p.consumer] = append(g.assigned[p.consumer], p)
		} else {
			g.acked = append(g.acked, id)
		}
		return err
	}
	return nil
}

func (u *updater) group(g *groupUpdate) error {
	u.add(EditGroup, g.Name, g.LastID.Append(nil), decimal(g.Read))
	for _, id := range g.acked {
		u.add(EditAck, id.Append(nil))
	}
	for _, name := range g.removedConsumers {
		u.add(EditRemoveConsumer, name)
	}
	for _, number := range slices.Sorted(maps.Keys(g.assigned)) {
		c, err := g.consumer(number)
		if err != nil {
			return err
		}
		u.add(EditConsumer, c.Name, decimal(c.Seen), decimal(c.Active))
		for _, p := range g.assigned[number] {
			u.add(EditPending, p.ID.Append(nil), decimal(p.Delivered), strconv.AppendUint(nil, p.Count, 10))
		}
	}
	return nil
}

package topology

import (
	"fmt"
	"maps"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// The MIGRATING and IMPORTING marks belong to a shard. A replica stores its primary's marks, but
// neither shows them nor routes by them until it is promoted.
//
// A mark becomes obsolete when its slot changes owner. After a restart, or on a replica, the Raft
// group's table can be older than a mark, and its owners then prove nothing. Marks are therefore
// stamped with the table's epoch, and only a table of at least that epoch clears them.

// marked returns the IMPORTING marks that are in effect if into is set, and otherwise the MIGRATING
// marks.
func (t *Table) marked(into bool) map[uint16]slotmap.NodeID {
	switch {
	case t.isReplica(t.self):
		return nil
	case into:
		return t.importing
	}
	return t.migrating
}

func (t *Table) grantsEpoch() uint64 {
	if !t.Formed() {
		return 0
	}
	return t.grants.Epoch
}

// StampMark records that a mark has just changed, and adds the stamp to its line for nodes.conf.
func (t *Table) StampMark(line string) string {
	if t.marksEpoch = max(t.marksEpoch, t.grantsEpoch()); t.marksEpoch == 0 {
		return line
	}
	return fmt.Sprintf("%s %d\n", strings.TrimSuffix(line, "\n"), t.marksEpoch)
}

// updateMarks clears the obsolete marks, and points the others at the current primary of the other
// shard. joined is set if this node has just changed shards.
func (t *Table) updateMarks(joined bool) {
	if t.grantsEpoch() < t.marksEpoch {
		return
	}
	primary := t.self
	if s := t.ShardOf(t.self); s != nil {
		primary = s.Primary
	}
	if t.isReplica(t.self) && (joined || primary == t.self) { // the marks are another shard's
		clear(t.migrating)
		clear(t.importing)
	}
	for slot, to := range t.migrating {
		if t.owners.Owner(slot) != primary {
			delete(t.migrating, slot)
		} else if s := t.ShardOf(to); s != nil && s.Primary != primary {
			t.migrating[slot] = s.Primary
		}
	}
	for slot, from := range t.importing {
		if owner := t.owners.Owner(slot); owner == primary {
			delete(t.importing, slot)
		} else if s := t.ShardOf(from); s != nil && s.Primary == owner && owner != from {
			t.importing[slot] = owner
		}
	}
}

// MarkSet is a copy of a shard's marks. Its fields are sent between nodes by name.
type MarkSet struct {
	Migrating, Importing map[uint16]slotmap.NodeID
	// Epoch is the stamp of the marks.
	Epoch uint64
}

// SameMarks reports whether two sets are equal, apart from their stamps.
func (m *MarkSet) SameMarks(o *MarkSet) bool {
	return maps.Equal(m.Migrating, o.Migrating) && maps.Equal(m.Importing, o.Importing)
}

// MarkSet returns this node's marks.
func (t *Table) MarkSet() MarkSet {
	return MarkSet{maps.Clone(t.migrating), maps.Clone(t.importing), max(t.marksEpoch, t.grantsEpoch())}
}

// AdoptMarks replaces a replica's marks with its primary's. It returns the lines to append to
// nodes.conf. They never clear a mark that remains set, so any prefix of them is safe to recover.
func (t *Table) AdoptMarks(m *MarkSet) (lines []string, err error) {
	for _, marks := range []map[uint16]slotmap.NodeID{m.Migrating, m.Importing} {
		for slot, id := range marks {
			if _, ok := slotmap.ParseNodeID(string(id)); !ok || slot >= slots {
				return nil, ErrMalformed
			}
		}
	}
	was := t.MarkSet()
	clear(t.migrating)
	clear(t.importing)
	maps.Copy(t.migrating, m.Migrating)
	maps.Copy(t.importing, m.Importing)
	t.marksEpoch = m.Epoch
	t.updateMarks(false)
	var set []string
	diff := func(before, after map[uint16]slotmap.NodeID, line func(uint16, slotmap.NodeID) string) {
		for slot := range before {
			if after[slot] == "" {
				lines = append(lines, StableLine(slot))
			}
		}
		for slot, id := range after {
			if before[slot] != id {
				set = append(set, t.StampMark(line(slot, id)))
			}
		}
	}
	diff(was.Migrating, t.migrating, MigratingLine)
	diff(was.Importing, t.importing, ImportingLine)
	return append(lines, set...), nil
}

// Nonce returns the number that identifies a node's process, or 0 if it is unknown.
func (t *Table) Nonce(id slotmap.NodeID) uint64 {
	if p := t.peers[id]; p != nil {
		return p.Nonce
	}
	return 0
}

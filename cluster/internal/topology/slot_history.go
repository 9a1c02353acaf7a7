package topology

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication/backup/repo"
)

// SlotHistory records the slots' recent owners and which slots were migrating between two shards. A
// restore uses it to combine the shards' backups for one point in time. Backups poll every few
// seconds, during which a slot may move several times.
type SlotHistory struct {
	of   *epoch.Table // source of the last map
	maps []*repo.Map  // oldest first
	// open holds the current SETSLOT marks with their start times. closed holds past marks.
	open   map[openSlot]int64
	closed []closedSlot
}

// openSlot is a MIGRATING or IMPORTING mark.
type openSlot struct {
	slot  uint16
	other slotmap.NodeID
	into  bool
}

// closedSlot is a cleared mark and its lifetime, in Unix milliseconds.
type closedSlot struct {
	openSlot
	since, until int64
}

const (
	// historyRetention limits the age of the history. maxClosed and maxMaps limit its size.
	historyRetention = int64(time.Hour / time.Millisecond)
	maxClosed        = 2 * slotmap.Slots
	maxMaps          = 256
)

// Update must be called after every change to the table. now is the wall clock in Unix
// milliseconds.
func (p *SlotHistory) Update(t *Table, now int64) {
	if t.Formed() && t.grants != p.of {
		p.of = t.grants
		p.recordOwners(t.grants, now)
	}
	if len(t.migrating)+len(t.importing)+len(p.open) == 0 {
		return
	}
	for s, since := range p.open {
		if t.marked(s.into)[s.slot] != s.other {
			p.closed = append(p.closed, closedSlot{s, since, max(now, since+1)})
			delete(p.open, s)
		}
	}
	for _, into := range []bool{false, true} {
		for slot, other := range t.marked(into) {
			if s := (openSlot{slot, other, into}); p.open[s] == 0 {
				if p.open == nil {
					p.open = make(map[openSlot]int64)
				}
				p.open[s] = now
			}
		}
	}
	old := 0
	for old < len(p.closed) && (p.closed[old].until < now-historyRetention || len(p.closed)-old > maxClosed) {
		old++
	}
	p.closed = slices.Delete(p.closed, 0, old)
}

// recordOwners records the slots' owners, if they have changed. A map's version is the greatest
// epoch of any slot's grant, so all nodes produce the same map for the same owners.
func (p *SlotHistory) recordOwners(t *epoch.Table, now int64) {
	m := &repo.Map{Generation: t.Generation, Wall: now}
	sets := make(map[slotmap.NodeID]*slotmap.Set)
	t.Runs(func(r slotmap.Range, owner *epoch.Shard, at uint64) {
		m.Table = max(m.Table, at)
		if owner == nil {
			return
		}
		if sets[owner.ID] == nil {
			sets[owner.ID] = &slotmap.Set{}
		}
		sets[owner.ID].AddRange(r)
	})
	if n := len(p.maps); n > 0 && p.maps[n-1].Generation == m.Generation && p.maps[n-1].Table == m.Table {
		return
	}
	m.Slots = make(map[string]string, len(sets))
	for line, set := range sets {
		m.Slots[string(line)] = repo.FormatSlots(set)
	}
	p.maps = append(p.maps, m)
	if len(p.maps) > maxMaps {
		p.maps = slices.Delete(p.maps, 0, len(p.maps)-maxMaps)
	}
}

// Maps returns the slots' recent owners, oldest first.
func (p *SlotHistory) Maps() []*repo.Map { return slices.Clone(p.maps) }

// OpenSlots returns the open and closed marks, with each peer node resolved to its shard.
func (p *SlotHistory) OpenSlots(t *epoch.Table) (open, closed []repo.OpenSlot) {
	resolve := func(s openSlot, since, until int64) []repo.OpenSlot {
		if other := t.ShardOf(s.other); other != nil {
			return []repo.OpenSlot{{Slot: s.slot, Line: string(other.ID), Into: s.into, Since: since, Until: until}}
		}
		return nil
	}
	for s, since := range p.open {
		open = append(open, resolve(s, since, 0)...)
	}
	slices.SortFunc(open, func(a, b repo.OpenSlot) int { return cmp.Compare(a.Slot, b.Slot) })
	for _, s := range p.closed {
		closed = append(closed, resolve(s.openSlot, s.since, s.until)...)
	}
	return open, closed
}

package repo

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

const (
	// moveSlack is the uncertainty in the time of a slot move. Nodes learn of a move at different
	// times, and record it at their next interval.
	moveSlack = int64(time.Minute / time.Millisecond)
	// openSlack is the equivalent for slots that are migrated key by key.
	openSlack = int64(2 * time.Second / time.Millisecond)
)

// ownership is the assignment of slots to lines from a given time on.
type ownership struct {
	since int64
	sets  map[string]*slotmap.Set // by line
}

// buildOwnerships returns the slot maps in time order. Without a Raft group there are none, and a
// single ownership is derived from the newest heads.
func (l *Listing) buildOwnerships() []ownership {
	maps := slices.SortedFunc(slices.Values(l.Maps), compareMaps)
	if len(maps) == 0 {
		return []ownership{{0, l.claims()}}
	}
	all := make([]ownership, len(maps))
	for i, m := range maps {
		all[i] = ownership{trusted(m.Wall, l.Times[m.Name()]), map[string]*slotmap.Set{}}
		if i > 0 {
			all[i].since = max(all[i].since, all[i-1].since)
		}
		for line, text := range m.Slots {
			// The ranges were validated when the map was read.
			all[i].sets[line], _ = ParseSlots(text)
		}
	}
	all[0].since = 0
	return all
}

func compareMaps(a, b *Map) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Table, b.Table))
}

// claims returns the slots that each line's newest head claims. If two heads claim a slot, the
// newer wins.
func (l *Listing) claims() map[string]*slotmap.Set {
	newest := map[string]*Head{}
	for _, h := range l.Heads {
		if was := newest[h.Line]; was == nil || h.Wall > was.Wall {
			newest[h.Line] = h
		}
	}
	heads := slices.SortedFunc(maps.Values(newest), func(a, b *Head) int {
		return cmp.Or(cmp.Compare(b.Wall, a.Wall), cmp.Compare(a.Line, b.Line))
	})
	assigned, sets := &slotmap.Set{}, map[string]*slotmap.Set{}
	for _, h := range heads {
		set, _ := ParseSlots(h.Slots)
		sets[h.Line] = slotmap.Without(set, assigned)
		addAll(assigned, set)
	}
	return sets
}

// owners returns the slots that each line owned at a time.
func (v *view) owners(wall int64) map[string]*slotmap.Set {
	i := len(v.ownerships) - 1
	for i > 0 && v.ownerships[i].since > wall {
		i--
	}
	return v.ownerships[i].sets
}

// ownersAround returns the slots that each line owned within a minute of a time. It omits shards
// that were added after that time, because they had no data yet, and drained shards.
func (v *view) ownersAround(wall int64) map[string]*slotmap.Set {
	now, sets := v.owners(wall), map[string]*slotmap.Set{}
	for i := range v.ownerships {
		if v.ownerships[i].since > wall+moveSlack || i+1 < len(v.ownerships) && v.ownerships[i+1].since < wall-moveSlack {
			continue
		}
		for line, set := range v.ownerships[i].sets {
			if slotsOf(now, line).Len() == 0 && v.lines[line].startTime() > wall || v.isDrained(line, wall) {
				continue
			}
			if sets[line] == nil {
				sets[line] = &slotmap.Set{}
			}
			addAll(sets[line], set)
		}
	}
	return sets
}

// startTime returns the earliest archived time of a line.
func (x *line) startTime() int64 {
	first := int64(math.MaxInt64)
	if x != nil {
		for _, h := range x.leaves {
			if len(h.marks) > 0 {
				first = min(first, h.marks[0].Wall)
			}
		}
	}
	return first
}

// openPeriod identifies a period during which a slot was open, as reported by one of the two lines.
type openPeriod struct {
	line string
	OpenSlot
}

func openKey(line string, o OpenSlot) openPeriod {
	o.Until = 0
	return openPeriod{line, o}
}

// closings returns the time at which each open slot was closed, or 0 if it is still open.
func (l *Listing) closings() map[openPeriod]int64 {
	closed := map[openPeriod]int64{}
	for _, m := range l.Moves {
		for _, o := range m.Open {
			k := openKey(m.Line, o)
			closed[k] = max(closed[k], o.Until)
		}
	}
	return closed
}

// openSlots maps each line to the slots that it is migrating key by key.
type openSlots map[string][]OpenSlot

// add records one line's report for both lines, because the other may have reported its side
// slightly earlier or not yet.
func (all openSlots) add(line string, o OpenSlot) {
	for _, side := range []struct {
		line string
		OpenSlot
	}{{line, OpenSlot{Slot: o.Slot, Line: o.Line, Into: o.Into}}, {o.Line, OpenSlot{Slot: o.Slot, Line: line, Into: !o.Into}}} {
		if !slices.Contains(all[side.line], side.OpenSlot) {
			all[side.line] = append(all[side.line], side.OpenSlot)
		}
	}
}

// openAt returns the slots that were being migrated key by key at a time.
func (v *view) openAt(wall int64) openSlots {
	open := openSlots{}
	for k, until := range v.closings() {
		if v.isDrained(k.line, wall) || v.isDrained(k.Line, wall) { // it may never have closed the slot
			continue
		}
		if k.Since > wall+openSlack || until > 0 && until < wall-openSlack {
			continue
		}
		open.add(k.line, k.OpenSlot)
	}
	for _, list := range open {
		slices.SortFunc(list, func(a, b OpenSlot) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.Line, b.Line)) })
	}
	return open
}

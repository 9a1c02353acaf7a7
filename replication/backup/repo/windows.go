package repo

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Window is a time from which every moment can be restored, both ends included.
type Window struct{ From, To time.Time }

// Gap is a time between windows, and why nothing of it can be restored.
type Gap struct {
	From, To time.Time
	Why      string
	// Damage: something is missing that was there.
	Damage bool
}

// Reach is what can be restored.
type Reach struct {
	Times []Window
	Gaps  []Gap // between the times
	// Branches are histories beside the newest one.
	Branches []Branch
	// Conflicts are the lines for which a restore needs Want.Branch.
	Conflicts []*Conflict
	// Why nothing can be restored, if there are no times. Damage: something is missing that was
	// there; else there is no backup yet.
	Why    string
	Damage bool
}

// Windows tells which moments can be restored: those for which each line that owned slots then has
// a snapshot and log.
func Windows(l *Listing) *Reach {
	v, _ := look(l, "")
	r := v.reach(allSlots())
	r.trim()
	return r
}

// endsApart is by how much the ends of the lines' backups may differ without a word: each line is
// archived at a pace of its own.
const endsApart = 5 * time.Minute

// Beyond is the time behind the newest moment that can be restored, if there is log of that time,
// which can't be used; nil for none.
func Beyond(l *Listing, want Want) *Gap {
	v, err := look(l, want.Branch)
	if err != nil {
		return nil
	}
	r := v.reach(want.slots())
	if len(r.Times) == 0 || len(r.Gaps) == 0 {
		return nil
	}
	newest := r.Times[len(r.Times)-1].To
	i := slices.IndexFunc(r.Gaps, func(g Gap) bool { return g.From.After(newest) })
	if i < 0 {
		return nil
	}
	gap := r.Gaps[i]
	gap.To = r.Gaps[len(r.Gaps)-1].To
	if gap.From.UnixMilli() > v.newest(want.slots()).to && gap.To.Sub(gap.From) < endsApart {
		return nil
	}
	return &gap
}

// NewestUntil is the newest moment up to a time that can be restored; the zero time if there is
// none.
func NewestUntil(l *Listing, want Want, until time.Time) (newest time.Time) {
	v, err := look(l, want.Branch)
	if err != nil {
		return newest
	}
	for _, w := range v.reach(want.slots()).Times {
		if w.To.After(until) {
			w.To = until
		}
		if !w.From.After(w.To) {
			newest = w.To
		}
	}
	return newest
}

// span is a time that a line has, in milliseconds, both ends included.
type span struct{ from, to int64 }

// reach is Windows for some slots.
func (v *view) reach(wanted *slotmap.Set) *Reach {
	r := &Reach{Conflicts: v.conflicts()}
	spans := map[string][]span{}
	var edges []int64
	for _, id := range slices.Sorted(maps.Keys(v.lines)) {
		x := v.lines[id]
		if len(x.leaves) == 0 {
			continue
		}
		r.Branches = append(r.Branches, x.otherBranches()...)
		spans[id] = x.spans()
		edges = append(edges, x.begins(), x.leaves[0].wall+1)
		for _, s := range spans[id] {
			edges = append(edges, s.from, s.to+1)
		}
	}
	horizon := v.pruned()
	edges = append(edges, horizon)
	for _, t := range v.tenures {
		edges = append(edges, t.since-moveSlack, t.since+moveSlack+1)
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	i, _ := slices.BinarySearch(edges, horizon)
	for ; i+1 < len(edges); i++ {
		gap := v.lacking(spans, wanted, span{edges[i], edges[i+1] - 1})
		gap.From, gap.To = time.UnixMilli(edges[i]), time.UnixMilli(edges[i+1]-1)
		r.add(gap)
	}
	if len(r.Times) == 0 {
		gap := v.lacking(spans, wanted, v.newest(wanted))
		r.Why, r.Damage = gap.Why, gap.Damage
	}
	return r
}

// newest is the last time up to which all lines with slots are archived.
func (v *view) newest(wanted *slotmap.Set) span {
	wall := int64(math.MaxInt64 / 2)
	for id, slots := range v.tenures[len(v.tenures)-1].sets {
		if x := v.lines[id]; x != nil && len(x.leaves) > 0 && slotmap.Both(slots, wanted).Len() > 0 {
			wall = min(wall, x.leaves[0].wall)
		}
	}
	return span{wall, wall}
}

// pruned is the time before which there may be nothing but kept cuts.
func (l *Listing) pruned() int64 {
	wall := int64(0)
	for _, h := range l.Horizons {
		wall = max(wall, h.Wall)
	}
	return wall
}

// lacking tells why a time in which nothing changes can't be restored; Why is empty if it can.
func (v *view) lacking(spans map[string][]span, wanted *slotmap.Set, t span) Gap {
	owners := v.around(t.from)
	gap := Gap{Why: "there is no backup yet"}
	for _, id := range slices.Sorted(maps.Keys(owners)) {
		slots := slotmap.Both(owners[id], wanted)
		switch {
		case slots.Len() == 0:
		case v.lines[id] == nil || len(v.lines[id].leaves) == 0:
			return Gap{Why: never(slots)}
		case slices.ContainsFunc(spans[id], func(s span) bool { return s.from <= t.from && t.to <= s.to }):
			gap.Why = ""
		default:
			h, wall := v.lines[id].historyAt(t.to)
			limit, ok := h.at(wall)
			if !ok {
				return Gap{Why: h.outside(t.to, slots)}
			}
			why, damage := h.lack(limit, slots)
			return Gap{Why: why, Damage: damage}
		}
	}
	return gap
}

// add appends a time that can be restored, or can't for a reason.
func (r *Reach) add(g Gap) {
	if g.Why != "" {
		if n := len(r.Gaps); n > 0 && r.Gaps[n-1].Why == g.Why && g.From.Sub(r.Gaps[n-1].To) <= time.Millisecond {
			r.Gaps[n-1].To = g.To
			return
		}
		r.Gaps = append(r.Gaps, g)
		return
	}
	if n := len(r.Times); n > 0 && g.From.Sub(r.Times[n-1].To) <= time.Millisecond {
		r.Times[n-1].To = g.To
		return
	}
	r.Times = append(r.Times, Window{g.From, g.To})
}

// trim leaves out the gaps before the first time and after the last.
func (r *Reach) trim() {
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g Gap) bool {
		return len(r.Times) == 0 || g.To.Before(r.Times[0].From) || g.From.After(r.Times[len(r.Times)-1].To)
	})
}

// spans are the times of a history for which there is a snapshot with all the log behind it.
func (h *history) spans() []span {
	var spans []span
	for _, s := range h.snapshots {
		if s.Until > h.reach(s.Term) || !h.has(s.Start, s.Until) {
			continue
		}
		// The snapshot serves from its own time on, and not before the mark after which the log has
		// come so far.
		i, _ := slices.BinarySearchFunc(h.marks, s.Until, func(m Mark, until uint64) int { return cmp.Compare(m.Offset, until) })
		if i == len(h.marks) {
			continue
		}
		from := trusted(s.Wall, s.Put)
		if i > 0 {
			from = max(from, h.marks[i-1].Wall+1)
		}
		from = min(from, h.marks[i].Wall)
		if to := h.lastWith(h.runEnd(s.Start)); to >= from {
			spans = append(spans, span{from, to})
		}
	}
	return joinSpans(spans)
}

// joinSpans sorts times, and makes one of those that touch.
func joinSpans(spans []span) []span {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) })
	var joined []span
	for _, s := range spans {
		if n := len(joined); n > 0 && s.from <= joined[n-1].to+1 {
			joined[n-1].to = max(joined[n-1].to, s.to)
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}

// lastWith is the time of the last mark up to an offset, -1 if there is none.
func (h *history) lastWith(offset uint64) int64 {
	i, _ := slices.BinarySearchFunc(h.marks, offset, func(m Mark, offset uint64) int {
		if m.Offset <= offset {
			return -1
		}
		return 1
	})
	if i == 0 {
		return -1
	}
	return h.marks[i-1].Wall
}

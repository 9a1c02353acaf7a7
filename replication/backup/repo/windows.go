package repo

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Window is an inclusive time range in which every point can be restored.
type Window struct{ From, To time.Time }

// Gap is a time range between windows, with the reason why it cannot be restored.
type Gap struct {
	From, To time.Time
	Why      string
	// Corrupt indicates that previously stored objects are missing.
	Corrupt bool
}

// Coverage describes which times can be restored.
type Coverage struct {
	Times []Window
	Gaps  []Gap // between the windows
	// Branches lists the histories other than the newest.
	Branches []Branch
	// Conflicts lists the lines for which a restore needs Target.Branch.
	Conflicts []*Conflict
	// If Times is empty, Why explains why nothing can be restored. Corrupt indicates that
	// previously stored objects are missing, as opposed to there being no backup yet.
	Why     string
	Corrupt bool
}

// Windows returns the restorable times: those for which every line that owned slots at the time has
// a snapshot and the log.
func Windows(l *Listing) *Coverage {
	v, _ := newView(l, "")
	r := v.coverage(allSlots())
	r.trim()
	return r
}

// maxArchiveSpread is how far the ends of the lines' archives may differ without being reported.
// Each line is archived independently.
const maxArchiveSpread = 5 * time.Minute

// GapAfterNewest returns the time range after the newest restorable time for which there is
// archived log that cannot be used, or nil.
func GapAfterNewest(l *Listing, want Target) *Gap {
	v, err := newView(l, want.Branch)
	if err != nil {
		return nil
	}
	r := v.coverage(want.slots())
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
	if gap.From.UnixMilli() > v.newest(want.slots()).to && gap.To.Sub(gap.From) < maxArchiveSpread {
		return nil
	}
	return &gap
}

// NewestUntil returns the newest restorable time at or before until, or the zero time if there is
// none.
func NewestUntil(l *Listing, want Target, until time.Time) (newest time.Time) {
	v, err := newView(l, want.Branch)
	if err != nil {
		return newest
	}
	for _, w := range v.coverage(want.slots()).Times {
		if w.To.After(until) {
			w.To = until
		}
		if !w.From.After(w.To) {
			newest = w.To
		}
	}
	return newest
}

// span is an inclusive time range in milliseconds.
type span struct{ from, to int64 }

// coverage is like Windows, for a subset of the slots.
func (v *view) coverage(wanted *slotmap.Set) *Coverage {
	r := &Coverage{Conflicts: v.conflicts()}
	spans := map[string][]span{}
	var edges []int64
	for _, id := range slices.Sorted(maps.Keys(v.lines)) {
		x := v.lines[id]
		if len(x.leaves) == 0 {
			continue
		}
		r.Branches = append(r.Branches, x.otherBranches()...)
		spans[id] = x.spans()
		edges = append(edges, x.startTime(), x.leaves[0].wall+1)
		for _, s := range spans[id] {
			edges = append(edges, s.from, s.to+1)
		}
	}
	horizon := v.pruned()
	edges = slices.AppendSeq(append(edges, horizon), maps.Values(v.drained))
	for _, t := range v.ownerships {
		edges = append(edges, t.since-moveSlack, t.since+moveSlack+1)
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	i, _ := slices.BinarySearch(edges, horizon)
	for lastEnded := ""; i+1 < len(edges); i++ {
		gap, ended := v.gapAt(spans, wanted, span{edges[i], edges[i+1] - 1})
		if ended != "" && ended == lastEnded { // one gap for a drained shard, not one for each move
			gap.Why = r.Gaps[len(r.Gaps)-1].Why
		}
		lastEnded = ended
		gap.From, gap.To = time.UnixMilli(edges[i]), time.UnixMilli(edges[i+1]-1)
		r.add(gap)
	}
	if len(r.Times) == 0 {
		gap, _ := v.gapAt(spans, wanted, v.newest(wanted))
		r.Why, r.Corrupt = gap.Why, gap.Corrupt
	}
	return r
}

// newest returns the latest time up to which all lines that own requested slots are archived.
func (v *view) newest(wanted *slotmap.Set) span {
	wall := int64(math.MaxInt64 / 2)
	for id, slots := range v.ownerships[len(v.ownerships)-1].sets {
		if x := v.lines[id]; x != nil && len(x.leaves) > 0 && slotmap.Intersect(slots, wanted).Len() > 0 {
			wall = min(wall, x.leaves[0].wall)
		}
	}
	return span{wall, wall}
}

// pruned returns the retention horizon. Only kept cuts are guaranteed to survive before it.
func (l *Listing) pruned() int64 {
	wall := int64(0)
	for _, h := range l.Horizons {
		wall = max(wall, h.Wall)
	}
	return wall
}

// gapAt explains why a span, within which coverage does not change, cannot be restored. Why is
// empty if it can. If the cause is that a line's archive ends before the span, ended is that line.
func (v *view) gapAt(spans map[string][]span, wanted *slotmap.Set, t span) (gap Gap, ended string) {
	owners := v.ownersAround(t.from)
	gap.Why = "there is no backup yet"
	for _, id := range slices.Sorted(maps.Keys(owners)) {
		slots := slotmap.Intersect(owners[id], wanted)
		switch {
		case slots.Len() == 0:
		case v.lines[id] == nil || len(v.lines[id].leaves) == 0:
			return Gap{Why: neverBackedUp(slots)}, ""
		case slices.ContainsFunc(spans[id], func(s span) bool { return s.from <= t.from && t.to <= s.to }):
			gap.Why = ""
		default:
			h, wall := v.lines[id].historyAt(t.to)
			limit, ok := h.at(wall)
			if !ok {
				if t.to > h.wall {
					ended = id
				}
				return Gap{Why: h.whyOutOfRange(t.to, slots)}, ended
			}
			why, isCorrupt := h.whyUnreachable(limit, slots)
			return Gap{Why: why, Corrupt: isCorrupt}, ""
		}
	}
	return gap, ""
}

// add appends a time range: a window if g.Why is empty, and otherwise a gap.
func (r *Coverage) add(g Gap) {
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

// trim removes the gaps before the first window and after the last.
func (r *Coverage) trim() {
	r.Gaps = slices.DeleteFunc(r.Gaps, func(g Gap) bool {
		return len(r.Times) == 0 || g.To.Before(r.Times[0].From) || g.From.After(r.Times[len(r.Times)-1].To)
	})
}

// spans returns the times of a history that are covered by a snapshot and contiguous log.
func (h *history) spans() []span {
	var spans []span
	for _, s := range h.snapshots {
		if s.Until > h.termEnd(s.Term) || !h.has(s.Start, s.Until) {
			continue
		}
		// A snapshot is usable from its own time on, but only after the last mark that precedes its
		// end offset.
		i, _ := slices.BinarySearchFunc(h.marks, s.Until, func(m Mark, until uint64) int { return cmp.Compare(m.Offset, until) })
		if i == len(h.marks) {
			continue
		}
		from := trusted(s.Wall, s.Put)
		if i > 0 {
			from = max(from, h.marks[i-1].Wall+1)
		}
		from = min(from, h.marks[i].Wall)
		if to := h.lastMarkTime(h.runEnd(s.Start)); to >= from {
			spans = append(spans, span{from, to})
		}
	}
	return joinSpans(spans)
}

// joinSpans sorts spans and merges those that overlap or are adjacent.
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

// lastMarkTime returns the time of the last mark at or before offset, or -1 if there is none.
func (h *history) lastMarkTime(offset uint64) int64 {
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

package repo

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Grace is how long what nothing needs any more stays all the same, so that restores and backups
// that count on it come to their end.
const Grace = 48 * time.Hour

// Waste is what may be deleted, by name. Who is cut short deletes the rest another time.
type Waste struct {
	// Horizon is the time before which moments are given up.
	Horizon Horizon
	First   []string // manifests and cuts: nothing that is deleted after them is named by one that is left
	Then    []string // log and small objects
}

// Garbage tells what may be deleted so that every moment of the last keep can still be restored,
// every kept cut, and the newest moment that there is, however old. Files' data has no part in it:
// see Prune. A clock that is ahead of the storage does not count: time goes on with what is put
// there.
func Garbage(l *Listing, keep time.Duration, now time.Time) *Waste {
	v, _ := look(l, "")
	now = v.clock(now)
	guard := now.Add(-Grace)
	newest, ok := v.reach(allSlots()).before(guard)
	if !ok {
		return &Waste{} // nobody knows yet what the first restore will need
	}
	horizon := min(guard.Add(-max(keep, 0)).UnixMilli(), newest.UnixMilli())
	for _, c := range v.conflicts() { // any of the histories may be the one that is wanted
		for _, b := range c.Branches {
			horizon = min(horizon, b.To.UnixMilli())
		}
	}
	g := &collector{
		view: v, horizon: horizon, guard: guard,
		snapshots: map[SnapshotRef]bool{}, log: map[*history][]run{}, pieces: map[Piece]bool{}, terms: map[[2]string]bool{},
	}
	g.histories()
	g.cuts()
	g.parents()
	g.mark()
	return g.waste()
}

// before returns the newest moment up to a time that can be restored.
func (r *Reach) before(t time.Time) (time.Time, bool) {
	for _, w := range slices.Backward(r.Times) {
		switch {
		case w.From.After(t):
		case w.To.After(t):
			return t, true
		default:
			return w.To, true
		}
	}
	return t, false
}

// clock is the storage's time, as far as it is known: the newest that something was put at.
func (l *Listing) clock(now time.Time) time.Time {
	var newest time.Time
	see := func(t time.Time) {
		if t.After(newest) {
			newest = t
		}
	}
	for _, t := range l.Times {
		see(t)
	}
	for i := range l.Pieces {
		see(l.Pieces[i].Put)
	}
	for i := range l.Snapshots {
		see(l.Snapshots[i].Put)
	}
	if newest.Before(now) {
		return newest
	}
	return now
}

// collector marks what is needed.
type collector struct {
	*view
	horizon   int64     // before it nothing has to be restored but kept cuts
	guard     time.Time // what was put later stays in any case
	snapshots map[SnapshotRef]bool
	log       map[*history][]run // that is needed
	pieces    map[Piece]bool
	terms     map[[2]string]bool // line and term
}

// need marks a snapshot, and the log from its start to an offset.
func (g *collector) need(h *history, s *ListedSnapshot, to uint64) {
	g.snapshots[s.SnapshotRef] = true
	g.needLog(h, s.Start, max(to, s.Until))
}

func (g *collector) needLog(h *history, from, to uint64) {
	if from < to {
		g.log[h] = append(g.log[h], run{from, to})
	}
}

// mark marks the pieces that have a part of the needed log.
func (g *collector) mark() {
	for h, needed := range g.log {
		slices.SortFunc(needed, func(a, b run) int { return cmp.Compare(a.from, b.from) })
		var runs []run
		for _, r := range needed {
			runs = addRun(runs, r)
		}
		for i := range h.pieces {
			p := &h.pieces[i]
			for len(runs) > 1 && runs[0].to <= p.From { // pieces are ascending
				runs = runs[1:]
			}
			to := min(p.To, h.reach(p.Term))
			if slices.ContainsFunc(runs, func(r run) bool { return max(r.from, p.From) < min(r.to, to) }) {
				g.pieces[p.Piece] = true
				g.terms[[2]string{p.Line, p.Term}] = true
			}
		}
	}
}

// histories marks what the moments since the horizon need, on each branch.
func (g *collector) histories() {
	for _, x := range g.lines {
		atHorizon, _ := x.historyAt(g.horizon) // it may have ended earlier, if no node ran then
		for _, h := range x.leaves {
			if h.wall < g.horizon && (h != atHorizon || h == x.leaves[0]) {
				continue
			}
			limit, ok := h.at(min(g.horizon, h.wall))
			g.terms[[2]string{x.id, h.terms.Last()}] = true
			from := limit.Sure
			if s := h.snapshotSince(limit, g.guard); ok && s != nil {
				g.need(h, s, h.end)
				from = s.Start
			}
			for j := range h.snapshots {
				if s := &h.snapshots[j]; s.Until >= limit.Sure && s.Until <= h.reach(s.Term) {
					g.need(h, s, s.Until)
				}
			}
			if h.remnant { // without the time of its first lost record it would look like a rollback
				from = min(from, h.fork)
			}
			g.needLog(h, from, h.end)
		}
	}
}

// cuts marks what the cuts need that stay.
func (g *collector) cuts() {
	p := &planner{view: g.view}
	for _, c := range g.Cuts {
		if !g.stays(c) {
			continue
		}
		for i := range c.Lines {
			h := p.position(&c.Lines[i])
			if s := h.snapshotSince(Limit{Offset: h.end, Sure: h.end}, g.guard); s != nil {
				g.need(h, s, h.end)
			}
		}
	}
}

func (g *collector) stays(c *Cut) bool {
	return c.Wall >= g.horizon || g.Times[c.Name()].After(g.guard) || g.Lasts(c)
}

// parents marks the snapshots that one which is being made may have begun with: it names objects of
// theirs.
func (g *collector) parents() {
	for _, x := range g.lines {
		newest := slices.SortedFunc(slices.Values(x.snapshots), func(a, b ListedSnapshot) int { return b.Put.Compare(a.Put) })
		for i := range newest {
			if i > 0 && newest[i-1].Put.Before(g.guard) || i == 0 && newest[i].Put.UnixMilli() < g.horizon {
				break
			}
			s := &newest[i]
			for _, h := range x.leaves {
				if s.Until <= h.reach(s.Term) {
					g.need(h, s, s.Until)
				}
			}
			g.snapshots[s.SnapshotRef] = true
		}
	}
}

// waste lists what is not marked.
func (g *collector) waste() *Waste {
	w := &Waste{Horizon: Horizon{Wall: max(g.horizon, 0)}}
	for _, h := range g.Horizons {
		if h.Wall < w.Horizon.Wall {
			w.old(g, h)
		}
	}
	for _, c := range g.Cuts {
		if !g.stays(c) {
			w.First = append(w.First, c.Name())
		}
	}
	for _, s := range g.Snapshots {
		if !g.snapshots[s.SnapshotRef] && s.Put.Before(g.guard) {
			w.First = append(w.First, s.Name())
		}
	}
	covered := g.covered()
	for _, p := range g.Pieces {
		// One that is not whole is of no use, but tells of damage for as long as the others stay.
		unused := !g.pieces[p.Piece] && (p.Stored == p.Size || p.Wall < g.horizon)
		if p.Put.Before(g.guard) && (unused || covered[p.Piece]) {
			w.Then = append(w.Then, p.Name())
		}
	}
	for _, h := range g.Heads {
		if !g.terms[[2]string{h.Line, h.Terms.Last()}] && h.Wall < g.horizon {
			w.old(g, h)
		}
	}
	for _, r := range g.Resolutions {
		dismisses := func(h *Head) bool { return h.Line == r.Line && r.Dismissed[h.Terms.Last()] != 0 }
		if r.Wall < g.horizon && !slices.ContainsFunc(g.Heads, dismisses) {
			w.old(g, r)
		}
	}
	g.oldMaps(w)
	g.oldMoves(w)
	for _, k := range g.Kept {
		if !slices.ContainsFunc(g.Cuts, func(c *Cut) bool { return k.Title == c.Title && k.Wall == c.Wall }) {
			w.old(g, k)
		}
	}
	return w
}

// old adds a small object if it was not put lately.
func (w *Waste) old(g *collector, o Object) {
	if g.Times[o.Name()].Before(g.guard) {
		w.Then = append(w.Then, o.Name())
	}
}

// covered are the pieces in whose place larger ones are.
func (g *collector) covered() map[Piece]bool {
	covered := map[Piece]bool{}
	for _, x := range g.lines {
		pieces := slices.SortedStableFunc(slices.Values(x.pieces), func(a, b ListedPiece) int {
			return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To))
		})
		var largest *ListedPiece
		for i := range pieces {
			p := &pieces[i]
			switch {
			case !p.Put.Before(g.guard):
			case largest != nil && largest.Term == p.Term && p.To <= largest.To:
				covered[p.Piece] = true
			default:
				largest = p
			}
		}
	}
	return covered
}

// oldMaps adds the maps that were not in force any more at the horizon, and those that tell nothing
// new.
func (g *collector) oldMaps(w *Waste) {
	var kept *Map
	for i, m := range slices.SortedFunc(slices.Values(g.Maps), compareMaps) {
		switch {
		case i+1 < len(g.tenures) && g.tenures[i+1].since < g.horizon-moveSlack:
			w.old(g, m)
		case kept != nil && maps.Equal(m.Slots, kept.Slots):
			w.old(g, m)
		default:
			kept = m
		}
	}
}

// oldMoves adds those in which every slot was closed before the horizon.
func (g *collector) oldMoves(w *Waste) {
	closed := g.closings()
	for _, m := range g.Moves {
		needed := func(o OpenSlot) bool {
			until := closed[openKey(m.Line, o)]
			return until == 0 || until >= g.horizon
		}
		if !slices.ContainsFunc(m.Open, needed) {
			w.old(g, m)
		}
	}
}

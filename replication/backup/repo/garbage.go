package repo

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/internal/timescale"
)

// GracePeriod is how long unneeded objects are retained, so that running restores and backups that
// rely on them can finish.
const GracePeriod = 48 * time.Hour

// GarbageSet lists the names of deletable objects. If deletion is interrupted, a later run deletes
// the rest.
type GarbageSet struct {
	// Horizon is the time before which restores are no longer possible.
	Horizon Horizon
	First   []string // manifests and cuts, so that none refers to a deleted object
	Then    []string // log pieces and metadata objects
}

// Garbage returns the objects that can be deleted while preserving every time within keep, every
// kept cut, and the newest restorable time regardless of its age. It does not cover file data; see
// Prune. A clock that is ahead of the storage has no effect, because now is limited to the newest
// upload time.
func Garbage(l *Listing, keep time.Duration, now time.Time) *GarbageSet {
	v, _ := newView(l, "")
	now = v.clock(now)
	graceCutoff := now.Add(-timescale.Period(GracePeriod))
	newest, ok := v.coverage(allSlots()).before(graceCutoff)
	if !ok {
		return &GarbageSet{} // it is not yet known what the first restore will need
	}
	horizon := min(graceCutoff.Add(-max(keep, 0)).UnixMilli(), newest.UnixMilli())
	for _, c := range v.conflicts() { // the operator may choose any of the histories
		for _, b := range c.Branches {
			horizon = min(horizon, b.To.UnixMilli())
		}
	}
	g := &collector{
		view: v, horizon: horizon, graceCutoff: graceCutoff,
		snapshots: map[SnapshotRef]bool{}, log: map[*history][]run{}, pieces: map[Piece]bool{}, terms: map[[2]string]bool{},
	}
	g.markHistories()
	g.markCuts()
	g.markParents()
	g.mark()
	return g.sweep()
}

// before returns the newest restorable time at or before t.
func (r *Coverage) before(t time.Time) (time.Time, bool) {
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

// clock returns the best known time of the storage: the newest upload time, or now if that is
// earlier.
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

// collector marks the objects that are still needed.
type collector struct {
	*view
	horizon     int64     // only kept cuts must be restorable before this time
	graceCutoff time.Time // objects uploaded later are always retained
	snapshots   map[SnapshotRef]bool
	log         map[*history][]run // needed ranges
	pieces      map[Piece]bool
	terms       map[[2]string]bool // keyed by line and term
}

// markSnapshot marks a snapshot and the log from its start to offset to.
func (g *collector) markSnapshot(h *history, s *ListedSnapshot, to uint64) {
	g.snapshots[s.SnapshotRef] = true
	g.markLog(h, s.Start, max(to, s.Until))
}

func (g *collector) markLog(h *history, from, to uint64) {
	if from < to {
		g.log[h] = append(g.log[h], run{from, to})
	}
}

// mark marks the pieces that overlap the needed log ranges.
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
			to := min(p.To, h.termEnd(p.Term))
			if slices.ContainsFunc(runs, func(r run) bool { return max(r.from, p.From) < min(r.to, to) }) {
				g.pieces[p.Piece] = true
				g.terms[[2]string{p.Line, p.Term}] = true
			}
		}
	}
}

// markHistories marks the objects needed to restore any time since the horizon, on every branch.
func (g *collector) markHistories() {
	for _, x := range g.lines {
		atHorizon, _ := x.historyAt(g.horizon) // may have ended earlier, if no node was running
		for _, h := range x.leaves {
			if h.wall < g.horizon && (h != atHorizon || h == x.leaves[0]) {
				continue
			}
			limit, ok := h.at(min(g.horizon, h.wall))
			g.terms[[2]string{x.id, h.terms.Last()}] = true
			from := limit.MinOffset
			base := h.snapshotSince(limit, g.graceCutoff)
			if ok && base != nil {
				g.markSnapshot(h, base, h.end)
				from = base.Start
			} else if ok && !h.hasHoleBefore(limit.Offset) {
				from = g.markIncompleteBase(h, limit)
			}
			for j := range h.snapshots {
				// The snapshots of an idle shard end at the same offset, but must still expire: the
				// older ones may have files from before a purge.
				s := &h.snapshots[j]
				superseded := ok && base != nil && s.Until == base.Until && s.Wall < base.Wall && g.isRepeatedByHorizon(h, s)
				if s.Until >= limit.MinOffset && s.Until <= h.termEnd(s.Term) && !superseded {
					g.markSnapshot(h, s, s.Until)
				}
			}
			if h.remnant {
				// Keep the first lost record, because without its time the remnant would look like
				// a rollback.
				from = min(from, h.fork)
			}
			g.markLog(h, from, h.end)
		}
	}
}

// isRepeatedByHorizon reports whether a later snapshot has the state of s, and can restore it at
// the horizon.
func (g *collector) isRepeatedByHorizon(h *history, s *ListedSnapshot) bool {
	return slices.ContainsFunc(h.snapshots, func(t ListedSnapshot) bool {
		usable := t.Until <= h.termEnd(t.Term) && h.has(t.Start, t.Until)
		return usable && t.Until == s.Until && t.Wall > s.Wall && t.Wall <= g.horizon
	})
}

// markIncompleteBase marks the newest snapshot before a limit that the listed objects do not reach,
// because the others may merely be unlisted. It returns the offset from which the log is needed.
func (g *collector) markIncompleteBase(h *history, limit Limit) uint64 {
	for i := len(h.snapshots) - 1; i >= 0; i-- {
		if s := &h.snapshots[i]; s.Until <= min(limit.MinOffset, h.termEnd(s.Term)) {
			g.markSnapshot(h, s, h.end)
			return s.Start
		}
	}
	return 0
}

// hasHoleBefore reports whether a node has recorded that it lost log between the newest snapshot
// before an offset and that offset.
func (h *history) hasHoleBefore(offset uint64) bool {
	var start uint64
	for _, s := range h.snapshots {
		if s.Until <= min(offset, h.termEnd(s.Term)) {
			start = s.Start
		}
	}
	return slices.ContainsFunc(h.heads, func(head *Head) bool {
		return slices.ContainsFunc(head.Holes, func(hole Hole) bool { return hole.From < offset && hole.To > start })
	})
}

// markCuts marks the objects needed by the retained cuts.
func (g *collector) markCuts() {
	p := &planner{view: g.view}
	for _, c := range g.Cuts {
		if !g.retains(c) {
			continue
		}
		for i := range c.Lines {
			h := p.position(&c.Lines[i])
			if s := h.snapshotSince(Limit{Offset: h.end, MinOffset: h.end}, g.graceCutoff); s != nil {
				g.markSnapshot(h, s, h.end)
			}
		}
	}
}

func (g *collector) retains(c *Cut) bool {
	return c.Wall >= g.horizon || g.Times[c.Name()].After(g.graceCutoff) || g.IsKept(c)
}

// markParents marks the snapshots on which a snapshot in progress may be based, because it
// references their objects.
func (g *collector) markParents() {
	for _, x := range g.lines {
		newest := slices.SortedFunc(slices.Values(x.snapshots), func(a, b ListedSnapshot) int { return b.Put.Compare(a.Put) })
		for i := range newest {
			if i > 0 && newest[i-1].Put.Before(g.graceCutoff) || i == 0 && newest[i].Put.UnixMilli() < g.horizon {
				break
			}
			s := &newest[i]
			for _, h := range x.leaves {
				if s.Until <= h.termEnd(s.Term) {
					g.markSnapshot(h, s, s.Until)
				}
			}
			g.snapshots[s.SnapshotRef] = true
		}
	}
}

// sweep lists the unmarked objects.
func (g *collector) sweep() *GarbageSet {
	w := &GarbageSet{Horizon: Horizon{Wall: max(g.horizon, 0)}}
	for _, h := range g.Horizons {
		if h.Wall < w.Horizon.Wall {
			w.addIfOld(g, h)
		}
	}
	for _, c := range g.Cuts {
		if !g.retains(c) {
			w.First = append(w.First, c.Name())
		}
	}
	for _, s := range g.Snapshots {
		if !g.snapshots[s.SnapshotRef] && s.Put.Before(g.graceCutoff) {
			w.First = append(w.First, s.Name())
		}
	}
	covered := g.covered()
	for _, p := range g.Pieces {
		// An incomplete piece is unusable, but it is kept as evidence of corruption for as long as
		// its neighbours are retained.
		unused := !g.pieces[p.Piece] && (p.Stored == p.Size || p.Wall < g.horizon)
		if p.Put.Before(g.graceCutoff) && (unused || covered[p.Piece]) {
			w.Then = append(w.Then, p.Name())
		}
	}
	for _, h := range g.Heads {
		if !g.terms[[2]string{h.Line, h.Terms.Last()}] && h.Wall < g.horizon {
			w.addIfOld(g, h)
		}
	}
	for _, r := range g.Resolutions {
		dismisses := func(h *Head) bool { return h.Line == r.Line && r.Dismissed[h.Terms.Last()] != 0 }
		if r.Wall < g.horizon && !slices.ContainsFunc(g.Heads, dismisses) {
			w.addIfOld(g, r)
		}
	}
	g.oldMaps(w)
	g.oldMoves(w)
	return w
}

// addIfOld adds a metadata object unless it was uploaded within the grace period.
func (w *GarbageSet) addIfOld(g *collector, o Object) {
	if g.Times[o.Name()].Before(g.graceCutoff) {
		w.Then = append(w.Then, o.Name())
	}
}

// covered returns the pieces that have been superseded by larger ones.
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
			case !p.Put.Before(g.graceCutoff):
			case largest != nil && largest.Term == p.Term && p.To <= largest.To:
				covered[p.Piece] = true
			default:
				largest = p
			}
		}
	}
	return covered
}

// oldMaps adds the maps that had been superseded by the horizon.
func (g *collector) oldMaps(w *GarbageSet) {
	for i, m := range slices.SortedFunc(slices.Values(g.Maps), compareMaps) {
		if i+1 < len(g.ownerships) && g.ownerships[i+1].since < g.horizon-moveSlack {
			w.addIfOld(g, m)
		}
	}
}

// oldMoves adds the Moves whose slots were all closed before the horizon.
func (g *collector) oldMoves(w *GarbageSet) {
	closed := g.closings()
	for _, m := range g.Moves {
		needed := func(o OpenSlot) bool {
			until := closed[openKey(m.Line, o)]
			return until == 0 || until >= g.horizon
		}
		if !slices.ContainsFunc(m.Open, needed) {
			w.addIfOld(g, m)
		}
	}
}

package repo

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/log"
)

// clockSlack is how far a node's clock may be ahead of the storage's before a time in an object
// name is considered wrong.
const clockSlack = int64(time.Minute / time.Millisecond)

// line holds the objects of a listing that belong to one line.
type line struct {
	id        string
	heads     []*Head
	snapshots []ListedSnapshot
	pieces    []ListedPiece // complete pieces, sorted by From
	listing   *Listing
	// resolutions is sorted oldest first.
	resolutions []*Resolution
	infos       map[string]*termInfo
	// leaves holds the histories that no other history continues. The first is the current or
	// chosen one.
	leaves   []*history
	branches []*history // the leaves that are not remnants, in order of precedence
	periods  []period   // ascending; empty if there is only one branch
	conflict *Conflict  // nil if there is none
	chosen   bool       // Target.Branch selected the first leaf
}

// history is one branch of a line, up to an offset.
type history struct {
	*line
	terms Terms
	end   uint64
	wall  int64 // time up to which it is archived
	// marks holds the history's (offset, time) pairs as observed by its primaries, ascending in
	// both.
	marks    []Mark
	termEnds map[string]uint64 // cache for termEnd
	// runs holds the archived ranges of the log, sorted and disjoint.
	runs []run
	// next is the history that took over from this one at offset fork, or nil.
	next      *history
	fork      uint64
	remnant   bool
	dismissed int64 // time of the resolution that dismissed it, or 0
}

// run is a contiguous range of a log.
type run struct{ from, to uint64 }

// view is a listing indexed by line and by time.
type view struct {
	*Listing
	lines      map[string]*line
	ownerships []ownership
	drained    map[string]int64 // see findDrained
}

// newView indexes a listing and selects the histories named by branch; see Target.Branch.
func newView(l *Listing, branch string) (*view, error) {
	v := &view{Listing: l, lines: l.lines(), ownerships: l.buildOwnerships()}
	for _, x := range v.lines {
		for _, h := range x.leaves {
			h.buildIndex()
		}
		x.classifyLeaves()
	}
	if err := v.choose(branch); err != nil {
		return nil, err
	}
	v.drained = v.findDrained()
	return v, nil
}

// lines groups a listing by line.
func (l *Listing) lines() map[string]*line {
	lines := map[string]*line{}
	at := func(id string) *line {
		if lines[id] == nil {
			lines[id] = &line{id: id, listing: l}
		}
		return lines[id]
	}
	for _, h := range l.Heads {
		x := at(h.Line)
		x.heads = append(x.heads, h)
	}
	for _, s := range l.Snapshots {
		x := at(s.Line)
		x.snapshots = append(x.snapshots, s)
	}
	for _, p := range l.Pieces {
		if p.Stored == p.Size {
			x := at(p.Line)
			x.pieces = append(x.pieces, p)
		}
	}
	for _, r := range l.Resolutions {
		if x := lines[r.Line]; x != nil {
			x.resolutions = append(x.resolutions, r)
		}
	}
	for _, x := range lines {
		slices.SortStableFunc(x.pieces, func(a, b ListedPiece) int { return cmp.Compare(a.From, b.From) })
		slices.SortStableFunc(x.snapshots, func(a, b ListedSnapshot) int { return cmp.Compare(a.Until, b.Until) })
		x.indexTerms()
		x.findLeaves()
	}
	return lines
}

// findLeaves collects the ends of all terms, and omits those that another history continues.
func (x *line) findLeaves() {
	ends := map[string]*history{}
	for _, h := range x.heads {
		ends[h.Terms.Last()] = &history{line: x, terms: x.fullTerms(h.Terms), end: h.Offset, wall: x.trust(h.Wall, h.Name())}
	}
	x.adoptOrphans(ends)
	for _, h := range ends {
		x.leaves = append(x.leaves, h)
	}
	slices.SortFunc(x.leaves, func(a, b *history) int {
		return cmp.Or(cmp.Compare(b.wall, a.wall), cmp.Compare(b.end, a.end), cmp.Compare(b.terms.Last(), a.terms.Last()))
	})
	x.leaves = slices.DeleteFunc(slices.Clone(x.leaves), func(h *history) bool {
		return slices.ContainsFunc(x.leaves, func(o *history) bool { return o != h && o.continues(h) })
	})
}

// continues reports whether h contains all of o. If two histories are identical, the newer
// continues the older. An idle node that runs alongside a copy of its data directory has a separate
// history.
func (h *history) continues(o *history) bool {
	point := common(h, o)
	return point >= o.end && (point < h.end || slices.Index(h.leaves, h) < slices.Index(h.leaves, o)) && !h.outlived(o.terms.Last())
}

func common(a, b *history) uint64 { return log.CommonPoint(a.terms, a.end, b.terms, b.end) }

// adoptOrphans attaches terms whose heads are missing or corrupt to the newest branch that is long
// enough. If the guess is wrong, the records do not link and a restore reports an error.
func (x *line) adoptOrphans(ends map[string]*history) {
	var orphans []*history
	see := func(term string, from, to uint64, wall int64) {
		o := ends[term]
		if o == nil {
			o = &history{line: x, terms: Terms{{ID: term, Start: from}}}
			ends[term], orphans = o, append(orphans, o)
		}
		o.end, o.wall = max(o.end, to), max(o.wall, wall)
	}
	for i := range x.pieces {
		see(x.pieces[i].Term, x.pieces[i].From, x.pieces[i].To, x.pieces[i].trusted())
	}
	for i := range x.snapshots {
		s := &x.snapshots[i]
		if o := ends[s.Term]; o == nil || slices.Contains(orphans, o) {
			see(s.Term, s.Start, s.Until, trusted(s.Wall, s.Put))
		}
	}
	for _, o := range orphans {
		o.terms = x.ancestry(o, ends)
	}
}

// ancestry infers the terms of a history of which only the last term is known.
func (x *line) ancestry(o *history, ends map[string]*history) Terms {
	own := o.terms[0]
	var parent *history
	for _, id := range slices.Sorted(maps.Keys(ends)) {
		h := ends[id]
		if i := slices.IndexFunc(h.terms, func(t log.Term) bool { return t.ID == own.ID }); i >= 0 && h != o {
			return h.terms[:i+1]
		}
		if h != o && h.terms[len(h.terms)-1].Start < own.Start && h.end >= own.Start && (parent == nil || h.wall > parent.wall) {
			parent = h
		}
	}
	if parent == nil {
		return o.terms
	}
	return append(slices.Clone(parent.terms.Before(own.Start)), own)
}

// fullTerms prepends the older terms that a head omitted because of maxHeadTerms.
func (x *line) fullTerms(terms Terms) Terms {
	for range x.heads {
		longer := false
		for _, h := range x.heads {
			if i := slices.Index(h.Terms, terms[0]); i > 0 {
				terms, longer = append(slices.Clone(h.Terms[:i]), terms...), true
				break
			}
		}
		if !longer {
			break
		}
	}
	return terms
}

// trust limits a time to the upload time of the named object that reports it; see trusted.
func (x *line) trust(wall int64, name string) int64 { return trusted(wall, x.listing.Times[name]) }

func (p *ListedPiece) trusted() int64 { return trusted(p.Wall, p.Put) }

func trusted(wall int64, put time.Time) int64 {
	if put.IsZero() || wall <= put.UnixMilli()+clockSlack {
		return wall
	}
	return put.UnixMilli()
}

// termEnd returns the offset up to which a term's log belongs to this history, or 0 if the term is
// not part of it.
func (h *history) termEnd(term string) uint64 {
	if h.termEnds == nil {
		h.termEnds = make(map[string]uint64, len(h.terms))
		for i, t := range h.terms {
			h.termEnds[t.ID] = h.end
			if i+1 < len(h.terms) {
				h.termEnds[t.ID] = min(h.terms[i+1].Start, h.end)
			}
		}
	}
	return h.termEnds[term]
}

// buildIndex computes marks and runs.
func (h *history) buildIndex() {
	for _, p := range h.pieces {
		to := min(p.To, h.termEnd(p.Term))
		if to <= p.From {
			continue
		}
		h.runs = addRun(h.runs, run{p.From, to})
		if to == p.To { // a piece's time applies only to its own end
			h.marks = append(h.marks, Mark{to, p.trusted()})
		}
	}
	for _, head := range h.heads {
		if term := head.Terms.Last(); head.Wall > 0 && head.Offset <= h.termEnd(term) && h.termEnd(term) > 0 && !h.outlived(term) {
			h.marks = append(h.marks, Mark{head.Offset, h.trust(head.Wall, head.Name())})
		}
		for _, hole := range head.Holes {
			if hole.Wall > 0 && hole.From <= log.CommonPoint(head.Terms, head.Offset, h.terms, h.end) {
				h.marks = append(h.marks, Mark{hole.From, h.trust(hole.Wall, head.Name())})
			}
		}
	}
	for _, s := range h.snapshots { // snapshots may be all that remains of a line
		if wall := trusted(s.Wall, s.Put); len(h.marks) == 0 && s.Until <= h.termEnd(s.Term) {
			h.marks = append(h.marks, Mark{s.Until, wall})
		}
	}
	slices.SortFunc(h.marks, func(a, b Mark) int { return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Wall, b.Wall)) })
	for i := 1; i < len(h.marks); i++ {
		h.marks[i].Wall = max(h.marks[i].Wall, h.marks[i-1].Wall)
	}
	if n := len(h.marks); n > 0 {
		h.wall = h.marks[n-1].Wall
	}
}

// addRun adds a range that starts at or after the start of every range in runs.
func addRun(runs []run, r run) []run {
	if n := len(runs); n > 0 && r.from <= runs[n-1].to {
		runs[n-1].to = max(runs[n-1].to, r.to)
		return runs
	}
	return append(runs, r)
}

// at maps a time to a position in the log. ok is false if the time is before the start or after the
// end of the history.
func (h *history) at(wall int64) (limit Limit, ok bool) {
	i := h.after(wall) - 1
	if len(h.marks) == 0 || wall > h.wall {
		return limit, false
	}
	if i >= 0 {
		if limit.MinOffset = h.marks[i].Offset; h.marks[i].Wall == wall {
			return Limit{Offset: limit.MinOffset, MinOffset: limit.MinOffset}, true
		}
	}
	limit.Offset, limit.Wall = h.marks[i+1].Offset, wall
	// A snapshot also maps a time to an offset. That offset is only a lower bound, because the
	// snapshot may have been taken on a replica while the primary was further ahead.
	for _, s := range h.snapshots {
		if trusted(s.Wall, s.Put) <= wall && s.Until <= limit.Offset && s.Until <= h.termEnd(s.Term) {
			limit.MinOffset, ok = max(limit.MinOffset, s.Until), true
		}
	}
	return limit, ok || i >= 0
}

// after returns the index of the first mark that is later than wall.
func (h *history) after(wall int64) int {
	i, _ := slices.BinarySearchFunc(h.marks, wall, func(m Mark, wall int64) int {
		if m.Wall <= wall {
			return -1
		}
		return 1
	})
	return i
}

// has reports whether a range of the log is archived.
func (h *history) has(from, to uint64) bool {
	return from == to || h.runEnd(from) >= to
}

// runEnd returns the end of the contiguous archived range that contains from, or from itself if
// there is none.
func (h *history) runEnd(from uint64) uint64 {
	i, _ := slices.BinarySearchFunc(h.runs, from, func(r run, from uint64) int {
		if r.to < from {
			return -1
		}
		return 1
	})
	if i < len(h.runs) && h.runs[i].from <= from {
		return h.runs[i].to
	}
	return from
}

// snapshot returns the newest snapshot from which limit can be reached, or nil.
func (h *history) snapshot(limit Limit) *ListedSnapshot {
	return h.snapshotSince(limit, time.Time{})
}

// snapshotSince returns the oldest snapshot that a plan for limit could have chosen at or after the
// given time.
func (h *history) snapshotSince(limit Limit, since time.Time) (chosen *ListedSnapshot) {
	for i := len(h.snapshots) - 1; i >= 0; i-- {
		s := &h.snapshots[i]
		if s.Until > limit.MinOffset || s.Until > h.termEnd(s.Term) || !h.has(s.Start, limit.Offset) {
			continue
		}
		chosen = s
		if since.IsZero() || s.Put.Before(since) { // earlier plans cannot have seen a later upload
			break
		}
	}
	return chosen
}

// chain selects pieces that cover an archived range of the log, preferring a few long ones.
func (h *history) chain(from, to uint64) []Part {
	var parts []Part
	for at, i := from, 0; at < to; {
		var best Part
		for ; i < len(h.pieces) && h.pieces[i].From <= at; i++ {
			if end := min(h.pieces[i].To, h.termEnd(h.pieces[i].Term), to); end > max(at, best.To) {
				best = Part{Piece: h.pieces[i].Piece, From: at, To: end}
			}
		}
		if best.To <= at {
			return nil
		}
		parts = append(parts, best)
		at = best.To
	}
	return parts
}

// HasUnfilledHole reports whether a node has recorded unexpired log of a line as unarchived, and no
// other member has uploaded it since.
func (l *Listing) HasUnfilledHole(line string) bool {
	v, _ := newView(l, "")
	x := v.lines[line]
	if x == nil || len(x.leaves) == 0 {
		return false
	}
	h := x.leaves[0]
	return slices.ContainsFunc(x.heads, func(head *Head) bool {
		return h.termEnd(head.Terms.Last()) > 0 && slices.ContainsFunc(head.Holes, func(hole Hole) bool {
			return hole.Wall > l.pruned() && !h.has(hole.From, hole.To)
		})
	})
}

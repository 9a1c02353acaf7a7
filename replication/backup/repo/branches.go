package repo

import (
	"cmp"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/log"
)

// A line normally has one history. Its terms form a tree, and each leaf of the tree is a history:
//
//   - A failover or a power loss cuts a short tail off the log. The leaf that ends with that tail
//     is a remnant, and no time is restored from it.
//   - A rollback of the data directory, a restart without data, and a second node that runs on a
//     copy of the directory each leave a history that an operator may want. See conflicts.go.
//
// A time is restored from the history of the term that started last before it.

const (
	// maxLostTail limits how much of a log, in ms, a failover or a power loss can truncate.
	maxLostTail = int64(2 * time.Minute / time.Millisecond)
	// minOverlap is how long two terms must be written at the same time, in ms, to rule out an
	// apparent overlap caused by the error in each node's estimate of the storage's clock.
	minOverlap = int64(10 * time.Second / time.Millisecond)
	// termRecordSize is the size of the record that starts a term in format 1: a header and the ID.
	termRecordSize = 80
)

// termInfo describes one term in a listing. Times use the storage's clock.
type termInfo struct {
	head *Head // nil if it is missing or corrupt
	// start is the time of the first record, or the earliest known time of the term if that record
	// is not in the bucket.
	start int64
	wall  int64 // the head's Wall, limited by its upload time
}

// period is the time from the start of a term to the start of the next period.
type period struct {
	term    string
	start   int64
	history *history // the history that contains most of the term
}

// indexTerms builds x.infos. A term without any known time gets no entry.
func (x *line) indexTerms() {
	x.infos = map[string]*termInfo{}
	see := func(term string, wall int64) *termInfo {
		if x.infos[term] == nil {
			x.infos[term] = &termInfo{start: wall}
		}
		return x.infos[term]
	}
	first := map[string]uint64{}
	for i := range x.pieces { // ascending by offset
		if p := &x.pieces[i]; x.infos[p.Term] == nil {
			see(p.Term, min(p.Since, p.trusted()))
			first[p.Term] = p.From
		}
	}
	exact := map[string]bool{}
	for _, h := range x.heads {
		term, wall := h.Terms[len(h.Terms)-1], x.trust(h.Wall, h.Name())
		if x.infos[term.ID] == nil && (h.Offset == term.Start || wall == 0) {
			// This head was written before the term's first piece, so its time belongs to an older
			// term.
			continue
		}
		t := see(term.ID, wall)
		t.head, t.wall = h, wall
		from, ok := first[term.ID]
		exact[term.ID] = ok && from == term.Start
	}
	for _, s := range x.snapshots {
		if wall := trusted(s.Wall, s.Put); !exact[s.Term] {
			t := see(s.Term, wall)
			t.start = min(t.start, wall)
		}
	}
}

// overlap reports whether two terms were written at the same time.
func (x *line) overlap(termA, termB string) bool {
	a, b := x.infos[termA], x.infos[termB]
	if a == b || a == nil || b == nil || a.head == nil || b.head == nil {
		return false
	}
	if a.attached() > b.attached() {
		a, b = b, a
	}
	margin, failover := minOverlap, x.failover(a.head, b.head)
	// Use a wider margin in two cases. Without Attached, the start time depends on the node's
	// clock. After a forced failover, the old primary continues to write until its lease ends.
	if b.head.Attached == 0 || failover {
		margin = maxLostTail
	}
	// Term b overlapped term a if a continued after b started, however short b was. The exceptions
	// are a reverted promotion, and an ancestor of a that was archived late.
	until := a.wall
	if failover || slices.Contains(a.head.Terms, b.head.Terms[len(b.head.Terms)-1]) {
		until = min(a.wall, b.wall)
	}
	return until >= b.attached()+margin
}

func (t *termInfo) attached() int64 { return cmp.Or(t.head.Attached, t.start) }

// failover reports whether two heads come from different members of a shard. A copy of a cluster
// node's data directory has the same ID as the original.
func (x *line) failover(a, b *Head) bool {
	return x.clustered() && a != nil && b != nil && a.Node != b.Node
}

func (x *line) clustered() bool { return len(x.listing.Maps) > 0 }

// head returns the head of a term, or nil.
func (x *line) head(term string) *Head {
	if t := x.infos[term]; t != nil {
		return t.head
	}
	return nil
}

// ownTerms returns the terms of h that o does not have.
func (h *history) ownTerms(o *history) Terms {
	i := len(h.terms)
	for i > 0 && !slices.Contains(o.terms, h.terms[i-1]) {
		i--
	}
	return h.terms[i:]
}

// concurrent reports whether two histories were written at the same time, and since when.
func concurrent(h, o *history) (since int64, found bool) {
	// Each side includes the last shared term, whose writer may have continued alongside a copy.
	diverged := func(h, o *history) Terms { return h.terms[max(0, len(h.terms)-len(h.ownTerms(o))-1):] }
	theirs := diverged(o, h)
	for _, a := range diverged(h, o) {
		for _, b := range theirs {
			if !h.overlap(a.ID, b.ID) {
				continue
			}
			if start := max(h.infos[a.ID].start, h.infos[b.ID].start); !found || start < since {
				since, found = start, true
			}
		}
	}
	return since, found
}

// outlived reports whether the writer of one of the history's terms continued after the next term
// had started. That term's head then does not describe this history.
func (h *history) outlived(term string) bool {
	for i := len(h.terms) - 2; i >= 0; i-- {
		if h.terms[i].ID == term {
			return h.overlap(term, h.terms[i+1].ID)
		}
	}
	return false
}

// writtenAt returns when the record at an offset was written: a lower bound, and an estimate that
// assumes a steady write rate within its piece. Both are 0 if the record is not in the bucket.
func (h *history) writtenAt(offset uint64) (earliest, estimate int64) {
	for i := range h.pieces {
		p := &h.pieces[i]
		if p.From > offset {
			break
		}
		wall := p.trusted()
		if since := min(p.Since, wall); offset < min(p.To, h.termEnd(p.Term)) && since >= earliest {
			share := float64(offset-p.From) / float64(p.To-p.From)
			earliest, estimate = since, since+int64(share*float64(wall-since))
		}
	}
	return earliest, estimate
}

// successor returns the newer history that shares the longest prefix with h and was not written
// concurrently, and the offset at which they diverge. It returns nil if there is none.
func (h *history) successor(newer []*history) (next *history, fork uint64) {
	for _, o := range slices.Backward(newer) {
		if point := common(h, o); point > fork {
			if _, both := concurrent(h, o); !both {
				next, fork = o, point
			}
		}
	}
	return next, fork
}

// lostInCrash reports whether a failover or a power loss explains why the successor lacks the end
// of the history. written is when the first lost record was written.
func (h *history) lostInCrash(written int64) bool {
	// The record that starts a term is synced, so only a failover loses a complete term.
	return h.next != nil && h.wall-written < maxLostTail && (h.clustered() || len(h.ownTerms(h.next)) == 0)
}

// classifyLeaves divides the indexed leaves into remnants and branches, moves the current history
// to the front of x.leaves, and finds the periods and any conflict.
func (x *line) classifyLeaves() {
	for i, h := range x.leaves {
		h.next, h.fork = h.successor(x.leaves[:i])
		if earliest, _ := h.writtenAt(h.fork); h.lostInCrash(earliest) {
			h.remnant = true
		} else {
			x.branches = append(x.branches, h)
		}
	}
	if len(x.branches) < 2 {
		return
	}
	x.applyResolutions()
	x.moveToFront(x.branches[0])
	x.findPeriods()
	x.findConflict()
}

func (x *line) moveToFront(h *history) {
	i := slices.Index(x.leaves, h)
	x.leaves[0], x.leaves[i] = h, x.leaves[0]
}

// findPeriods assigns each term to a branch, taking branches in order of precedence. A term gets no
// period if it started while a term of an earlier branch was running, or after the last term of the
// first branch started.
func (x *line) findPeriods() {
	index := map[string]int{}
	for rank, h := range x.branches {
		earlier, start := x.periods, int64(0)
		for _, term := range h.terms {
			t := x.infos[term.ID]
			if t == nil {
				continue
			}
			start = max(start, t.start) // clocks differ, but the order of a history's terms is known
			if i, ok := index[term.ID]; ok {
				if p := &x.periods[i]; h.termEnd(term.ID) > p.history.termEnd(term.ID) {
					p.history = h
				}
				continue
			}
			superseded := slices.ContainsFunc(earlier, func(p period) bool { return p.start <= start && x.overlap(p.term, term.ID) })
			if rank == 0 || !superseded && start < x.branches[0].lastStart() {
				index[term.ID] = len(x.periods)
				x.periods = append(x.periods, period{term.ID, start, h})
			}
		}
	}
	slices.SortStableFunc(x.periods, func(a, b period) int { return cmp.Compare(a.start, b.start) })
}

// lastStart returns the start time of the history's newest term.
func (h *history) lastStart() (start int64) {
	for _, term := range h.terms {
		if t := h.infos[term.ID]; t != nil {
			start = max(start, t.start)
		}
	}
	return start
}

// historyAt returns the history from which a time is restored, and the time to restore in it. If no
// node was running at that time, it returns the end of the history that ran last.
func (x *line) historyAt(wall int64) (*history, int64) {
	main := x.leaves[0]
	if x.chosen || len(x.periods) == 0 {
		return main, wall
	}
	i := len(x.periods) - 1
	for i > 0 && x.periods[i].start > wall {
		i--
	}
	for _, p := range x.periods[i:] {
		switch h := p.history; {
		case h == main || wall <= h.wall:
			return h, wall
		case !h.expired() || h.restoresEnd():
			return h, h.wall
		}
	}
	return main, wall
}

// expired reports whether the entire history is older than the retention horizon.
func (h *history) expired() bool { return h.wall < h.listing.pruned() }

// isEmpty reports whether the history's log has only the records that start its terms, so that
// nothing was ever stored.
func (h *history) isEmpty() bool {
	for i, t := range h.terms {
		if t.Start != uint64(i)*termRecordSize {
			return false
		}
	}
	return h.end == uint64(len(h.terms))*termRecordSize
}

// restoresEnd reports whether the bucket has a snapshot and the log for the end of the history.
func (h *history) restoresEnd() bool {
	limit, ok := h.at(h.wall)
	return ok && h.snapshot(limit) != nil
}

// betweenTerms reports whether a time may be after the history's last record of one term and before
// the start of the next. Another history may have run then.
func (h *history) betweenTerms(limit Limit, wall int64) bool {
	return slices.ContainsFunc(h.terms, func(t log.Term) bool {
		info := h.infos[t.ID]
		return limit.MinOffset <= t.Start && t.Start < limit.Offset && (info == nil || info.start > wall)
	})
}

// describe returns the part of a history that it does not share with another one.
func (h *history) describe(other *history) Branch {
	b := Branch{Line: h.id, Term: h.terms.Last(), To: time.UnixMilli(h.wall)}
	from, _ := h.writtenAt(common(h, other))
	b.From = time.UnixMilli(cmp.Or(from, h.lastStart()))
	if head := h.head(b.Term); head != nil {
		b.Node, b.Origin = head.Node, head.Origin
	}
	return b
}

// otherBranches describes the branches other than the current one, unless one was chosen.
func (x *line) otherBranches() (others []Branch) {
	for _, h := range x.branches {
		if !x.chosen && h != x.leaves[0] && !h.expired() {
			others = append(others, h.describe(x.leaves[0]))
		}
	}
	return others
}

// spans returns the line's restorable times, each from the history that historyAt returns.
func (x *line) spans() []span {
	if x.chosen || len(x.periods) == 0 {
		return x.leaves[0].spans()
	}
	has := map[*history][]span{}
	var edges []int64
	for _, p := range x.periods {
		edges = append(edges, p.start)
	}
	for _, h := range x.branches {
		has[h] = h.spans()
		edges = append(edges, h.wall+1)
		for _, s := range has[h] {
			edges = append(edges, s.from, s.to+1)
		}
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	var out []span
	for i := 0; i+1 < len(edges); i++ {
		h, wall := x.historyAt(edges[i])
		if slices.ContainsFunc(has[h], func(s span) bool { return s.from <= wall && wall <= s.to }) {
			out = append(out, span{edges[i], edges[i+1] - 1})
		}
	}
	return joinSpans(out)
}

package repo

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A Trace is a plan for reading all changes to one slot during a time range.
type Trace struct {
	// Segments may overlap in time, because a slot that moves is in the logs of two lines.
	Segments []Segment
	// Gaps lists the parts of the range whose changes are unknown, in ascending order.
	Gaps []Gap
	// Lost is set if a gap is caused by missing log, rather than by a range that extends beyond the
	// start or the end of the backup.
	Lost bool
	// Split lists the times at which the slot was being migrated key by key.
	Split []Window
	// Newest is the latest restorable time of the slot, or zero if there is none.
	Newest time.Time
}

// A Segment is a contiguous part of one line's log. Its snapshot is no newer than From, and its
// limit is To.
type Segment struct {
	RestoreLine
	From, To time.Time
	// Marks holds the marks of the line's history, by which a restore maps times to offsets.
	Marks []Mark
}

// PlanTrace plans the reading of a slot's changes after from, up to and including to. branch is as
// in Target. It performs no I/O, and may return an AmbiguousError.
func PlanTrace(l *Listing, branch string, slot uint16, from, to time.Time) (*Trace, error) {
	v, err := newView(l, branch)
	if err != nil {
		return nil, err
	}
	slots, wanted := new(slotmap.Set), span{from.UnixMilli(), to.UnixMilli()}
	slots.Add(slot)
	held := v.holders(slot)
	err = v.ambiguity(func(c *Conflict) bool {
		s, ok := held[c.Line]
		return ok && s.overlaps(wanted) && wanted.to >= c.Since.UnixMilli()
	})
	if err != nil {
		return nil, err
	}
	t, coverage := new(Trace), v.coverage(slots)
	next := wanted.from // the first time that is neither traced nor in a gap
	for _, w := range coverage.Times {
		t.Newest = w.To
		window := span{w.From.UnixMilli(), w.To.UnixMilli()}
		if !window.overlaps(wanted) {
			continue
		}
		window = window.within(wanted)
		t.addUncovered(coverage, span{next, window.from - 1})
		next = window.to + 1
		for _, id := range slices.Sorted(maps.Keys(held)) {
			if x := v.lines[id]; x != nil && len(x.leaves) > 0 && held[id].overlaps(window) {
				t.addLine(x, slots, held[id].within(window))
			}
		}
		t.addSplits(v, slot, window)
	}
	t.addUncovered(coverage, span{next, wanted.to})
	slices.SortStableFunc(t.Gaps, func(a, b Gap) int { return a.From.Compare(b.From) })
	return t, nil
}

func (s span) overlaps(o span) bool { return s.from <= o.to && o.from <= s.to }
func (s span) within(o span) span   { return span{max(s.from, o.from), min(s.to, o.to)} }

// endOfTime is the end of a span that has not ended. It is small enough that adding slack does not
// overflow.
const endOfTime = math.MaxInt64 / 2

// holders returns the lines that may have had keys of a slot, with the first and last such time.
func (v *view) holders(slot uint16) map[string]span {
	held := map[string]span{}
	add := func(line string, s span) {
		if was, ok := held[line]; ok {
			s = span{min(s.from, was.from), max(s.to, was.to)}
		}
		held[line] = s
	}
	if len(v.Maps) == 0 { // without a Raft group, earlier owners are not recorded
		for id := range v.lines {
			add(id, span{0, endOfTime})
		}
	}
	for i, o := range v.ownerships {
		until := int64(endOfTime)
		if i+1 < len(v.ownerships) {
			until = v.ownerships[i+1].since
		}
		if owner := ownerOf(o.sets, slot); owner != "" {
			add(owner, span{o.since - moveSlack, until + moveSlack})
		}
	}
	for k, until := range v.closings() {
		if k.Slot == slot {
			s := span{k.Since - moveSlack, cmp.Or(until, endOfTime) + moveSlack}
			add(k.line, s)
			add(k.Line, s)
		}
	}
	return held
}

func (t *Trace) addGap(s span, why string) {
	t.Lost = true
	t.addEdge(s, why)
}

// addEdge records a span before the start or after the end of the backup.
func (t *Trace) addEdge(s span, why string) {
	t.Gaps = append(t.Gaps, Gap{From: time.UnixMilli(s.from), To: time.UnixMilli(s.to), Why: why})
}

// addUncovered records a span that lies outside every window.
func (t *Trace) addUncovered(c *Coverage, s span) {
	switch n := len(c.Times); {
	case s.from > s.to:
		return
	case n == 0:
		t.addGap(s, c.Why)
		return
	case s.to < c.Times[0].From.UnixMilli():
		t.addEdge(s, "the backup begins at "+FormatTime(c.Times[0].From))
		return
	}
	// Unusable log may follow the last window. The time after all known gaps is not archived yet.
	for _, g := range c.Gaps {
		if known := (span{g.From.UnixMilli(), g.To.UnixMilli()}); known.overlaps(s) && s.from <= s.to {
			known.from = s.from
			t.addGap(known.within(s), g.Why)
			s.from = known.to + 1
		}
	}
	if s.from <= s.to {
		t.addEdge(s, "not archived yet")
	}
}

// addSplits records the times at which a slot was split between two lines, and adds a gap if the
// log of one of the lines is not archived. Coverage does not report such gaps, because it considers
// only the slot's owner.
func (t *Trace) addSplits(v *view, slot uint16, window span) {
	for k, until := range v.closings() {
		open := span{k.Since, cmp.Or(until, endOfTime)}
		if k.Slot != slot || !open.overlaps(window) {
			continue
		}
		open = open.within(window)
		t.Split = append(t.Split, Window{time.UnixMilli(open.from - openSlack), time.UnixMilli(open.to + openSlack)})
		var spans []span
		if x := v.lines[k.Line]; x != nil && len(x.leaves) > 0 {
			spans = x.spans()
		}
		for _, s := range append(spans, span{open.to + 1, endOfTime}) {
			if missing := (span{open.from, min(s.from-1, open.to)}); missing.from <= missing.to {
				t.addGap(missing, "the slot was split between two shards, and the log of one is not archived")
			}
			open.from = max(open.from, s.to+1)
		}
	}
}

// addLine adds the segments of one line.
func (t *Trace) addLine(x *line, slots *slotmap.Set, wanted span) {
	for _, s := range x.spans() {
		if !s.overlaps(wanted) {
			continue
		}
		for s = s.within(wanted); s.from <= s.to; {
			seg, ok := x.segment(s)
			if !ok {
				t.addGap(s, "a part of the log is missing")
				break
			}
			seg.Slots = slots
			t.Segments = append(t.Segments, seg)
			if s.from = seg.To.UnixMilli() + 1; s.from <= s.to {
				t.addGap(span{s.from, s.from}, "the log is interrupted, and the shard continues from another state")
			}
		}
	}
}

// segment returns the longest segment that starts at the start of s and lies within it.
func (x *line) segment(s span) (seg Segment, ok bool) {
	h, there := x.historyAt(s.from)
	start, ok := h.at(there)
	snapshot := h.snapshot(start)
	if !ok || snapshot == nil {
		return seg, false
	}
	edges := []int64{h.wall + 1}
	for _, p := range x.periods {
		edges = append(edges, p.start)
	}
	for _, edge := range edges {
		if other, _ := x.historyAt(edge); other != h && edge > s.from {
			s.to = min(s.to, edge-1)
		}
	}
	if last := h.lastMarkTime(h.runEnd(snapshot.Start)); last < h.wall {
		s.to = max(s.from, min(s.to, last))
	}
	limit, ok := h.at(min(s.to, h.wall))
	if !ok || !h.has(snapshot.Start, limit.Offset) {
		return seg, false
	}
	return Segment{
		Line: x.id, Snapshot: snapshot.SnapshotRef, Log: h.chain(snapshot.Start, limit.Offset), Limit: limit,
		From: time.UnixMilli(s.from), To: time.UnixMilli(s.to), Marks: h.marks,
	}, true
}

package repo

import "github.com/cairndb/cairn/cluster/slotmap"

// A MoveLog is the part of a line's log that shows how far its slot moves had progressed at the
// target time of a restore.
type MoveLog struct {
	// Segment selects the slots that moved to or from the line.
	Segment
	// Given holds those that a map assigns to the line, and the next one by epoch to another.
	Given *slotmap.Set
	// Complete is set if the segment starts before all of those moves.
	Complete bool
}

// planMoves sets Moves in the lines of the plan.
func (p *planner) planMoves(wall int64) {
	atomic := *p.want.Slots
	for k, until := range p.closings() { // a key-by-key migration has no import
		if k.Since <= wall+moveSlack && (until == 0 || until >= wall-2*moveSlack) {
			atomic.Del(k.Slot)
		}
	}
	for i := range p.out.Lines {
		line := &p.out.Lines[i]
		m := &MoveLog{Given: &slotmap.Set{}}
		m.Line, m.Limit, m.Slots = line.Line, line.Limit, &slotmap.Set{}
		for j := 1; j < len(p.ownerships); j++ {
			if since := p.ownerships[j].since; since < wall-moveSlack || since > wall+moveSlack {
				continue
			}
			before := slotmap.Intersect(slotsOf(p.ownerships[j-1].sets, line.Line), &atomic)
			after := slotmap.Intersect(slotsOf(p.ownerships[j].sets, line.Line), &atomic)
			addAll(m.Given, slotmap.Without(before, after))
			addAll(m.Slots, slotmap.Without(after, before))
		}
		if addAll(m.Slots, m.Given); m.Slots.Len() == 0 {
			continue
		}
		h, _ := p.lines[line.Line].historyAt(wall)
		from := line.Limit.Offset
		for _, r := range h.runs {
			if r.from <= from && from <= r.to {
				// The archive of a new shard starts before its first import.
				from, m.Complete = r.from, r == h.runs[0] && p.pruned() < wall-2*moveSlack
			}
		}
		if start, ok := h.at(wall - 2*moveSlack); ok && start.MinOffset >= from {
			from, m.Complete = min(start.MinOffset, line.Limit.MinOffset), true
		}
		m.Snapshot.Until, m.Log = from, h.chain(from, line.Limit.Offset)
		line.Moves = m
	}
}

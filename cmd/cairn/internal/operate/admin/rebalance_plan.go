package admin

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
)

// shardLoad is a primary with the slots that it owns.
type shardLoad struct {
	ID, addr string
	slots    []int
	drain    bool // move all slots off this shard
	planned  bool // see Rebalance.Planned
	shardTraits

	liveReplicas, downReplicas []string
	members                    []Capacity // the primary comes first; set only if slots move to or from the shard
}

// slotMove moves slots from one primary to another.
type slotMove struct {
	from, to *shardLoad
	slots    []int
	load     int64
}

// Plan is the set of slot migrations for a rebalance.
type Plan struct {
	note          string // explains an empty or unusual plan
	unit          string
	shards        []*shardLoad
	before, after map[string]int64 // by address
	moves         []*slotMove
	slots         int
	copies        []libraryCopy

	warnings, losses, unavailable []string // see Findings
	forced                        bool     // see Rebalance.Force
}

// A cluster counts as idle, with no load to balance, if all commands together took less than
// 1/idleLoadDivisor of the measuring period.
const idleLoadDivisor = 1000

func totalLoad(load *[keys.Slots]int64) (sum int64) {
	for _, n := range load {
		sum += n
	}
	return sum
}

// planRebalance plans migrations that balance the primaries; load holds the load of each slot.
// Every slot also has a small base weight, so that empty slots are spread too. When balancing by
// load there is no base weight, and idle slots stay where they are. Nothing moves for a difference
// below tolerance, a fraction of the mean. Drained shards give up all their slots, and the mean is
// taken over the remaining shards.
func planRebalance(shards []*shardLoad, load *[keys.Slots]int64, unit string, tolerance float64) *Plan {
	p := &Plan{unit: unit, shards: shards, before: map[string]int64{}, after: map[string]int64{}}
	total := int64(0)
	for _, s := range shards {
		for _, slot := range s.slots {
			total += load[slot]
			p.before[s.addr] += load[slot]
		}
		p.after[s.addr] = p.before[s.addr]
	}
	const finer = 1024 // keeps the base weight from rounding to zero
	baseWeight := max(1, total*finer/keys.Slots/20)
	drained, staying := splitDrained(shards)
	if unit == ByLoad && len(drained) == 0 {
		baseWeight = 0
	}
	weight := func(slot int) int64 { return load[slot]*finer + baseWeight }
	have := map[*shardLoad]int64{}
	sum := int64(0)
	for _, s := range shards {
		for _, slot := range s.slots {
			have[s] += weight(slot)
		}
		sum += have[s]
	}
	e := &balancer{
		Plan: p, load: load, baseWeight: baseWeight, scale: finer, have: have, staying: staying,
		mean: sum / int64(max(1, len(staying))), moved: map[int]bool{}, byPair: map[[2]*shardLoad]*slotMove{},
	}
	e.slack = int64(float64(e.mean) * tolerance)
	for _, exact := range []bool{true, false} { // move heavy slots only if lighter ones do not suffice
		for more := true; more; { // revisit shards that received too much
			more = e.pass(slices.Concat(drained, staying), exact)
		}
	}
	e.cancel()
	for _, m := range p.moves {
		slices.Sort(m.slots)
	}
	return p
}

// balancer holds the state of a plan under construction.
type balancer struct {
	*Plan
	load              *[keys.Slots]int64
	baseWeight, scale int64 // see weight
	have              map[*shardLoad]int64
	staying           []*shardLoad
	mean, slack       int64
	moved             map[int]bool // each slot moves at most once
	byPair            map[[2]*shardLoad]*slotMove
}

func (e *balancer) weight(slot int) int64 { return e.load[slot]*e.scale + e.baseWeight }

// pass moves slots from overloaded shards to others, and reports whether any moved. If exact is
// set, no move takes either shard past the mean.
func (e *balancer) pass(shards []*shardLoad, exact bool) (more bool) {
	near := map[*shardLoad]bool{} // within the tolerance
	for _, s := range e.staying {
		near[s] = e.have[s] <= e.mean+e.slack && e.have[s] >= e.mean-e.slack
	}
	for _, from := range shards {
		enough := e.mean
		if e.gain(from) > 0 {
			// A shard that has just received slots gives some up only if it exceeds the tolerance.
			enough += e.slack
		}
		var to *shardLoad
		skipped := false
		// Move slots in order, and to the same shard until it is full, to keep the number of ranges
		// small.
		for _, slot := range candidates(from, e.load, e.unit) {
			if e.moved[slot] {
				continue
			}
			w := e.weight(slot)
			if to == nil || e.have[to]+w > e.mean+w/2 {
				to = slices.MinFunc(e.staying, func(a, b *shardLoad) int { return cmp.Compare(e.have[a], e.have[b]) })
			}
			if !from.drain && (e.have[from] <= enough || to == from || near[from] && near[to]) {
				break
			}
			// Empty slots cannot stand in for a heavy one: nearly all of them would have to move.
			padding := skipped && e.load[slot] == 0 && len(to.slots)+e.gain(to) >= keys.Slots/len(e.staying)
			if !from.drain && (padding || !e.fits(w, from, to, exact)) {
				skipped = true
				continue // a lighter slot may fit
			}
			e.move(slot, from, to)
			more = true
		}
	}
	return more
}

// fits reports whether moving weight w neither overshoots nor only reverses the imbalance.
func (e *balancer) fits(w int64, from, to *shardLoad, exact bool) bool {
	overshoot := w / 2
	if exact {
		overshoot = 0
	}
	return e.have[from]-w >= e.mean-overshoot && e.have[to]+w <= min(e.mean+overshoot, e.have[from]-w/4)
}

func (e *balancer) move(slot int, from, to *shardLoad) {
	w := e.weight(slot)
	e.have[from], e.have[to] = e.have[from]-w, e.have[to]+w
	m := e.byPair[[2]*shardLoad{from, to}]
	if m == nil {
		m = &slotMove{from: from, to: to}
		e.byPair[[2]*shardLoad{from, to}] = m
		e.moves = append(e.moves, m)
	}
	m.slots = append(m.slots, slot)
	m.load += e.load[slot]
	e.moved[slot] = true
	e.slots++
	e.after[from.addr] -= e.load[slot]
	e.after[to.addr] += e.load[slot]
}

// cancel removes pairs of moves that would exchange slots of equal load between two shards.
func (e *balancer) cancel() {
	for _, m := range e.moves {
		back := e.byPair[[2]*shardLoad{m.to, m.from}]
		if back == nil {
			continue
		}
		returning := map[int64]int{}
		for _, slot := range back.slots {
			returning[e.load[slot]]++
		}
		canceled := map[int64]int{}
		m.slots = slices.DeleteFunc(m.slots, func(slot int) bool {
			load := e.load[slot]
			if returning[load] == 0 {
				return false
			}
			returning[load]--
			canceled[load]++
			return true
		})
		back.slots = slices.DeleteFunc(back.slots, func(slot int) bool {
			load := e.load[slot]
			if canceled[load] == 0 {
				return false
			}
			canceled[load]--
			m.load, back.load, e.slots = m.load-load, back.load-load, e.slots-2
			return true
		})
	}
	e.moves = slices.DeleteFunc(e.moves, func(m *slotMove) bool { return len(m.slots) == 0 })
}

// splitDrained separates the shards to drain from the others.
func splitDrained(shards []*shardLoad) (drained, staying []*shardLoad) {
	for _, s := range shards {
		if s.drain {
			drained = append(drained, s)
		} else {
			staying = append(staying, s)
		}
	}
	return drained, staying
}

// candidates returns a shard's slots in the order in which to consider them. When balancing by
// load, heavy slots come first so that few move; slots whose loads have the same bit length keep
// their order.
func candidates(s *shardLoad, load *[keys.Slots]int64, unit string) []int {
	if unit != ByLoad {
		return s.slots
	}
	busy := slices.DeleteFunc(slices.Clone(s.slots), func(slot int) bool { return load[slot] == 0 && !s.drain })
	slices.SortStableFunc(busy, func(a, b int) int { return bits.Len64(uint64(load[b])) - bits.Len64(uint64(load[a])) })
	return busy
}

// String formats the plan for display.
func (p *Plan) String() string {
	var b strings.Builder
	b.WriteString(p.note)
	for _, s := range p.shards {
		fmt.Fprintf(&b, "%s  %s", s.addr, p.amount(len(s.slots), p.before[s.addr]))
		if p.slots > 0 {
			fmt.Fprintf(&b, " → %s", p.amount(len(s.slots)+p.gain(s), p.after[s.addr]))
		}
		b.WriteByte('\n')
	}
	for _, l := range p.copies {
		fmt.Fprintf(&b, "copy function library %q to %s\n", l.name, l.to.addr)
	}
	for _, m := range p.moves {
		fmt.Fprintf(&b, "move %s from %s to %s\n", p.amount(len(m.slots), m.load), m.from.addr, m.to.addr)
	}
	for _, warning := range p.warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	return b.String()
}

// next describes how to remove the drained shards.
func (p *Plan) next() string {
	var b strings.Builder
	drained, staying := splitDrained(p.shards)
	for _, s := range drained {
		fmt.Fprintf(&b, "%s has no slots. To remove it:\n", s.addr)
		fmt.Fprintf(&b, "  cairn cluster remove %s %s\n", staying[0].addr, s.addr)
	}
	return b.String()
}

// replicasNote advises the user on replicas that were named in --drain.
func replicasNote(shards []*shardLoad, replicas []NodeEntry) string {
	var b strings.Builder
	for _, n := range replicas {
		fmt.Fprintf(&b, "%s is a replica and has no slots. To remove it:\n  cairn cluster remove %s %s\n", n.addr, shards[0].addr, n.addr)
		fmt.Fprintf(&b, "To drain its shard, specify its primary, %s.\n", n.Primary)
	}
	return b.String()
}

// amount formats a number of slots with their load.
func (p *Plan) amount(slots int, load int64) string {
	moved := human.Count(slots, "slot", "slots")
	switch p.unit {
	case "slots":
		return moved
	case "bytes":
		return fmt.Sprintf("%s (%s)", moved, human.Bytes(load))
	case ByLoad:
		return fmt.Sprintf("%s (%v of commands)", moved, loadText(load))
	}
	return fmt.Sprintf("%s (%s)", moved, human.Count(load, "key", "keys"))
}

// loadText converts µs to a duration rounded for display.
func loadText(micros int64) time.Duration {
	return (time.Duration(micros) * time.Microsecond).Round(time.Millisecond)
}

// gain returns the net number of slots that a shard receives.
func (p *Plan) gain(s *shardLoad) (n int) {
	for _, m := range p.moves {
		switch s {
		case m.from:
			n -= len(m.slots)
		case m.to:
			n += len(m.slots)
		}
	}
	return n
}

// slotRanges groups ascending slots into contiguous ranges.
func slotRanges(slots []int) (out []slotRange) {
	for _, s := range slots {
		if n := len(out); n > 0 && out[n-1].Last+1 == s {
			out[n-1].Last = s
			continue
		}
		out = append(out, slotRange{s, s})
	}
	return out
}

// Slots returns the number of slots that the plan moves.
func (p *Plan) Slots() int { return p.slots }

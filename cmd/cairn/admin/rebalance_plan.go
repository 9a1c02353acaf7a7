package admin

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
)

// shardLoad is a primary with the slots that it owns.
type shardLoad struct {
	ID, addr string
	slots    []int
	drain    bool // it is to have none
	shardTraits
}

// slotMove moves slots from one primary to another.
type slotMove struct {
	from, to *shardLoad
	slots    []int
	load     int64
}

// Plan says which slots go where.
type Plan struct {
	note          string // why there is none
	unit          string
	shards        []*shardLoad
	before, after map[string]int64 // by address
	moves         []*slotMove
	slots         int
	copies        []libraryCopy
	warnings      []string
}

// hardlyAnyLoad: there is nothing to even out by load when all commands together took less than
// this part of the time.
const hardlyAnyLoad = 1000

func totalLoad(load *[keys.Slots]int64) (sum int64) {
	for _, n := range load {
		sum += n
	}
	return sum
}

// planRebalance evens out the loads of primaries; load is that of each slot. Slots count a little
// themselves, so that empty ones are spread too, but not by load: slots without stay where they
// are. Nothing moves for a difference of less than the tolerance, as a part of the mean. Shards
// that are drained give all that they have to the others, of which the mean is taken.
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
	const finer = 1024 // so that what a slot counts itself is not lost
	own := max(1, total*finer/keys.Slots/20)
	drained, staying := splitDrained(shards)
	if unit == ByLoad && len(drained) == 0 {
		own = 0
	}
	weight := func(slot int) int64 { return load[slot]*finer + own }
	have := map[*shardLoad]int64{}
	sum := int64(0)
	for _, s := range shards {
		for _, slot := range s.slots {
			have[s] += weight(slot)
		}
		sum += have[s]
	}
	e := &evening{
		Plan: p, load: load, own: own, finer: finer, have: have, staying: staying,
		mean: sum / int64(max(1, len(staying))), moved: map[int]bool{}, byPair: map[[2]*shardLoad]*slotMove{},
	}
	e.slack = int64(float64(e.mean) * tolerance)
	for _, exact := range []bool{true, false} { // heavy slots only where lighter ones don't do
		for more := true; more; { // a shard that has got too much is looked at once more
			more = e.pass(slices.Concat(drained, staying), exact)
		}
	}
	e.cancel()
	for _, m := range p.moves {
		slices.Sort(m.slots)
	}
	return p
}

// evening is a plan in the making.
type evening struct {
	*Plan
	load        *[keys.Slots]int64
	own, finer  int64 // what a slot weighs: see weight
	have        map[*shardLoad]int64
	staying     []*shardLoad
	mean, slack int64
	moved       map[int]bool // each slot moves once
	byPair      map[[2]*shardLoad]*slotMove
}

func (e *evening) weight(slot int) int64 { return e.load[slot]*e.finer + e.own }

// pass has each shard that has too much give slots to others, and reports whether any has. With
// exact, nobody gives or gets more than it takes to come to the mean.
func (e *evening) pass(shards []*shardLoad, exact bool) (more bool) {
	near := map[*shardLoad]bool{} // within the tolerance
	for _, s := range e.staying {
		near[s] = e.have[s] <= e.mean+e.slack && e.have[s] >= e.mean-e.slack
	}
	for _, from := range shards {
		enough := e.mean
		if e.gain(from) > 0 {
			enough += e.slack // it doesn't pass on what it has just got, unless that is too much
		}
		var to *shardLoad
		// Slots go in order, and to one shard as long as it has room, so that few ranges result.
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
			if !from.drain && (e.have[from]-w < e.mean-w/2 || e.have[to]+w > e.mean+w/2 || e.have[to]+w > e.have[from]-w/4) {
				continue // it would be too much, or would only change sides; a lighter one may fit
			}
			if exact && !from.drain && (e.have[from]-w < e.mean || e.have[to]+w > e.mean) {
				continue
			}
			e.move(slot, from, to)
			more = true
		}
	}
	return more
}

func (e *evening) move(slot int, from, to *shardLoad) {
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

// cancel leaves slots where they are for which as heavy ones would come in return.
func (e *evening) cancel() {
	for _, m := range e.moves {
		back := e.byPair[[2]*shardLoad{m.to, m.from}]
		if back == nil {
			continue
		}
		returning := map[int64]int{}
		for _, slot := range back.slots {
			returning[e.load[slot]]++
		}
		spared := map[int64]int{}
		m.slots = slices.DeleteFunc(m.slots, func(slot int) bool {
			load := e.load[slot]
			if returning[load] == 0 {
				return false
			}
			returning[load]--
			spared[load]++
			return true
		})
		back.slots = slices.DeleteFunc(back.slots, func(slot int) bool {
			load := e.load[slot]
			if spared[load] == 0 {
				return false
			}
			spared[load]--
			m.load, back.load, e.slots = m.load-load, back.load-load, e.slots-2
			return true
		})
	}
	e.moves = slices.DeleteFunc(e.moves, func(m *slotMove) bool { return len(m.slots) == 0 })
}

// splitDrained tells the shards that are to have no slots from the others.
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

// candidates are the slots of a shard in the order in which they are looked at. By load the heavy
// ones come first, so that few move; what differs by less than half stays in order.
func candidates(s *shardLoad, load *[keys.Slots]int64, unit string) []int {
	if unit != ByLoad {
		return s.slots
	}
	busy := slices.DeleteFunc(slices.Clone(s.slots), func(slot int) bool { return load[slot] == 0 && !s.drain })
	slices.SortStableFunc(busy, func(a, b int) int { return bits.Len64(uint64(load[b])) - bits.Len64(uint64(load[a])) })
	return busy
}

// String shows the plan.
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

// next says what can be done with the shards that were drained.
func (p *Plan) next() string {
	var b strings.Builder
	drained, staying := splitDrained(p.shards)
	for _, s := range drained {
		fmt.Fprintf(&b, "%s has no slots. To take it out:\n", s.addr)
		fmt.Fprintf(&b, "  redis-cli --cluster del-node %s %s\n", staying[0].addr, s.ID)
	}
	return b.String()
}

// replicasNote says what to do with replicas that were to be drained.
func replicasNote(shards []*shardLoad, replicas []Line) string {
	var b strings.Builder
	for _, n := range replicas {
		fmt.Fprintf(&b, "%s is a replica and has no slots. To take it out:\n  redis-cli --cluster del-node %s %s\n", n.addr, shards[0].addr, n.ID)
		fmt.Fprintf(&b, "To have its shard give its slots away, name its primary, %s.\n", n.Primary)
	}
	return b.String()
}

// amount is a number of slots with what lies in them.
func (p *Plan) amount(slots int, load int64) string {
	moved := Counted(slots, "slot", "slots")
	switch p.unit {
	case "slots":
		return moved
	case "bytes":
		return fmt.Sprintf("%s (%s)", moved, BytesText(load))
	case ByLoad:
		return fmt.Sprintf("%s (%v of commands)", moved, loadText(load))
	}
	return fmt.Sprintf("%s (%s)", moved, Counted(load, "key", "keys"))
}

// loadText is a time in µs, for people.
func loadText(micros int64) time.Duration {
	return (time.Duration(micros) * time.Microsecond).Round(time.Millisecond)
}

// gain is how many slots a shard gets more than it gives.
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

// slotRanges are the runs of slots, which are ascending.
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

// Slots is how many slots move.
func (p *Plan) Slots() int { return p.slots }

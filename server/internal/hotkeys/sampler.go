package hotkeys

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// sampler keeps hot key tracking below 1% of CPU time under any workload. Recording a command
// costs up to a microsecond, so at most about 2,500 are recorded per second. On a busy node they
// are chosen at random and weighted to represent the skipped ones. Slow commands are always
// recorded, with a weight of one.
type sampler struct {
	each atomic.Uint32 // one in this many commands is recorded; a power of two
	// spent is the part of budget used in the current window.
	spent int
	began time.Duration
}

const (
	window = 10 * time.Millisecond
	budget = 250 // budget per window: 25 recorded commands
	// A command excluded by SAMPLE or SLOTS costs a tenth of a recorded one.
	excludedCost = 1
	recordedCost = 10
	// slowCommand is the command duration above which the cost of recording it is negligible.
	slowCommand = 100 * time.Microsecond
)

// pick randomly samples a command. It returns the command's weight, or 0 to skip it.
func (p *sampler) pick() int {
	each := max(p.each.Load(), 1)
	if each > 1 && rand.Uint32()&(each-1) != 0 {
		return 0
	}
	return int(each)
}

// spend charges the cost of a sampled command and adapts the sampling rate. The caller must hold
// the session's lock.
func (p *sampler) spend(at time.Duration, cost int) {
	p.spent += cost
	each := max(p.each.Load(), 1)
	switch {
	case p.spent > budget:
		each = min(2*each, 1<<20)
	case at-p.began < window:
		return
	case p.spent < budget/3:
		each = max(each/2, 1)
	}
	p.each.Store(each)
	p.spent, p.began = 0, at
}

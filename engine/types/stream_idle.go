package types

import (
	"cmp"
	"math"
	"slices"
)

// idleSearch finds up to limit pending entries that have been idle for at least minIdle.
type idleSearch struct {
	now, minIdle int64
	limit        int
	found        []PendingEntry
	// claimedIDs holds the entries already claimed, which would otherwise be found again if minIdle
	// is 0.
	claimedIDs map[StreamID]bool
	// first is the stream's first entry; pending entries before it were trimmed. deleted is the
	// last result that turned out not to be in the stream; the search resumes after it.
	first   StreamID
	deleted *PendingEntry
	// nextIdle is the earliest delivery time among the entries that the last run skipped because
	// they were not idle for long enough.
	nextIdle int64
}

// run finds the next batch of entries, longest idle first.
func (s *idleSearch) run(g *Group, a *pendingAges) error {
	s.found, s.nextIdle = s.found[:0], math.MaxInt64
	a.beginRound(s.first)
	for {
		i := a.oldest()
		if i < 0 || s.now-a.blocks[i].since < s.minIdle || s.full() && a.blocks[i].after(&s.found[s.limit-1]) {
			return nil
		}
		if err := g.scanBlock(a, i, s.add); err != nil {
			return err
		}
		s.sort()
	}
}

// take excludes an entry that was just claimed from later batches.
func (s *idleSearch) take(id StreamID) {
	if s.minIdle > 0 {
		return
	}
	if s.claimedIDs == nil {
		s.claimedIDs = map[StreamID]bool{}
	}
	s.claimedIDs[id] = true
}

func (s *idleSearch) add(p *PendingEntry) {
	if p.ID.Compare(s.first) < 0 || s.deleted != nil && byDelivery(*p, *s.deleted) <= 0 {
		return
	}
	if p.Idle(s.now) < s.minIdle || s.claimedIDs[p.ID] {
		s.nextIdle = min(s.nextIdle, p.Delivered)
		return
	}
	s.found = append(s.found, *p)
	if len(s.found) >= 2*s.limit+minStreamRangeDelete {
		s.sort()
	}
}

// sort sorts the results by delivery time and truncates them to the limit.
func (s *idleSearch) sort() {
	slices.SortFunc(s.found, byDelivery)
	if s.full() {
		s.found = s.found[:s.limit]
	}
}

func byDelivery(a, b PendingEntry) int {
	return cmp.Or(cmp.Compare(a.Delivered, b.Delivered), a.ID.Compare(b.ID))
}

func (s *idleSearch) full() bool { return len(s.found) >= s.limit }

// maxIdleSkips is the number of insufficiently idle entries that EachIdle scans before it switches
// to the age index.
const maxIdleSkips = 1024

// EachIdle is like EachPending in ascending order, but visits only entries that have been idle for
// at least minIdle milliseconds.
func (g *Group) EachIdle(only *Consumer, from, to StreamID, minIdle int64, fn func(p PendingEntry, c *Consumer) bool) error {
	now := g.s.txn.Now()
	maxSkips := maxIdleSkips
	if only != nil && only.pending < max(g.pending/8, maxIdleSkips) {
		maxSkips = math.MaxInt // the consumer owns too few of the entries for the index to help
	}
	ages := g.ages()
	if ages == nil || maxSkips > maxIdleSkips {
		last, passed := StreamID{}, 0
		err := g.EachPending(only, from, to, false, func(p PendingEntry, c *Consumer) bool {
			if p.Idle(now) >= minIdle {
				return fn(p, c)
			}
			last = p.ID
			passed++
			return passed < maxSkips
		})
		if err != nil || passed < maxSkips {
			return err
		}
		if ages, err = g.buildAges(); err != nil {
			return err
		}
		from, _ = last.Next()
	}
	return g.eachDelivered(ages, from, to, now-minIdle, func(p *PendingEntry) (bool, error) {
		if only != nil && p.consumer != only.id {
			return true, nil
		}
		c, err := g.consumer(p.consumer)
		return err == nil && fn(*p, c), err
	})
}

// eachDelivered calls fn for each pending entry in [from, to] that was last delivered at or before
// until, until fn returns false.
func (g *Group) eachDelivered(a *pendingAges, from, to StreamID, until int64, fn func(p *PendingEntry) (bool, error)) error {
	for {
		b, end, ok := a.next(from, to, until)
		if !ok {
			return nil
		}
		first, last, least := maxID(from, b.from), minID(end, to), int64(math.MaxInt64)
		more := true
		err := g.eachPendingRaw(first, last, func(p PendingEntry) (_ bool, err error) {
			least = min(least, p.Delivered)
			if p.Delivered <= until {
				more, err = fn(&p)
			}
			return more, err
		})
		if !more || err != nil {
			return err
		}
		a.tighten(b, first, last, least)
		if from, ok = end.Next(); !ok {
			return nil
		}
	}
}

// buildAges builds and caches the age index by scanning all pending entries.
func (g *Group) buildAges() (*pendingAges, error) {
	ages := newAges(g.pending)
	err := g.scanBlock(ages, 0, func(*PendingEntry) {})
	if err == nil {
		g.cacheAges(ages)
	}
	return ages, err
}

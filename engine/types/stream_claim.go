package types

import "math"

// Idle claims what was pending for too long, wherever it is in the group.
type Idle struct {
	MinIdle int64  // milliseconds
	Count   uint64 // how many entries are claimed at most, 0 for any number
	// Wait is for how many milliseconds nothing else is idle enough, -1 if nothing else is pending:
	// set by ClaimIdle.
	Wait int64
}

// claimBatch is how many idle entries are looked for at once.
// It grows up to maxClaimBatch with the deleted entries, which every search has to read again.
const (
	claimBatch    = 1024
	maxClaimBatch = 64 << 10
)

// ClaimIdle makes pending entries that are idle for long enough pending for c, those first that are
// idle the longest, and calls fn for each with what it was until then. An entry for which fn
// returns false stays as it is, and ends the claim. Entries that are no longer in the stream are
// skipped and remain pending, so that XAUTOCLAIM can report them.
func (g *Group) ClaimIdle(c *Consumer, how *Idle, fn func(p PendingEntry, f Fields) bool) error {
	how.Wait = -1
	if g.pending == 0 || g.s.Len() == 0 {
		return nil
	}
	ages := g.ages()
	if ages == nil {
		ages = newAges(g.pending)
		g.keepAges(ages)
	}
	defer g.keepAges(ages) // with what it has learned
	claim := idleClaim{idleSearch: idleSearch{now: g.s.txn.Now(), minIdle: how.MinIdle, first: g.s.first}, g: g, c: c, count: how.Count, fn: fn}
	for {
		claim.limit = claim.next()
		if err := claim.run(g, ages); err != nil {
			return err
		}
		if len(claim.found) == 0 {
			break
		}
		if more, err := claim.claimFound(); !more || err != nil {
			return err
		}
	}
	if since := min(claim.nextIdle, ages.unvisitedSince()); since != math.MaxInt64 {
		how.Wait = max(how.MinIdle-(claim.now-since), 1)
	}
	return nil
}

// idleClaim claims what a search finds, batch by batch.
type idleClaim struct {
	idleSearch
	g     *Group
	c     *Consumer
	count uint64
	fn    func(p PendingEntry, f Fields) bool

	claimed, gone uint64
}

// next is how many entries are looked for next: more when many are no longer in the stream.
func (i *idleClaim) next() int {
	wanted := uint64(claimBatch)
	if i.count > 0 {
		wanted = min(i.count-i.claimed, wanted)
	}
	return int(min(wanted+i.gone, maxClaimBatch))
}

// claimFound reports whether there may be more to claim.
func (i *idleClaim) claimFound() (more bool, err error) {
	for at := range i.found {
		was := i.found[at]
		f, there, err := i.g.s.Entry(was.ID)
		if err != nil {
			return false, err
		}
		if !there {
			i.gone++
			deleted := was
			i.deleted = &deleted
			continue
		}
		if !i.fn(was, f) {
			return false, nil
		}
		p := was
		if err := i.g.claim(&p, &was, i.c, Claim{Delivered: i.now, Count: -1}); err != nil {
			return false, err
		}
		i.take(was.ID)
		if i.claimed++; i.claimed == i.count {
			return false, nil
		}
	}
	return true, nil
}

package types

import "math"

// ClaimIdleOptions holds the arguments and the result of Group.ClaimIdle.
type ClaimIdleOptions struct {
	MinIdle int64  // milliseconds
	Count   uint64 // maximum number of entries to claim; 0 means no limit
	// Wait is set by ClaimIdle to the number of milliseconds before another entry can become idle
	// enough, or to -1 if no other entry is pending.
	Wait int64
}

// claimBatch is the number of idle entries to search for at a time. The batch grows, up to
// maxClaimBatch, with the number of pending entries that were deleted from the stream, because
// every search has to read those entries again.
const (
	claimBatch    = 1024
	maxClaimBatch = 64 << 10
)

// ClaimIdle assigns sufficiently idle pending entries to c, longest idle first, and calls fn with
// the previous state of each. If fn returns false, that entry is left unchanged and ClaimIdle
// stops. Entries that are no longer in the stream are skipped and remain pending, so that
// XAUTOCLAIM can report them.
func (g *Group) ClaimIdle(c *Consumer, opts *ClaimIdleOptions, fn func(p PendingEntry, f Fields) bool) error {
	opts.Wait = -1
	if g.pending == 0 || g.s.Len() == 0 {
		return nil
	}
	ages := g.ages()
	if ages == nil {
		ages = newAges(g.pending)
		g.cacheAges(ages)
	}
	defer g.cacheAges(ages) // the search may change its size
	claim := idleClaim{now: g.s.txn.Now(), minIdle: opts.MinIdle, first: g.s.first, g: g, c: c, count: opts.Count, fn: fn}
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
		opts.Wait = max(opts.MinIdle-(claim.now-since), 1)
	}
	return nil
}

// idleClaim claims the results of a search, batch by batch.
type idleClaim struct {
	idleSearch
	g     *Group
	c     *Consumer
	count uint64
	fn    func(p PendingEntry, f Fields) bool

	claimed, gone uint64
}

// next returns the size of the next batch, which is larger if many entries are no longer in the
// stream.
func (i *idleClaim) next() int {
	wanted := uint64(claimBatch)
	if i.count > 0 {
		wanted = min(i.count-i.claimed, wanted)
	}
	return int(min(wanted+i.gone, maxClaimBatch))
}

// claimFound claims the current batch and reports whether there may be more.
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

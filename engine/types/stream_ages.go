package types

import (
	"cmp"
	"math"
	"slices"
	"sync"
)

// pendingAges indexes the pending entries of a consumer group by delivery time, at the granularity
// of blocks of consecutive IDs. A search for idle entries uses it to skip blocks. The first such
// search builds the index and stores it in the streamCache.
//
// Each block records a lower bound on the delivery times of its entries. Deliveries maintain the
// bound, but it is not raised when the block's oldest entry is acknowledged or claimed. The next
// search that scans the block tightens it.
//
// The index is modified under the slot's write lock. Readers also tighten the bounds, so mu
// synchronizes concurrent readers.
type pendingAges struct {
	mu        sync.Mutex
	size      int // number of entries in a new block
	blocks    []ageBlock
	top       StreamID // upper bound on the pending IDs
	round     uint32   // current search; see ageBlock
	accounted int      // bytes accounted for in streamCache
}

// ageBlock covers the pending entries whose IDs are at least its from field and less than that of
// the next block.
type ageBlock struct {
	from  StreamID
	since int64  // lower bound on the delivery times, in Unix milliseconds
	count int32  // number of entries added
	round uint32 // last search that visited the block
}

const (
	// The block size is at least ageBlockEntries entries, and is chosen so that there are at most
	// about ageBlocks blocks. Both matter because a search for the oldest delivery scans all blocks
	// and then the entries of one block.
	ageBlockEntries = 128
	ageBlocks       = 4096
	ageBlockBytes   = 32

	// minDeliveryTime precedes all delivery times, including those of released entries.
	minDeliveryTime = -2 * releaseOffset
)

// newAges returns an index for the given number of pending entries. It starts as a single block
// with no information.
func newAges(pending uint64) *pendingAges {
	size := max(ageBlockEntries, int(pending/ageBlocks))
	return &pendingAges{size: size, blocks: []ageBlock{{since: minDeliveryTime}}, top: MaxStreamID}
}

// at returns the index of the block that contains id.
func (a *pendingAges) at(id StreamID) int {
	last := len(a.blocks) - 1
	if id.Compare(a.blocks[last].from) >= 0 {
		return last
	}
	i, found := slices.BinarySearchFunc(a.blocks, id, func(b ageBlock, id StreamID) int { return b.from.Compare(id) })
	if found {
		return i
	}
	return max(i-1, 0)
}

// end returns the largest ID in block i.
func (a *pendingAges) end(i int) StreamID {
	if i == len(a.blocks)-1 {
		return MaxStreamID
	}
	end, _ := a.blocks[i+1].from.Prev()
	return end
}

// record records a delivery and reports whether it created a block. added is true if the entry was
// not pending before.
func (a *pendingAges) record(id StreamID, delivered int64, added bool) (grown bool) {
	b := &a.blocks[a.at(id)]
	if added && int(b.count) >= a.size && id.Compare(a.top) > 0 {
		a.blocks = append(a.blocks, ageBlock{from: id, since: delivered})
		b, grown = &a.blocks[len(a.blocks)-1], true
	}
	if added {
		b.count++
		a.top = maxID(a.top, id)
	}
	b.from, b.since = minID(b.from, id), min(b.since, delivered)
	return grown
}

// sparse reports whether there are too many blocks for the number of pending entries. This happens
// if most entries were acknowledged and no search has visited their blocks since.
func (a *pendingAges) sparse(pending uint64) bool {
	n := len(a.blocks)
	return n > 2*ageBlocks || n > 64 && uint64(n)*uint64(a.size) > 4*pending
}

// oldest returns the index of the first block with the oldest delivery among those not yet visited
// in this round, or -1 if all have been visited.
func (a *pendingAges) oldest() int {
	least := -1
	for i := range a.blocks {
		if b := &a.blocks[i]; b.round != a.round && (least < 0 || b.since < a.blocks[least].since) {
			least = i
		}
	}
	return least
}

// next returns the first block that overlaps [from, to] and may contain an entry delivered at or
// before until. It also returns the block's largest ID.
func (a *pendingAges) next(from, to StreamID, until int64) (b ageBlock, end StreamID, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := a.at(from); i < len(a.blocks) && a.blocks[i].from.Compare(to) <= 0; i++ {
		if a.blocks[i].since <= until {
			return a.blocks[i], a.end(i), true
		}
	}
	return b, end, false
}

// tighten sets a block's bound to since, the oldest delivery time in [from, to], if that range
// covers the entire block.
func (a *pendingAges) tighten(b ageBlock, from, to StreamID, since int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := a.at(b.from); from == b.from && to == a.end(i) {
		a.blocks[i].since = since
	}
}

// beginRound starts a search that skips the blocks that end before first.
func (a *pendingAges) beginRound(first StreamID) {
	a.round++
	for i := range a.at(first) {
		a.blocks[i].round = a.round
	}
}

// unvisitedSince returns a lower bound on the delivery times in the blocks that the current round
// has neither read nor skipped, or math.MaxInt64 if there are none.
func (a *pendingAges) unvisitedSince() int64 {
	if i := a.oldest(); i >= 0 {
		return a.blocks[i].since
	}
	return math.MaxInt64
}

// scanBlock calls fn for each entry of block i and rebuilds the block. The block is split if it has
// many entries, and removed if it has none.
func (g *Group) scanBlock(a *pendingAges, i int, fn func(p *PendingEntry)) error {
	var scratch [2]ageBlock
	found := scratch[:0]
	top := a.blocks[i].from // all entries of earlier blocks are smaller
	err := g.eachPendingRaw(a.blocks[i].from, a.end(i), func(p PendingEntry) (bool, error) {
		if n := len(found); n == 0 || int(found[n-1].count) >= a.size {
			found = append(found, ageBlock{from: p.ID, since: p.Delivered, round: a.round})
		}
		b := &found[len(found)-1]
		b.count++
		b.since = min(b.since, p.Delivered)
		top = p.ID
		fn(&p)
		return true, nil
	})
	if err != nil {
		return err
	}
	if i == len(a.blocks)-1 {
		a.top = top
	}
	if len(found) == 0 && len(a.blocks) == 1 {
		found = append(found, ageBlock{since: math.MaxInt64, round: a.round})
	}
	a.blocks = slices.Replace(a.blocks, i, i+1, found...)
	return nil
}

// after reports whether all entries of the block sort after p by delivery time and ID.
func (b *ageBlock) after(p *PendingEntry) bool {
	return cmp.Or(cmp.Compare(b.since, p.Delivered), b.from.Compare(p.ID)) > 0
}

// ages returns the group's cached age index, or nil.
func (g *Group) ages() *pendingAges {
	k := g.s.cache
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ages[g.id]
}

// cacheAges caches a, or accounts for its change in size if it is already cached.
func (g *Group) cacheAges(a *pendingAges) {
	if g.s.cache == nil {
		if g.pending < minCachedLen {
			return
		}
		g.s.cache = &streamCache{}
	}
	k := g.s.cache
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ages == nil {
		k.ages = map[uint64]*pendingAges{}
	}
	if old := k.ages[g.id]; old != nil && old != a {
		k.agesBytes -= old.accounted
	}
	k.ages[g.id] = a
	size := ageBlockBytes * (4 + len(a.blocks))
	k.agesBytes += size - a.accounted
	a.accounted = size
	g.s.account()
}

// dropAges discards the age index. The next search for idle entries rebuilds it.
func (g *Group) dropAges() {
	if a := g.ages(); a != nil {
		g.s.cache.agesBytes -= a.accounted
		delete(g.s.cache.ages, g.id)
	}
}

// delivered records a delivery in the age index, if there is one.
func (g *Group) delivered(p *PendingEntry, added bool) {
	if g.s.cache == nil || len(g.s.cache.ages) == 0 {
		return
	}
	a := g.ages()
	if a == nil || !a.record(p.ID, p.Delivered, added) {
		return
	}
	if a.sparse(g.pending) {
		g.dropAges()
		return
	}
	g.cacheAges(a)
}

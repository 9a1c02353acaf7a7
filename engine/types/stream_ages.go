package types

import (
	"cmp"
	"math"
	"slices"
	"sync"
)

// pendingAges tells how long ago the pending entries of a group were delivered: not of each, but of
// blocks of them, which lie by their ids. A search for idle entries passes over the other blocks.
// The blocks are kept in memory (streamKept) from the first search on.
//
// A block says since when its entries may be pending at the earliest. Deliveries keep that true,
// but a block is not told when its least recent entry is acknowledged or claimed: the next search
// through the block learns when the next one was delivered.
//
// It is changed under the slot's write lock. Readers change it, too, with what they learn: mu keeps
// them apart.
type pendingAges struct {
	mu     sync.Mutex
	size   int // entries of a new block
	blocks []ageBlock
	top    StreamID // no pending entry has a greater id
	round  uint32   // of search, see ageBlock
	told   int      // bytes that are counted in streamKept
}

// ageBlock is about the pending entries from an id up to that of the next block.
type ageBlock struct {
	from  StreamID
	since int64  // none was delivered before, in unix milliseconds
	count int32  // how many were added
	round uint32 // in which it was looked at last
}

const (
	// A block has ageBlockEntries at least, and there are some ageBlocks at most, because the search
	// for the least recent delivery goes through all blocks, then through the entries of one.
	ageBlockEntries = 128
	ageBlocks       = 4096
	ageBlockBytes   = 32

	// atAnyTime is before all deliveries, those of released entries included.
	atAnyTime = -2 * longAgo
)

// newAges knows nothing of so many entries yet: they are one block.
func newAges(pending uint64) *pendingAges {
	size := max(ageBlockEntries, int(pending/ageBlocks))
	return &pendingAges{size: size, blocks: []ageBlock{{since: atAnyTime}}, top: MaxStreamID}
}

// at is the index of the block to which an id belongs.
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

// end is the greatest id that belongs to a block.
func (a *pendingAges) end(i int) StreamID {
	if i == len(a.blocks)-1 {
		return MaxStreamID
	}
	end, _ := a.blocks[i+1].from.Prev()
	return end
}

// note takes in that an entry was delivered, which is new among the pending ones or not, and
// reports whether that made a new block.
func (a *pendingAges) note(id StreamID, delivered int64, added bool) (grown bool) {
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

// sparse reports whether there are too many blocks for so many pending entries: most were
// acknowledged, and nobody has looked at their blocks since.
func (a *pendingAges) sparse(pending uint64) bool {
	n := len(a.blocks)
	return n > 2*ageBlocks || n > 64 && uint64(n)*uint64(a.size) > 4*pending
}

// oldest is the index of the block with the least recent delivery, the first of several, without
// those that were looked at in this round; -1 if it was all of them.
func (a *pendingAges) oldest() int {
	least := -1
	for i := range a.blocks {
		if b := &a.blocks[i]; b.round != a.round && (least < 0 || b.since < a.blocks[least].since) {
			least = i
		}
	}
	return least
}

// next returns the first block that has ids from one to another and may have an entry that was
// delivered until then, and its greatest id.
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

// learn takes in when the least recently delivered entry between two ids was delivered, if these
// ids span the whole block.
func (a *pendingAges) learn(b ageBlock, from, to StreamID, since int64) {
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

// unvisitedSince returns a lower bound of the deliveries in the blocks that the current round has
// neither read nor skipped, or math.MaxInt64 if there are none.
func (a *pendingAges) unvisitedSince() int64 {
	if i := a.oldest(); i >= 0 {
		return a.blocks[i].since
	}
	return math.MaxInt64
}

// lookAt goes through the entries of a block, and puts what it finds in the block's place: several
// blocks if there are many, none if there is nothing.
func (g *Group) lookAt(a *pendingAges, i int, fn func(p *PendingEntry)) error {
	var few [2]ageBlock
	found := few[:0]
	top := a.blocks[i].from // what lies in the blocks before is less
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

// behind reports whether all entries of the block come after p.
func (b *ageBlock) behind(p *PendingEntry) bool {
	return cmp.Or(cmp.Compare(b.since, p.Delivered), b.from.Compare(p.ID)) > 0
}

// ages returns what is kept of the group's pending entries by their age, nil for nothing.
func (g *Group) ages() *pendingAges {
	k := g.s.kept
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ages[g.id]
}

// keepAges keeps a from now on, or counts what it has grown by.
func (g *Group) keepAges(a *pendingAges) {
	if g.s.kept == nil {
		if g.pending < keptFrom {
			return
		}
		g.s.kept = &streamKept{}
	}
	k := g.s.kept
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ages == nil {
		k.ages = map[uint64]*pendingAges{}
	}
	if old := k.ages[g.id]; old != nil && old != a {
		k.agesBytes -= old.told
	}
	k.ages[g.id] = a
	size := ageBlockBytes * (4 + len(a.blocks))
	k.agesBytes += size - a.told
	a.told = size
	g.s.account()
}

// forgetAges gives up what is kept by age, until somebody looks for idle entries again.
func (g *Group) forgetAges() {
	if a := g.ages(); a != nil {
		g.s.kept.agesBytes -= a.told
		delete(g.s.kept.ages, g.id)
	}
}

// delivered tells what is kept by age of a delivery.
func (g *Group) delivered(p *PendingEntry, added bool) {
	if g.s.kept == nil || len(g.s.kept.ages) == 0 {
		return
	}
	a := g.ages()
	if a == nil || !a.note(p.ID, p.Delivered, added) {
		return
	}
	if a.sparse(g.pending) {
		g.forgetAges()
		return
	}
	g.keepAges(a)
}

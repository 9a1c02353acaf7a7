package replication

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// maxRangeBytes limits the work that an interruption wastes, and the log that the primary holds.
const maxRangeBytes = 1 << 30

// storeSize has the uncompressed size of each slot of a store, and the disk space of its files.
type storeSize struct {
	slots []int64
	files int64
}

func sum(sizes []int64) (total int64) {
	for _, size := range sizes {
		total += size
	}
	return total
}

func (z storeSize) of(r engine.SlotRange) int64 { return sum(z.slots[r.First : r.Last+1]) }

// compacted estimates the disk space of a new copy, which has no garbage.
func (z storeSize) compacted() int64 { return min(z.files, sum(z.slots)) }

// copyRatio is the disk space of a new copy for each uncompressed byte.
func (z storeSize) copyRatio() float64 { return float64(z.compacted()) / float64(max(sum(z.slots), 1)) }

// rangeStep is the replacement of one range, with the disk space that it takes and frees.
type rangeStep struct {
	engine.SlotRange
	takes, frees int64
}

// rangePlanner divides a resync in place into steps that fit on the disk.
type rangePlanner struct {
	own, primary storeSize
	free         int64
	rewrite      int64 // see engine.Footprint
	// done needs no steps. unreadable is replaced first, because a file cannot be rewritten while a
	// corrupt block of it is in use.
	done, unreadable slotmap.Set
}

// headroom returns the space that must stay free so that more can be freed. If the store shrinks,
// the new copy of a file's slots takes less than a rewrite of the file.
func (p *rangePlanner) headroom() int64 {
	return int64(float64(p.rewrite) * min(1, float64(p.primary.compacted())/float64(max(p.own.files, 1))))
}

// steps returns the remaining steps. Those that free space precede those that need it.
func (p *rangePlanner) steps() (steps []rangeStep) {
	limit := min(max((p.free-p.headroom())/3, p.free/16, chunkSize), maxRangeBytes)
	takes, frees := p.primary.copyRatio(), float64(p.own.files)/float64(max(sum(p.own.slots), 1))
	for slot := uint16(0); slot < keys.Slots; slot++ {
		if p.done.Has(slot) {
			continue
		}
		r, size := engine.SlotRange{First: slot}, p.primary.slots[slot]
		for (slot+1)%engine.PartitionSlots != 0 && !p.done.Has(slot+1) && size+p.primary.slots[slot+1] <= max(limit, size) {
			slot++
			size += p.primary.slots[slot]
		}
		r.Last = slot
		steps = append(steps, rangeStep{r, int64(takes * float64(size)), int64(frees * float64(p.own.of(r)))})
	}
	slices.SortStableFunc(steps, func(a, b rangeStep) int { return cmp.Compare(p.rank(a), p.rank(b)) })
	return steps
}

// rank is coarse, because whole files become obsolete if adjacent ranges are replaced in turn.
func (p *rangePlanner) rank(s rangeStep) int {
	for slot := s.First; slot <= s.Last; slot++ {
		if p.unreadable.Has(slot) {
			return 0
		}
	}
	switch own, primary := p.own.of(s.SlotRange), p.primary.of(s.SlotRange); {
	case primary < own-own/4:
		return 1
	case primary <= own+own/4:
		return 2
	}
	return 3
}

// check returns errNoSpace unless every step fits.
func (p *rangePlanner) check() error {
	free, headroom := p.free, p.headroom()
	for _, s := range p.steps() {
		if err := s.check(free, headroom); err != nil {
			return err
		}
		free += s.frees - s.takes
	}
	return nil
}

func (s rangeStep) check(free, headroom int64) error {
	if need := s.takes + headroom; need > free {
		return fmt.Errorf("%w for a full sync, even in place: slots %d-%d need %d MiB more", errNoSpace, s.First, s.Last, (need-free)>>20+1)
	}
	return nil
}

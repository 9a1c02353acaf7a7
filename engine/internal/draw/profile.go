package draw

import (
	"math"
	"math/bits"
	"math/rand/v2"
	"sort"
	"sync/atomic"
)

// ID identifies a collection.
type ID struct {
	Slot  uint16
	Value uint64
}

// Profiles is a direct-mapped cache of the profiles that differ from the default. It is safe for
// concurrent use. A profile that is evicted is learned again.
type Profiles struct {
	entries [1 << profileBits]atomic.Pointer[profileEntry]
}

const profileBits = 10

type profileEntry struct {
	id ID
	profile
}

var defaultProfile = profile{capacity: minCapacity}

func (ps *Profiles) entry(id ID) *atomic.Pointer[profileEntry] {
	return &ps.entries[(uint64(id.Slot)<<32+id.Value)*0x9e3779b97f4a7c15>>(64-profileBits)]
}

func (ps *Profiles) get(id ID) profile {
	if e := ps.entry(id).Load(); e != nil && e.id == id {
		return e.profile
	}
	return defaultProfile
}

// put caches p and returns it.
func (ps *Profiles) put(id ID, p profile) profile {
	if p != ps.get(id) {
		ps.entry(id).Store(&profileEntry{id, p})
	}
	return p
}

// profile assigns the tickets of a collection.
type profile struct {
	capacity int64   // tickets per cell
	layout   *layout // nil if all cells have the same width
}

// layout is the immutable result of a survey.
type layout struct {
	count    int64     // size of the collection at that time
	segments []segment // partition the hash space, in order
}

// segment is a range of hashes, [from, to), whose cells have the same width.
type segment struct {
	from, to uint64
	elements float64 // estimated
	cells    int64
	before   int64 // cells of the earlier segments
}

// cell is a range of hashes, [from, to). Elements with equal hashes cannot be separated, so one
// cell may have the tickets of weight cells.
type cell struct {
	from, to uint64
	weight   int64
}

// share returns the number of elements that the segment would have if all hashes were even.
func (g *segment) share(count int64) float64 {
	return float64(count) * float64(g.to-g.from) / float64(Hashes)
}

// dense reports whether the segment has too many elements for cells of the default width.
func (g *segment) dense(count int64) bool {
	return g.elements >= cellLoad && g.elements > g.share(count)*minCapacity/cellLoad
}

// newLayout assigns cells to segments. Even an empty segment gets its share, because elements may
// be added to it.
func newLayout(count int64, segments []segment) *layout {
	before := int64(0)
	for i := range segments {
		g := &segments[i]
		g.cells, g.before = int64(math.Ceil(max(g.elements, g.share(count))/cellLoad)), before
		if width := int64(g.to - g.from); g.cells > width {
			g.cells = (g.cells + width - 1) / width * width
		}
		before += g.cells
	}
	return &layout{count, segments}
}

// suits reports whether the profile's cells are about right for a collection of count elements.
func (p profile) suits(count int64) bool {
	return p.layout == nil || count <= p.layout.count*9/8 && count >= p.layout.count*3/4
}

func (p profile) cells(count int64) int64 {
	if p.layout == nil {
		return min((count+cellLoad-1)/cellLoad, int64(Hashes/2))
	}
	last := &p.layout.segments[len(p.layout.segments)-1]
	return last.before + last.cells
}

// maxMisses returns the number of consecutive misses which suggests that many elements are in cells
// that no probe has found to be crowded. It is reached by chance in fewer than one of 400 draws,
// and less often the longer a survey takes.
func (p profile) maxMisses(count int64) int {
	factor := int64(6)
	if p.layout != nil {
		factor += int64(bits.Len(uint(len(p.layout.segments))) / 2)
	}
	return int(factor * p.cells(count) * p.capacity / count)
}

func (p profile) randomCell(count int64, rng *rand.Rand) cell {
	g := segment{to: Hashes, cells: p.cells(count)}
	i := rng.Int64N(g.cells)
	if p.layout != nil {
		all := p.layout.segments
		g = all[sort.Search(len(all), func(k int) bool { return all[k].before > i })-1]
	}
	at, cells, width := uint64(i-g.before), uint64(g.cells), g.to-g.from
	return cell{
		from:   g.from + at*width/cells,
		to:     g.from + max((at+1)*width/cells, at*width/cells+1),
		weight: int64(max(cells/width, 1)),
	}
}

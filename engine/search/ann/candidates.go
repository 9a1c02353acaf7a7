package ann

import (
	"cmp"
	"math"
	"slices"
)

// ref identifies a document among the parts of a search.
type ref uint64

func makeRef(part int, doc uint32) ref { return ref(part)<<32 | ref(doc) }
func (r ref) part() int                { return int(r >> 32) }
func (r ref) doc() uint32              { return uint32(r) }

var infinity = float32(math.Inf(1))

// scored is an entry of a heap.
type scored struct {
	score float64
	ref   ref
}

// heap is a binary min-heap.
type heap []scored

func (h heap) init() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h heap) down(i int) {
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].score < h[child].score {
			child++
		}
		if h[i].score <= h[child].score {
			return
		}
		h[i], h[child] = h[child], h[i]
	}
}

func (h *heap) pop() scored {
	top, last := (*h)[0], len(*h)-1
	(*h)[0] = (*h)[last]
	*h = (*h)[:last]
	h.down(0)
	return top
}

// cutoff tracks a distance within which k different documents are known to be.
type cutoff struct {
	limit   float32 // starts as the radius, or infinite
	k       int     // 0 keeps the limit fixed
	nearest heap    // negated distances, so that the farthest is on top
	members map[ref]struct{}
}

func newCutoff(k int, limit float32) cutoff {
	return cutoff{limit: limit, k: k, members: map[ref]struct{}{}}
}

// add notes that a document is within the given distance.
func (c *cutoff) add(r ref, distance float32) {
	if distance >= c.limit || c.k == 0 {
		return
	}
	if _, ok := c.members[r]; ok {
		return
	}
	c.members[r] = struct{}{}
	entry := scored{-float64(distance), r}
	if len(c.nearest) < c.k {
		if c.nearest = append(c.nearest, entry); len(c.nearest) < c.k {
			return
		}
		c.nearest.init()
	} else {
		delete(c.members, c.nearest[0].ref)
		c.nearest[0] = entry
		c.nearest.down(0)
	}
	c.limit = float32(-c.nearest[0].score)
}

// candidate is a vector whose distance is between lo and hi.
type candidate struct {
	lo, hi float64
	ref    ref
}

// candidates collects the vectors that may be among the nearest. Bounds are compared as float32,
// like the final distances, so that no tie is lost.
type candidates struct {
	cutoff
	list      []candidate
	compactAt int
	// repeats counts the candidates taken so far for each pair of bounds that many candidates
	// share.
	repeats map[[2]float64]int
	// omitted is the smallest upper bound of a duplicate that was left out.
	omitted float32
}

// maxCandidates is the number of candidates at which a search refines them before continuing.
const maxCandidates = 1 << 15

func newCandidates(k int, limit float32) *candidates {
	return &candidates{
		cutoff: newCutoff(k, limit), compactAt: 1024, repeats: map[[2]float64]int{}, omitted: infinity,
	}
}

func (c *candidates) add(r ref, lo, hi float64) {
	if float32(lo) > c.limit {
		return
	}
	c.cutoff.add(r, float32(hi))
	if c.list = append(c.list, candidate{lo, hi, r}); len(c.list) >= c.compactAt {
		c.prune()
		c.compactAt = max(c.compactAt, 2*len(c.list))
	}
}

func (c *candidates) prune() {
	c.list = slices.DeleteFunc(c.list, func(x candidate) bool { return float32(x.lo) > c.limit })
}

// take removes the candidates, and returns them by ascending lower bound. They are valid until the
// next add.
//
// Candidates whose bounds are identical in all 128 bits are treated as duplicate vectors. take
// returns only as many duplicates as a result can hold, so that a million duplicates do not cost a
// million reads.
func (c *candidates) take() []candidate {
	c.prune()
	slices.SortFunc(c.list, func(a, b candidate) int {
		if a.lo != b.lo {
			return cmp.Compare(a.lo, b.lo)
		}
		return cmp.Or(cmp.Compare(a.hi, b.hi), cmp.Compare(a.ref, b.ref))
	})
	all := slices.Compact(c.list)
	c.list = c.list[:0]
	if c.k == 0 {
		return all
	}
	selected := all[:0]
	for len(all) > 0 {
		bounds, run := [2]float64{all[0].lo, all[0].hi}, 1
		for run < len(all) && all[run].lo == bounds[0] && all[run].hi == bounds[1] {
			run++
		}
		n := min(run, c.k+MaxTies-c.repeats[bounds])
		if n < run {
			c.omitted = min(c.omitted, float32(bounds[1]))
		}
		if run >= MaxTies/10 {
			c.repeats[bounds] += n
		}
		selected, all = append(selected, all[:n]...), all[run:]
	}
	return selected
}

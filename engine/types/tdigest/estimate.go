package tdigest

import (
	"cmp"
	"math"
	"slices"
	"sort"
)

// centroid represents a run of adjacent observations. weight is their number.
type centroid struct {
	mean   float64
	weight int64
}

func totalWeight(nodes []centroid) (total int64) {
	for _, c := range nodes {
		total += c.weight
	}
	return total
}

// interpolate returns the point at the fraction f of the way from a to b, where a <= b.
func interpolate(a, b, f float64) float64 {
	if finite(b - a) {
		return min(a+float64((b-a)*f), b) // the conversion prevents fusing, which varies by CPU
	}
	return float64(a*(1-f)) + float64(b*f)
}

// compress sorts nodes and merges neighbors, in place. The weight of a centroid at the quantile q
// is limited in proportion to q(1-q), so the tails stay accurate and the minimum and maximum are
// never merged. The result always leaves space in the digest for another value.
func compress(nodes []centroid, compression int) []centroid {
	if len(nodes) < 2 {
		return nodes
	}
	slices.SortFunc(nodes, func(a, b centroid) int {
		if a.mean != b.mean {
			return cmp.Compare(a.mean, b.mean)
		}
		return cmp.Compare(a.weight, b.weight)
	})
	total := float64(totalWeight(nodes))
	scale := 2 * math.Pi * math.Log(total) / float64(compression) / total
	// At a low compression, very uneven weights can leave too many centroids within the limit.
	for nodes = mergeNeighbors(nodes, total, scale); len(nodes) >= capacity(compression)-1; {
		scale *= 2
		nodes = mergeNeighbors(nodes, total, scale)
	}
	return nodes
}

// mergeNeighbors makes one pass over sorted nodes, in place. scale multiplies the weight limit.
func mergeNeighbors(nodes []centroid, total, scale float64) []centroid {
	limit := func(rank int64) float64 { return scale * float64(rank) * (total - float64(rank)) }
	out, before := nodes[:1], int64(0)
	for _, c := range nodes[1:] {
		last := &out[len(out)-1]
		if sum := last.weight + c.weight; float64(sum) <= min(limit(before), limit(before+sum)) {
			*last = centroid{interpolate(last.mean, c.mean, float64(c.weight)/float64(sum)), sum}
		} else {
			before += last.weight
			out = append(out, c)
		}
	}
	return out
}

// knot is a point of the estimated distribution. rank is the number of observations below value.
type knot struct{ rank, value float64 }

// Distribution answers queries about the observations of a digest. If there are none, its methods
// return NaN, or -2 for a rank.
type Distribution struct {
	centroids []centroid
	knots     []knot // ascending in both fields; the distribution is linear between them
	total     int64
	min, max  float64
}

// Distribution reads the digest and merges its buffer in memory.
func (s *Sketch) Distribution() (*Distribution, error) {
	nodes, err := s.merged()
	d := &Distribution{centroids: nodes, total: s.observations(), min: s.min, max: s.max}
	if err != nil || len(nodes) == 0 {
		return d, err
	}
	// A single observation is exact, so it becomes a step in the distribution. A larger centroid
	// becomes one knot, at the middle of its ranks.
	d.knots = append(make([]knot, 0, 2*len(nodes)+2), knot{0, d.min})
	rank := 0.0
	for _, c := range nodes {
		if c.weight == 1 {
			d.knots = append(d.knots, knot{rank, c.mean}, knot{rank + 1, c.mean})
		} else {
			d.knots = append(d.knots, knot{rank + float64(c.weight)/2, c.mean})
		}
		rank += float64(c.weight)
	}
	d.knots = append(d.knots, knot{rank, d.max})
	return d, nil
}

// valueAt returns the value at a fractional rank.
func (d *Distribution) valueAt(rank float64) float64 {
	switch {
	case d.total == 0:
		return math.NaN()
	case rank < 1:
		return d.min
	case rank >= float64(d.total-1):
		return d.max
	}
	i := sort.Search(len(d.knots)-1, func(i int) bool { return d.knots[i].rank > rank })
	a, b := d.knots[i-1], d.knots[i]
	return interpolate(a.value, b.value, (rank-a.rank)/(b.rank-a.rank))
}

// rankOf returns the number of observations below v, plus half of those that equal it. v must be
// between the minimum and the maximum.
func (d *Distribution) rankOf(v float64) float64 {
	from := sort.Search(len(d.knots), func(i int) bool { return d.knots[i].value >= v })
	to := sort.Search(len(d.knots), func(i int) bool { return d.knots[i].value > v })
	if from < to {
		return (d.knots[from].rank + d.knots[to-1].rank) / 2
	}
	a, b := d.knots[from-1], d.knots[from]
	if !finite(b.value - a.value) {
		a.value, b.value, v = a.value/2, b.value/2, v/2
	}
	return interpolate(a.rank, b.rank, (v-a.value)/(b.value-a.value))
}

// Quantile returns the value below which the fraction q of the observations lies.
func (d *Distribution) Quantile(q float64) float64 { return d.valueAt(q * float64(d.total)) }

// CDF returns the fraction of the observations below v, counting half of those that equal it. v
// must not be NaN.
func (d *Distribution) CDF(v float64) float64 {
	switch {
	case d.total == 0:
		return math.NaN()
	case v < d.min:
		return 0
	case v > d.max:
		return 1
	}
	return d.rankOf(v) / float64(d.total)
}

// Rank returns the number of observations below v, or above it if reverse is set, counting half of
// those that equal it. It returns -1 if v precedes all observations. v must not be NaN.
func (d *Distribution) Rank(v float64, reverse bool) int64 {
	switch {
	case d.total == 0:
		return -2
	case v < d.min || v > d.max:
		if (v > d.max) == reverse {
			return -1
		}
		return d.total
	}
	rank := d.rankOf(v)
	if reverse {
		rank = float64(d.total) - rank
	}
	return int64(math.Ceil(rank - 0.5)) // rounds a half down, so that the first value has rank 0
}

// ByRank returns the value at the given rank, counting from the largest value if reverse is set.
// For a rank beyond the last observation it returns an infinity.
func (d *Distribution) ByRank(rank int64, reverse bool) float64 {
	switch {
	case d.total == 0:
		return math.NaN()
	case rank >= d.total && reverse:
		return math.Inf(-1)
	case rank >= d.total:
		return math.Inf(1)
	case reverse:
		rank = d.total - 1 - rank
	}
	return d.valueAt(float64(rank))
}

// TrimmedMean returns the mean of the observations between the quantiles low and high.
func (d *Distribution) TrimmedMean(low, high float64) float64 {
	from, to := math.Floor(low*float64(d.total)), math.Ceil(high*float64(d.total))
	if from >= to {
		return d.valueAt(from)
	}
	var rank, sum, scaled float64
	for _, c := range d.centroids {
		next := rank + float64(c.weight)
		if n := min(next, to) - max(rank, from); n > 0 {
			sum += c.mean * n
			scaled += c.mean * (n / (to - from))
		}
		rank = next
	}
	if finite(sum) {
		scaled = sum / (to - from) // has fewer rounding errors
	}
	return min(max(scaled, d.min), d.max)
}

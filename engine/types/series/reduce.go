package series

import (
	"math"

	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// Reduction summarizes the values that several series have at the same timestamp. The order of the
// values affects only rounding, so parts can be computed separately and merged.
type Reduction struct {
	Values, NaNs  int64
	Min, Max, Sum float64
	// Squares is the sum of the squared differences from Mean.
	Mean, Squares float64
}

// CanReduce reports whether an aggregator applies to values that have no order in time.
func CanReduce(a chunk.Aggregator) bool { return a != chunk.First && a != chunk.Last && a != chunk.TWA }

// ReductionOf returns the Reduction of one value.
func ReductionOf(v float64) Reduction {
	if math.IsNaN(v) {
		return Reduction{NaNs: 1}
	}
	return Reduction{Values: 1, Min: v, Max: v, Sum: v, Mean: v}
}

// Merge adds the values of o, by the pairwise update of Chan, Golub and LeVeque.
func (r *Reduction) Merge(o Reduction) {
	nans := r.NaNs + o.NaNs
	if r.Values == 0 {
		*r = o
	} else if o.Values > 0 {
		share, delta := float64(o.Values)/float64(r.Values+o.Values), o.Mean-r.Mean
		r.Squares += o.Squares + delta*delta*share*float64(r.Values)
		r.Mean += o.Mean*share - r.Mean*share
		r.Values, r.Min, r.Max, r.Sum = r.Values+o.Values, min(r.Min, o.Min), max(r.Max, o.Max), r.Sum+o.Sum
	}
	r.NaNs = nans
}

// Result returns the value of an aggregator for which CanReduce holds.
func (r *Reduction) Result(a chunk.Aggregator) float64 {
	n := float64(r.Values)
	switch {
	case a == chunk.Count:
		return n
	case a == chunk.CountNaN:
		return float64(r.NaNs)
	case a == chunk.CountAll:
		return n + float64(r.NaNs)
	case n == 0:
		return math.NaN()
	}
	switch a {
	case chunk.Min:
		return r.Min
	case chunk.Max:
		return r.Max
	case chunk.Range:
		return r.Max - r.Min
	case chunk.Sum:
		return r.Sum
	case chunk.Avg:
		if math.IsInf(r.Sum, 0) && !math.IsNaN(r.Mean) {
			return r.Mean // the sum has overflowed
		}
		return r.Sum / n
	}
	if a == chunk.StdS || a == chunk.VarS {
		n = max(n-1, 1)
	}
	if a == chunk.StdP || a == chunk.StdS {
		return math.Sqrt(r.Squares / n)
	}
	return r.Squares / n
}

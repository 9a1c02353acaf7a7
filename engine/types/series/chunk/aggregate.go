package chunk

import (
	"math"
	"strings"
)

// Aggregator reduces the samples of a bucket to one value. The numeric values are persisted, and
// match Redis's.
type Aggregator uint8

// The aggregators. Only CountNaN and CountAll consider samples that are NaN.
const (
	Min Aggregator = iota + 1
	Max
	Sum
	Avg
	Count
	First
	Last
	Range
	StdP
	StdS
	VarP
	VarS
	TWA // time-weighted average
	CountNaN
	CountAll
)

var aggregatorNames = strings.Fields("NONE MIN MAX SUM AVG COUNT FIRST LAST RANGE STD.P STD.S VAR.P VAR.S TWA COUNTNAN COUNTALL")

// ParseAggregator returns the aggregator with the given name, ignoring case.
func ParseAggregator(name string) (Aggregator, bool) {
	for a := Min; a <= CountAll; a++ {
		if strings.EqualFold(name, aggregatorNames[a]) {
			return a, true
		}
	}
	return 0, false
}

// String returns the name in upper case.
func (a Aggregator) String() string { return aggregatorNames[a] }

// HasInput reports whether s has a sample that the aggregator considers.
func (a Aggregator) HasInput(s *Summary) bool {
	return s.Values > 0 && a != CountNaN || s.NaNs > 0 && a >= CountNaN
}

// None stands for a sample that does not exist.
var None = Sample{Time: -1}

// Exists reports whether s is not None.
func (s Sample) Exists() bool { return s.Time >= 0 }

// Bucket is the input of an aggregator.
type Bucket struct {
	Summary
	// From and To bound the time that TWA averages over.
	From, To int64
	// Before and After are the nearest non-NaN samples outside the bucket, or None.
	Before, After Sample
}

// Of returns the aggregate of a bucket, which may be empty.
func (a Aggregator) Of(b *Bucket) float64 {
	n := float64(b.Values)
	switch {
	case a == Sum:
		return b.Sum
	case a == Count:
		return n
	case a == CountNaN:
		return float64(b.NaNs)
	case a == CountAll:
		return n + float64(b.NaNs)
	case a == TWA:
		return b.timeWeighted()
	case n == 0 && a == Last && b.Before.Exists():
		return b.Before.Value
	case n == 0:
		return math.NaN()
	}
	switch a {
	case Min:
		return b.Min
	case Max:
		return b.Max
	case Range:
		return b.Max - b.Min
	case First:
		return b.First.Value
	case Last:
		return b.Last.Value
	case Avg:
		if shifted := b.First.Value + b.deviations/n; math.IsInf(b.Sum, 0) && !math.IsNaN(shifted) {
			return shifted // the sum has overflowed
		}
		return b.Sum / n
	}
	variance := max(b.squares-b.deviations*b.deviations/n, 0)
	if a == StdS || a == VarS {
		n = max(n-1, 1)
	}
	if a == StdP || a == StdS {
		return math.Sqrt(variance / n)
	}
	return variance / n
}

// Needs returns the part of s that the aggregator needs to continue a bucket with later samples.
func (a Aggregator) Needs(s Summary) Summary {
	need, n := Summary{Values: s.Values}, float64(s.Values)
	switch a {
	case Min:
		need.Min, need.Max = s.Min, s.Min
	case Max:
		need.Min, need.Max = s.Max, s.Max
	case Range:
		need.Min, need.Max = s.Min, s.Max
	case First:
		need.First.Value = s.First.Value
	case Last:
		need.Last.Value = s.Last.Value
	case Sum:
		need.Sum = s.Sum
	case TWA:
		need = SummaryOfArea(s.Values, s.First.Time, s.Last, s.area)
	case Count, CountNaN, CountAll:
	default: // the deviations become relative to the mean instead of the first sample
		if n > 0 {
			need.Sum, need.First.Value = s.Sum, s.First.Value+s.deviations/n
			need.squares = s.squares - s.deviations*s.deviations/n
		}
	}
	need.NaNs = s.NaNs
	return need
}

// timeWeighted averages the linear interpolation of the samples. It does not extrapolate: on a side
// with no neighboring sample, the averaged period ends at the bucket's own outermost sample.
func (b *Bucket) timeWeighted() float64 {
	if b.Values == 0 {
		if !b.Before.Exists() || !b.After.Exists() {
			return math.NaN()
		}
		return interpolate(b.Before, b.After, b.From).Value/2 + interpolate(b.Before, b.After, b.To).Value/2
	}
	start, end := b.First, b.Last
	if b.Before.Exists() {
		start = interpolate(b.Before, b.First, b.From)
	}
	if b.After.Exists() {
		end = interpolate(b.Last, b.After, b.To)
	}
	if start.Time == end.Time {
		return b.Last.Value
	}
	return (trapezoid(start, b.First) + b.area + trapezoid(b.Last, end)) / float64(end.Time-start.Time)
}

// Extended returns a summary that has the bucket's time-weighted average without needing Before.
func (b *Bucket) Extended() Summary {
	if b.Values == 0 || !b.Before.Exists() {
		return b.Summary
	}
	return SummaryOfArea(b.Values, b.From, b.Last, trapezoid(interpolate(b.Before, b.First, b.From), b.First)+b.area)
}

func interpolate(a, b Sample, at int64) Sample {
	return Sample{at, a.Value + (b.Value-a.Value)*float64(at-a.Time)/float64(b.Time-a.Time)}
}

// Grid divides time into buckets of a positive Duration, one of which starts at Align.
type Grid struct{ Duration, Align int64 }

// Start returns the start of the bucket that contains t. It is negative for a bucket that extends
// before time 0.
func (g Grid) Start(t int64) int64 {
	offset := (t - g.Align) % g.Duration
	if offset < 0 {
		offset += g.Duration
	}
	return t - offset
}

// Span returns the first and the last valid time of the bucket that contains t.
func (g Grid) Span(t int64) (first, last int64) {
	start := g.Start(t)
	return max(start, 0), Later(start, g.Duration-1)
}

// Later returns t+d, or the maximum time if the sum overflows. d must not be negative.
func Later(t, d int64) int64 {
	if t > math.MaxInt64-d {
		return math.MaxInt64
	}
	return t + d
}

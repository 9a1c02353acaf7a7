package series

import (
	"math"

	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// ruleState is the serialized state of a rule's open bucket; see writeRule for its fields.
type ruleState struct {
	start int64 // of the bucket, or -1
	// empty is set if the bucket has no input for the aggregator. Only version 9 records that.
	empty    bool
	floats   []float64
	integers []int64

	// samples summarizes the serialized samples from start on. preceded is set if there is an
	// earlier one that is not NaN.
	samples  chunk.Summary
	preceded bool
}

// addInteger adds a field. The aggregator's own fields always start with a float.
func (s *ruleState) addInteger(n uint64) {
	if len(s.floats) == 0 {
		s.empty = n == 0
	} else {
		s.integers = append(s.integers, int64(n))
	}
}

func (s *ruleState) addSample(x Sample) {
	if x.Time >= s.start {
		s.samples.Add(x)
	} else if !math.IsNaN(x.Value) {
		s.preceded = true
	}
}

// carryFor returns the carry of the rule, or nil if the samples account for the open bucket.
func (s *ruleState) carryFor(r *Rule, newest int64) *carry {
	if r.Duration <= 0 || newest < 0 || s.start != max(r.Start(newest), 0) || len(s.floats) == 0 {
		return nil
	}
	sum, same := s.summary(r.Aggregator)
	if s.empty || sum.Values == 0 && sum.NaNs == 0 {
		sum, same = chunk.Summary{}, !r.Aggregator.HasInput(&s.samples)
	}
	if same || min(sum.Values, sum.NaNs, sum.First.Time, sum.Last.Time) < 0 {
		return nil
	}
	return &carry{newest, sum}
}

// summary converts the state, and reports whether the samples give the same aggregate.
func (s *ruleState) summary(a chunk.Aggregator) (sum chunk.Summary, same bool) {
	var f [2]float64
	var n [7]int64
	copy(f[:], s.floats)
	copy(n[:], s.integers)
	have := &s.samples
	switch a {
	case chunk.Min, chunk.Max, chunk.Range:
		sum = chunk.Summary{Values: 1, Max: f[0], Min: f[1]}
		if sum.Max == -math.MaxFloat64 && sum.Min == math.MaxFloat64 {
			sum.Values = 0
		} else if a == chunk.Min { // Redis maintains only the bound that the aggregator needs
			sum.Max = sum.Min
		} else if a == chunk.Max {
			sum.Min = sum.Max
		}
		return sum, have.Values > 0 && (a == chunk.Min || sum.Max == have.Max) && (a == chunk.Max || sum.Min == have.Min)
	case chunk.Sum:
		return chunk.Summary{Values: 1, Sum: f[0]}, f[0] == have.Sum
	case chunk.First:
		return chunk.Summary{Values: 1, First: Sample{Value: f[0]}}, f[0] == have.First.Value
	case chunk.Last:
		return chunk.Summary{Values: 1, Last: Sample{Value: f[0]}}, f[0] == have.Last.Value
	case chunk.CountNaN:
		return chunk.Summary{NaNs: int64(f[0])}, int64(f[0]) == have.NaNs
	case chunk.CountAll:
		return chunk.Summary{Values: int64(f[0])}, int64(f[0]) == have.Values+have.NaNs
	case chunk.Count:
		sum.Values = int64(f[0])
	case chunk.Avg:
		if sum = chunk.SummaryOfSums(int64(f[1]), f[0], 0); n[0] != 0 { // the sum has overflowed
			sum.First.Value, sum.Sum = f[0], f[0]*f[1]
		}
	case chunk.TWA:
		last, from, continued, count := Sample{Time: n[0], Value: f[1]}, n[3], n[5] == 0, n[6]
		same = count == have.Values && continued == s.preceded && (continued || from == have.First.Time)
		return chunk.SummaryOfArea(count, from, last, f[0]), same
	default:
		sum = chunk.SummaryOfSums(n[0], f[0], f[1])
	}
	return sum, sum.Values == have.Values
}

package chunk

import "math"

// A chunk is full when it reaches either limit. The sample limit bounds the cost of rewriting a
// chunk.
const (
	maxBytes   = 4000
	maxSamples = 2048
)

// Chunk is a run and its summary.
type Chunk struct {
	Run
	Summary Summary
}

// Add adds a sample that is later than the last.
func (c *Chunk) Add(s Sample) {
	c.Append(s)
	c.Summary.Add(s)
}

// Full reports whether further samples belong in another chunk.
func (c *Chunk) Full() bool { return len(c.Data) >= maxBytes || c.Count >= maxSamples }

// Encode appends the stored form of a chunk that is not empty. With n for a uvarint, it is:
//
//	values(n) first time(n) first value(8) last time(n) last value(8)
//	min(8) max(8) sum(8) deviations(8) squares(8) area(8) run
func (c *Chunk) Encode(dst []byte) []byte { return c.Run.Encode(c.Summary.Encode(dst)) }

// Decode reads the stored form. c.Data aliases stored. The stream is not checked.
func (c *Chunk) Decode(stored []byte) error {
	f, s := Fields{Rest: stored}, &c.Summary
	s.Decode(&f)
	err := c.Run.Decode(&f)
	if s.NaNs = int64(c.Count) - s.Values; err != nil || c.Count == 0 || s.NaNs < 0 {
		return ErrMalformed
	}
	return nil
}

// Summary holds what every aggregator needs to know about consecutive samples. All fields except
// NaNs describe only the non-NaN samples, and are zero if there are none.
type Summary struct {
	Values, NaNs  int64
	First, Last   Sample
	Min, Max, Sum float64
	// deviations and squares are the sums of the differences from First.Value, and of their
	// squares. The shift keeps the variance of large, similar values accurate.
	deviations, squares float64
	// area is the integral of the linear interpolation from First to Last.
	area float64
}

// SummaryOfSums returns a summary for the average and the variance of n values, given their sum and
// the sum of their squares.
func SummaryOfSums(n int64, sum, squares float64) Summary {
	mean := sum / float64(n)
	return Summary{Values: n, First: Sample{Value: mean}, Sum: sum, squares: max(squares-sum*mean, 0)}
}

// SummaryOfArea returns a summary for the time-weighted average of n values, given their integral
// from a time to the last sample.
func SummaryOfArea(n, from int64, last Sample, area float64) Summary {
	return Summary{Values: n, First: Sample{Time: from}, Last: last, area: area}
}

// Encode appends all fields except NaNs; see Chunk.Encode.
func (s *Summary) Encode(dst []byte) []byte {
	dst = appendSample(appendSample(AppendInt(dst, s.Values), s.First), s.Last)
	for _, v := range [...]float64{s.Min, s.Max, s.Sum, s.deviations, s.squares, s.area} {
		dst = AppendFloat(dst, v)
	}
	return dst
}

// Decode reads the fields that Encode writes.
func (s *Summary) Decode(f *Fields) {
	s.Values, s.First, s.Last = f.Int(), f.sample(), f.sample()
	s.Min, s.Max, s.Sum, s.deviations, s.squares, s.area = f.Float(), f.Float(), f.Float(), f.Float(), f.Float(), f.Float()
}

// Add adds a later sample.
func (s *Summary) Add(x Sample) {
	switch {
	case math.IsNaN(x.Value):
		s.NaNs++
		return
	case s.Values == 0:
		s.First, s.Min, s.Max = x, x.Value, x.Value
	default:
		s.area += trapezoid(s.Last, x)
		if x.Value < s.Min {
			s.Min = x.Value
		} else if x.Value > s.Max {
			s.Max = x.Value
		}
	}
	d := x.Value - s.First.Value
	s.Values, s.Last = s.Values+1, x
	s.Sum, s.deviations, s.squares = s.Sum+x.Value, s.deviations+d, s.squares+d*d
}

// Merge adds the summary of later samples.
func (s *Summary) Merge(later *Summary) {
	nans := s.NaNs + later.NaNs
	if s.Values == 0 {
		*s = *later
	} else if later.Values > 0 {
		n, shift := float64(later.Values), later.First.Value-s.First.Value
		s.squares += later.squares + 2*shift*later.deviations + n*shift*shift
		s.deviations += later.deviations + n*shift
		s.area += trapezoid(s.Last, later.First) + later.area
		s.Min, s.Max, s.Sum = min(s.Min, later.Min), max(s.Max, later.Max), s.Sum+later.Sum
		s.Values, s.Last = s.Values+later.Values, later.Last
	}
	s.NaNs = nans
}

// Squares returns the sum of the squared values.
func (s *Summary) Squares() float64 {
	shift := s.First.Value
	return s.squares + 2*shift*s.deviations + float64(s.Values)*shift*shift
}

func trapezoid(a, b Sample) float64 { return (a.Value/2 + b.Value/2) * float64(b.Time-a.Time) }

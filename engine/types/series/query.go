package series

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// MaxEmptyValues limits the number of values that a query reports for empty buckets. That number
// does not depend on the stored data, and the values cannot be streamed.
const MaxEmptyValues = 1_000_000

// Query selects and aggregates samples.
type Query struct {
	// From and To are inclusive and not negative.
	From, To int64
	Reverse  bool
	// Latest is an extra sample that follows all stored samples, or chunk.None; see Series.Latest.
	Latest Sample
	// Times, if not empty, are the only times to select, in ascending order.
	Times []int64
	// ByValue selects only values from Min to Max.
	ByValue  bool
	Min, Max float64
	// Limit is the maximum number of rows. It must be positive.
	Limit int64

	// Aggregators, if not empty, makes the query return one row per bucket of Grid, with one value
	// per aggregator.
	Aggregators []chunk.Aggregator
	chunk.Grid
	// Offset is added to the start of a bucket to give the time of its row.
	Offset int64
	// Empty also reports the empty buckets between the first and the last sample of the series.
	Empty bool

	// Interrupt, unless nil, is called for each chunk. An error ends the query.
	Interrupt func() error
}

func (q *Query) filters() bool { return q.ByValue || len(q.Times) > 0 }

func (q *Query) rejects(x Sample) bool {
	if q.ByValue && (math.IsNaN(x.Value) || x.Value < q.Min || x.Value > q.Max) {
		return true
	}
	_, listed := slices.BinarySearch(q.Times, x.Time)
	return len(q.Times) > 0 && !listed
}

// selected is like scan, but visits only the samples that q selects.
func (s *Series) selected(q *Query, useSummary func(c *chunk.Chunk) (used, more bool), fn func([]Sample) bool) error {
	from, to := max(q.From, s.cutoff()), q.To
	if len(q.Times) > 0 {
		from, to = max(from, q.Times[0]), min(to, q.Times[len(q.Times)-1])
	}
	more := true
	var interrupted error
	stopped := func() bool {
		if q.Interrupt != nil {
			interrupted = q.Interrupt()
		}
		return interrupted != nil
	}
	pass := func(part []Sample) bool {
		if stopped() {
			return false
		}
		if q.filters() {
			part = slices.DeleteFunc(part, q.rejects)
		}
		more = fn(part)
		return more
	}
	offer := func(c *chunk.Chunk) (used, _ bool) {
		if stopped() {
			return true, false
		}
		if useSummary != nil && !q.filters() {
			used, more = useSummary(c)
		}
		return used, more
	}
	latest := q.Latest.Time >= from && q.Latest.Time <= to
	if latest && q.Reverse && !pass([]Sample{q.Latest}) {
		return interrupted
	}
	err := s.scan(from, to, q.Reverse, offer, pass)
	if latest && !q.Reverse && more && err == nil {
		pass([]Sample{q.Latest})
	}
	return cmp.Or(err, interrupted)
}

// Count returns the number of rows of a query.
func (s *Series) Count(q *Query) (n int64, err error) {
	if len(q.Aggregators) > 0 {
		err = s.Range(q, func(int64, []float64) bool {
			n++
			return true
		})
		return n, err
	}
	err = s.selected(q, func(c *chunk.Chunk) (used, more bool) {
		n += int64(c.Count)
		return true, n < q.Limit
	}, func(part []Sample) bool {
		n += int64(len(part))
		return n < q.Limit
	})
	return min(n, q.Limit), err
}

// Range calls fn for the rows of a query until fn returns false. values is valid only during the
// call. Range reads only sub-keys, so the transaction may be detached meanwhile.
func (s *Series) Range(q *Query, fn func(at int64, values []float64) bool) error {
	values, left := make([]float64, max(len(q.Aggregators), 1)), q.Limit
	emit := func(at int64) bool {
		left--
		return fn(at, values) && left > 0
	}
	if len(q.Aggregators) > 0 {
		return s.aggregate(&aggregation{Query: q, values: values, emit: emit})
	}
	return s.selected(q, nil, func(part []Sample) bool {
		return inOrder(part, q.Reverse, func(x Sample) bool {
			values[0] = x.Value
			return emit(x.Time)
		})
	})
}

// aggregation turns summaries of consecutive samples into rows. "Behind" and "ahead" refer to the
// direction of the query. A bucket is reported once the next sample ahead is known.
type aggregation struct {
	*Query
	values []float64
	emit   func(at int64) bool

	// start is the start time of the current bucket, if started is set.
	start   int64
	started bool
	current chunk.Summary
	// behind is the nearest non-NaN sample behind the current bucket.
	behind Sample
	// next is the nearest non-NaN sample ahead of the samples added so far, if nextKnown is set.
	// A bucket that starts with NaN samples needs it if looksAhead is set. If it is unknown, the
	// scan stops, with stalled set and resumeAt the start of that bucket.
	next                           Sample
	nextKnown, looksAhead, stalled bool
	resumeAt                       int64
	// leading is set if the empty buckets before the first selected sample are reported.
	leading     bool
	emptyValues int
	done        bool
	err         error
}

func (s *Series) aggregate(a *aggregation) (err error) {
	if a.From > a.To {
		return nil
	}
	before, after := chunk.None, chunk.None
	a.looksAhead = slices.Contains(a.Aggregators, chunk.TWA) || a.Reverse && slices.Contains(a.Aggregators, chunk.Last)
	if a.Empty || a.looksAhead || len(a.Aggregators) > 1 && slices.Contains(a.Aggregators, chunk.Last) {
		if before, after, err = s.neighbors(s.cutoff(), a.From, a.To); err != nil {
			return err
		}
		if !after.Exists() && a.Latest.Time > a.To {
			after = a.Latest
		}
	}
	ahead, near, far := after, a.From, a.To
	if a.behind = before; a.Reverse {
		a.behind, ahead, near, far = after, before, far, near
	}
	a.start, a.leading = a.Start(near), a.behind.Exists()
	err = s.feed(a, ahead)
	if err == nil && !a.done {
		if a.started {
			a.finish(ahead)
		}
		if ahead.Exists() && (a.started || a.leading) {
			a.fill(a.Start(far), true, ahead)
		}
	}
	return cmp.Or(err, a.err)
}

// feed adds the selected samples to a. beyond is the nearest non-NaN sample ahead of the range.
func (s *Series) feed(a *aggregation, beyond Sample) error {
	for rest := *a.Query; ; {
		err := s.selected(&rest, func(c *chunk.Chunk) (used, more bool) {
			if start := a.Start(c.First.Time); start == a.Start(c.Last.Time) {
				return true, a.add(start, &c.Summary)
			}
			return false, true
		}, a.addSamples)
		if err != nil || !a.stalled {
			return err
		}
		if a.Reverse {
			rest.To = min(rest.To, chunk.Later(a.resumeAt, a.Duration-1))
		} else {
			rest.From = max(rest.From, a.resumeAt)
		}
		a.next = beyond
		skipNaNs := func(c *chunk.Chunk) (used, more bool) { return c.Summary.Values == 0, true }
		if err := s.selected(&rest, skipNaNs, a.seekNext); err != nil {
			return err
		}
		a.nextKnown, a.stalled = true, false
	}
}

// seekNext sets a.next to the first non-NaN sample of part. It returns true if there is none.
func (a *aggregation) seekNext(part []Sample) (more bool) {
	return inOrder(part, a.Reverse, func(x Sample) bool {
		if !math.IsNaN(x.Value) {
			a.next, a.nextKnown = x, true
		}
		return !a.nextKnown
	})
}

// addSamples divides ascending samples among their buckets.
func (a *aggregation) addSamples(part []Sample) bool {
	for len(part) > 0 {
		var run []Sample
		if a.Reverse {
			first, _ := a.Span(part[len(part)-1].Time)
			i := len(part) - 1
			for i > 0 && part[i-1].Time >= first {
				i--
			}
			part, run = part[:i], part[i:]
		} else {
			_, last := a.Span(part[0].Time)
			i := 1
			for i < len(part) && part[i].Time <= last {
				i++
			}
			run, part = part[:i], part[i:]
		}
		var sum chunk.Summary
		for _, x := range run {
			sum.Add(x)
		}
		if sum.Values == 0 && a.looksAhead && !a.nextKnown && a.covers(&sum) {
			a.seekNext(part)
		}
		if !a.add(a.Start(run[0].Time), &sum) {
			return false
		}
	}
	return true
}

// covers reports whether the samples of a summary give their bucket a row.
func (a *aggregation) covers(sum *chunk.Summary) bool {
	return a.Empty || slices.ContainsFunc(a.Aggregators, func(g chunk.Aggregator) bool { return g.HasInput(sum) })
}

// add adds the summary of the next samples, which all belong to the bucket that begins at start.
func (a *aggregation) add(start int64, sum *chunk.Summary) bool {
	a.nextKnown = a.nextKnown && sum.Values == 0
	if !a.covers(sum) {
		return true
	}
	if !a.started || start != a.start {
		ahead, _ := a.ends(sum)
		if !ahead.Exists() && a.looksAhead {
			if !a.nextKnown {
				a.stalled, a.resumeAt = true, start
				return false
			}
			ahead = a.next
		}
		if a.started {
			a.finish(ahead)
		}
		if a.started || a.leading {
			a.fill(start, false, ahead)
		}
		a.start, a.started, a.current = start, true, chunk.Summary{}
	}
	if a.Reverse {
		later := a.current
		a.current = *sum
		a.current.Merge(&later)
	} else {
		a.current.Merge(sum)
	}
	return !a.done
}

// ends returns the first and last non-NaN samples of a summary, in the direction of the query.
func (a *aggregation) ends(sum *chunk.Summary) (near, far Sample) {
	switch {
	case sum.Values == 0:
		return chunk.None, chunk.None
	case a.Reverse:
		return sum.Last, sum.First
	}
	return sum.First, sum.Last
}

// finish reports the current bucket.
func (a *aggregation) finish(ahead Sample) {
	a.report(a.start, &a.current, ahead)
	if _, far := a.ends(&a.current); far.Exists() {
		a.behind = far
	}
}

// fill reports the empty buckets from a.start to the bucket that begins at end. It includes the
// bucket at a.start only if a.started is false, and the one at end only if inclusive is true.
func (a *aggregation) fill(end int64, inclusive bool, ahead Sample) {
	step := a.Duration
	if a.Reverse {
		step = -step
	}
	for at := a.start; a.Empty && !a.done; at += step {
		if (at != a.start || !a.started) && (at != end || inclusive) {
			if a.emptyValues += len(a.values); a.emptyValues > MaxEmptyValues {
				a.done, a.err = true, ErrTooManyEmpty
			}
			a.report(at, &chunk.Summary{}, ahead)
		}
		if at == end {
			break
		}
	}
}

func (a *aggregation) report(start int64, sum *chunk.Summary, ahead Sample) {
	if a.done {
		return
	}
	b := chunk.Bucket{Summary: *sum, From: max(start, a.From), To: min(chunk.Later(start, a.Duration), a.To), Before: a.behind, After: ahead}
	if a.Reverse {
		b.Before, b.After = b.After, b.Before
	}
	for i, g := range a.Aggregators {
		a.values[i] = g.Of(&b)
	}
	a.done = !a.emit(max(chunk.Later(start, a.Offset), 0))
}

package series

import (
	"errors"
	"math"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// This file supports tools that copy a series whose rules are not in its serialized form.

// ErrUnknownBucket means that the state of an open bucket cannot be derived from its aggregate.
var ErrUnknownBucket = errors.New("series: the samples do not determine the open bucket")

// maxResumeSamples limits the samples among which Resume searches for a rule's first one.
const maxResumeSamples = 1 << 21

// SerializedLinks returns the source and the rules of a serialized series, without reading its
// samples. The rules lack the state of their open buckets.
func SerializedLinks(r types.RDBReader) (Links, error) {
	l := loader{RDBReader: r}
	err := l.readHeader()
	return l.links, err
}

// Resume returns a copy of the rule that continues an open bucket of the serialized series. latest
// is the last sample of the destination, including the open bucket, or None.
func (r Rule) Resume(serialized types.RDBReader, latest Sample) (Rule, error) {
	b, err := readLastBucket(serialized, r.Grid)
	switch {
	case err != nil || b.newest < 0:
		return r, err
	case latest.Time < b.From: // the bucket has had no input since the rule was created
		r.since = chunk.Later(b.newest, 1)
		return r, nil
	case latest.Time > b.From:
		return r, ErrUnknownBucket
	}
	sum, ok := summaryOfAggregate(r.Aggregator, latest.Value)
	if !ok {
		sum, ok = b.explain(r.Aggregator, latest.Value)
	}
	if !ok {
		return r, ErrUnknownBucket
	}
	r.carry = &carry{b.newest, sum}
	return r, nil
}

// summaryOfAggregate returns the state of an aggregator that needs no more than its result.
func summaryOfAggregate(a chunk.Aggregator, v float64) (sum chunk.Summary, ok bool) {
	switch a {
	case chunk.Sum, chunk.Min, chunk.Max, chunk.First, chunk.Last:
		x := Sample{Value: v}
		return chunk.Summary{Values: 1, Sum: v, Min: v, Max: v, First: x, Last: x}, true
	case chunk.Count, chunk.CountAll:
		return chunk.Summary{Values: int64(v)}, v >= 0
	case chunk.CountNaN:
		return chunk.Summary{NaNs: int64(v)}, v >= 0
	}
	return sum, false
}

// lastBucket is the bucket that contains the newest sample of a serialized series.
type lastBucket struct {
	chunk.Bucket
	samples []Sample // the last ones that are not NaN
	newest  int64
	// trimmed is set if retention may have deleted samples of the bucket.
	trimmed bool
}

func readLastBucket(serialized types.RDBReader, g chunk.Grid) (b lastBucket, err error) {
	l := loader{RDBReader: serialized}
	if err := l.readHeader(); err != nil {
		return b, err
	}
	b.From = -1
	oldest := int64(math.MaxInt64)
	_, err = l.readSamples(func(x Sample) error {
		if first, last := g.Span(x.Time); first != b.From {
			next := chunk.Bucket{From: first, To: chunk.Later(last, 1), Before: chunk.None, After: chunk.None}
			if b.Values > 0 {
				next.Before = b.Last
			}
			b.Bucket, b.samples = next, b.samples[:0]
		}
		if len(b.samples) == maxResumeSamples {
			b.samples = append(b.samples[:0], b.samples[maxResumeSamples/2:]...)
		}
		if b.Add(x); !math.IsNaN(x.Value) {
			b.samples = append(b.samples, x)
		}
		oldest = min(oldest, x.Time)
		return nil
	})
	b.newest = l.newest
	b.trimmed = l.options.Retention > 0 && b.From < min(oldest, l.newest-l.options.Retention)
	return b, err
}

// explain returns the summary of the longest suffix of the bucket that has the aggregate want. It
// is shorter than the bucket if the rule was created after the bucket's first sample.
func (b *lastBucket) explain(a chunk.Aggregator, want float64) (sum chunk.Summary, ok bool) {
	suffix, matches := b.Bucket, 0
	suffix.Summary, suffix.Before = chunk.Summary{}, chunk.None
	for i := len(b.samples) - 1; i >= 0; i-- {
		var longer chunk.Summary
		longer.Add(b.samples[i])
		longer.Merge(&suffix.Summary)
		if suffix.Summary = longer; hasAggregate(&suffix, a, want) {
			sum, matches = longer, matches+1
		}
	}
	switch {
	// If the aggregate recurs, deleted samples may have had it too, and their weight is unknown.
	case b.trimmed && matches > 1 && a != chunk.Range:
		return sum, false
	case !hasAggregate(&b.Bucket, a, want):
		return sum, matches > 0
	case a == chunk.TWA:
		return b.Extended(), true
	}
	return b.Summary, true
}

// hasAggregate allows for rounding errors, which are relative to the samples and not to the result.
func hasAggregate(b *chunk.Bucket, a chunk.Aggregator, want float64) bool {
	const tolerance = 1e-12
	got, scale := a.Of(b), max(math.Abs(b.Min), math.Abs(b.Max))
	switch a {
	case chunk.StdP, chunk.StdS:
		got, want, scale = got*got, want*want, scale*scale
	case chunk.VarP, chunk.VarS:
		scale *= scale
	}
	return got == want || math.IsNaN(got) && math.IsNaN(want) || math.Abs(got-want) <= tolerance*scale
}

package series

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// Compaction rules keep no running aggregate. The bucket of the newest sample is open, and all
// earlier ones are closed. A bucket is computed from the source when it closes, and again whenever
// it changes. Retention therefore keeps the samples of open buckets, although reads no longer
// return them. See carry for the open bucket of a series that was loaded without those samples.

// bucketAt returns the rule's bucket that contains the time at. It adds the samples from floor on
// to earlier. If exact is set, a sum is added up sample by sample instead of chunk by chunk, so
// that it is rounded as in Redis and does not depend on the division into chunks.
func (s *Series) bucketAt(r *Rule, at, floor int64, earlier chunk.Summary, exact bool) (b chunk.Bucket, err error) {
	first, last := r.Span(at)
	b = chunk.Bucket{Summary: earlier, From: first, To: chunk.Later(last, 1), Before: chunk.None, After: chunk.None}
	if exact && (r.Aggregator == chunk.Sum || r.Aggregator == chunk.Avg) {
		err = s.samples(max(first, floor), last, false, func(x Sample) bool {
			b.Add(x)
			return true
		})
		return b, err
	}
	sum, err := s.summarize(max(first, floor), last)
	if b.Merge(&sum); err == nil && r.Aggregator == chunk.TWA {
		b.Before, b.After, err = s.neighbors(floor, first, last)
	}
	return b, err
}

// openBucket is like bucketAt for a bucket that is open, or that an append has just closed.
func (s *Series) openBucket(r *Rule, at int64, exact bool) (chunk.Bucket, error) {
	if r.carries(at) {
		return s.bucketAt(r, at, chunk.Later(r.carry.through, 1), r.carry.Summary, exact)
	}
	b, err := s.bucketAt(r, at, r.since, chunk.Summary{}, exact)
	if err != nil || !b.Before.Exists() {
		return b, err
	}
	// As in Redis, a rule does not interpolate across a bucket that has only NaN samples.
	_, end := r.Span(b.Before.Time)
	between, err := s.summarize(end+1, b.From-1)
	if between.NaNs > 0 {
		b.Before = chunk.None
	}
	return b, err
}

// aggregate returns the sample that the rule produces for a result of bucketAt or openBucket, or
// None if the bucket has no input for the aggregator.
func (r Rule) aggregate(b chunk.Bucket, err error) (Sample, error) {
	if err != nil || !r.Aggregator.HasInput(&b.Summary) {
		return chunk.None, err
	}
	return Sample{Time: b.From, Value: r.Aggregator.Of(&b)}, nil
}

// store writes an aggregate to s, the destination of a rule, unless it is already outside the
// retention period. It does not apply the rules of s, so that restored links cannot form a cycle.
func (s *Series) store(x Sample) error {
	if x.Time < s.cutoff() {
		return nil
	}
	links := s.links
	s.links = nil
	err := s.put(x, overwrite)
	s.links = links
	return err
}

// closeBuckets writes the buckets that were closed by an append at the given time. previous was the
// newest sample before the append.
func (s *Series) closeBuckets(previous Sample, at int64) error {
	if len(s.links) == 0 || !previous.Exists() {
		return nil
	}
	l := s.decodedLinks()
	for i, r := range l.Rules {
		if r.Start(at) == r.Start(previous.Time) {
			continue
		}
		if r.carry != nil {
			l.Rules[i].carry = nil
			s.links = l.encode()
		}
		d, err := s.dest(&r)
		x := chunk.None
		if d != nil {
			x, err = r.aggregate(s.openBucket(&r, previous.Time, true))
		}
		if x.Exists() {
			if err = d.store(x); err == nil {
				err = d.Save()
			}
			s.txn.NotifyKey(engine.EventModule, "ts.add:dest", d.key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recompute updates the destinations after the range [from, to] has changed. Only the first and the
// last bucket of the range can still have samples. newest was the time of the last sample before
// the change.
func (s *Series) recompute(from, to, newest int64) error {
	if len(s.links) == 0 {
		return nil
	}
	l := s.decodedLinks()
	for i := range l.Rules {
		r := &l.Rules[i]
		if open, _ := r.Span(newest); to >= open {
			// As in Redis, a change makes the open bucket include samples that predate the rule.
			open, _ = r.Span(max(s.Last().Time, 0))
			r.since = min(r.since, open)
			if err := s.recomputeCarry(r, from); err != nil {
				return err
			}
		}
		d, err := s.dest(r)
		if d != nil {
			if err = s.recomputeInto(d, r, from, to, newest); err == nil {
				err = d.Save()
			}
		}
		if err != nil {
			return err
		}
	}
	s.links = l.encode()
	return nil
}

func (s *Series) recomputeInto(d *Series, r *Rule, from, to, newest int64) error {
	floor := s.cutoff()
	changed := []int64{from, to}
	if r.Aggregator == chunk.TWA { // TWA interpolates between buckets
		before, after, err := s.neighbors(floor, from, to)
		if err != nil {
			return err
		}
		if first, _ := r.Span(before.Time); before.Exists() && first >= floor {
			changed = append(changed, before.Time)
		}
		if after.Exists() {
			changed = append(changed, after.Time)
		}
	}
	_, end := r.Span(from)
	start, _ := r.Span(to)
	if end < start {
		if _, err := d.remove(end+1, start-1); err != nil {
			return err
		}
	}
	wasOpen, _ := r.Span(newest)
	open := wasOpen
	if last := s.Last(); last.Exists() {
		if open, _ = r.Span(last.Time); open < wasOpen { // the deletion has reopened a bucket
			if _, err := d.remove(open, wasOpen-1); err != nil {
				return err
			}
		}
	}
	for i, at := range changed {
		changed[i], _ = r.Span(at)
	}
	slices.Sort(changed)
	for _, first := range slices.Compact(changed) {
		if first >= open {
			break
		}
		x, err := r.aggregate(s.bucketAt(r, first, floor, chunk.Summary{}, true))
		if x.Exists() {
			err = d.store(x)
		} else if err == nil {
			_, err = d.remove(first, first)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRecomputable returns ErrExpiredBucket if a deletion that starts at from would change a
// bucket that starts before the retention period.
func (s *Series) checkRecomputable(from int64) error {
	l, err := s.Links()
	for _, r := range l.Rules {
		if first, _ := r.Span(from); first < s.cutoff() {
			return ErrExpiredBucket
		}
	}
	return err
}

// neededFrom returns the time from which samples must be kept, for reads or for open buckets.
func (s *Series) neededFrom() (int64, error) {
	keep := s.cutoff()
	if keep == 0 {
		return 0, nil
	}
	for _, r := range s.decodedLinks().Rules {
		first, _ := r.Span(s.tail.Last.Time)
		if r.Aggregator == chunk.TWA {
			before, err := s.nearest(0, first-1, true)
			if err != nil {
				return 0, err
			}
			if before.Exists() {
				first = before.Time
			}
		}
		keep = min(keep, first)
	}
	return keep, nil
}

// Latest returns the aggregate of the source's open bucket, or None if the series is not a
// destination or already has a sample at or after the start of that bucket.
func (s *Series) Latest() (Sample, error) {
	source, r, err := s.source()
	if source == nil || !source.Last().Exists() {
		return chunk.None, err
	}
	x, err := r.aggregate(source.openBucket(r, source.Last().Time, false))
	if x.Time <= s.Last().Time {
		return chunk.None, err
	}
	return x, err
}

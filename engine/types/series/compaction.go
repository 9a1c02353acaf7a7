package series

import (
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// Compaction rules keep no running aggregate. The bucket of the newest sample is open, and all
// earlier ones are closed. A bucket is computed from the source when it closes, and again whenever
// it changes. Retention therefore keeps the samples of open buckets, although reads no longer
// return them.

// bucketAt returns the rule's bucket that contains the time at. It ignores samples before floor.
func (s *Series) bucketAt(r *Rule, at, floor int64) (b chunk.Bucket, err error) {
	first, last := r.Span(at)
	b.From, b.To, b.Before, b.After = first, chunk.Later(last, 1), chunk.None, chunk.None
	if b.Summary, err = s.summarize(max(first, floor), last); err == nil && r.Aggregator == chunk.TWA {
		b.Before, b.After, err = s.neighbors(floor, first, last)
	}
	return b, err
}

// aggregateAt returns the sample that the rule produces for the bucket that contains the time at,
// or None if the bucket has no input for the aggregator.
func (s *Series) aggregateAt(r *Rule, at, floor int64) (Sample, error) {
	b, err := s.bucketAt(r, at, floor)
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
	for _, r := range s.decodedLinks().Rules {
		if r.Start(at) == r.Start(previous.Time) {
			continue
		}
		d, err := s.dest(&r)
		x := chunk.None
		if d != nil {
			x, err = s.aggregateAt(&r, previous.Time, r.since)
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
		x, err := s.aggregateAt(r, first, floor)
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
	x, err := source.aggregateAt(r, source.Last().Time, r.since)
	if x.Time <= s.Last().Time {
		return chunk.None, err
	}
	return x, err
}

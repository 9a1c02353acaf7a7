package series

import (
	"bytes"
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

var errLinkLocked = errors.New("series: a linked key is locked")

func scrubber(rec engine.Record, unlink bool) engine.Scrubber {
	var s state
	if s.decode(rec.Value) == nil && s.options.Retention == 0 && len(s.links) == 0 {
		return nil
	}
	return func(t *engine.Txn, k engine.Key, _ engine.Record, _ []byte) (next []byte, err error) {
		if err = scrub(t, k, unlink); errors.Is(err, errLinkLocked) {
			return []byte{}, nil // waiting for it could deadlock, so start again
		}
		return nil, err
	}
}

// scrub deletes the expired samples that appends have left: those that share a chunk or the tail
// with newer ones, the chunks beyond trimmedChunks, and those of open buckets. If unlink is set, it
// also removes the links that are not in effect.
func scrub(t *engine.Txn, k engine.Key, unlink bool) error {
	s, err := Open(t, k, func(from engine.Key, name []byte) (engine.Key, bool, error) {
		to := engine.Key{Slot: keys.Slot(name), DB: from.DB, Name: name}
		if !t.TryLock(to.Slot, false) {
			return to, false, errLinkLocked
		}
		return to, true, nil
	})
	if err != nil {
		return err
	}
	l := s.decodedLinks()
	if unlink {
		if l, err = s.Links(); err != nil {
			return err
		}
	}
	expired := false
	err = s.samples(0, s.cutoff()-1, false, func(Sample) bool {
		expired = true
		return false
	})
	for i := 0; i < len(l.Rules) && err == nil; i++ {
		r := &l.Rules[i]
		if expired {
			err = s.carryExpired(r)
		}
		if r.carry != nil {
			r.carry.Summary = r.Aggregator.Needs(r.carry.Summary)
		}
	}
	if err != nil || !expired && bytes.Equal(l.encode(), s.links) {
		return err
	}
	if _, err := s.remove(0, s.cutoff()-1); err != nil {
		return err
	}
	return s.saveLinks(l)
}

// carryExpired gives a rule a carry that replaces the expired samples of its open bucket. The carry
// covers as few other samples as possible, so that changes to those leave it valid.
func (s *Series) carryExpired(r *Rule) error {
	cutoff, newest := s.cutoff(), s.Last().Time
	b, err := s.openBucket(r, newest, false)
	if err != nil || b.From >= cutoff && (!b.Before.Exists() || b.Before.Time >= cutoff) {
		return err
	}
	through := cutoff - 1
	if r.Aggregator == chunk.TWA || r.Aggregator == chunk.Last { // they retain the last sample
		x, err := s.nearest(max(cutoff, b.From), newest, false)
		if err != nil {
			return err
		}
		through = max(through, x.Time)
	}
	from := max(r.since, b.From)
	if b.Summary = (chunk.Summary{}); r.carries(newest) {
		from, b.Summary = chunk.Later(r.carry.through, 1), r.carry.Summary
	}
	if from > through {
		return nil
	}
	err = s.samples(from, through, false, func(x Sample) bool {
		b.Add(x)
		return true
	})
	r.carry = &carry{through, b.Extended()}
	return err
}

package series

import (
	"bytes"

	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// Redis keeps a running aggregate for each rule, so the samples of a loaded series may not account
// for its open bucket: some have expired, or predate the rule. Such a rule carries the aggregate
// until the bucket closes. A purge also replaces expired samples with a carry; see scrub.go.
//
// A carry is stored as a second rule that follows its own, with the destination
//
//	carryPrefix through(n) NaNs(n) summary
//
// Releases without carries see a rule whose destination does not exist, and ignore it. When they
// change the open bucket other than by an append, they lower the since of every rule to the start
// of the bucket. The second rule is stored with the greatest since, so that this invalidates it.
const carryPrefix = "\x00carry\x00"

// carry stands for the samples of a bucket up to and including the time through. Only the fields
// that the rule's aggregator reads are set. For TWA, First is the start of the averaged period.
type carry struct {
	through int64
	chunk.Summary
}

// Carry returns the encoded aggregate that the rule carries for its open bucket, or nil.
func (r Rule) Carry() []byte {
	if r.carry == nil {
		return nil
	}
	return r.carry.Encode(chunk.AppendInt(chunk.AppendInt(nil, r.carry.through), r.carry.NaNs))
}

// WithCarry returns a copy of the rule with a result of Carry. ok is false if that is malformed.
func (r Rule) WithCarry(encoded []byte) (_ Rule, ok bool) {
	if r.carry = nil; len(encoded) == 0 {
		return r, true
	}
	f := chunk.Fields{Rest: encoded}
	r.carry = &carry{through: f.Int(), NaNs: f.Int()}
	r.carry.Decode(&f)
	return r, f.Err == nil && len(f.Rest) == 0
}

// attachCarry reports whether a stored rule is the carry of the last rule, and if so attaches it
// unless it has been invalidated.
func (l *Links) attachCarry(stored *Rule) bool {
	encoded, ok := bytes.CutPrefix(stored.Dest, []byte(carryPrefix))
	if !ok || len(encoded) == 0 || len(l.Rules) == 0 {
		return false
	}
	last := &l.Rules[len(l.Rules)-1]
	r, ok := last.WithCarry(encoded)
	if ok = ok && r.Aggregator == stored.Aggregator && r.Grid == stored.Grid; ok && stored.since >= chunk.Later(r.carry.through, 1) {
		*last = r
	}
	return ok
}

// carries reports whether the rule has a carry for the bucket that contains the time at.
func (r Rule) carries(at int64) bool {
	return r.carry != nil && r.Start(r.carry.through) == r.Start(at)
}

// PortableLinks returns the stored links for a copy that has only the unexpired samples.
func (s *Series) PortableLinks() ([]byte, error) {
	l, newest := s.decodedLinks(), s.Last().Time
	for i := range l.Rules {
		r := &l.Rules[i]
		if s.cutoff() == 0 || newest < r.since {
			continue
		}
		b, err := s.openBucket(r, newest, true)
		if err != nil {
			return nil, err
		}
		if b.From < s.cutoff() || b.Before.Exists() && b.Before.Time < s.cutoff() {
			r.carry = &carry{newest, b.Extended()}
		}
	}
	return l.encode(), nil
}

// recomputeCarry follows a change to a rule's open bucket, at and after a time. A sample cannot be
// taken out of an aggregate, so if the carry covers that time, the bucket starts again from the
// unexpired samples, as in Redis.
func (s *Series) recomputeCarry(r *Rule, from int64) error {
	newest := s.Last().Time
	carried := newest >= 0 && r.carries(newest)
	if carried && from > r.carry.through {
		return nil
	}
	if r.carry = nil; !carried || max(r.Start(newest), 0) >= s.cutoff() {
		return nil
	}
	b, err := s.bucketAt(r, newest, s.cutoff(), chunk.Summary{}, true)
	r.carry = &carry{newest, b.Summary}
	return err
}

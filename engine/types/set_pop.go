package types

import (
	"cmp"
	"encoding/binary"
	"math/rand/v2"

	"github.com/cairndb/cairn/engine/internal/draw"
)

// SPOP rewrites the remaining members if it removes at least popRewriteRatio times as many as
// remain (SPOP_MOVE_STRATEGY_MUL in Redis).
const popRewriteRatio = 5

// Pop removes up to n random members and calls emit for each. Unless it removes all members, their
// order is random too.
func (s *Set) Pop(n int64, emit func(member []byte)) error {
	if s.timed != nil {
		return s.popTimed(n, emit)
	}
	rest := s.Len() - n
	switch {
	case rest <= 0:
		err := s.Each(func(member []byte) bool {
			emit(member)
			return true
		})
		if err != nil {
			return err
		}
		s.rec.Count = 0
		return s.Store()
	case !s.spread() && (s.form != setTable || rest > n/popRewriteRatio):
		s.packed = s.packed.split(int(n), emit)
		s.rec.Count = uint64(rest)
		return s.Store()
	case rest <= n/popRewriteRatio:
		return s.popAllBut(rest, s.rebuild, emit)
	case n > 1 && s.shouldRewrite(n, 2*int(s.rec.Bytes/s.rec.Count)+ElementOverhead/2):
		// The length also covers the copies of a member in the sampler and in the reply.
		return s.popAllBut(rest, s.rewrite, emit)
	}
	if err := s.popSpread(n, emit); err != nil {
		return err
	}
	return s.Store()
}

// rebuild rewrites the members for which retain returns true in the form that a new set would have.
func (s *Set) rebuild(retain func(member []byte) bool) error {
	form := setList
	if s.form == setInts {
		form = setInts
	}
	fresh := newSet(s.txn, s.key, form)
	fresh.rec.ExpireAt = s.rec.ExpireAt
	err := readMembers(s, readerBatch).each(func(m hashed) error {
		if member := m.sub[setHashLen:]; retain(member) {
			return fresh.insert(member)
		}
		return nil
	})
	if err != nil {
		return err
	}
	*s = *fresh
	return s.Store()
}

// popAllBut pops all but rest members. rewrite must call its argument for each member in turn, and
// keep those for which that returns true.
func (s *Set) popAllBut(rest int64, rewrite func(retain func(member []byte) bool) error, emit func(member []byte)) error {
	popped, left := draw.Deck{Meter: s.txn, Rand: draw.Rand}, s.Len()
	err := rewrite(func(member []byte) bool {
		keep := left > 0 && rand.Int64N(left) < rest
		if left--; keep {
			rest--
		} else {
			popped.Add(member)
		}
		return keep
	})
	if err = cmp.Or(popped.Err, err); err == nil {
		popped.Deal(func(member []byte) bool { emit(member); return true })
	}
	return err
}

// popSpread pops n members from a spread set that has more than n.
func (s *Set) popSpread(n int64, emit func(member []byte)) (err error) {
	sampled := s.sampler().Sample(s.txn, n, true, func(member []byte) bool {
		emit(member)
		if at := entryIndex(s.prefetched, member); at >= 0 {
			s.removePrefetched(at, entryLen(len(member)))
			return true
		}
		s.rec.Count--
		err = s.deleteSub(s.subKey(member))
		return err == nil
	})
	return cmp.Or(err, sampled)
}

// eachEntry calls fn for each entry of p, which must be well formed.
func eachEntry(p []byte, fn func(entry []byte)) {
	for len(p) > 0 {
		var e []byte
		e, p, _ = takeEntry(p)
		fn(e)
	}
}

// pickEntry returns entry i of p and its offset.
func pickEntry(p []byte, i int) (at int, entry []byte) {
	rest := p
	for ; i > 0; i-- {
		_, rest, _ = takeEntry(rest)
	}
	entry, _, _ = takeEntry(rest)
	return len(p) - len(rest), entry
}

// hashKeyOf returns the smallest sub-key with the given hash.
func hashKeyOf(hash uint32) []byte { return binary.BigEndian.AppendUint32(nil, hash) }

// sampler returns the sampler of a spread set that is not timed.
func (s *Set) sampler() *draw.Sampler {
	sampler := s.txn.SubSampler(s.key.Slot, s.rec.ID, nil, s.Len())
	sampler.Uneven = s.position != 0
	if s.numPrefetched > 0 {
		sampler.Pick = nil // it would miss the prefetched members
		sampler.Walk = func(from, to uint64, fn func(uint32, []byte) bool) error {
			return s.walk(hashKeyOf(uint32(from)), func(sub []byte) bool {
				hash := binary.BigEndian.Uint32(sub)
				return uint64(hash) < to && fn(hash, sub[setHashLen:])
			})
		}
	}
	return sampler
}

// Random returns a random member, or nil if all members have expired. The set must not be empty.
func (s *Set) Random() ([]byte, error) {
	switch {
	case s.timed != nil:
		return s.timed.RandomField()
	case s.spread():
		return s.sampler().One()
	}
	return s.packed.at(rand.IntN(int(s.Len()))), nil
}

// Sample calls emit for n distinct random members, until emit returns false. The set must have at
// least n members. If it has more, their order is random too.
func (s *Set) Sample(n int64, emit func(member []byte) bool) error {
	if n >= s.Len() {
		return s.Each(emit)
	}
	return s.sample(n, true, emit)
}

// SampleRepeated calls emit for n members sampled with replacement, until emit returns false.
func (s *Set) SampleRepeated(n int64, emit func(member []byte) bool) error {
	return s.sample(n, false, emit)
}

func (s *Set) sample(n int64, distinct bool, emit func(member []byte) bool) error {
	switch size := s.Len(); {
	case size == 0 || s.failed != nil:
		return s.failed
	case !s.spread():
		sampleIndexes(int(size), n, distinct, func(i int) bool { return emit(s.packed.at(i)) })
		return nil
	case s.timed != nil:
		return s.timed.liveSampler(size).Sample(s.txn, n, distinct, emit)
	}
	return s.sampler().Sample(s.txn, n, distinct, emit)
}

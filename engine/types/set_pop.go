package types

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

const (
	// maxPrefetched and maxPrefetchedBytes limit the prefetched members. The last member may exceed
	// the size limit.
	maxPrefetched      = 16
	maxPrefetchedBytes = 256
	// SPOP rewrites the remaining members if it removes at least popRewriteRatio times as many as
	// remain (SPOP_MOVE_STRATEGY_MUL in Redis).
	popRewriteRatio = 5
	// A random member is chosen among sampleWindow members that follow a random hash. This evens
	// out the differing gaps between hashes, so that all members are about equally likely.
	sampleWindow = 16
	// maxUniformLen is the maximum size of a collection whose random members are chosen by index,
	// which is exactly uniform.
	maxUniformLen = 256
	// randomSpan is the expected number of members in the hash range that is searched for a random
	// member.
	randomSpan = 128
	// seekCost is the number of members that can be scanned in the time of one random seek.
	seekCost  = 32
	allHashes = uint64(1) << 32
)

// Pop removes up to n random members and calls emit for each.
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
		return s.popAndRewrite(rest, emit)
	case n > 1 && s.shouldRewrite(n, int(s.rec.Bytes/s.rec.Count)):
		return s.rewrite(s.popAllBut(rest, emit))
	}
	if err := s.popSpread(n, emit); err != nil {
		return err
	}
	return s.Store()
}

// popAndRewrite pops all but rest members of a set that Redis would encode as a hash table. It
// rewrites the remaining members in the form that a new set would have.
func (s *Set) popAndRewrite(rest int64, emit func(member []byte)) error {
	form := setList
	if s.form == setInts {
		form = setInts
	}
	fresh := newSet(s.txn, s.key, form)
	fresh.rec.ExpireAt = s.rec.ExpireAt
	retain := s.popAllBut(rest, emit)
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

// popAllBut returns a function to call for each member in turn. The function returns true for rest
// of the members, which remain in the set, and calls emit for the others.
func (s *Set) popAllBut(rest int64, emit func(member []byte)) (retain func(member []byte) bool) {
	n := s.Len()
	i := n - rand.Int64N(n) // the remaining members are a contiguous run that wraps around
	return func(member []byte) bool {
		keep := i%n < rest
		if i++; !keep {
			emit(member)
		}
		return keep
	}
}

// popSpread pops n members from a spread set that has more than n.
func (s *Set) popSpread(n int64, emit func(member []byte)) error {
	for n > 0 {
		if s.numPrefetched == 0 {
			members, size := maxPrefetched, maxPrefetchedBytes
			if n > maxPrefetched {
				members, size = int(min(n, readerBatch)), readerBatch
			}
			var err error
			if s.prefetched, s.numPrefetched, err = s.draw(members, size); err != nil {
				return err
			}
		}
		if n >= int64(s.numPrefetched) {
			n -= int64(s.numPrefetched)
			s.rec.Count -= uint64(s.numPrefetched)
			eachEntry(s.prefetched, emit)
			s.prefetched, s.numPrefetched = nil, 0
			continue
		}
		at, member := pickEntry(s.prefetched, rand.IntN(s.numPrefetched))
		emit(member)
		s.removePrefetched(at, entryLen(len(member)))
		n--
	}
	return nil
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

// draw deletes the sub-keys of the next members and returns the members as entries. It draws at
// least one, and stops at the given count or size. The members still count as part of the set.
func (s *Set) draw(members, size int) (drawn []byte, n int, err error) {
	if s.position == 0 {
		first, err := s.Random()
		if err != nil {
			return nil, 0, err
		}
		s.position = keys.Hash(first)
	}
	var subs []byte // encoded as entries
	wrapped := 0    // offset in subs at which the scan wrapped around
	more := true
	take := func(sub, _ []byte) bool {
		if more = len(sub) >= setHashLen; more {
			if first, _, _ := takeEntry(subs); wrapped == 0 && bytes.Compare(sub, first) < 0 {
				wrapped = len(subs)
			}
			subs = appendEntry(subs, sub)
			s.position = binary.BigEndian.Uint32(sub)
			n++
			more = n < members && len(subs)-n*setHashLen < size
		}
		return more
	}
	err = s.walkHashes(s.position, allHashes, take)
	if err == nil && (n == 0 || uint64(n) > s.rec.Count) {
		err = errSet
	}
	if err != nil {
		return nil, 0, err
	}
	s.drawn = s.drawn[:0]
	for _, run := range [...][]byte{subs[wrapped:], subs[:wrapped]} {
		for len(run) > 0 {
			var sub []byte
			sub, run, _ = takeEntry(run)
			s.drawn = appendEntry(s.drawn, sub[setHashLen:])
			if err := s.deleteSub(sub); err != nil {
				return nil, 0, err
			}
		}
	}
	return s.drawn, n, nil
}

// hashKeyOf returns the smallest sub-key with the given hash.
func hashKeyOf(hash uint32) []byte { return binary.BigEndian.AppendUint32(nil, hash) }

// Random returns a random member, or nil if all members have expired. The set must not be empty.
func (s *Set) Random() ([]byte, error) {
	if s.timed != nil {
		return s.timed.RandomField()
	}
	if !s.spread() {
		return s.packed.at(rand.IntN(int(s.Len()))), nil
	}
	if s.Len() <= maxUniformLen {
		return s.randomMember()
	}
	for {
		member := takeSample(s.txn, s.key.Slot, s.rec.ID)
		if member == nil {
			break
		}
		if is, err := s.Has(member); is || err != nil {
			return member, err
		}
	}
	members, err := s.randomMembers()
	if err != nil {
		return nil, err
	}
	return cacheSamples(s.txn, s.key.Slot, s.rec.ID, members), nil
}

// randomMember returns a random member of a spread set, independently of earlier calls.
func (s *Set) randomMember() ([]byte, error) {
	if s.Len() <= maxUniformLen {
		picked, err := s.pick(1)
		return picked[0], err
	}
	members, err := s.randomMembers()
	if err != nil {
		return nil, err
	}
	return members[rand.IntN(len(members))], nil
}

// randomMembers returns a random run of adjacent members, in which each member is equally likely to
// appear. The set must be spread and have more than maxUniformLen members.
func (s *Set) randomMembers() ([][]byte, error) {
	subs := s.rec.Count - uint64(s.numPrefetched)
	if rand.Uint64N(s.rec.Count) >= subs {
		_, member := pickEntry(s.prefetched, rand.IntN(s.numPrefetched))
		return [][]byte{member}, nil
	}
	span := allHashes / subs * randomSpan
	// If there are no members between the chosen hash and s.position, SPOP has emptied that range.
	// Retry in the range before it.
	for arc := allHashes; arc > 0; {
		offset := rand.Uint64N(arc)
		if arc < span/randomSpan { // few hashes remain, or no sub-keys exist
			offset = 0
		}
		members, err := s.randomFrom(offset, span)
		if len(members) > 0 || err != nil {
			return members, err
		}
		arc = offset
	}
	return nil, errSet
}

// randomFrom returns some of the first members in the span hashes that start at s.position+offset.
// It returns none if there are none before the scan wraps around to s.position.
func (s *Set) randomFrom(offset, span uint64) ([][]byte, error) {
	window, found := newNeighbours(), false
	take := func(sub, _ []byte) bool {
		if len(sub) < setHashLen {
			return false
		}
		found = true
		return window.add(sub[setHashLen:])
	}
	length := min(span, allHashes-offset)
	if offset == 0 {
		length = allHashes
	}
	err := s.walkHashes(uint32(uint64(s.position)+offset), length, take)
	if err == nil && found && !window.full() {
		err = s.walkHashes(s.position, min(span, offset), take)
	}
	return window.names, err
}

// walkHashes calls fn for the sub-keys in a range of n hashes that starts at from and may wrap
// around.
func (s *Set) walkHashes(from uint32, n uint64, fn func(sub, value []byte) bool) error {
	more := true
	walk := func(from, to uint64) error {
		r := engine.SubRange{From: hashKeyOf(uint32(from))}
		if to < allHashes {
			r.To = hashKeyOf(uint32(to))
		}
		return s.txn.WalkSub(s.key.Slot, s.rec.ID, r, false, func(sub, value []byte) bool {
			more = fn(sub, value)
			return more
		})
	}
	end := uint64(from) + n
	err := walk(uint64(from), min(end, allHashes))
	if err == nil && more && end > allHashes {
		err = walk(0, end-allHashes)
	}
	return err
}

// Sample calls emit for n distinct random members, until emit returns false. The set must have more
// than n members.
func (s *Set) Sample(n int64, emit func(member []byte) bool) error {
	if s.timed != nil {
		more := true
		err := s.timed.Sample(n, s.Len(), func(member, _ []byte) { more = more && emit(member) })
		return cmp.Or(s.failed, err)
	}
	if s.spread() && n < s.Len()/seekCost {
		return s.sampleBySeeks(n, emit)
	}
	left := s.Len()
	return s.Each(func(member []byte) bool {
		if left > 0 && rand.Int64N(left) < n {
			n--
			if !emit(member) {
				return false
			}
		}
		left--
		return n > 0
	})
}

func (s *Set) sampleBySeeks(n int64, emit func(member []byte) bool) error {
	if err := chargeElements(s.txn, &s.rec, n); err != nil {
		return err
	}
	seen := make(map[string]struct{}, n)
	for int64(len(seen)) < n {
		member, err := s.randomMember()
		if err != nil {
			return err
		}
		if _, ok := seen[string(member)]; ok {
			continue
		}
		seen[string(member)] = struct{}{}
		if !emit(member) {
			return nil
		}
	}
	return nil
}

// SampleRepeated calls emit for n members sampled with replacement, until emit returns false.
func (s *Set) SampleRepeated(n int64, emit func(member []byte) bool) error {
	if s.timed != nil {
		return s.timed.Random(n, func(member, _ []byte) bool { return emit(member) })
	}
	if s.spread() && n < s.Len()/seekCost {
		for ; n > 0; n-- {
			member, err := s.randomMember()
			if err != nil || !emit(member) {
				return err
			}
		}
		return nil
	}
	if err := chargeElements(s.txn, &s.rec, n); err != nil { // one batch at a time
		return err
	}
	for n > 0 {
		batch, err := s.pick(min(n, max(s.Len(), maxPrefetched)))
		if err != nil {
			return err
		}
		for _, member := range batch {
			if !emit(member) {
				return nil
			}
		}
		n -= int64(len(batch))
	}
	return nil
}

// pick samples n members with replacement in a single scan.
func (s *Set) pick(n int64) ([][]byte, error) {
	type choice struct{ rank, at int64 }
	picks := make([]choice, n)
	for i := range picks {
		picks[i] = choice{rand.Int64N(s.Len()), int64(i)}
	}
	slices.SortFunc(picks, func(a, b choice) int { return cmp.Compare(a.rank, b.rank) })
	picked := make([][]byte, n)
	rank := int64(0)
	err := s.Each(func(member []byte) bool {
		if picks[0].rank == rank {
			member = append(make([]byte, 0, len(member)), member...)
		}
		for len(picks) > 0 && picks[0].rank == rank {
			picked[picks[0].at] = member
			picks = picks[1:]
		}
		rank++
		return len(picks) > 0
	})
	if err == nil && len(picks) > 0 {
		err = errSet
	}
	return picked, err
}

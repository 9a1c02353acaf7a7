package types

import (
	"bytes"
	"encoding/binary"
	"sort"
)

// LexBound is a bound of a lexicographical range.
type LexBound struct {
	Member   []byte
	Ex       bool // the bound is exclusive
	Infinite int  // -1 or 1 for a bound below or above all members
}

// LexRange is a lexicographical range of members.
type LexRange struct{ Min, Max LexBound }

// compare returns -1, 0 or 1 if member is less than, equal to or greater than the bound.
func (b LexBound) compare(member []byte) int {
	if b.Infinite != 0 {
		return -b.Infinite
	}
	return bytes.Compare(member, b.Member)
}

// below reports whether member sorts before the range.
func (r LexRange) below(member []byte) bool {
	side := r.Min.compare(member)
	return side < 0 || side == 0 && r.Min.Ex
}

// above reports whether member sorts after the range.
func (r LexRange) above(member []byte) bool {
	side := r.Max.compare(member)
	return side > 0 || side == 0 && r.Max.Ex
}

// ByLex returns the span of the members in r. This is meaningful only if all elements have the same
// score. Otherwise the result matches Redis: the span starts at the first element that is not below
// the range and ends before the first one above it. In reverse, it starts at the last element that
// is not above the range and extends back to one that is below it.
func (z *ZSet) ByLex(r LexRange, reverse bool) (s Span, err error) {
	var first, last Scored
	if err := z.Walk(Span{}, false, 0, 1, func(e Scored) bool { first = e.Clone(); return false }); err != nil {
		return s, err
	}
	if err := z.Walk(Span{}, true, 0, 1, func(e Scored) bool { last = e.Clone(); return false }); err != nil {
		return s, err
	}
	switch {
	case first.Score == last.Score:
		return Span{lexSortKey(first.Score, r.Min, r.Min.Ex), lexSortKey(first.Score, r.Max, !r.Max.Ex)}, nil
	case r.above(first.Member) || r.below(last.Member):
		return emptySpan, nil
	case reverse:
		return z.lexRunBack(r)
	}
	return z.lexRun(r)
}

// emptySpan is an empty span.
var emptySpan = Span{from: make([]byte, scoreLen), to: make([]byte, scoreLen)}

func (z *ZSet) lexRun(r LexRange) (s Span, err error) {
	first, err := z.seek(s, false, func(member []byte) bool { return !r.below(member) })
	if err != nil || first == nil || r.above(first[scoreLen:]) {
		return emptySpan, err
	}
	s.from = first
	s.to, err = z.seek(s, false, r.above)
	return s, err
}

func (z *ZSet) lexRunBack(r LexRange) (s Span, err error) {
	last, err := z.seek(s, true, func(member []byte) bool { return !r.above(member) })
	if err != nil || last == nil || r.below(last[scoreLen:]) {
		return emptySpan, err
	}
	s.to = append(last, 0)
	before, err := z.seek(s, true, r.below)
	if before != nil {
		s.from = append(before, 0)
	}
	return s, err
}

// seek returns the sort key of the first element of a span (the last, in reverse) whose member
// satisfies meets, or nil if there is none. In a large set it assumes, as Redis's skiplist does,
// that all later elements also satisfy it.
func (z *ZSet) seek(s Span, reverse bool, meets func(member []byte) bool) (sortKey []byte, err error) {
	if z.spread() && z.flag(zsetOrdered) {
		return z.bisect(s, reverse, meets)
	}
	err = z.Walk(s, reverse, 0, -1, func(e Scored) bool {
		if meets(e.Member) {
			sortKey = append(appendOrdered(nil, e.Score), e.Member...)
		}
		return sortKey == nil
	})
	return sortKey, err
}

func (z *ZSet) bisect(s Span, reverse bool, meets func(member []byte) bool) (sortKey []byte, err error) {
	if err := z.openOrder(); err != nil {
		return nil, err
	}
	from, to := int64(0), z.Len()
	if s.from != nil {
		if from, err = z.rankOf(s.from); err != nil {
			return nil, err
		}
	}
	if s.to != nil {
		if to, err = z.rankOf(s.to); err != nil {
			return nil, err
		}
	}
	sort.Search(int(to-from), func(i int) bool {
		rank := from + int64(i)
		if reverse {
			rank = to - 1 - int64(i)
		}
		at, failed := z.order.at(rank)
		if failed != nil {
			err = failed
			return true
		}
		found := meets(at[scoreLen:])
		if found {
			sortKey = at
		}
		return found
	})
	return sortKey, err
}

// lexSortKey returns the sort key of a bound or, if after is true, its immediate successor.
func lexSortKey(score float64, b LexBound, after bool) []byte {
	at := orderedScore(score)
	if b.Infinite > 0 {
		at++
	}
	sortKey := binary.BigEndian.AppendUint64(nil, at)
	if b.Infinite == 0 {
		sortKey = append(sortKey, b.Member...)
		if after {
			sortKey = append(sortKey, 0)
		}
	}
	return sortKey
}

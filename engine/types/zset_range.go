package types

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
)

// A Span is a half-open range of a sorted set's elements. The zero Span covers the entire set.
type Span struct {
	from, to []byte // sort keys; nil means unbounded
}

// orderedScore maps a score to an integer with the same ordering. -0 maps to the same value as 0.
func orderedScore(score float64) uint64 {
	if score == 0 {
		score = 0
	}
	b := math.Float64bits(score)
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

func isNegativeZero(score float64) bool { return score == 0 && math.Signbit(score) }

func appendOrdered(dst []byte, score float64) []byte {
	return binary.BigEndian.AppendUint64(dst, orderedScore(score))
}

func appendScore(dst []byte, score float64) []byte {
	return binary.BigEndian.AppendUint64(dst, math.Float64bits(score))
}

// decodeSortKey decodes an element from its sort key and the value stored under it.
func decodeSortKey(sortKey, value []byte) (e Scored, ok bool) {
	if len(sortKey) < scoreLen || len(value) > 1 {
		return e, false
	}
	b := binary.BigEndian.Uint64(sortKey)
	if b>>63 != 0 {
		b &^= 1 << 63
	} else {
		b = ^b
	}
	e = Scored{sortKey[scoreLen:], math.Float64frombits(b)}
	if len(value) == 1 {
		ok = e.Score == 0
		e.Score = math.Copysign(e.Score, -1)
		return e, ok
	}
	return e, !math.IsNaN(e.Score)
}

// compareSortKey compares an element with a sort key, which must contain at least a score.
func compareSortKey(e Scored, sortKey []byte) int {
	a, b := orderedScore(e.Score), binary.BigEndian.Uint64(sortKey)
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return bytes.Compare(e.Member, sortKey[scoreLen:])
}

// ScoreRange is the range of scores from Min to Max. MinEx and MaxEx make the bounds exclusive.
type ScoreRange struct {
	Min, Max     float64
	MinEx, MaxEx bool
}

// ByScore returns the span of the elements with scores in r.
func (z *ZSet) ByScore(r ScoreRange) Span {
	from, to := orderedScore(r.Min), orderedScore(r.Max)
	if r.MinEx {
		from++
	}
	if !r.MaxEx {
		to++
	}
	return Span{binary.BigEndian.AppendUint64(nil, from), binary.BigEndian.AppendUint64(nil, to)}
}

// walkSkip is the maximum number of elements that Walk skips by scanning instead of seeking by
// rank.
const walkSkip = 100

// Walk calls fn for each element of a span, in ascending or reverse order, until fn returns false.
// It skips the first skip elements and visits at most limit; a negative limit means no limit.
// Member is valid only during the call, and fn must not write to the transaction.
func (z *ZSet) Walk(s Span, reverse bool, skip, limit int64, fn func(Scored) bool) error {
	if limit == 0 || z.Len() == 0 || skip >= z.Len() {
		return nil
	}
	if !z.spread() {
		z.walkPacked(s, reverse, skip, limit, fn)
		return nil
	}
	if skip > walkSkip && z.flag(zsetOrdered) {
		found, err := z.skipElements(&s, reverse, skip)
		if err != nil || !found {
			return err
		}
		skip = 0
	}
	if err := z.loadEnds(); err != nil {
		return err
	}
	corrupt := false
	err := z.walkFromEnd(s, reverse, skip, limit, func(sortKey, value []byte) bool {
		if skip > 0 {
			skip--
			return true
		}
		e, ok := decodeSortKey(sortKey, value)
		if corrupt = !ok; corrupt || !fn(e) {
			return false
		}
		limit--
		return limit != 0
	})
	if err == nil && corrupt {
		err = z.corrupt("sort key")
	}
	return err
}

// Each is like Walk, but fn may write, and iteration stops when fn returns an error.
func (z *ZSet) Each(s Span, reverse bool, skip, limit int64, fn func(Scored) error) error {
	for limit != 0 {
		var batch []byte
		var last []byte // sort key of the batch's last element, if more may follow
		err := z.Walk(s, reverse, skip, limit, func(e Scored) bool {
			batch = appendScored(batch, e.Member, e.Score)
			limit--
			if len(batch) < readerBatch {
				return true
			}
			last = scoreSubKey(e.Score, e.Member)[1:]
			return false
		})
		if err != nil {
			return err
		}
		for len(batch) > 0 {
			var e Scored
			e, batch, _ = takeScored(batch)
			if err := fn(e); err != nil {
				return err
			}
		}
		switch {
		case last == nil:
			return nil
		case reverse:
			s.to = last
		default:
			s.from = append(last, 0)
		}
		skip = 0
	}
	return nil
}

func (z *ZSet) walkPacked(s Span, reverse bool, skip, limit int64, fn func(Scored) bool) {
	var picked []Scored // used only in reverse
	for rest := z.rec.Value; len(rest) > 0; {
		var e Scored
		e, rest, _ = takeScored(rest)
		switch {
		case s.from != nil && compareSortKey(e, s.from) < 0:
			continue
		case s.to != nil && compareSortKey(e, s.to) >= 0:
			rest = nil
		case reverse:
			picked = append(picked, e)
		case skip > 0:
			skip--
		default:
			if limit--; !fn(e) || limit == 0 {
				return
			}
		}
	}
	for i := int64(len(picked)) - 1 - skip; i >= 0 && limit != 0; i-- {
		if limit--; !fn(picked[i]) {
			return
		}
	}
}

// skipElements removes the first skip elements, in iteration order, from a span. It reports whether
// any may remain.
func (z *ZSet) skipElements(s *Span, reverse bool, skip int64) (bool, error) {
	if err := z.openOrder(); err != nil {
		return false, err
	}
	i, err := int64(0), error(nil)
	switch {
	case reverse && s.to == nil:
		i = z.Len()
	case reverse:
		i, err = z.rankOf(s.to)
	case s.from != nil:
		i, err = z.rankOf(s.from)
	}
	if reverse {
		i -= skip + 1
	} else {
		i += skip
	}
	if err != nil || i < 0 || i >= z.Len() {
		return false, err
	}
	sortKey, err := z.order.at(i)
	if err != nil {
		return false, err
	}
	if reverse {
		s.to = append(sortKey, 0)
	} else {
		s.from = sortKey
	}
	return true, nil
}

// rankOf returns the number of sort keys in a spread set that are less than sortKey.
func (z *ZSet) rankOf(sortKey []byte) (n int64, err error) {
	if z.flag(zsetOrdered) {
		if err := z.openOrder(); err != nil {
			return 0, err
		}
		return z.order.rank(sortKey)
	}
	if err := z.loadEnds(); err != nil {
		return 0, err
	}
	err = z.walkSubs(z.ends.clamp(Span{to: sortKey}), false, func(_, _ []byte) bool {
		n++
		return true
	})
	return n, err
}

// Count returns the number of elements in a span.
func (z *ZSet) Count(s Span) (n int64, err error) {
	if !z.spread() {
		z.walkPacked(s, false, 0, -1, func(Scored) bool {
			n++
			return true
		})
		return n, nil
	}
	if s.from != nil && s.to != nil && bytes.Compare(s.from, s.to) >= 0 {
		return 0, nil
	}
	if s.from != nil && s.to != nil && z.flag(zsetOrdered) {
		if err := z.openOrder(); err != nil {
			return 0, err
		}
		return z.order.between(s.from, s.to)
	}
	n = z.Len()
	if s.to != nil {
		if n, err = z.rankOf(s.to); err != nil {
			return 0, err
		}
	}
	if s.from != nil {
		before, err := z.rankOf(s.from)
		return n - before, err
	}
	return n, nil
}

// Rank returns the zero-based rank and the score of a member.
func (z *ZSet) Rank(member []byte) (rank int64, score float64, found bool, err error) {
	if !z.spread() {
		for rest := z.rec.Value; len(rest) > 0; rank++ {
			var e Scored
			if e, rest, _ = takeScored(rest); bytes.Equal(e.Member, member) {
				return rank, e.Score, true, nil
			}
		}
		return 0, 0, false, nil
	}
	if score, found, err = z.Score(member); err != nil || !found {
		return 0, 0, false, err
	}
	rank, err = z.rankOf(scoreSubKey(score, member)[1:])
	return rank, score, true, err
}

// minZSetRangeDelete is the minimum number of sort keys for which a range deletion is used.
const minZSetRangeDelete = 1024

// RemoveSpan removes up to limit elements of a span, after skipping the first skip. A negative
// limit means no limit. It saves the set and returns the number removed.
func (z *ZSet) RemoveSpan(s Span, skip, limit int64) (removed int64, err error) {
	if !z.spread() {
		run, _, err := z.collect(s, skip, limit, math.MaxInt)
		if err != nil {
			return 0, err
		}
		return int64(len(run)), z.removeRun(run, int64(len(run)))
	}
	n, err := z.Count(s)
	if n -= skip; limit >= 0 {
		n = min(n, limit)
	}
	switch {
	case err != nil || n <= 0:
		return 0, err
	case n == z.Len():
		return n, z.clear()
	case z.shouldRewrite(n, 0):
		return n, z.rewriteWithoutSpan(s, skip, n)
	}
	// The members of the span may be much longer than the others, so they must be measured.
	run, size, err := z.collect(s, skip, n, engine.PartBytes)
	switch {
	case err != nil:
		return 0, err
	case z.shouldRewrite(n, size):
		return n, z.rewriteWithoutSpan(s, skip, n)
	}
	for left := n; ; {
		if err := z.removeRun(run, n); err != nil {
			return 0, err
		}
		if left -= int64(len(run)); left == 0 || len(run) == 0 {
			return n - left, nil
		}
		if run, err = z.collectPart(s, skip, left); err != nil {
			return 0, err
		}
	}
}

// collectPart is like collect, but stops after about engine.PartBytes.
func (z *ZSet) collectPart(s Span, skip, limit int64) (run []Scored, err error) {
	memory := 0
	err = z.Walk(s, false, skip, limit, func(e Scored) bool {
		run, memory = append(run, e.Clone()), memory+len(e.Member)+ElementOverhead
		return memory < engine.PartBytes
	})
	return run, err
}

// collect returns the total length of the members that Walk visits, and copies of as many of the
// elements as fit in the given memory, but at least one.
func (z *ZSet) collect(s Span, skip, limit int64, memory int) (run []Scored, size int, err error) {
	err = z.Walk(s, false, skip, limit, func(e Scored) bool {
		if size += len(e.Member); len(run) == 0 || size+len(run)*ElementOverhead < memory {
			run = append(run, e.Clone())
		}
		return true
	})
	return run, size, err
}

// rewriteWithoutSpan rewrites the set without the n elements that follow the first skip of a span.
func (z *ZSet) rewriteWithoutSpan(s Span, skip, n int64) (err error) {
	first := int64(0)
	if s.from != nil {
		if first, err = z.rankOf(s.from); err != nil {
			return err
		}
	}
	return z.rewriteWithout(first+skip, n)
}

// shouldRewrite reports whether to remove n consecutive elements, whose members have a total length
// of size, by rewriting the others. It returns false if none would remain.
func (z *ZSet) shouldRewrite(n int64, size int) bool {
	d := engine.Deletes{Count: int(n), Bytes: size + int(n)*scoreLen}
	if n < minZSetRangeDelete {
		d.Count, d.Bytes = 2*d.Count, 2*d.Bytes
	}
	return z.spread() && n < z.Len() && shouldRewrite(z.txn, z.key.Slot, &z.rec, n, d)
}

// Pop removes up to n of the lowest or highest elements, saves the set, and returns them, outermost
// first. The result is valid until the next call to Pop.
func (z *ZSet) Pop(greatest bool, n int64) (popped []Scored, err error) {
	if n <= 0 || z.Len() == 0 {
		return nil, nil
	}
	if z.spread() {
		if popped, err = z.outermost(greatest, n); err != nil {
			return nil, err
		}
	}
	if len(popped) == 0 {
		if err := chargeElements(z.txn, &z.rec, n); err != nil {
			return nil, err
		}
		popped = slices.Grow(popped, int(min(n, z.Len())))
		err := z.Walk(Span{}, greatest, 0, n, func(e Scored) bool {
			popped = append(popped, e.Clone())
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	z.popped = popped
	size := 0
	for _, e := range popped {
		size += len(e.Member)
	}
	if n = int64(len(popped)); z.shouldRewrite(n, size) {
		if greatest {
			return popped, z.rewriteWithout(z.Len()-n, n)
		}
		return popped, z.rewriteWithout(0, n)
	}
	return popped, z.removeRun(popped, n)
}

// PopEach is like Pop, but calls fn for each element instead of keeping them all in memory. An
// element is valid only during the call, and fn must not write to the transaction.
func (z *ZSet) PopEach(greatest bool, n int64, fn func(Scored)) error {
	if n = min(n, z.Len()); n < BulkThreshold {
		popped, err := z.Pop(greatest, n)
		for _, e := range popped {
			fn(e)
		}
		return err
	}
	if err := z.Walk(Span{}, greatest, 0, n, func(e Scored) bool { fn(e); return true }); err != nil {
		return err
	}
	skip := int64(0)
	if greatest {
		skip = z.Len() - n
	}
	_, err := z.RemoveSpan(Span{}, skip, n)
	return err
}

// outermost returns copies of the n outermost elements of a spread set, or none if that end holds
// fewer than n. The copies are valid until the next call.
func (z *ZSet) outermost(greatest bool, n int64) ([]Scored, error) {
	if err := z.loadEnds(); err != nil {
		return nil, err
	}
	sortKeys := z.ends[0].sortKeys
	if greatest {
		sortKeys = z.ends[1].sortKeys
	}
	elements := z.popped[:0]
	if int64(len(sortKeys)) < n {
		return elements, nil
	}
	z.poppedKeys = z.poppedKeys[:0]
	for _, sortKey := range sortKeys[:n] {
		at := len(z.poppedKeys)
		z.poppedKeys = append(z.poppedKeys, sortKey...)
		e, ok := decodeSortKey(slices.Clip(z.poppedKeys[at:]), nil)
		if !ok {
			return nil, errZSetState
		}
		elements = append(elements, e)
	}
	return elements, nil
}

// clear deletes the key.
func (z *ZSet) clear() error {
	z.markClean()
	_, err := z.txn.Delete(z.key)
	z.found, z.rec.Count, z.packedCount = false, 0, 0
	return err
}

// removeRun removes consecutive elements, given in ascending or descending order, and saves the
// set. total is the length of the whole removal, of which run may be a part.
func (z *ZSet) removeRun(run []Scored, total int64) error {
	if len(run) == 0 {
		return nil
	}
	z.markDirty()
	switch {
	case int64(len(run)) == z.Len():
		return z.clear()
	case !z.spread():
		_, a, aEnd := z.findPacked(run[0].Member)
		_, b, bEnd := z.findPacked(run[len(run)-1].Member)
		z.cutPacked(min(a, b), max(aEnd, bEnd), int64(len(run)))
		return z.Save()
	}
	rangeDeleted := total >= minZSetRangeDelete
	if rangeDeleted {
		if err := z.deleteSortKeys(run[0], run[len(run)-1]); err != nil {
			return err
		}
	}
	for _, e := range run {
		if err := z.deleteMember(e.Member); err != nil {
			return err
		}
		if err := z.deleteSortKey(e.Member, e.Score, rangeDeleted); err != nil {
			return err
		}
	}
	return z.Save()
}

// deleteSortKeys deletes the sort keys from a to b, inclusive.
func (z *ZSet) deleteSortKeys(a, b Scored) error {
	from, to := scoreSubKey(a.Score, a.Member), scoreSubKey(b.Score, b.Member)
	if bytes.Compare(from, to) > 0 {
		from, to = to, from
	}
	return z.txn.DeleteSubRange(z.key.Slot, z.rec.ID, engine.SubRange{From: from, To: append(to, 0)})
}

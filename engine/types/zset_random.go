package types

import "cmp"

// Random calls fn for n random elements of the set, which must not be empty. If distinct is true,
// it samples without replacement and visits at most z.Len() elements. Unless that visits all of
// them, their order is random too. Member is valid only during the call.
func (z *ZSet) Random(n int64, distinct bool, fn func(Scored) bool) (err error) {
	if distinct && n >= z.Len() {
		return z.Walk(Span{}, false, 0, -1, fn)
	}
	if !z.spread() {
		all := make([]Scored, 0, z.Len())
		z.walkPacked(Span{}, false, 0, -1, func(e Scored) bool {
			all = append(all, e)
			return true
		})
		sampleIndexes(len(all), n, distinct, func(i int) bool { return fn(all[i]) })
		return nil
	}
	sampler := z.txn.SubSampler(z.key.Slot, z.rec.ID, []byte{zsetMembers}, z.Len())
	sampled := sampler.Sample(z.txn, n, distinct, func(member []byte) bool {
		var stored []byte
		if stored, _, err = z.txn.PeekSub(z.key.Slot, z.rec.ID, z.memberKey(member)); err != nil {
			return false
		}
		score, ok := decodeScore(stored)
		if !ok {
			err = z.corrupt("score")
		}
		return ok && fn(Scored{member, score})
	})
	return cmp.Or(err, sampled)
}

// memberKeyLen is the length of the sub-key of an empty member.
const memberKeyLen = 1 + 4

// Scan calls fn for approximately count elements, starting at cursor. It returns the next cursor,
// or 0 at the end. See scanBuckets.
func (z *ZSet) Scan(cursor uint64, count int, fn func(Scored)) (next uint64, err error) {
	if !z.spread() || z.flag(zsetListpack) {
		return 0, z.Walk(Span{}, false, 0, -1, func(e Scored) bool { fn(e); return true })
	}
	return scanBuckets(z.txn, z.key.Slot, z.rec.ID, []byte{zsetMembers}, cursor, count, nil, func(member, stored []byte) error {
		score, ok := decodeScore(stored)
		if !ok {
			return z.corrupt("score")
		}
		fn(Scored{member, score})
		return nil
	})
}

package types

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/cairndb/cairn/engine"
)

// Random calls fn for n random elements of the set, which must not be empty. If distinct is true,
// it samples without replacement and visits at most z.Len() elements. Member is valid only during
// the call.
func (z *ZSet) Random(n int64, distinct bool, fn func(Scored) bool) error {
	const share = 3 // like Redis, scan the entire set to select more than a third of it
	size := z.Len()
	switch {
	case distinct && n > size/share:
		return z.sample(min(n, size), fn)
	case distinct:
		return z.draw(n, fn)
	case n > size/share:
		return z.drawFromAll(n, fn)
	}
	more := true
	for ; more && n > 0; n-- {
		if err := z.randomElement(func(e Scored) { more = fn(e) }); err != nil {
			return err
		}
	}
	return nil
}

// sample selects n elements in a single scan (Knuth, The Art of Computer Programming 3.4.2,
// algorithm S).
func (z *ZSet) sample(n int64, fn func(Scored) bool) error {
	left := z.Len()
	return z.Walk(Span{}, false, 0, -1, func(e Scored) bool {
		if rand.Int64N(left) < n {
			if !fn(e) {
				return false
			}
			n--
		}
		left--
		return n > 0
	})
}

// draw selects elements one at a time until it has n distinct ones.
func (z *ZSet) draw(n int64, fn func(Scored) bool) error {
	if err := chargeElements(z.txn, &z.rec, n); err != nil {
		return err
	}
	seen := make(map[string]bool, n)
	for more := true; more && int64(len(seen)) < n; {
		err := z.randomElement(func(e Scored) {
			if !seen[string(e.Member)] {
				seen[string(e.Member)] = true
				more = fn(e)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// drawFromAll loads all elements and samples n with replacement.
func (z *ZSet) drawFromAll(n int64, fn func(Scored) bool) error {
	if err := chargeElements(z.txn, &z.rec, z.Len()); err != nil {
		return err
	}
	all := make([]Scored, 0, z.Len())
	err := z.Walk(Span{}, false, 0, -1, func(e Scored) bool {
		all = append(all, e.Clone())
		return true
	})
	for err == nil && n > 0 && fn(all[rand.IntN(len(all))]) {
		n--
	}
	return err
}

// randomElement selects a random element. In a large set, it chooses among the elements that follow
// a random hash.
func (z *ZSet) randomElement(fn func(Scored)) error {
	if z.Len() < minOrderedLen {
		return z.Walk(Span{}, false, rand.Int64N(z.Len()), 1, func(e Scored) bool {
			fn(e)
			return false
		})
	}
	// neighbours is the number of candidates. With only one, an element's probability would be
	// proportional to the gap before it.
	const neighbours = 16
	hash, skip := rand.Uint32(), rand.IntN(neighbours)
	for range 2 { // wrap around at the end of the hash space
		picked := false
		err := z.scanMembers(hash, func(e Scored) bool {
			if picked = skip == 0; picked {
				fn(e)
			}
			skip--
			return !picked
		})
		if picked || err != nil {
			return err
		}
		hash = 0
	}
	return z.corrupt("element count")
}

// scanMembers calls fn for each element of a spread set in hash order, starting at the hash from,
// until fn returns false.
func (z *ZSet) scanMembers(from uint32, fn func(Scored) bool) error {
	corrupt := false
	r := engine.SubRange{From: binary.BigEndian.AppendUint32([]byte{zsetMembers}, from), To: []byte{zsetMembers + 1}}
	err := z.txn.WalkSub(z.key.Slot, z.rec.ID, r, false, func(sub, value []byte) bool {
		score, ok := decodeScore(value)
		if corrupt = !ok || len(sub) < memberKeyLen; corrupt {
			return false
		}
		return fn(Scored{sub[memberKeyLen:], score})
	})
	if err == nil && corrupt {
		err = z.corrupt("score")
	}
	return err
}

// memberKeyLen is the length of the sub-key of an empty member.
const memberKeyLen = 1 + 4

// Scan calls fn for approximately count elements, starting at cursor. It returns the next cursor,
// or 0 at the end. See scanBuckets.
func (z *ZSet) Scan(cursor uint64, count int, fn func(Scored)) (next uint64, err error) {
	if !z.spread() || z.flag(zsetListpack) {
		return 0, z.Walk(Span{}, false, 0, -1, func(e Scored) bool { fn(e); return true })
	}
	return scanBuckets(z.txn, z.key.Slot, z.rec.ID, []byte{zsetMembers}, cursor, count, func(member, stored []byte) error {
		score, ok := decodeScore(stored)
		if !ok {
			return z.corrupt("score")
		}
		fn(Scored{member, score})
		return nil
	})
}

package subtree

import (
	"bytes"
	"math/rand/v2"
	"slices"

	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/writeset"
)

const (
	// maxTicketsPerKey is the sparseness above which Pick is not worth trying.
	maxTicketsPerKey = 64
	maxPickAttempts  = 4 * maxTicketsPerKey
)

// Pick returns a uniformly random one of the count sub-keys in the range, in constant time. It
// fails unless the sources are one tree and the transaction's point writes, and sometimes by
// chance. A failure favors no sub-key, so the caller may draw in another way.
//
// Each visible sub-key has one ticket: that of its own write if it has one, else that in the tree.
func (w *Iter) Pick(count int64, rng *rand.Rand) (sub []byte, ok bool) {
	own, tree := &subSource{}, (*btree.Tree)(nil)
	for i := range w.sources[:w.n] {
		switch s := &w.sources[i]; {
		case s.list != nil:
			own = s
		case s.isTree && !s.isTombstones && tree == nil:
			tree = s.tree.Tree()
		default:
			return nil, false
		}
	}
	inTree := tree.Tickets()
	tickets := inTree + int64(len(own.list))
	if len(w.ranges) > 0 || tickets == 0 || tickets > count*maxTicketsPerKey {
		return nil, false
	}
	compare := func(i int32, sub []byte) int { return bytes.Compare(own.ops[i].Key[SubPrefixLen:], sub) }
	for range maxPickAttempts {
		ticket := rng.Int64N(tickets)
		if ticket >= inTree {
			if o := &own.ops[own.list[ticket-inTree]]; o.Kind == writeset.OpSet {
				return o.Key[SubPrefixLen:], true
			}
			continue
		}
		sub, ok = tree.KeyOfTicket(ticket)
		if !ok || bytes.Compare(sub, w.From) < 0 || w.To != nil && bytes.Compare(sub, w.To) >= 0 {
			continue
		}
		if _, shadowed := slices.BinarySearchFunc(own.list, sub, compare); !shadowed {
			return sub, true
		}
	}
	return nil, false
}

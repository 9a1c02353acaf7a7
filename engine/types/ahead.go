package types

import (
	"encoding/binary"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// Ahead is a large collection that the next commands of a pipeline are for. What they say of its
// elements is looked up together, so that the processor waits for memory once.
type Ahead struct {
	txn    *engine.Txn
	slot   uint16
	id     uint64
	prefix []byte
	// Last says that the commands name the element behind its score.
	Last bool
}

// aheadFrom is how many elements a collection has that is not near the processor anyway.
const aheadFrom = 10_000

// LookAhead returns the collection at k if it has elements with names, is large, and is locked for
// writing.
func LookAhead(t *engine.Txn, k engine.Key) (a Ahead, ok bool) {
	if !t.Writable(k.Slot) || !t.Ready(k) {
		return a, false
	}
	rec, _ := t.Large(k)
	if rec.Encoding != keys.EncodingSpread || rec.Count < aheadFrom {
		return a, false
	}
	a = Ahead{txn: t, slot: k.Slot, id: rec.ID}
	switch rec.Type {
	case keys.TypeSet:
		if rec.Timed {
			a.prefix = hashFieldPrefix
		}
	case keys.TypeHash:
		a.prefix = hashFieldPrefix
	case keys.TypeZSet:
		a.prefix, a.Last = zsetMemberPrefix, true
	default:
		return a, false
	}
	return a, true
}

var hashFieldPrefix, zsetMemberPrefix = []byte{hashField}, []byte{zsetMembers}

// Locate finds where the elements are, engine.PrefetchKeys at most.
func (a *Ahead) Locate(elements [][]byte) {
	var room [engine.PrefetchKeys][1 + setHashLen + 4]byte
	var subs [engine.PrefetchKeys][]byte
	for i, e := range elements {
		sub := binary.BigEndian.AppendUint32(append(room[i][:0], a.prefix...), keys.Hash(e))
		subs[i] = append(sub, e[:min(len(e), 4)]...)
	}
	a.txn.ExpectSubs(a.slot, a.id, subs[:len(elements)])
}

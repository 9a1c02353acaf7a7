package types

import (
	"math/rand/v2"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// draws are elements of a large collection that lay beside one that was looked for at random, kept
// in memory (engine.Txn.Derived) for the next commands that ask for one: finding an element costs a
// visit to each level of the store, which sees the neighbours, too, and each of them is as likely
// to be found. A command that takes one checks that the element still exists.
type draws struct {
	mu    sync.Mutex
	names [][]byte
}

// drawsBytes is about how much is kept of one collection, beside one element.
const drawsBytes = 16 << 10

// takeDrawn returns an element that was drawn before, nil if none is left.
func takeDrawn(t *engine.Txn, slot uint16, id uint64) (name []byte) {
	kept, ok := t.Derived(slot, id).(*draws)
	if !ok {
		return nil
	}
	kept.mu.Lock()
	defer kept.mu.Unlock()
	if last := len(kept.names) - 1; last >= 0 {
		name = kept.names[last]
		kept.names = kept.names[:last]
	}
	return name
}

// keepDrawn returns one of some elements, and keeps the others.
func keepDrawn(t *engine.Txn, slot uint16, id uint64, names [][]byte) []byte {
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	last := len(names) - 1
	if last > 0 {
		t.SetDerived(slot, id, &draws{names: names[:last]}, 2*drawsBytes)
	}
	return names[last]
}

// neighbours collects the names of elements that a walk passes: up to randomOf behind a few that
// are skipped, so that the distance to the element before matters little, and less if they are
// long.
type neighbours struct {
	skip, size int
	names      [][]byte
}

func newNeighbours() *neighbours { return &neighbours{skip: rand.IntN(randomOf)} }

// pass returns false when there are enough.
func (n *neighbours) pass(name []byte) bool {
	if n.skip > 0 {
		n.skip--
		return true
	}
	n.names = append(n.names, append(make([]byte, 0, len(name)), name...))
	n.size += len(name)
	return !n.enough()
}

func (n *neighbours) enough() bool { return len(n.names) == randomOf || n.size >= drawsBytes }

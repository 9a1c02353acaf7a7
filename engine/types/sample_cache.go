package types

import (
	"math/rand/v2"
	"sync"

	"github.com/cairndb/cairn/engine"
)

// sampleCache holds the neighbours of a randomly selected element of a large collection, for use by
// later commands that need a random element. It is stored with engine.Txn.SetDerived. A seek visits
// every level of the store and reads the neighbours anyway, and they are equally good samples. A
// command that takes a cached element must check that it still exists.
type sampleCache struct {
	mu    sync.Mutex
	names [][]byte
}

// sampleCacheBytes is the approximate size limit of a sampleCache. One element may exceed it.
const sampleCacheBytes = 16 << 10

// takeSample removes and returns a cached element, or returns nil if there is none.
func takeSample(t *engine.Txn, slot uint16, id uint64) (name []byte) {
	cached, ok := t.Derived(slot, id).(*sampleCache)
	if !ok {
		return nil
	}
	cached.mu.Lock()
	defer cached.mu.Unlock()
	if last := len(cached.names) - 1; last >= 0 {
		name = cached.names[last]
		cached.names = cached.names[:last]
	}
	return name
}

// cacheSamples returns a random one of names and caches the rest.
func cacheSamples(t *engine.Txn, slot uint16, id uint64, names [][]byte) []byte {
	rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	last := len(names) - 1
	if last > 0 {
		t.SetDerived(slot, id, &sampleCache{names: names[:last]}, 2*sampleCacheBytes)
	}
	return names[last]
}

// neighbours collects up to sampleWindow consecutive element names during a scan, or fewer if they
// are long. It first skips a random number of elements, so that the size of the gap before an
// element has little effect on its chance of being selected.
type neighbours struct {
	skip, size int
	names      [][]byte
}

func newNeighbours() *neighbours { return &neighbours{skip: rand.IntN(sampleWindow)} }

// add visits the next element. It returns false once enough names have been collected.
func (n *neighbours) add(name []byte) bool {
	if n.skip > 0 {
		n.skip--
		return true
	}
	n.names = append(n.names, append(make([]byte, 0, len(name)), name...))
	n.size += len(name)
	return !n.full()
}

func (n *neighbours) full() bool { return len(n.names) == sampleWindow || n.size >= sampleCacheBytes }

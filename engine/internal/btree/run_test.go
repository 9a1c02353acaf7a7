package btree

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// Sequential keys fill their leaves even in the middle of the tree. For example, a stream's entries
// sort before its consumer groups.
func TestRunFillsLeaves(t *testing.T) {
	const entries = 10000
	fill := func(last bool) int64 {
		var tree Tree
		if !last {
			tree.Put([]byte{0xff}, nil, 1, 1)
		}
		for i := range uint64(entries) {
			tree.Put(binary.BigEndian.AppendUint64(nil, i), make([]byte, 100), 1, 1)
		}
		return tree.Bytes()
	}
	if end, middle := fill(true), fill(false); middle > end+end/50 {
		t.Errorf("a run takes %d bytes before another key, but %d at the end of the tree", middle, end)
	}
}

// Random keys fill more than half of their leaves' memory.
func TestRandomKeysFillLeaves(t *testing.T) {
	const entries = 50000
	rng := rand.New(rand.NewPCG(seeds.Next(t), 2))
	var tree Tree
	used := 0
	for range entries {
		key := binary.BigEndian.AppendUint64(nil, rng.Uint64())
		tree.Put(key, make([]byte, 100), 1, 1)
		used += entryHeader + len(key) + 100 + perEntry
	}
	if bytes := tree.Bytes(); int64(used) < bytes/2 {
		t.Errorf("%d bytes of entries take %d bytes", used, bytes)
	}
}

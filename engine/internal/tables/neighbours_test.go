package tables

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

const neighbourIDs, neighbourSubs = 60, 40

func neighbourKey(id, sub int) []byte {
	return keys.AppendSub(nil, 1, uint64(id), fmt.Appendf(nil, "%02d", sub))
}

// writeNeighbours sets or deletes random sub-keys of the ids in [from, to). Some values are
// separated.
func (d *testDB) writeNeighbours(rng *rand.Rand, from, to, ops int) {
	b := d.db.NewBatch()
	for range ops {
		key := neighbourKey(from+rng.IntN(to-from), rng.IntN(neighbourSubs))
		if rng.IntN(5) == 0 {
			d.must(b.Delete(key, nil))
			delete(d.model, string(key))
			continue
		}
		d.model[string(key)] = strings.Repeat(fmt.Sprintf("%08x", rng.Uint32()), 16>>rng.IntN(6))
		d.must(b.Set(key, []byte(d.model[string(key)]), nil))
	}
	d.must(d.set.Apply(d.db, b))
}

// checkNeighbours looks up all sub-keys of an id, and returns how many the kept blocks determined.
func (d *testDB) checkNeighbours(id int) (quick int) {
	d.Helper()
	for sub := range neighbourSubs {
		var l Lookup
		key := neighbourKey(id, sub)
		value, status := d.reader.Neighbour(d.set, key)
		if status != Unknown {
			quick++
		} else if status = l.Start(d.set, key); status == NeedsRead {
			status, _ = d.reader.Finish(&l, true)
			value = l.Value
		}
		want, exists := d.model[string(key)]
		if status != Unknown && status != Unflushed && (exists != (status == Found) || exists && string(value) != want) {
			d.Fatalf("%q: status %d and %q; want %q, exists: %t", key, status, value, want, exists)
		}
	}
	return quick
}

// TestNeighbours keeps the blocks of an id while memtables and newer tables change its sub-keys.
// The oldest tables have several versions of them, and end within ids.
func TestNeighbours(t *testing.T) {
	t.Parallel()
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionFastest, func(po *pebble.Options) {
		po.DisableAutomaticCompactions, po.L0StopWritesThreshold = true, 1000
		po.MemTableSize, po.TargetFileSizes[0] = 4<<20, 8<<10
	})
	flush := func() {
		d.must(d.db.Flush())
		poll.Until(t, "the view has the new tables", func() bool { return len(d.set.view.Load().generations) == 0 })
	}
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range 2 {
		d.writeNeighbours(rng, 0, neighbourIDs, 1000)
		snapshot := d.db.NewSnapshot()
		t.Cleanup(func() { d.must(snapshot.Close()) })
	}
	flush()
	quick := 0
	for id := range neighbourIDs {
		quick += d.checkNeighbours(id)
		d.writeNeighbours(rng, 0, 1, 1) // the new table extends beyond the id on both sides
		d.writeNeighbours(rng, neighbourIDs, neighbourIDs+1, 1)
		if d.writeNeighbours(rng, id, id+1, 5); id%4 == 0 {
			d.must(d.deleteNeighbours(id, 10, 20))
		}
		d.checkNeighbours(id)
		flush()
		d.checkNeighbours(id)
	}
	if least := neighbourIDs * neighbourSubs / 8; quick < least {
		t.Errorf("%d lookups used the kept blocks, want at least %d", quick, least)
	}
}

func (d *testDB) deleteNeighbours(id, from, to int) error {
	for sub := from; sub < to; sub++ {
		delete(d.model, string(neighbourKey(id, sub)))
	}
	b := d.db.NewBatch()
	d.must(b.DeleteRange(neighbourKey(id, from), neighbourKey(id, to), nil))
	return d.set.Apply(d.db, b)
}

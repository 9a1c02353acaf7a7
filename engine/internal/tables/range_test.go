package tables

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// checkRanges compares ranges of each id with the model, in both directions.
func (d *testDB) checkRanges() {
	d.Helper()
	sorted := slices.Sorted(maps.Keys(d.model))
	for i := range 10 {
		slot, id := uint16(slotOf(testKey(i))), uint64(i%2)
		d.checkRange(sorted, keys.AppendSub(nil, slot, id, nil), keys.AppendSubEnd(nil, slot, id))
		from, to := testKey(3*i+30*(d.ranges%60)), testKey(3*i+30*(d.ranges%47))
		if string(from) < string(to) {
			d.checkRange(sorted, from, to)
		}
	}
}

// checkRange reports whether both directions completed. A Range that fails must have returned a
// prefix of the result.
func (d *testDB) checkRange(sorted []string, lower, upper []byte) (completed bool) {
	d.Helper()
	first, _ := slices.BinarySearch(sorted, string(lower))
	end, _ := slices.BinarySearch(sorted, string(upper))
	want, before := slices.Clone(sorted[first:end]), d.ranges
	for _, reverse := range []bool{false, true} {
		it, n := d.reader.OpenRange(d.set, uint16(slotOf(lower))), 0
		if it == nil {
			return false
		}
		for ok := it.Seek(lower, upper, reverse); ok; ok = it.Next() {
			value, ok := it.Value()
			if !ok {
				break
			}
			if n == len(want) || string(it.Key()) != want[n] || string(value) != d.model[want[n]] {
				d.Fatalf("reverse %t: key %d of %q is %q, with the value %q", reverse, n, want, it.Key(), value)
			}
			n++
		}
		if !it.Failed() {
			if d.ranges++; n != len(want) {
				d.Fatalf("reverse %t: got %d of the keys %q", reverse, n, want)
			}
		}
		it.Close()
		slices.Reverse(want)
	}
	return d.ranges == before+2
}

// TestRangeOverVersions reads an id that spans several tables and runs, in which snapshots keep
// versions of one key in several blocks.
func TestRangeOverVersions(t *testing.T) {
	t.Parallel()
	d := openTestDB(t, Options{MemoryBytes: 1 << 30, MaxOpenFiles: 100}, pebble.DBCompressionNone)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	sub := func(i int) []byte { return keys.AppendSub(nil, 1, 2, fmt.Appendf(nil, "%04d", i)) }
	for round := range 24 {
		b := d.db.NewBatch()
		for range 200 {
			key := sub(rng.IntN(1 << rng.IntN(11)))
			if rng.IntN(4) == 0 {
				d.must(b.Delete(key, nil))
				delete(d.model, string(key))
			} else {
				d.model[string(key)] = strings.Repeat(fmt.Sprint(rng.Uint32()), rng.IntN(15))
				d.must(b.Set(key, []byte(d.model[string(key)]), nil))
			}
		}
		d.must(d.set.Apply(d.db, b))
		snapshot := d.db.NewSnapshot()
		t.Cleanup(func() { d.must(snapshot.Close()) })
		if round%3 < 2 {
			continue
		}
		d.must(d.db.Flush())
		sorted := slices.Sorted(maps.Keys(d.model))
		for range 30 {
			from := rng.IntN(1 << rng.IntN(11))
			to := from + 1 + rng.IntN(1<<rng.IntN(11))
			poll.Until(t, "the range is read", func() bool { return d.checkRange(sorted, sub(from), sub(to)) })
		}
	}
}

func TestBlockCacheIsBounded(t *testing.T) {
	t.Parallel()
	c := &NewSet(Options{}).cache
	held := newCachedBlock(BlockID{}, 8000)
	held.data[0] = 1
	c.add(held)
	for i := range uint64(1000) {
		b := newCachedBlock(BlockID{offset: 1 + i}, 8000)
		b.data[0] = 2
		c.add(b)
		b.release()
	}
	blocks := 0
	for i := range c.shards {
		blocks += len(c.shards[i].blocks)
	}
	if want := minCacheBytes / 8192; blocks != want || held.data[0] != 1 {
		t.Errorf("got %d blocks, want %d; the held block starts with %d, want 1", blocks, want, held.data[0])
	}
}

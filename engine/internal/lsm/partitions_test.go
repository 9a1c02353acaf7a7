package lsm

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
)

// slotsWhere returns the slots for which in is true.
func slotsWhere(in func(slot int) bool) *[keys.Slots]bool {
	var slots [keys.Slots]bool
	for slot := range slots {
		slots[slot] = in(slot)
	}
	return &slots
}

func TestPartitionEnds(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		hasKeys func(slot int) bool
		want    []int
	}{
		{"all slots", func(int) bool { return true }, []int{4096, 8192, 12288, 16384}},
		{"a third of a cluster", func(slot int) bool { return slot >= 5461 && slot <= 10922 }, []int{6144, 8192, 10240, 12288}},
		{"scattered slots", func(slot int) bool { return slot%100 == 7 }, []int{4096, 8192, 12288, 16384}},
		{"one slot", func(slot int) bool { return slot == 9 }, []int{10}},
		{"no keys", func(int) bool { return false }, nil},
	} {
		if got := partitionEnds(slotsWhere(c.hasKeys), 4); !slices.Equal(got, c.want) {
			t.Errorf("%s: partitions end at %v, want %v", c.name, got, c.want)
		}
	}
}

func TestPartitionCount(t *testing.T) {
	t.Parallel()
	const mib, gib = 1 << 20, 1 << 30
	for _, c := range []struct {
		name          string
		drain         int64
		tables, blobs files
		want          int
	}{
		{"a large store", 85 * mib, files{200, 2 * gib}, files{}, Partitions},
		{"a small store", 85 * mib, files{5, 50 * mib}, files{}, 1},
		{"small drains", 15 * mib, files{200, 2 * gib}, files{}, 3},
		{"rare large values", 85 * mib, files{200, 2 * gib}, files{30, mib}, Partitions},
		{"some large values", 85 * mib, files{200, 2 * gib}, files{300, 200 * mib}, blobPartitions},
		{"only large values", 85 * mib, files{200, gib}, files{700, 15 * gib}, 1},
	} {
		if got := partitionCount(c.drain, c.tables, c.blobs); got != c.want {
			t.Errorf("%s: %d partitions, want %d", c.name, got, c.want)
		}
	}
}

// TestFlushesEndAtPartitions counts the tables of flushes that cover all slots.
func TestFlushesEndAtPartitions(t *testing.T) {
	t.Parallel()
	const drainBytes = 2 * minPartitionBytes
	o := testOptions(vfs.NewMem())
	o.DrainBytes, o.SeparateBytes, o.Compression = drainBytes, 1<<20, "none"
	o.L0Sublevels = 6
	db := open(t, o)
	defer db.Close()
	rng := rand.NewChaCha8([32]byte{})
	set := func(size int) func(*pebble.Batch) {
		return func(b *pebble.Batch) {
			value := make([]byte, size)
			for slot := uint16(0); slot < keys.Slots; slot += 16 {
				_, _ = rng.Read(value) // never fails
				must(t, b.Set(keys.AppendMeta(nil, slot, 0, []byte("k")), value, nil))
			}
		}
	}
	deleteAll := func(b *pebble.Batch) {
		must(t, b.DeleteRange(keys.AppendSlot(nil, 0), keys.AppendSlot(nil, keys.Slots), nil))
	}
	for _, c := range []struct {
		name    string
		size    int64
		hasKeys bool
		fill    func(*pebble.Batch)
		want    uint64
	}{
		{"a small store", drainBytes, true, set(10 << 10), 1},
		{"a large store", drainBytes, true, set(1), 2},
		{"a small drain", 1, true, set(1), 2},
		{"a small drain into a deep L0", 1, true, set(1), 1},
		{"a large drain into a deep L0", drainBytes, true, set(1), 2},
		{"all keys were deleted", drainBytes, false, deleteAll, 1},
	} {
		db.Repartition(c.size, func() *[keys.Slots]bool { return slotsWhere(func(int) bool { return c.hasKeys }) })
		before, b := db.Metrics().Levels[0].TablesFlushed, db.NewBatch()
		c.fill(b)
		must(t, errors.Join(db.Apply(b, pebble.NoSync), b.Close(), db.Flush()))
		if got := db.Metrics().Levels[0].TablesFlushed - before; got != c.want {
			t.Errorf("%s: the flush has written %d tables, want %d", c.name, got, c.want)
		}
	}
}

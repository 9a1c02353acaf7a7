package lsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"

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

func TestPartitionWidth(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		hasKeys func(slot int) bool
		n, want int
	}{
		{"all slots", func(int) bool { return true }, 16, 1024},
		{"fewer partitions", func(int) bool { return true }, 3, 8192},
		{"a third of a cluster", func(slot int) bool { return slot >= 5461 && slot <= 10922 }, 16, 512},
		{"scattered slots", func(slot int) bool { return slot%100 == 7 }, 16, 1024},
		{"one slot", func(slot int) bool { return slot == 9 }, 16, minPartitionWidth},
	} {
		if got := partitionWidth(slotsWhere(c.hasKeys), c.n); got != c.want {
			t.Errorf("%s: width of %d, want %d", c.name, got, c.want)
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

func TestFlushesEndAtPartitions(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.DrainBytes, o.SeparateBytes, o.Compression = 2*minPartitionBytes, 1<<20, "none"
	db := open(t, o)
	defer db.Close()
	rng, value := rand.NewChaCha8([32]byte{}), make([]byte, 10<<10)
	// flush writes to all slots, and returns the number of tables that span their two halves.
	flush := func() (spanning int) {
		db.Repartition(func() *[keys.Slots]bool { return slotsWhere(func(int) bool { return true }) })
		b := db.NewBatch()
		for slot := uint16(0); slot < keys.Slots; slot += 16 {
			_, _ = rng.Read(value) // never fails
			must(t, b.Set(keys.AppendMeta(nil, slot, 0, []byte("k")), value, nil))
		}
		must(t, errors.Join(db.ApplyAt(b, keys.AppliedKey, 1), b.Close(), db.Flush()))
		levels, err := db.SSTables()
		must(t, err)
		middle := binary.BigEndian.AppendUint16(nil, keys.Slots/2)
		for _, table := range levels[0] {
			if bytes.Compare(table.Smallest.UserKey, middle) < 0 && bytes.Compare(table.Largest.UserKey, middle) >= 0 {
				spanning++
			}
		}
		return spanning
	}
	if first, both := flush(), flush(); first != 1 || both != 1 {
		t.Errorf("%d tables span the boundary in a small store, and %d after it has grown; want the same one", first, both)
	}
}

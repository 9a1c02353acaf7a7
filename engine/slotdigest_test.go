package engine

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
)

func slotSum(t testing.TB, s *Store, slot uint16) string {
	t.Helper()
	var d *SlotDigest
	var err error
	poll.Until(t, "the slot is not busy", func() bool {
		d, err = s.BeginDigest(&DigestBatch{MaxUnsaved: 64 << 10}, slot, nil)
		return !errors.Is(err, ErrSlotBusy)
	})
	if err != nil {
		t.Fatal(err)
	}
	sum, err := d.Sum(t.Context(), func(context.Context, int) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", sum)
}

func commitString(t testing.TB, s *Store, name, value string, expireAt int64) {
	t.Helper()
	err := s.Update(func(tx *Txn) error {
		mustPut(t, tx, name, value, expireAt)
		return nil
	}, key(name))
	if err != nil {
		t.Fatal(err)
	}
}

// TestSlotDigestCoverage edits Pebble directly, and checks which edits change the digest.
func TestSlotDigestCoverage(t *testing.T) {
	t.Parallel()
	const slot = 7
	s, err := Open("/data", testOptions(vfs.NewMem()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Freeze()
	meta, counts := keys.AppendMeta(nil, slot, 0, []byte("k")), keys.Counters{NextID: 1, DBs: []keys.DBCounters{{Keys: 1, Bytes: 9}}}
	last := slotSum(t, s, slot)
	expect := func(name string, changes bool) {
		t.Helper()
		sum := slotSum(t, s, slot)
		if (sum != last) != changes {
			t.Errorf("%s: got a change: %v, want %v", name, !changes, changes)
		}
		last = sum
	}
	for _, c := range []struct {
		name       string
		key, value []byte
		changes    bool
	}{
		{"extra key", meta, []byte("a"), true},
		{"value", meta, []byte("b"), true},
		{"expiry entry", keys.AppendExpiry(nil, slot, 5, keys.ExpireKey, 0, []byte("k")), nil, true},
		{"dead id", keys.AppendGarbage(nil, slot, 2), []byte{0}, false},
		{"dead sub-key", keys.AppendSub(nil, slot, 2, []byte("f")), nil, false},
		{"sub-key before a dead id", keys.AppendSub(nil, slot, 1, []byte("f")), nil, true},
		{"sub-key after a dead id", keys.AppendSub(nil, slot, 3, []byte("f")), nil, true},
		{"live id marked dead", keys.AppendGarbage(nil, slot, 1), []byte{0}, true},
		{"next id", keys.AppendCounters(nil, slot), (&keys.Counters{NextID: 9}).Append(nil), false},
		{"stored counts", keys.AppendCounters(nil, slot), counts.Append(nil), true},
		{"other slot", keys.AppendMeta(nil, slot+1, 0, []byte("k")), nil, false},
	} {
		if err := s.db.Set(c.key, c.value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		expect(c.name, c.changes)
	}
	s.counters.Load(slot, &counts)
	expect("counts in memory", true)
	table := *s.dbs.Load()
	table.Physical[0], table.Physical[1] = 1, 0
	s.dbs.Store(&table)
	expect("database mapping", true)
	if want := "540ed79dece7b39de8bed89c683626b6"; last != want {
		t.Errorf("got %s, want %s: a new definition of the digest needs a new capability", last, want)
	}
}

func TestSlotDigestOfUnsavedWrites(t *testing.T) {
	t.Parallel()
	primary, replica, _ := openPair(t)
	for _, size := range []int{1, 100 << 10} { // the second exceeds MaxUnsaved
		commitString(t, primary, "k", strings.Repeat("v", size), 1<<50)
		catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, replica)
		if err := primary.drainer.drain(); err != nil {
			t.Fatal(err)
		}
		if slot := key("k").Slot; slotSum(t, primary, slot) != slotSum(t, replica, slot) {
			t.Errorf("size %d: the digests differ", size)
		}
	}
}

// BenchmarkSlotDigest reports the rate for tiny keys, as Sum charges it.
func BenchmarkSlotDigest(b *testing.B) {
	const count = 100_000
	s := openTest(b, "/data", testOptions(vfs.NewMem()))
	for i := range count {
		commitString(b, s, "{k}"+strconv.Itoa(i), "v", 0)
	}
	if err := s.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.SetBytes(count * MinDigestCost)
	for b.Loop() {
		slotSum(b, s, key("k").Slot)
	}
}

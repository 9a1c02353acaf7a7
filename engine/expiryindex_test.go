package engine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// indexTest randomly changes the expiry times of keys in a few slots, and tracks the expected index
// contents.
type indexTest struct {
	t     *testing.T
	s     *Store
	rng   *rand.Rand
	slots []uint16
	want  map[string]int64 // by name
}

func (it *indexTest) name() string { return fmt.Sprintf("{%d}%03d", it.rng.IntN(3), it.rng.IntN(100)) }

// change sets or clears a key's expiry time, or deletes the key.
func (it *indexTest) change() {
	name := it.name()
	k := key(name)
	inTxn(it.t, it.s, k.Slot, func(tx *Txn) error {
		if it.rng.IntN(4) == 0 {
			delete(it.want, name)
			_, err := tx.Delete(k)
			return err
		}
		h := stringHeader
		if it.rng.IntN(4) > 0 {
			h.ExpireAt = time.Now().Add(time.Hour).UnixMilli() + it.rng.Int64N(1000)
		}
		it.want[name] = h.ExpireAt
		return tx.Put(k, h, []byte("v"))
	})
}

// compare iterates over the indexes from a random position, and compares them with the model.
func (it *indexTest) compare() {
	it.t.Helper()
	tx := it.s.NewTxn()
	for _, slot := range it.slots {
		var want []string
		from := keys.AppendKind(nil, slot, keys.KindExpiry)
		if it.rng.IntN(2) == 0 {
			from = keys.AppendExpirySeek(nil, slot, time.Now().Add(time.Hour).UnixMilli()+it.rng.Int64N(1000))
		}
		for name, at := range it.want {
			if k := key(name); at != 0 && k.Slot == slot {
				if entry := keys.AppendExpiry(nil, slot, at, keys.ExpireKey, 0, k.Name); string(entry) >= string(from) {
					want = append(want, string(entry))
				}
			}
		}
		slices.Sort(want)
		tx.Lock([]uint16{slot}, false)
		var got []string
		var w expiryIter
		if err := w.open(tx, slot, from); err != nil {
			it.t.Fatal(err)
		}
		for ok := w.First(); ok; ok = w.Next() {
			if _, ok := w.entry(); !ok {
				it.t.Fatalf("failed to parse %x", w.key)
			}
			got = append(got, string(w.key))
		}
		if err := w.close(); err != nil {
			it.t.Fatal(err)
		}
		tx.Discard()
		if !slices.Equal(got, want) {
			it.t.Fatalf("slot %d from %x: got %x, want %x", slot, from, got, want)
		}
	}
}

// TestExpiryIndex checks that an index reads the same whether it is in memory, in Pebble, or split
// between them.
func TestExpiryIndex(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for range soak.Size(1, 4) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			o := testOptions(vfs.NewMem())
			it := &indexTest{t: t, s: openTest(t, "d", o), rng: rand.New(rand.NewPCG(seed, 0)), want: map[string]int64{}}
			for i := range 3 {
				it.slots = append(it.slots, key(fmt.Sprintf("{%d}", i)).Slot)
			}
			budget := it.s.records.Trees().Limit()
			for i := range 4000 {
				it.change()
				switch it.rng.IntN(60) {
				case 0:
					if err := it.s.drainer.drain(); err != nil {
						t.Fatal(err)
					}
				case 1:
					if err := it.s.drainer.drainSlots(it.slots[0]); err != nil {
						t.Fatal(err)
					}
				case 2: // evict all clean trees
					limitTrees(it.s, budget*it.rng.Int64N(2))
					it.s.records.TrimTrees()
				case 3:
					it.compare()
				}
				if i%1500 == 1499 {
					if err := it.s.Close(); err != nil {
						t.Fatal(err)
					}
					it.s = openTest(t, "d", o)
				}
			}
			it.compare()
			checkStore(t, it.s)
			maps.DeleteFunc(it.want, func(_ string, at int64) bool { return at == 0 })
			if got := it.s.DBCounts(0).Expires; got != int64(len(it.want)) {
				t.Errorf("got %d expiring keys, want %d", got, len(it.want))
			}
		})
	}
}

// TestExpiredKeysAreNotDrained checks that keys that expire before they are drained cause no writes
// to Pebble.
func TestExpiredKeysAreNotDrained(t *testing.T) {
	t.Parallel()
	clock := newFakeClock()
	o := testOptions(vfs.NewMem())
	o.Now = clock.now
	s := openTest(t, "d", o)
	s.SetActiveExpire(false)
	slot := key("{s}").Slot
	inTxn(t, s, slot, func(tx *Txn) error {
		for i := range 100 {
			mustPut(t, tx, fmt.Sprintf("{s}%d", i), "v", clock.ms.Load()+1000)
		}
		return nil
	})
	clock.advance(time.Minute)
	if _, err := s.newExpirer().lockedBatch(slot, keys.AppendKind(nil, slot, keys.KindExpiry), true); err != nil {
		t.Fatal(err)
	}
	if left := s.DBCounts(0).Keys; left != 0 {
		t.Fatalf("%d expired keys remain", left)
	}
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	it, err := s.db.NewIter(&pebble.IterOptions{
		LowerBound: keys.AppendKind(nil, slot, keys.KindExpiry),
		UpperBound: keys.AppendKindEnd(nil, slot, keys.KindExpiry),
	})
	if err != nil {
		t.Fatal(err)
	}
	if it.First() || lsm.Steps(it) > 0 {
		t.Errorf("Pebble retains %d versions of index entries", lsm.Steps(it))
	}
	if err := it.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestDueSlots(t *testing.T) {
	t.Parallel()
	e, rng := new(expiries), rand.New(rand.NewPCG(seeds.Next(t), 0))
	for now := int64(100); now < 400; now++ {
		slot, at := uint16(rng.IntN(8)*boundSlots*3/4), now-5+rng.Int64N(40)
		switch rng.IntN(3) {
		case 0:
			e.lower(slot, at)
		case 1:
			e.set(slot, at)
		default:
			e.set(slot, 0)
		}
		var want []uint16
		for slot := range uint16(6 * boundSlots) {
			if at := e.earliest[slot].Load(); at != 0 && at < now {
				want = append(want, slot)
			}
		}
		if got := e.dueSlots(now); !slices.Equal(got, want) {
			t.Fatalf("at %d: got %v, want %v", now, got, want)
		}
	}
	e.clear()
	e.set(7, 2000)
	e.dueSlots(1000)
	if bound := e.bounds[0].Load(); e.dueSlots(2000) != nil || e.bounds[0].Load() != bound {
		t.Error("the slots were scanned although nothing is due")
	}
}

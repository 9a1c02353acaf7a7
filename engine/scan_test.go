package engine

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// slotModel pairs one slot of a store with a map from names to expiry times (0 for none).
type slotModel struct {
	t     testing.TB
	rng   *rand.Rand
	s     *Store
	clock *fakeClock
	slot  uint16
	keys  map[string]int64
	names int
}

func (m *slotModel) name() string { return fmt.Sprintf("{a}%d", m.rng.IntN(m.names)) }

// write creates and deletes some keys in a transaction, which scans before it commits.
func (m *slotModel) write(n int, deletes float64) {
	tx := m.s.NewTxn()
	tx.Lock([]uint16{m.slot}, true)
	tx.SetNow(m.clock.ms.Load())
	for range n {
		name := m.name()
		if m.rng.Float64() < deletes {
			if _, err := tx.Delete(key(name)); err != nil {
				m.t.Fatal(err)
			}
			delete(m.keys, name)
			continue
		}
		at := int64(0)
		if m.rng.IntN(10) == 0 {
			at = m.clock.ms.Load() + int64(m.rng.IntN(2000))
		}
		mustPut(m.t, tx, name, "v", at)
		m.keys[name] = at
	}
	if m.rng.IntN(4) == 0 {
		m.scan(tx)
	}
	if err := tx.Commit(); err != nil {
		m.t.Fatal(err)
	}
}

// live returns the live keys from a hash onwards, in stored order.
func (m *slotModel) live(from uint32) (names []string) {
	now := m.clock.ms.Load()
	for name, at := range m.keys {
		if at == 0 || at >= now {
			names = append(names, name)
		}
	}
	stored := func(name string) []byte { return keys.AppendMeta(nil, m.slot, 0, []byte(name)) }
	first := keys.AppendMetaSeek(nil, m.slot, from)
	names = slices.DeleteFunc(names, func(name string) bool { return bytes.Compare(stored(name), first) < 0 })
	slices.SortFunc(names, func(a, b string) int { return bytes.Compare(stored(a), stored(b)) })
	return names
}

// scan compares a scan from a random position with the model.
func (m *slotModel) scan(tx *Txn) {
	m.t.Helper()
	cursor, got := keys.Cursor(m.slot, m.rng.Uint32()), []string(nil)
	if m.rng.IntN(3) == 0 {
		cursor = 0
	}
	_, from := keys.ParseCursor(max(cursor, keys.Cursor(m.slot, 0)))
	for started := false; !started || cursor != 0; started = true {
		var err error
		cursor, err = m.s.Scan(tx, 0, cursor, 1+m.rng.IntN(500), int(m.slot), func(name []byte, _ Record) { got = append(got, string(name)) })
		if err != nil {
			m.t.Fatal(err)
		}
	}
	if want := m.live(from); !slices.Equal(got, want) {
		m.t.Fatalf("scan from %x: got %d keys, want %d", from, len(got), len(want))
	}
}

func (m *slotModel) first(n int) {
	m.t.Helper()
	names, err := m.s.KeysInSlot(m.slot, n)
	if err != nil {
		m.t.Fatal(err)
	}
	want := m.live(0)
	if got := string(bytes.Join(names, []byte(" "))); got != strings.Join(want[:min(n, len(want))], " ") {
		m.t.Fatalf("wrong first %d keys of the slot: %s", n, got)
	}
}

// TestOrderedSlot repeatedly grows and shrinks a slot while it is scanned, drained and expired.
// Every scan must match the model.
func TestOrderedSlot(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for range soak.Size(1, 3) {
		seed := seeds.Next(t)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			m := &slotModel{t: t, rng: rand.New(rand.NewPCG(seed, 0)), clock: newFakeClock(), slot: keys.Slot([]byte("{a}")), keys: map[string]int64{}, names: 3000}
			o := testOptions(vfs.NewMem())
			o.Now = m.clock.now
			m.s = openTest(t, "d", o)
			ordered := 0
			for i := range 300 {
				m.write(1+m.rng.IntN(60), []float64{0.1, 0.5, 0.95}[i/50%3])
				switch m.rng.IntN(8) {
				case 0:
					if err := m.s.drainer.drain(); err != nil {
						t.Fatal(err)
					}
				case 1:
					m.clock.advance(50 * time.Millisecond)
				case 2:
					m.scan(nil)
				case 3:
					m.first(m.rng.IntN(2000))
				case 4:
					m.first(1 + m.rng.IntN(10))
				}
				if m.s.records.IsOrdered(m.slot) {
					ordered++
				}
			}
			m.scan(nil)
			if ordered == 0 {
				t.Error("the slot was never ordered")
			}
			checkStore(t, m.s)
		})
	}
}

// TestScanWithConcurrentWriters checks that a scan returns each key that exists throughout exactly
// once, while other keys of the slot are created, deleted and drained. Afterwards, no key may be
// missing.
func TestScanWithConcurrentWriters(t *testing.T) {
	t.Parallel()
	s, slot := openTest(t, "d", testOptions(vfs.NewMem())), keys.Slot([]byte("{a}"))
	for i := range 500 {
		mustSet(t, s, fmt.Sprint("{a}stays", i), "v")
	}
	stop := make(chan struct{})
	var writers sync.WaitGroup
	defer writers.Wait()
	halt := sync.OnceFunc(func() { close(stop) })
	defer halt()
	for w := range 2 {
		writers.Go(func() {
			rng, tx := rand.New(rand.NewPCG(seeds.Next(t), uint64(w))), s.NewTxn()
			for {
				select {
				case <-stop:
					return
				default:
				}
				k := key(fmt.Sprint("{a}goes", rng.IntN(3000)))
				tx.Lock([]uint16{slot}, true)
				err := tx.Put(k, stringHeader, []byte("v"))
				if rng.IntN(2) == 0 {
					_, err = tx.Delete(k)
				}
				if commitErr := tx.Commit(); err != nil || commitErr != nil {
					t.Errorf("%v, %v", err, commitErr)
					return
				}
				if rng.IntN(500) == 0 {
					if err := s.drainer.drain(); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	for range seeds.Cases(soak.Size(80, 150)) {
		seen := map[string]int{}
		for cursor, started := uint64(0), false; !started || cursor != 0; started = true {
			var err error
			cursor, err = s.Scan(nil, 0, cursor, 100, int(slot), func(name []byte, _ Record) {
				if strings.HasPrefix(string(name), "{a}stays") {
					seen[string(name)]++
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if len(seen) != 500 || slices.Max(slices.Collect(maps.Values(seen))) != 1 {
			t.Fatalf("scan returned %d distinct keys, want each of 500 exactly once", len(seen))
		}
	}
	halt()
	writers.Wait()
	remaining := 500
	for i := range 3000 {
		if _, ok := get(t, s, fmt.Sprint("{a}goes", i)); ok {
			remaining++
		}
	}
	if names, err := s.KeysInSlot(slot, 1<<20); err != nil || len(names) != remaining {
		t.Errorf("KeysInSlot returned %d keys, want %d: %v", len(names), remaining, err)
	}
}

// TestEmptyingSlot repeatedly removes a slot's first keys until none is left, as resharding does.
// In total the scans must step over each key only a few times, rather than over all earlier
// deletions each time.
func TestEmptyingSlot(t *testing.T) {
	t.Parallel()
	const n = 10_000
	s, slot := openTest(t, "d", testOptions(vfs.NewMem())), keys.Slot([]byte("{a}"))
	tx := s.NewTxn()
	change := func(change func()) {
		tx.Lock([]uint16{slot}, true)
		change()
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	change(func() {
		for i := range n {
			mustPut(t, tx, fmt.Sprint("{a}", i), "v", 0)
		}
	})
	cost, taken := 0, 0
	for {
		w := &metaIter{s: s}
		names := w.names(slot, 10, s.nowMillis())
		cost += w.cost()
		if w.close(); w.err != nil {
			t.Fatal(w.err)
		}
		if len(names) == 0 {
			break
		}
		change(func() {
			for _, name := range names {
				if _, err := tx.Delete(key(string(name))); err != nil {
					t.Fatal(err)
				}
			}
		})
		if taken += len(names); taken == n/4 || taken == n/2 {
			if err := s.drainer.drain(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if taken != n || cost > 20*n {
		t.Errorf("removed %d keys in %d steps", taken, cost)
	}
}

// TestScanAfterChurn checks that scans do not get more expensive, in memory or in Pebble, when each
// new key replaces the oldest.
func TestScanAfterChurn(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n, changes = 1000, 40_000
	s, slot := openTest(t, "d", testOptions(vfs.NewMem())), keys.Slot([]byte("{a}"))
	tx := s.NewTxn()
	for i := range n + changes {
		tx.Lock([]uint16{slot}, true)
		mustPut(t, tx, fmt.Sprint("{a}", i), "v", 0)
		if i >= n {
			if _, err := tx.Delete(key(fmt.Sprint("{a}", i-n))); err != nil {
				t.Fatal(err)
			}
		}
		if err := tx.Commit(); err != nil {
			t.Fatal(err)
		}
		if i%(n+changes/4) != 0 {
			continue
		}
		cost := 0
		for range 10 { // the first scans trigger the creation of the order
			w := &metaIter{s: s}
			if names := w.names(slot, 100, s.nowMillis()); len(names) != min(i+1, 100) {
				t.Fatalf("the iteration found an unexpected %d keys", len(names))
			}
			cost = w.cost()
			w.close()
		}
		if cost > 300 {
			t.Errorf("after %d changes, iterating over 100 keys took %d steps", i-n, cost)
		}
	}
}

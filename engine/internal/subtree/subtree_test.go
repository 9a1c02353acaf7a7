package subtree

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/arena"
	"github.com/cairndb/cairn/engine/internal/btree"
	"github.com/cairndb/cairn/engine/internal/lsm"
	"github.com/cairndb/cairn/engine/internal/timeslice"
	"github.com/cairndb/cairn/tools/seeds"
)

// model pairs one id, and the Pebble instance behind its trees, with a map.
type model struct {
	t     *testing.T
	set   Set
	db    *pebble.DB
	subs  map[string]string
	round uint32
	taken *Trees // nil between drains
}

var testID = ValueID{Slot: 3, ID: 1}

func newModel(t *testing.T, limit int64) *model {
	m := &model{t: t, subs: map[string]string{}, round: 1}
	var err error
	m.db, err = pebble.Open("d", &pebble.Options{FS: vfs.NewMem()})
	m.must(err)
	t.Cleanup(func() { _ = m.db.Close() })
	m.set.SetLimit(limit)
	m.set.EndEdit(m.set.Edit(testID, true))
	return m
}

func (m *model) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// write sets a sub-key, or deletes it if value is empty.
func (m *model) write(n int, value string) {
	sub := fmt.Sprintf("%04d", n)
	x := m.set.Edit(testID, false)
	defer m.set.EndEdit(x)
	if x.Touch(m.round); value == "" {
		x.Remove(btree.Hint{}, []byte(sub), m.round)
		delete(m.subs, sub)
	} else {
		x.Put(btree.Hint{}, []byte(sub), []byte(value), m.round)
		m.subs[sub] = value
	}
}

// drainStep starts a drain, or finishes the current one.
func (m *model) drainStep() {
	if m.taken == nil {
		if x := m.set.of(testID); x != nil {
			m.set.Take(x, m.round-1, m.round, x.ResidentBytes()-m.set.Limit())
			m.taken = x
			m.round++
		}
		return
	}
	var d Drain
	d.Begin([]*Trees{m.taken})
	b := m.db.NewBatch()
	_, err := d.Encode(b, math.MaxInt, new(timeslice.Timer))
	m.must(errors.Join(err, b.Commit(pebble.NoSync), b.Close()))
	m.set.Saved(m.taken, m.taken.LastRound() < m.round)
	m.taken = nil
}

// iterate compares an iteration with the model, and returns its steps in Pebble.
func (m *model) iterate(reverse bool) (steps int) {
	m.t.Helper()
	w, l := &Iter{ValueID: testID, Reverse: reverse}, m.set.Layers(testID)
	if w.AddLayers(&l); !l.Complete() {
		it, err := m.db.NewIter(nil)
		m.must(err)
		defer it.Close()
		lower, upper := testID.Bounds(nil, nil)
		w.AddStore(&lsm.Iter{Open: func() (*pebble.Iterator, error) { return it, nil }}, lower, upper, &l)
	}
	var got []string
	for ok := w.First(); ok; ok = w.Next() {
		value, err := w.Value()
		if m.must(err); string(value) != m.subs[string(w.Key())] {
			m.t.Fatalf("%s: got %q, want %q", w.Key(), value, m.subs[string(w.Key())])
		}
		got = append(got, string(w.Key()))
	}
	if reverse {
		slices.Reverse(got)
	}
	if want := slices.Sorted(maps.Keys(m.subs)); !slices.Equal(got, want) {
		m.t.Fatalf("got sub-keys %v, want %v", got, want)
	}
	if w.Store() != nil && w.FoundGaps() {
		m.set.AddGaps(w, func(*Trees) bool { return false })
	}
	return w.Store().Steps()
}

// TestLayersMatchModel interleaves writes and reads with the phases of drains, for an id that stays
// resident and for one that does not.
func TestLayersMatchModel(t *testing.T) {
	t.Parallel()
	for _, limit := range []int64{0, 1 << 20} {
		m, rng := newModel(t, limit), rand.New(rand.NewPCG(seeds.Next(t), 0))
		m.write(100, "stays")
		for i := range 2000 {
			switch n := rng.IntN(20); {
			case n == 0:
				m.drainStep()
			case n < 10:
				m.write(rng.IntN(50), "")
			default:
				m.write(rng.IntN(50), fmt.Sprint(i))
			}
			m.iterate(i%2 == 0)
			sub := fmt.Sprintf("%04d", rng.IntN(50))
			if got, known := m.set.Peek(new(arena.Arena), testID, []byte(sub)); known && string(got) != m.subs[sub] {
				t.Fatalf("%s: got %q, want %q", sub, got, m.subs[sub])
			}
		}
		if m.set.Resident(testID) != (limit > 0) {
			t.Errorf("limit %d: resident = %v", limit, limit == 0)
		}
		if m.set.Clear(); m.set.Bytes() != 0 || m.set.Len() != 0 {
			t.Errorf("after Clear: %d bytes in %d trees", m.set.Bytes(), m.set.Len())
		}
	}
}

func TestSecondIterationSkipsGap(t *testing.T) {
	t.Parallel()
	m := newModel(t, 0)
	for _, value := range []string{"v", ""} {
		for n := range 1000 {
			m.write(n, value)
		}
		m.write(0, "first")
		m.write(999, "last")
		m.drainStep()
		m.drainStep()
	}
	m.set.SetLimit(1 << 20)
	if first, second := m.iterate(false), m.iterate(false); first < 1000 || second > MinGapSteps {
		t.Errorf("the iterations made %d and %d steps", first, second)
	}
	m.write(500, "within the gap")
	for range 3 {
		m.iterate(true)
		m.drainStep()
	}
}

func TestLoadThresholdDoubles(t *testing.T) {
	t.Parallel()
	var s Set
	var budgets []int
	for range 4 {
		budgets = append(budgets, s.AddSteps(testID, minLoadSteps, true))
	}
	if want := []int{minLoadSteps, 0, 2 * minLoadSteps, 0}; !slices.Equal(budgets, want) {
		t.Errorf("got budgets %v, want %v", budgets, want)
	}
}

func TestDrainOfChunksStopsNearItsLimit(t *testing.T) {
	t.Parallel()
	m := newModel(t, 1<<30)
	for i := range 100 {
		m.write(i, string(make([]byte, 16<<10)))
	}
	m.drainStep()
	var d Drain
	d.Begin([]*Trees{m.taken})
	b := m.db.NewBatch()
	if done, err := d.Encode(b, drainStepBytes, new(timeslice.Timer)); done || err != nil || b.Len() > 3*drainStepBytes {
		t.Errorf("the batch has %d bytes; done: %t, error: %v", b.Len(), done, err)
	}
}

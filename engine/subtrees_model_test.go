package engine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/internal/slotbatch"
	"github.com/cairndb/cairn/engine/internal/subtree"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// stepsTest modifies collections while it advances the drain manually, one batch at a time.
type stepsTest struct {
	*subsTest
	d       *Store // the store being drained: the primary or its replica
	o       Options
	fs      *vfs.MemFS
	taken   []uint16 // slots remaining in the current drain
	off     Offset   // applied offset that the drain will store, or 0
	flushes uint64
	busy    bool
}

// step starts a drain, or writes its next batch.
func (st *stepsTest) step() {
	s := st.d
	if !st.busy {
		s.publishMu.Lock()
		defer s.publishMu.Unlock()
		st.flushes, st.off, st.busy = s.drainer.flushes, 0, true
		if s.drainer.own.midSlot = false; st.rng.IntN(2) == 0 {
			st.off, st.taken = s.log.End(), s.records.TakeAll()
			return
		}
		st.taken = []uint16{st.slots[st.rng.IntN(len(st.slots))]}
		s.records.TakeSome(st.taken)
		return
	}
	if len(st.taken) > 0 {
		n, _, err := s.drainer.writeBatch(st.taken, 1+st.rng.IntN(64<<10), st.flushes)
		st.fatal(err)
		st.taken = st.taken[n:]
		return
	}
	if st.busy = false; st.off == 0 || st.off == s.drainer.drained.Load() {
		return
	}
	b := s.db.NewBatch()
	defer b.Close()
	st.fatal(s.db.ApplyAt(b, keys.AppliedKey, st.off))
	s.drainer.drained.Store(st.off)
}

// changeBudget changes the trees' memory budget.
func (st *stepsTest) changeBudget() {
	st.d.publishMu.Lock()
	defer st.d.publishMu.Unlock()
	st.d.records.Trees().SetLimit([]int64{0, 60 << 10, 1 << 20, 8 << 20}[st.rng.IntN(4)])
}

// load makes a collection resident.
func (st *stepsTest) load() {
	slot := st.slots[st.rng.IntN(len(st.slots))]
	tx := st.d.NewTxn()
	tx.Lock([]uint16{slot}, false)
	defer tx.Discard()
	if r, ok, err := tx.Get(st.names[slot]); ok || err != nil {
		st.fatal(err)
		tx.load(subtree.ValueID{Slot: slot, ID: r.ID}, 1<<20)
	}
}

// copied compares a copy of a slot with the model.
func (st *stepsTest) copied() {
	slot := st.slots[st.rng.IntN(len(st.slots))]
	got, id := map[string]string{}, uint64(0)
	emit := func(b SlotBatch) error {
		for r := batchrepr.Reader(b[slotbatch.HeaderLen:]); ; {
			_, key, value, ok, err := r.Next()
			if !ok || err != nil {
				return err
			}
			switch p, _ := keys.Parse(key); p.Kind {
			case keys.KindMeta:
				var h keys.Header
				_, err := h.Decode(value)
				st.fatal(err)
				id = h.ID
			case keys.KindSub:
				got[fmt.Sprint(p.ID, string(p.Sub))] = string(value)
			}
		}
	}
	_, err := st.d.copySlot(slot, slotbatch.NewWriter(emit))
	st.fatal(err)
	// Ignore the sub-keys of dead ids.
	maps.DeleteFunc(got, func(sub, _ string) bool { return !strings.HasPrefix(sub, fmt.Sprint(id, "s")) })
	want := map[string]string{}
	for sub, v := range st.subs[slot] {
		want[fmt.Sprint(id, sub)] = v
	}
	if !maps.Equal(got, want) {
		st.t.Fatalf("the copy of slot %d differs: got %d sub-keys, want %d", slot, len(got), len(want))
	}
}

// restarted checks the state after a simulated crash.
func (st *stepsTest) restarted() {
	st.fatal(st.d.log.Sync())
	if st.rng.IntN(2) == 0 {
		st.fatal(st.d.db.Flush())
	}
	o := st.o
	o.FS = st.fs.CrashClone(vfs.CrashCloneCfg{})
	s := openTest(st.t, "d", o)
	st.read(s)
	checkStore(st.t, s)
	st.fatal(s.Close())
}

// paused iterates over a collection while other operations continue.
func (st *stepsTest) paused(do func()) {
	slot := st.slots[st.rng.IntN(len(st.slots))]
	tx := st.d.NewTxn()
	tx.Lock([]uint16{slot}, false)
	defer tx.Discard()
	r, ok, err := tx.Get(st.names[slot])
	if st.fatal(err); !ok {
		return
	}
	want, got := maps.Clone(st.subs[slot]), []string{}
	at, reverse := 1+st.rng.IntN(20), st.rng.IntN(2) == 0
	tx.OnStep(func() {
		if len(got) == at && !tx.Detach() {
			st.t.Error("failed to detach the iteration")
		}
		if len(got) >= at && st.rng.IntN(20) == 0 {
			if st.rng.IntN(2) == 0 {
				tx.Pause()
			}
			do()
		}
	})
	defer tx.Attach()
	for range 2 {
		got = got[:0]
		st.fatal(tx.WalkSub(slot, r.ID, SubRange{}, reverse, func(sub, v []byte) bool {
			got = append(got, string(sub))
			if w, ok := want[string(sub)]; !ok || w != string(v) {
				st.t.Fatalf("detached iteration returned unexpected %s with %d bytes (expected to exist: %v)", sub, len(v), ok)
			}
			return true
		}))
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(maps.Keys(want))) {
			st.t.Fatalf("detached iteration returned %d sub-keys, want %d", len(got), len(want))
		}
		if !tx.detached {
			return
		}
		tx.OnStep(nil)
	}
}

// drop deletes a collection, or more.
func (st *stepsTest) drop() {
	i := st.rng.IntN(len(st.slots))
	slot := st.slots[i]
	switch st.rng.IntN(6) {
	case 0:
		_, err := st.s.DropSlots(st.slots[i : i+1])
		st.fatal(err)
		delete(st.subs, slot)
	case 1:
		tx := st.s.NewTxn()
		tx.LockWorld()
		st.fatal(tx.FlushAll())
		st.fatal(tx.Commit())
		clear(st.subs)
	default:
		inTxn(st.t, st.s, slot, func(tx *Txn) error {
			_, err := tx.Delete(st.names[slot])
			return err
		})
		delete(st.subs, slot)
	}
}

// follow brings the replica up to date.
func (st *stepsTest) follow() {
	if st.d != st.s {
		drain := func() { // otherwise the replica would stall
			for st.d.records.UnsavedBytes() > st.d.records.Limit()/3 {
				st.step()
			}
		}
		drain()
		catchUpDraining(st.t, st.rng, st.s, st.d, drain)
	}
}

// change performs a random operation other than a read.
func (st *stepsTest) change() {
	switch n := st.rng.IntN(100); {
	case n < 36:
		st.group()
		st.follow()
	case n < 40:
		st.renew(func() {
			for st.rng.IntN(100) == 0 || st.s == st.d && st.d.records.UnsavedBytes() > st.d.records.Limit()/3 {
				st.step()
			}
		})
		st.follow()
	case n < 85:
		st.step()
	case n < 90:
		st.changeBudget()
	case n < 97:
		st.load()
	case n < 98:
		st.drop()
		st.follow()
	}
}

// TestDrainBySteps checks that no write is lost and no deleted sub-key reappears, whatever happens
// between drain batches.
func TestDrainBySteps(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	for range soak.Size(1, 2) {
		seed := seeds.Next(t)
		for _, replica := range []bool{false, true} {
			t.Run(fmt.Sprintf("seed=%d/replica=%v", seed, replica), func(t *testing.T) { testDrainBySteps(t, seed, replica) })
		}
	}
}

func testDrainBySteps(t *testing.T, seed uint64, replica bool) {
	t.Parallel()
	st := &stepsTest{fs: vfs.NewCrashableMem()}
	st.o = testOptions(st.fs)
	if st.o.Follow = replica; replica {
		st.o.RecordCacheBytes *= 8
		o := testOptions(vfs.NewMem())
		o.LogBacklogBytes = 1 << 30
		st.subsTest = newSubsTest(t, openTest(t, "d", o), "a", "b", "c")
		st.d = openTest(t, "d", st.o)
	} else {
		st.d = openTest(t, "d", st.o)
		st.subsTest = newSubsTest(t, st.d, "a", "b", "c")
	}
	st.rng = rand.New(rand.NewPCG(seed, 5))
	st.steps()
	checkStore(t, st.d)
	poll.Until(t, "all records are saved", func() bool { return st.d.drainer.drain() == nil && st.d.records.UnsavedBytes() == 0 })
}

// steps runs the test with all other drains blocked.
func (st *stepsTest) steps() {
	st.d.drainer.mu.Lock()
	defer st.d.drainer.mu.Unlock()
	for i := range soak.Size(420, 800) {
		st.change()
		switch {
		case i%10 == 0:
			st.read(st.d)
		case i%23 == 0:
			st.copied()
		case i%31 == 0:
			st.paused(st.change)
		case i%199 == 0:
			st.restarted()
		}
	}
	for st.busy {
		st.step()
	}
}

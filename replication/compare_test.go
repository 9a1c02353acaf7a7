package replication

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

func allSlots() (slots []uint16) {
	for slot := range uint16(keys.Slots) {
		slots = append(slots, slot)
	}
	return slots
}

// newPair returns a primary with the given number of keys, and its replica.
func newPair(t testing.TB, count int, change ...func(*node)) (a, b *node) {
	t.Helper()
	a, b = newNode(t, "a", backlog), newNode(t, "b", change...)
	a.put(0, count, 100)
	b.follow(a)
	converge(t, a, b)
	return a, b
}

// compare compares the node with its only replica.
func (n *node) compare(o CompareOptions) Comparison {
	n.t.Helper()
	results, err := n.m.Compare(n.t.Context(), o)
	if err != nil || len(results) != 1 {
		n.t.Fatalf("got %v and %v, want one result", results, err)
	}
	return results[0]
}

func (n *node) setString(name, value string) (slot uint16) {
	n.t.Helper()
	s := n.m.Store()
	k := s.Key(name)
	n.must(s.Update(func(tx *engine.Txn) error { return tx.Put(k, keys.Header{Type: keys.TypeString}, []byte(value)) }, k))
	return k.Slot
}

// repeat calls fn in the background until stop is called.
func repeat(t *testing.T, fn func() error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := fn(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	t.Cleanup(wg.Wait)
	return func() {
		cancel()
		wg.Wait()
	}
}

// randomWrite changes the slot of one of the tags, or the entire store.
func randomWrite(s *engine.Store, tx *engine.Txn, rng *rand.Rand, tags string) (err error) {
	k := s.Key(fmt.Sprintf("{%c}%d", tags[rng.IntN(len(tags))], rng.IntN(10)))
	op := rng.IntN(300)
	if op == 0 {
		_, err := s.DropSlots([]uint16{k.Slot})
		return err
	}
	if op <= 3 {
		tx.LockWorld()
	} else {
		tx.Lock([]uint16{k.Slot}, true)
	}
	defer tx.Discard()
	k.DB = s.DB(rng.IntN(2))
	h := keys.Header{Type: keys.TypeString}
	switch {
	case op == 1:
		err = tx.FlushAll()
	case op == 2:
		err = tx.FlushDB(0)
	case op == 3:
		err = tx.SwapDB(0, 1)
	case op < 20: // rolled back
		_, err = tx.NewID(k.Slot)
		return err
	case op < 80:
		_, err = tx.Delete(k)
	case op < 160:
		h.Encoding, h.Count = keys.EncodingSpread, 1
		h.ID, err = tx.NewID(k.Slot)
		err = errors.Join(err, tx.PutSub(k.Slot, h.ID, make([]byte, 4), []byte{byte(op)}), tx.Put(k, h, nil))
	default:
		h.ExpireAt = tx.Now() + rng.Int64N(5)
		err = tx.Put(k, h, []byte{byte(op)})
	}
	return errors.Join(err, tx.Commit())
}

// TestCompareUnderWrites runs single rounds, so that no repetition hides a false difference.
func TestCompareUnderWrites(t *testing.T) {
	t.Parallel()
	const tags = "abcd"
	a, b := newPair(t, 0)
	c := newNode(t, "c")
	c.follow(b)
	converge(t, a, b, c)
	var slots []uint16
	for _, tag := range []byte(tags) {
		slots = append(slots, keys.Slot([]byte{tag}))
	}
	store, rng := a.m.Store(), rand.New(rand.NewPCG(seeds.Next(t), 0))
	tx := store.NewTxn()
	stop := repeat(t, func() error {
		if rng.IntN(50) == 0 { // limits the lag
			_, _ = store.FlushLog()
			_, _ = b.m.Acks().Wait(t.Context(), store.Log().Written(), 1, Written)
		}
		return randomWrite(store, tx, rng, tags)
	})
	for round, equal := 0, 0; equal < soak.Size(2000, 50_000); round++ {
		if round%50 == 0 {
			a.must([]*node{a, b, c}[round%3].m.Store().Flush(t.Context()))
		}
		comparer := []*node{a, b}[round%2].m.newComparer(CompareOptions{}, slots)
		comparer.runRound(t.Context(), slots)
		p := comparer.peers[0]
		a.must(p.err)
		for slot, u := range p.undecided {
			if u.differed || u.failed {
				t.Fatalf("round %d, slot %d: %v", round, slot, u.err)
			}
		}
		equal += len(p.equal)
	}
	stop()
}

func TestCompareFindsDifference(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 0)
	slot := a.setString("k", "right")
	converge(t, a, b)
	// The other store has the same offsets, so b's log continues it.
	other := newNode(t, "other")
	other.setString("k", "wrong")
	other.stop()
	b.stop()
	dir := path.Join(b.dir, "store")
	b.must(b.o.FS.RemoveAll(dir))
	_, err := vfs.Clone(other.o.FS, b.o.FS, path.Join(other.dir, "store"), dir)
	b.must(err)
	b.o.Follow = true
	b.start()
	verdicts := make(chan string, 2)
	b.m.o.OnCompared = func(equal, different []uint16) { verdicts <- fmt.Sprint(len(equal), different) }
	b.follow(a)
	poll.Until(t, "b is up", func() bool { return b.m.Status().Link.Up })
	done := 0
	got := a.compare(CompareOptions{Slots: allSlots(), Progress: func(slots int, _ int64) { done += slots }})
	if !slices.Equal(got.Different, []uint16{slot}) || got.Err != nil || done != keys.Slots {
		t.Fatalf("got %+v after %d slots, want slot %d to differ", got, done, slot)
	}
	if got, want := <-verdicts, fmt.Sprint(keys.Slots-1, []uint16{slot}); got != want {
		t.Errorf("the replica got %s, want %s", got, want)
	}
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
	if got := a.compare(CompareOptions{Slots: []uint16{slot}}); got.Different != nil || got.Err != nil {
		t.Errorf("got %+v after a repair", got)
	}
}

func expectUncompared(t *testing.T, got Comparison, reason string, slots ...uint16) {
	t.Helper()
	if got.Different != nil || !slices.Equal(got.Uncompared, slots) || !strings.Contains(fmt.Sprint(got.Err), reason) {
		t.Errorf("got %+v, want %v uncompared: %s", got, slots, reason)
	}
}

func TestCompareBusySlots(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 0)
	_, err := a.m.Store().BeginImport([]uint16{2})
	a.must(err)
	for slot, n := range []*node{a, b} {
		tx := n.m.Store().NewTxn()
		tx.Lock([]uint16{uint16(slot)}, true)
		defer tx.Discard()
	}
	var asked [6]int
	got := a.compare(CompareOptions{Slots: allSlots()[:6], Skip: func(slot uint16) bool {
		asked[slot]++
		return slot == 3 || slot == 4 && asked[slot] == 1
	}})
	expectUncompared(t, got, "holds its lock", 0, 1, 2, 3)
}

func TestCompareUnavailableReplica(t *testing.T) {
	t.Parallel()
	o := CompareOptions{Slots: []uint16{1}}
	a, b := newPair(t, 0)
	b.m.Pause(time.Now().Add(time.Hour))
	a.put(0, 1, 1)
	a.m.newComparer(o, nil).peers[0].s.digests.silent.Store(true) // shortens the timeout
	expectUncompared(t, a.compare(o), errSilent.Error(), 1)
	b.m.Resume()
	poll.Until(t, "the slot is compared", func() bool { return a.compare(o).Err == nil })
	o.Skip = func(uint16) bool { return b.m.Halt() != nil }
	expectUncompared(t, a.compare(o), errDisconnected.Error(), 1)
}

func TestCompareUnreadableSlot(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 0)
	slot := a.setString("k", strings.Repeat("v", 2000))
	converge(t, a, b)
	b.must(b.m.Store().Flush(t.Context()))
	b.flip(b.largest("store/*.blob"), 0)
	expectUncompared(t, a.compare(CompareOptions{Slots: []uint16{slot}}), "from the replica", slot)
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
}

// TestSlowCompare checks that hashing at ten bytes per second blocks nothing.
func TestSlowCompare(t *testing.T) {
	t.Parallel()
	for _, closing := range []bool{false, true} {
		a, b := newPair(t, 0)
		o := CompareOptions{Slots: []uint16{a.setString("k", strings.Repeat("v", 100_000))}}
		var rate atomic.Int64
		rate.Store(10)
		o.Rate = rate.Load
		result := make(chan error, 1)
		go func() {
			results, err := a.m.Compare(t.Context(), o)
			for _, r := range results {
				err = r.Err
			}
			result <- err
		}()
		x := &a.m.newComparer(o, nil).peers[0].s.digests
		<-x.replied
		a.setString("k", "changed")
		converge(t, a, b)
		if _, complete, _ := x.state(); complete {
			t.Error("the replica has ignored the rate")
		}
		var want error
		if closing {
			want = ErrClosed
			a.must(errors.Join(b.m.Store().Close(), a.m.Store().Close()))
		}
		rate.Store(0)
		if err := <-result; !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		b.stop()
		a.stop()
	}
}

func BenchmarkCompare(b *testing.B) {
	primary, _ := newPair(b, 50_000)
	for b.Loop() {
		for slots := range slices.Chunk(allSlots(), 1024) {
			primary.must(primary.compare(CompareOptions{Slots: slots}).Err)
		}
	}
}

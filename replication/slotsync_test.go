package replication

import (
	"context"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// backlog configures a node to retain the log of data that has already been flushed.
func backlog(n *node) { n.o.LogBacklogBytes = 8 << 20 }

// diverge makes b a replica of a, promotes it, and writes to both so that their logs diverge. The
// divergent writes of a are flushed.
func diverge(t *testing.T, a, b *node, tail func()) {
	t.Helper()
	b.follow(a)
	a.put(0, 1000, 100)
	converge(t, a, b)
	if err := b.m.Promote(); err != nil {
		t.Fatal(err)
	}
	tail()
	a.stop()
	a.start()
	b.put(1000, 2000, 100)
}

// TestDivergentTailOnDisk checks that when the old primary's unreplicated writes have been flushed,
// exactly the slots that they touch are fetched.
func TestDivergentTailOnDisk(t *testing.T) {
	t.Parallel()
	a, b, c := newNode(t, "a", onDisk, backlog), newNode(t, "b", onDisk, backlog), newNode(t, "c", backlog)
	diverge(t, a, b, func() {
		a.put(0, 60, 10)
		a.put(5000, 5020, 10)
		large(t, a, "large", 1<<20)
		remove(t, a, "key:700")
	})
	remove(t, b, "key:3")
	large(t, b, "large", 1<<20)
	c.follow(a) // c is repaired after its source, a, has been repaired
	converge(t, a, c)
	c.stop()
	c.start()
	a.follow(b)
	b.put(10, 20, 50)
	c.follow(a)
	converge(t, b, a, c)
	if st := b.m.Status(); st.FullSyncs != 0 || st.SlotSyncs != 1 {
		t.Errorf("%+v", st)
	}
	st := a.m.Status()
	if st.SlotRepairs != 1 || st.Fetched == 0 {
		t.Errorf("%+v", st)
	}
	if st := c.m.Status(); st.SlotRepairs != 1 {
		t.Errorf("%+v", st)
	}
	// The repaired store is complete: it can be promoted and diverge again.
	if err := a.m.Promote(); err != nil {
		t.Fatal(err)
	}
	a.put(300, 400, 10)
	b.put(350, 450, 20)
	if err := b.m.Store().Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	b.follow(a)
	converge(t, a, b)
	if st := b.m.Status(); st.SlotRepairs != 1 {
		t.Errorf("%+v", st)
	}
}

// remove deletes a key.
func remove(t *testing.T, n *node, name string) {
	t.Helper()
	tx := n.m.Store().NewTxn()
	slot := keys.Slot([]byte(name))
	tx.Lock([]uint16{slot}, true)
	if _, err := tx.Delete(engine.Key{Slot: slot, Name: []byte(name)}); err != nil {
		t.Fatal(err)
	}
	if err := tx.Commit(); err != nil {
		t.Fatal(err)
	}
	if _, err := n.m.Store().FlushLog(); err != nil {
		t.Fatal(err)
	}
}

// TestDivergentTailNeedsFullSync checks the fallback to a full sync when the tail affects all slots
// or is incomplete, or when a repair would exceed the size of the store.
func TestDivergentTailNeedsFullSync(t *testing.T) {
	t.Parallel()
	tails := map[string]func(*testing.T, *node){
		"flushall": func(t *testing.T, a *node) {
			tx := a.m.Store().NewTxn()
			tx.LockWorld()
			if err := tx.FlushAll(); err != nil {
				t.Fatal(err)
			}
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			a.put(0, 10, 10)
		},
		"dropped": func(t *testing.T, a *node) {
			for i := range 10 {
				a.put(i*100, i*100+100, 5000)
			}
		},
		"much": func(_ *testing.T, a *node) { a.put(0, 1000, 10) },
	}
	for _, name := range seeds.Sample(slices.Sorted(maps.Keys(tails))) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newNode(t, "a", func(n *node) {
				if name != "dropped" {
					backlog(n)
				}
			}), newNode(t, "b", backlog)
			diverge(t, a, b, func() { tails[name](t, a) })
			b.m.mu.Lock()
			b.m.smallRepair = 1
			b.m.mu.Unlock()
			for range 3 {
				b.put(0, 1500, 100) // the log grows, but the store does not
			}
			a.follow(b)
			converge(t, b, a)
			if st := b.m.Status(); st.FullSyncs != 1 || st.SlotSyncs != 0 {
				t.Errorf("%+v", st)
			}
			if st := a.m.Status(); st.SlotRepairs != 0 {
				t.Errorf("%+v", st)
			}
		})
	}
}

// TestBrokenRepair breaks the link or flips a bit during a slot repair. The repair is retried, and
// then falls back to a full sync.
func TestBrokenRepair(t *testing.T) {
	t.Parallel()
	for _, corrupt := range seeds.Sample([]bool{false, true}) {
		var left atomic.Int64
		left.Store(1 << 40)
		var dials, always atomic.Int64
		a := newNode(t, "a", backlog, shortTimeout, func(n *node) {
			n.wrap = func(c net.Conn) net.Conn {
				if dials.Add(1) <= always.Load() {
					left.Store(30_000)
				} else {
					left.Store(1 << 40)
				}
				return &breaker{Conn: c, left: &left, corrupt: corrupt}
			}
		})
		b := newNode(t, "b", backlog)
		diverge(t, a, b, func() { a.put(0, 500, 10) })
		dials.Store(0)
		always.Store(3)
		a.follow(b)
		converge(t, b, a)
		if st := a.m.Status(); st.SlotRepairs != 1 {
			t.Errorf("corrupt %v: %+v", corrupt, st)
		}
	}
}

// TestRepairLosesPower repeatedly simulates a power loss on a node whose flushed, unreplicated
// writes are being repaired.
func TestRepairLosesPower(t *testing.T) {
	t.Parallel()
	seed := seeds.Next(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	disk := vfs.NewCrashableMem()
	a := newNode(t, "a", backlog, func(n *node) { n.dir, n.o.FS = "/data", disk })
	b := newNode(t, "b", backlog)
	diverge(t, a, b, func() { a.put(0, 300, 100) })
	for range max(2, seeds.Cases(soak.Size(4, 8))) {
		a.follow(b)
		b.put(rng.IntN(500), 500+rng.IntN(500), 100)
		at := b.m.Store().End()
		if wait := rng.IntN(3); wait > 0 {
			poll.Within(t, "a has started the repair", testTimeout, func() bool {
				st := a.m.Status()
				return wait == 1 && st.Fetched > 0 || a.m.Store().End() >= at && st.Link.Up
			})
		}
		crashed := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
		a.kill()
		disk = crashed
		a.o.FS, a.o.Follow = disk, false // restart as a primary, to write again
		a.start()
		a.put(rng.IntN(1000), 1000+rng.IntN(100), 10)
		if rng.IntN(2) == 0 {
			if err := a.m.Store().Flush(context.Background()); err != nil {
				t.Fatal(err)
			}
		}
	}
	a.follow(b)
	converge(t, b, a)
}

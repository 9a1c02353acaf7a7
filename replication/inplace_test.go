package replication

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// tightKeys is the number of keys of a tightPair. Their store takes about 1 MB.
const tightKeys = 1000

// tightDisk has room for half of such a store. The simulation tests the use of space.
type tightDisk struct{ repairFS }

func (fs *tightDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: fs.free.Load(), TotalBytes: 4 << 20}, nil
}

func uncompressed(n *node) { n.o.Compression, n.o.LogSegmentBytes = "none", 256<<10 }

// tightPair is a primary, and a replica without room for a second store.
type tightPair struct {
	a, b *node
	fs   tightDisk
}

func newTightPair(t *testing.T, change ...func(*node)) *tightPair {
	t.Helper()
	skipRangeCopies(t)
	p := &tightPair{a: newNode(t, "a", uncompressed, backlog, crashable)}
	p.b = newNode(t, "b", append(change, uncompressed, p.fs.attach, func(n *node) { n.o.FS, n.o.FreeSpaceReserve = &p.fs, 1 })...)
	p.b.followByName(p.a)
	converge(t, p.a, p.b) // keys that arrive in a full synchronization would be in no blob file
	p.a.put(0, tightKeys, 1000)
	converge(t, p.a, p.b)
	p.a.must(errors.Join(p.a.m.Store().Flush(t.Context()), p.b.m.Store().Flush(t.Context())))
	p.fs.free.Store(500 << 10)
	return p
}

// needFullSync makes the replica miss the writes of fn, and then request a full sync.
func (n *node) needFullSync(fn func()) {
	resume, err := n.m.link.suspend(n.t.Context())
	n.must(err)
	fn()
	n.m.link.full = true
	resume()
}

// atRange calls fn once, when the replica starts to fetch the range that begins at a slot.
func (p *tightPair) atRange(slot int, fn func()) {
	once := sync.OnceFunc(fn)
	p.fs.setHook(func(path string) {
		if strings.Contains(path, fmt.Sprintf("slots-%d-", slot)) {
			once()
		}
	})
}

// interrupt starts a resync in place, and stops the primary halfway through.
func (p *tightPair) interrupt() {
	stopped := make(chan struct{})
	p.atRange(keys.Slots/2, func() {
		p.a.stop()
		close(stopped)
	})
	p.b.needFullSync(func() { p.a.put(0, tightKeys, 999) })
	<-stopped
	p.b.awaitLinkError("closed")
}

func (n *node) awaitLinkError(text string) {
	n.t.Helper()
	poll.Succeeds(n.t, testTimeout, func() error {
		if err := n.m.Status().Link.Err; err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the link of %s has the error %v, want %q", n.name, err, text)
		}
		return nil
	})
}

func (n *node) withWorldLock(fn func(*engine.Txn) error) {
	tx := n.m.Store().NewTxn()
	tx.LockWorld()
	n.must(errors.Join(fn(tx), tx.Commit()))
}

func TestResyncInPlaceAppliesWrites(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*engine.Txn) error{
		"SWAPDB":   func(tx *engine.Txn) error { return tx.SwapDB(0, 3) },
		"FLUSHDB":  func(tx *engine.Txn) error { return tx.FlushDB(0) },
		"FLUSHALL": (*engine.Txn).FlushAll,
	} {
		t.Run(name, func(t *testing.T) {
			p := newTightPair(t)
			var reached atomic.Bool
			p.atRange(keys.Slots/2, func() {
				p.a.put(0, 200, 10)
				p.a.withWorldLock(change)
				p.a.put(100, 300, 20)
				large(t, p.a, "large", 600<<10)
				reached.Store(true)
			})
			p.b.needFullSync(func() {
				remove(t, p.a, "key:500")
				p.a.withWorldLock(func(tx *engine.Txn) error { return tx.SwapDB(0, 1) })
			})
			poll.Within(t, "the resync is halfway", testTimeout, reached.Load)
			converge(t, p.a, p.b)
			if p.b.hasStaged() || engine.HasResync(p.b.dir, &p.fs) || p.b.m.Filling() {
				t.Error("the resync has left files behind, or the replica serves no reads")
			}
		})
	}
}

// checkAllSlotsRemain opens a half-replaced store as an operator would.
func checkAllSlotsRemain(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	n := newNode(t, "salvaged", uncompressed, func(n *node) { n.dir, n.o.FS = path.Join(dir, "resync"), fs })
	if got := n.m.Store().DBCounts(n.m.Store().DB(0)).Keys; got != tightKeys {
		t.Errorf("the half-replaced store has %d keys, want %d", got, tightKeys)
	}
	n.check()
	n.put(tightKeys, tightKeys+50, 1) // a later resync must not keep these
	n.stop()
}

func TestStoreOpensRightAfterItIsSetAside(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	a.put(0, tightKeys, 10)
	a.stop()
	a.must(engine.SetAside(a.dir, a.o, nil))
	checkAllSlotsRemain(t, a.o.FS, a.dir)
}

// TestResyncInPlaceCrossesCorruptBlocks damages a table whose blocks are wider than a range.
func TestResyncInPlaceCrossesCorruptBlocks(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newNode(t, "a", backlog), newNode(t, "b", uncompressed, fs.attach)
	b.follow(a)
	a.putAcked(400, 200)
	b.must(b.m.Store().Flush(t.Context()))
	b.damage("store/*.sst", 0.5)
	b.needFullSync(func() {
		a.put(0, 10, 10)
		b.m.link.short.forCopy = true
	})
	if converge(t, a, b); a.m.Status().FullSyncs > 0 || len(b.m.Store().Health().Damage) > 0 {
		t.Error("the damaged store was not replaced in place")
	}
}

func TestHalfReplacedStoreIsNoCopy(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	a, b := p.a, p.b
	p.interrupt()
	for range 2 {
		if err := b.m.Promote(); !errors.Is(err, engine.ErrResyncing) || !b.m.Filling() || b.m.Store().End() != 0 {
			t.Fatalf("got %v, want an empty store that is neither promoted nor read", err)
		}
		c := newNode(t, "c")
		c.follow(b)
		c.awaitLinkError("LOADING")
		b.stop()
		b.o.Follow = false
		if _, err := engine.Open(b.dir, b.o); !errors.Is(err, engine.ErrResyncing) {
			t.Fatalf("opening it as a primary: got %v", err)
		}
		b.o.Follow = true
		b.start()
	}
	checkAllSlotsRemain(t, b.o.FS, b.dir)
	a.start()
	b.followByName(a)
	converge(t, a, b)
}

func TestResyncInPlaceResumes(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	p.interrupt()
	p.a.start()
	p.a.put(0, 100, 10)
	p.atRange(0, func() { t.Error("the first range was fetched again") })
	p.b.followByName(p.a)
	converge(t, p.a, p.b)
}

func TestResyncInPlaceSkipsLogThatDoesNotFit(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	p.interrupt()
	p.a.start()
	p.a.put(0, tightKeys, 1000)
	var restarted atomic.Bool
	p.atRange(0, func() { restarted.Store(true) })
	p.b.followByName(p.a)
	if converge(t, p.a, p.b); !restarted.Load() {
		t.Error("the replica applied more log than it has room for")
	}
}

func TestOneReplicaResyncsInPlaceAtATime(t *testing.T) {
	t.Parallel()
	p, c := newTightPair(t), newNode(t, "c", new(repairFS).attach)
	c.follow(p.a)
	converge(t, p.a, c)
	p.a.m.SetSettings(Settings{SyncRate: 1})
	p.b.needFullSync(func() {})
	poll.Within(t, "b resyncs in place", testTimeout, func() bool { return p.b.m.Store().Resyncing() != nil })
	c.needFullSync(func() { c.m.link.short.forCopy, c.m.o.Dial = true, dialOnce(c.dial) })
	c.expectKept(p.a.digest(), errOtherResync.Error())
}

func TestResyncInPlaceChecksTheNextPrimary(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"emptied", "rolled back", "promoted"} {
		t.Run(name, func(t *testing.T) {
			p := newTightPair(t)
			earlier, other := p.a.syncedDisk(), newNode(t, "other", backlog)
			other.follow(p.a)
			converge(t, p.a, other)
			other.must(other.m.Promote())
			p.interrupt()
			switch name {
			case "promoted":
				for range 2 { // reaches the same offsets, but only in a few slots
					large(t, other, "large", 1<<20)
				}
				remove(t, other, "large")
				p.b.followByName(other)
				converge(t, other, p.b)
				return
			case "emptied":
				earlier = vfs.NewMem()
			}
			p.a.o.FS = earlier
			p.a.start()
			p.b.followByName(p.a)
			p.b.awaitLinkError(ErrPrimaryLostData.Error())
			checkAllSlotsRemain(t, p.b.o.FS, p.b.dir)
		})
	}
}

func TestResyncInPlaceDoesNotStart(t *testing.T) {
	t.Parallel()
	for text, prepare := range map[string]func(p *tightPair){
		"MiB usable": func(p *tightPair) { p.a.put(0, 3*tightKeys, 1000) },
		errUnhealthy.Error(): func(p *tightPair) {
			file := p.a.largest("store/*.blob")
			p.a.flip(file, 0)
			p.a.t.Cleanup(func() { p.a.flip(file, 0) })
		},
		"too damaged": func(p *tightPair) { p.b.damage("store/OPTIONS-*", 0) },
	} {
		t.Run(text, func(t *testing.T) {
			p := newTightPair(t)
			old := p.b.digest()
			p.b.needFullSync(func() {
				prepare(p)
				p.b.m.link.short.forCopy = true
				p.b.m.o.Dial = dialOnce(p.b.m.o.Dial)
			})
			p.b.expectKept(old, text)
		})
	}
}

func TestResyncInPlaceNeedsRoomForEachSlot(t *testing.T) {
	t.Parallel()
	p := newTightPair(t)
	free := p.fs.free.Swap(1 << 30)
	large(t, p.a, "large", 8<<20)
	p.a.put(0, 300, 1000)
	converge(t, p.a, p.b)
	p.b.must(p.b.m.Store().Flush(t.Context()))
	poll.Until(t, "the log is dropped", func() bool { return p.b.m.Store().Log().Start() > 8<<20 })
	p.fs.free.Store(free)
	old := p.b.m.Store()
	if err := p.b.m.Repair(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "MiB more") || p.b.m.Store() != old {
		t.Errorf("got %v, want an error that names the slot, and the old store", err)
	}
}

// dialOnce makes the second attempt hang, so that the link keeps the error of the first.
func dialOnce(dial func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	var used atomic.Bool
	return func(ctx context.Context, address string) (net.Conn, error) {
		if used.Swap(true) {
			<-ctx.Done()
		}
		return dial(ctx, address)
	}
}

func TestCorruptRangeIsNotInstalled(t *testing.T) {
	t.Parallel()
	fs := &flippingFS{part: "slots-8192"}
	p := newTightPair(t, func(n *node) { fs.FS, n.o.FS = n.o.FS, fs })
	p.b.needFullSync(func() {})
	p.b.awaitLinkError("corrupt")
	p.b.must(p.b.m.Halt())
	checkAllSlotsRemain(t, fs, p.b.dir)
	fs.off.Store(true)
	p.b.followByName(p.a)
	converge(t, p.a, p.b)
}

// crashesOf collects about one in n of the states in which a power loss could leave a disk.
func crashesOf(t *testing.T, fs *repairFS, disk *vfs.MemFS, n int, during func()) (crashes []vfs.FS) {
	var mu sync.Mutex
	rng, ops := rand.New(rand.NewPCG(seeds.Next(t), 0)), 0
	first := rng.IntN(n)
	fs.setHook(func(string) {
		mu.Lock()
		defer mu.Unlock()
		if ops++; ops%n == first && disk != nil {
			crashes = append(crashes, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * rng.IntN(3), RNG: rng}))
		}
	})
	during()
	mu.Lock()
	defer mu.Unlock()
	disk = nil
	return crashes
}

func TestResyncInPlaceLosesPower(t *testing.T) {
	t.Parallel()
	disk := vfs.NewCrashableMem()
	p := newTightPair(t, func(n *node) { n.dir, n.o.FS = "/data", disk })
	old := p.b.digest()
	crashes := crashesOf(t, &p.fs.repairFS, disk, soak.Size(200, 5), func() {
		p.b.needFullSync(func() { p.a.put(0, tightKeys, 999) })
		converge(t, p.a, p.b)
	})
	resynced := p.b.digest()
	p.a.put(0, 100, 10)
	for i, crashed := range crashes {
		fs := &tightDisk{repairFS{FS: crashed}}
		fs.free.Store(1 << 30)
		c := newNode(t, fmt.Sprint("crash", i), uncompressed, func(n *node) { n.dir, n.o.FS, n.o.Follow = "/data", fs, true })
		if c.m.Filling() {
			checkAllSlotsRemain(t, crashed.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}), c.dir)
		} else if got := c.digest(); got != old && got != resynced {
			t.Fatalf("%s has neither the old nor the new data", c.name)
		} else if engine.HasResync(c.dir, fs) {
			t.Errorf("%s keeps a second link to its files", c.name)
		}
		c.followByName(p.a)
		converge(t, p.a, c)
		c.check()
		c.stop()
	}
}

func TestRangePlanFreesSpaceFirst(t *testing.T) {
	t.Parallel()
	p := rangePlanner{free: 100 << 20, rewrite: 10 << 20}
	p.own, p.primary = storeSize{make([]int64, keys.Slots), 8 << 30}, storeSize{make([]int64, keys.Slots), 8 << 30}
	for slot := range keys.Slots / 2 {
		p.primary.slots[slot], p.own.slots[keys.Slots/2+slot] = 1<<20, 1<<20
	}
	p.unreadable.Add(5000)
	if first := p.steps()[0]; p.check() != nil || first.First > 5000 || first.Last < 5000 {
		t.Errorf("got %v and the first step %+v, want a plan that starts with the unreadable slot", p.check(), first)
	}
}

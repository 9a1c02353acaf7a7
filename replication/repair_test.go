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
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// repairFS reports a given amount of free space, and calls a hook before each write operation.
type repairFS struct {
	vfs.FS
	free atomic.Uint64
	hook atomic.Pointer[func(path string)]
}

func (fs *repairFS) attach(n *node) {
	fs.free.Store(1 << 40)
	fs.FS = errorfs.Wrap(n.o.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if hook := fs.hook.Load(); hook != nil && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			(*hook)(op.Path)
		}
		return nil
	}))
	n.o.FS, n.o.FreeSpaceReserve = fs, 8<<20
}

func (fs *repairFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: fs.free.Load(), TotalBytes: 1 << 40}, nil
}

func (fs *repairFS) setHook(hook func(path string)) { fs.hook.Store(&hook) }

// afterFiles calls fn on the goroutine of Repair, once it has fetched the files.
func (fs *repairFS) afterFiles(fn func()) {
	fs.setHook(func(path string) {
		if strings.Contains(path, "log.new") {
			fs.hook.Store(nil)
			fn()
		}
	})
}

func (n *node) hasStaged() bool {
	_, err := n.o.FS.Stat(path.Join(n.dir, "store.new"))
	_, errOld := n.o.FS.Stat(path.Join(n.dir, "store.old"))
	return err == nil || errOld == nil
}

// putAcked writes keys, and returns the offset that the replica has synced.
func (n *node) putAcked(count, size int) engine.Offset {
	n.t.Helper()
	n.put(0, count, size)
	ctx, cancel := context.WithTimeout(n.t.Context(), testTimeout)
	defer cancel()
	end := n.m.Store().End()
	_, err := n.m.Acks().Wait(ctx, end, 1, Synced)
	n.must(err)
	return end
}

func TestRepairKeepsStreaming(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newPair(t, 500, fs.attach)
	b.must(b.m.Store().Flush(t.Context()))
	b.flip(b.largest("log/00*"), 8000)
	b.flip(b.largest("store/*.sst"), 0)
	since, old, stop := a.m.Status().Replicas[0].Since, b.m.Store(), func() {}
	fs.afterFiles(func() {
		a.putAcked(50, 100_000)
		if r := a.m.Status().Replicas; len(r) != 1 || !r[0].Since.Equal(since) || r[0].State != Online {
			t.Errorf("got the replicas %+v, want only the original link", r)
		}
		stop = repeat(t, func() error {
			_, _ = a.m.Acks().Wait(t.Context(), a.m.Store().End(), 1, Written)
			return a.tryPut(0, 1, 1)
		})
	})
	replace := b.m.o.Replace
	b.m.o.Replace = func(ctx context.Context, swap func(string, engine.Options) error) (*engine.Store, error) {
		store, err := replace(ctx, swap)
		b.must(err)
		if r := store.Stats().Recovery; r.To < old.End() || r.To-r.From > maxInstallReplay {
			t.Errorf("replayed %d to %d, want a short replay to at least %d", r.From, r.To, old.End())
		}
		return store, nil
	}
	var done, total int64
	b.must(b.m.Repair(t.Context(), func(d, t int64) { done, total = d, t }))
	stop()
	converge(t, a, b)
	if done == 0 || done != total || b.hasStaged() {
		t.Errorf("got %d of %d bytes; staged files remain: %v", done, total, b.hasStaged())
	}
}

func TestRepairWithFailingLink(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 10)
	b.must(b.m.Store().Log().Close())
	a.put(0, 100, 10)
	b.m.o.Replace = func(ctx context.Context, swap func(string, engine.Options) error) (*engine.Store, error) {
		_ = b.m.Store().CloseUnflushed() // a server ignores the error too
		return b.replace(ctx, swap)
	}
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
}

func TestRepairFromDamagedPrimary(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 100)
	a.must(a.m.Store().Flush(t.Context()))
	file, old := a.largest("store/OPTIONS-*"), b.m.Store()
	a.flip(file, 0)
	if err := b.m.Repair(t.Context(), nil); err == nil || b.m.Store() != old {
		t.Fatalf("got %v, want an error and the old store", err)
	}
	a.putAcked(1, 1)
	a.flip(file, 0)
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
}

func TestRepairKeepsTheLastCopy(t *testing.T) {
	t.Parallel()
	a, b := newPair(t, 100)
	if err := a.m.Repair(t.Context(), nil); !errors.Is(err, errNotReplica) {
		t.Errorf("got %v on a primary", err)
	}
	other := newNode(t, "other")
	other.put(0, 200, 100)
	b.m.o.Dial = func(ctx context.Context, _ string) (net.Conn, error) { return b.dial(ctx, other.ln.Addr().String()) }
	for _, err := range []error{b.m.Repair(t.Context(), nil), checkContains(other.m.Store().Log(), b.m.Store().Log())} {
		if !errors.Is(err, errOtherHistory) {
			t.Errorf("got %v, want %v", err, errOtherHistory)
		}
	}
	converge(t, a, b)
}

func TestRepairIsPreempted(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(b *node) error{
		"promotion": func(b *node) error { return b.m.Promote() },
		"close":     func(b *node) error { return b.m.Close() },
		"full sync": func(b *node) error {
			resume, err := b.m.link.suspend(b.t.Context())
			b.m.link.full = true
			resume()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newPair(t, 100)
			a.m.SetSettings(Settings{SyncRate: 1})
			result := make(chan error, 1)
			go func() { result <- b.m.Repair(t.Context(), nil) }()
			poll.Until(t, "the repair starts", b.hasStaged)
			second := b.m.Repair(t.Context(), nil)
			b.must(event(b))
			if first := <-result; !errors.Is(first, ErrRepairPreempted) || !errors.Is(second, ErrRepairPreempted) {
				t.Errorf("got %v and %v, want both preempted", first, second)
			}
		})
	}
}

func TestRepairSparesTheReserve(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newPair(t, 100, fs.attach)
	ctx, cancel := context.WithCancel(t.Context())
	fs.afterFiles(cancel)
	if err := b.m.Repair(ctx, nil); !errors.Is(err, context.Canceled) || !b.hasStaged() {
		t.Fatalf("got %v, want a cancellation that keeps the files", err)
	}
	fill := func() { fs.free.Store(9 << 20) }
	fill()
	poll.Until(t, "the partial copy is removed", func() bool { return !b.hasStaged() })
	for _, when := range []string{"at the start", "during the fetch"} {
		if err := b.m.Repair(t.Context(), nil); !errors.Is(err, errNoSpace) || b.hasStaged() {
			t.Errorf("%s: got %v, want %v and no staged files", when, err, errNoSpace)
		}
		fs.free.Store(1 << 40)
		fs.afterFiles(func() {
			fill()
			a.putAcked(20, 100_000)
		})
	}
	fs.hook.Store(nil)
	converge(t, a, b)
}

func TestRepairSparesThePrimarysReserve(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newNode(t, "a", backlog, fs.attach), newNode(t, "b")
	b.follow(a)
	a.putAcked(10, 10)
	a.m.SetSettings(Settings{SyncRate: 1, PingPeriod: ackPeriod})
	result := make(chan error, 1)
	go func() { result <- b.m.Repair(t.Context(), nil) }()
	poll.Until(t, "the repair starts", b.hasStaged)
	fs.free.Store(9 << 20)
	a.putAcked(1, 1)
	if err := <-result; err == nil || !strings.Contains(err.Error(), errPrimaryFull.Error()) {
		t.Errorf("got %v, want %v", err, errPrimaryFull)
	}
	converge(t, a, b)
}

func TestPromotionDoesNotWaitForRemoval(t *testing.T) {
	t.Parallel()
	var fs repairFS
	_, b := newPair(t, 10, fs.attach)
	ctx, cancel := context.WithCancel(t.Context())
	fs.afterFiles(cancel)
	if err := b.m.Repair(ctx, nil); !b.hasStaged() {
		t.Fatalf("got %v, want a partial copy", err)
	}
	promoting, promoted := context.WithTimeout(t.Context(), testTimeout)
	defer promoted()
	fs.setHook(func(path string) {
		if strings.Contains(path, "store.new") {
			<-promoting.Done()
		}
	})
	b.must(errors.Join(b.m.Promote(), promoting.Err()))
	promoted()
	poll.Until(t, "the partial copy is removed", func() bool { return !b.hasStaged() })
}

// TestDivergedStoreRejoins checks that a store with a damaged MANIFEST is replaced rather than
// reopened, and that neither that nor a slot repair causes a false difference.
func TestDivergedStoreRejoins(t *testing.T) {
	t.Parallel()
	for _, damaged := range []bool{false, true} {
		a, b := newNode(t, "a", backlog), newNode(t, "b", backlog)
		diverge(t, a, b, func() {
			a.put(0, 60, 10)
			a.put(5000, 5020, 10)
		})
		if damaged {
			files, err := a.m.Store().ScrubFiles("")
			a.must(err)
			for _, f := range files {
				if strings.Contains(f.Name, "MANIFEST") {
					a.flip(path.Join(a.dir, f.Name), 10)
					_ = a.m.Store().Scrub(t.Context(), f.Name, nil)
				}
			}
		}
		a.follow(b)
		converge(t, b, a)
		if st := b.m.Status(); (st.FullSyncs > 0) != damaged || (st.SlotSyncs > 0) == damaged {
			t.Errorf("damaged %v: got %+v", damaged, st)
		}
		if r := b.compare(CompareOptions{Slots: allSlots()}); len(r.Different) > 0 || r.Err != nil {
			t.Errorf("damaged %v: got the different slots %v and %v", damaged, r.Different, r.Err)
		}
	}
}

func TestTruncatedTablePreventsRewind(t *testing.T) {
	t.Parallel()
	a := newNode(t, "a")
	defer a.kill()
	a.put(0, 500, 100)
	store := a.m.Store()
	a.must(store.Flush(t.Context()))
	file := a.largest("store/*.sst")
	a.flip(file, 0)
	if err := store.Scrub(t.Context(), "store/"+path.Base(file), nil); err == nil || store.MayFailToReopen() {
		t.Errorf("got %v, want a corrupt block that allows a rewind", err)
	}
	f, err := a.o.FS.Create(file, vfs.WriteCategoryUnspecified)
	a.must(err)
	a.must(f.Close())
	if !store.MayFailToReopen() {
		t.Error("a truncated table allows a rewind")
	}
}

// TestRepairIsCancelledInReplay also checks that the next repair copes with the modified files.
func TestRepairIsCancelledInReplay(t *testing.T) {
	t.Parallel()
	var fs repairFS
	a, b := newPair(t, 100, fs.attach)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range soak.Size(2, 30) {
		ctx, cancel := context.WithCancel(t.Context())
		var left atomic.Int64
		left.Store(1 + rng.Int64N(80))
		fs.afterFiles(func() {
			a.putAcked(50, 100_000)
			fs.setHook(func(path string) {
				if strings.Contains(path, "store.new") && left.Add(-1) == 0 {
					cancel()
				}
			})
		})
		if err := b.m.Repair(ctx, nil); !errors.Is(err, context.Canceled) {
			b.must(err)
		}
		cancel()
	}
	b.must(b.m.Repair(t.Context(), nil))
	converge(t, a, b)
}

// TestRepairKeepsAcknowledgedWrites simulates power losses throughout a repair, and resumes from
// the first.
func TestRepairKeepsAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	var fs repairFS
	disk := vfs.NewCrashableMem()
	a, b := newPair(t, 100, func(n *node) { n.dir, n.o.FS = "/data", disk }, fs.attach)
	var mu sync.Mutex
	var crashes []vfs.FS
	var acked engine.Offset
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	fs.afterFiles(func() {
		acked = a.putAcked(10, 10)
		fs.setHook(func(string) {
			mu.Lock()
			defer mu.Unlock()
			if crashes == nil || rng.IntN(soak.Size(8, 1)) == 0 {
				crashes = append(crashes, disk.CrashClone(vfs.CrashCloneCfg{}))
			}
		})
	})
	b.must(b.m.Repair(t.Context(), nil))
	fs.hook.Store(nil)
	b.stop()
	for i, crashed := range crashes {
		c := newNode(t, fmt.Sprint("crash", i), func(n *node) { n.dir, n.o.FS, n.o.Follow = "/data", crashed, true })
		if end := c.m.Store().End(); end < acked {
			t.Errorf("%s: the log ends at %d, but %d was acknowledged", c.name, end, acked)
		}
		if i == 0 {
			c.follow(a)
			c.must(c.m.Repair(t.Context(), nil))
			if c.m.Status().Reused == 0 {
				t.Error("the repair did not resume")
			}
		}
		c.check()
		c.stop()
	}
}

func TestLatentManifestDamagePreventsRewind(t *testing.T) {
	t.Parallel()
	a, b := newNode(t, "a"), newNode(t, "b")
	b.follow(a)
	a.put(0, 300, 100)
	converge(t, a, b)
	b.must(b.m.Promote())
	a.put(0, 50, 10)
	a.flipManifest()
	a.m.o.Replace = func(ctx context.Context, swap func(string, engine.Options) error) (*engine.Store, error) {
		store, err := a.replace(ctx, swap)
		if store == nil {
			t.Errorf("the node has lost its store: %v", err)
		}
		return store, err
	}
	a.follow(b)
	converge(t, b, a)
	if st := b.m.Status(); st.FullSyncs != 1 {
		t.Errorf("got %d full syncs, want 1", st.FullSyncs)
	}
}

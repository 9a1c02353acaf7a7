package rollback

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/poll"
)

// fixture has a store with a tail, and the store that replaces it. The rollback files have their
// own disk.
type fixture struct {
	*testing.T
	*Manager
	store, next *engine.Store
	fork        engine.Offset
	disk        *vfs.MemFS
	storeDisk   *vfs.MemFS
	inject      func(errorfs.Op) error
	maxBytes    int64
	maxAge      time.Duration
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	f := &fixture{T: t, maxBytes: 1 << 30}
	for _, s := range []**engine.Store{&f.next, &f.store} {
		var err error
		f.storeDisk = vfs.NewMem()
		*s, err = engine.Open("/data", engine.Options{
			FS: f.storeDisk, CacheBytes: 1 << 20, RecordCacheBytes: 1 << 20, MemTableBytes: 1 << 20, LogSegmentBytes: 1 << 20, Databases: 4,
		})
		f.must(err)
		(*s).SetLogBacklog(1 << 30)
		t.Cleanup(func() { _ = (*s).Close() })
	}
	f.set("common", 1)
	f.fork = f.store.End()
	f.restart(vfs.NewCrashableMem(), f.store)
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// restart starts with the synced part of a disk.
func (f *fixture) restart(disk *vfs.MemFS, s *engine.Store) {
	f.disk, f.inject = disk.CrashClone(vfs.CrashCloneCfg{}), func(errorfs.Op) error { return nil }
	f.Manager = Open(Options{
		FS: errorfs.Wrap(f.disk, errorfs.InjectorFunc(func(op errorfs.Op) error { return f.inject(op) })), Dir: "/",
		Limits: func() (int64, time.Duration) { return f.maxBytes, f.maxAge }, Logger: slog.New(slog.DiscardHandler),
	})
	f.Adopt(s)
}

func (f *fixture) update(name string, fn func(*engine.Txn, engine.Key) error) {
	f.Helper()
	t := f.store.NewTxn()
	t.LockWorld()
	defer t.Discard()
	f.must(fn(t, f.store.Key(name)))
	f.must(t.Commit())
	f.must(f.store.Log().Sync())
}

func (f *fixture) set(name string, size int) {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	f.update(name, func(t *engine.Txn, k engine.Key) error { return types.SetString(t, k, value, 0) })
}

func (f *fixture) del(name string) {
	f.update(name, func(t *engine.Txn, k engine.Key) error {
		_, err := t.Delete(k)
		return err
	})
}

func (f *fixture) save() { f.must(f.Save(f.Context(), f.store, f.fork)) }

func (f *fixture) discard() {
	f.save()
	f.Adopt(f.next)
}

// savedNames returns the sorted keys of the newest RDB file.
func (f *fixture) savedNames() (names []string) {
	f.Helper()
	if f.Status().LastFile == "" {
		return nil
	}
	in, err := f.disk.Open(f.Status().LastFile)
	f.must(err)
	defer in.Close()
	file, err := rdb.OpenFile(in, 1<<30)
	f.must(err)
	for {
		e, err := file.Next()
		if errors.Is(err, io.EOF) {
			slices.Sort(names)
			return names
		}
		f.must(err)
		names = append(names, e.Key)
	}
}

func (f *fixture) expect(rollbacks int, counts Counts, names ...string) {
	f.Helper()
	if s, got := f.Status(), f.savedNames(); s.Rollbacks != rollbacks || s.Counts != counts || !slices.Equal(got, names) {
		f.Fatalf("got %+v with %q, want %d rollbacks and %+v with %q", s, got, rollbacks, counts, names)
	}
}

func (f *fixture) expectFiles(n int) {
	f.Helper()
	if names, _ := f.disk.List("/rollback"); len(names) != n {
		f.Fatalf("got the files %q, want %d", names, n)
	}
}

func TestPowerLossAtEveryStep(t *testing.T) {
	f := newFixture(t)
	f.set("a", 10)
	f.set("a", 300_000)
	f.del("common")
	var disks []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	f.inject = func(errorfs.Op) error {
		disks = append(disks, f.disk.CrashClone(vfs.CrashCloneCfg{}), f.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rng}))
		return nil
	}
	f.save()
	saved := len(disks)
	f.Adopt(f.next)
	for i, disk := range disks {
		if i < saved {
			f.restart(disk, f.store)
			f.expect(0, Counts{})
			f.save()
			disk = f.disk
		}
		f.restart(disk, f.next)
		f.expect(1, Counts{2, 2, 1}, "a")
		f.expectFiles(3)
	}
}

func TestRetryCountsOnce(t *testing.T) {
	f := newFixture(t)
	f.set("a", 10)
	f.save()
	f.inject = func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate {
			t.Errorf("the retry wrote %s", op.Path)
		}
		return nil
	}
	f.save()
	f.restart(f.disk, f.store)
	f.set("b", 10) // the sync failed, and the node was promoted again
	f.discard()
	f.expect(1, Counts{2, 2, 0}, "a", "b")
	f.expectFiles(2)
}

func TestWorseSaveKeepsEarlierFiles(t *testing.T) {
	f := newFixture(t)
	f.maxBytes = 1000
	f.set("a", 10)
	f.save()
	f.set("a", 2000)
	f.discard()
	f.expect(2, Counts{2, 1, 0}, "a")
}

func TestCancellationFailsSave(t *testing.T) {
	f := newFixture(t)
	f.set("a", 300_000)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.inject = func(errorfs.Op) error { cancel(); return nil }
	if err := f.Save(ctx, f.store, f.fork); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v", err)
	}
	f.expectFiles(0)
}

func TestSubKeyChanges(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"{a}point", "{a}range", "{a}unchanged"} {
		f.set(name, 500_000)
	}
	f.fork = f.store.End()
	f.update("{a}point", func(t *engine.Txn, k engine.Key) error {
		rec, _, err := t.Get(k)
		var sub, value []byte
		err = errors.Join(err, t.ScanSub(k.Slot, rec.ID, nil, func(s, v []byte) bool {
			sub, value = slices.Clone(s), slices.Clone(v)
			return false
		}))
		return errors.Join(err, t.PutSub(k.Slot, rec.ID, sub, value))
	})
	f.update("{a}range", func(t *engine.Txn, k engine.Key) error {
		rec, _, err := t.Get(k)
		return errors.Join(err, t.DeleteSubRange(k.Slot, rec.ID, engine.SubRange{}))
	})
	f.discard()
	f.expect(1, Counts{2, 2, 0}, "{a}point", "{a}range")
}

func TestDiscardedDeltas(t *testing.T) {
	f := newFixture(t)
	f.store.SetLogDeltas(true)
	f.set("{a}record", 3000)
	f.set("{a}chunk", 500_000)
	f.set("{a}unchanged", 500_000)
	f.fork = f.store.End()
	const edit = "a discarded edit"
	f.update("{a}record", func(t *engine.Txn, k engine.Key) error {
		rec, _, err := t.Get(k)
		return errors.Join(err, t.Put(k, rec.Header, append([]byte(edit), rec.Value...)))
	})
	f.update("{a}chunk", func(t *engine.Txn, k engine.Key) error {
		rec, _, err := t.Get(k)
		first := []byte{0, 0, 0, 0}
		value, _, errSub := t.PeekSub(k.Slot, rec.ID, first)
		return errors.Join(err, errSub, t.PutSub(k.Slot, rec.ID, first, append([]byte(edit), value[len(edit):]...)))
	})
	if logged := f.store.End() - f.fork; logged > 1000 {
		t.Fatalf("logged %d bytes, want two deltas", logged)
	}
	f.discard()
	f.expect(1, Counts{2, 2, 0}, "{a}chunk", "{a}record")
	in, err := f.disk.Open(f.Status().LastFile)
	f.must(err)
	defer in.Close()
	saved, err := io.ReadAll(in)
	f.must(err)
	if edits := strings.Count(string(saved), edit); edits != 2 || len(saved) < 503_000 {
		t.Errorf("saved %d bytes with %d edits, want both entire values", len(saved), edits)
	}
}

func TestHousekeepingIsNoRollback(t *testing.T) {
	f := newFixture(t)
	f.store.SetActiveExpire(false)
	f.update("expired", func(t *engine.Txn, k engine.Key) error {
		return t.Put(k, keys.Header{Type: keys.TypeString, ExpireAt: 1}, nil)
	})
	f.fork = f.store.End()
	f.store.SetActiveExpire(true)
	poll.Within(t, "the key is deleted", time.Minute, func() bool { return f.store.End() > f.fork })
	_, err := f.store.BeginImport([]uint16{7})
	f.must(errors.Join(err, f.store.Follow(), f.store.Promote()))
	f.set(string(keys.StagingName([]byte("a"), 1)), 10)
	f.discard()
	f.expect(0, Counts{})
	f.expectFiles(0)
}

// tightMeter grants every charge, but makes a transaction pack its writes.
type tightMeter struct{}

func (tightMeter) Charge(int) error         { return nil }
func (tightMeter) TryCharge(int) bool       { return true }
func (tightMeter) Refund(int)               {}
func (tightMeter) Err() error               { return nil }
func (tightMeter) Usage() (used, limit int) { return 1 << 20, 1 << 20 }

// Packed writes are logged in key order, which separates a record from its expiry entry.
func TestPackedRemovalOfExpiredKeysIsNoRollback(t *testing.T) {
	f := newFixture(t)
	f.store.SetActiveExpire(false)
	each := func(fn func(*engine.Txn, engine.Key) error) {
		f.update("", func(t *engine.Txn, _ engine.Key) (err error) {
			t.StartMeter(tightMeter{})
			defer t.StopMeter()
			for i := 0; i < 500 && err == nil; i++ {
				err = fn(t, f.store.Key(fmt.Sprint("{k}", i)))
			}
			return err
		})
	}
	each(func(t *engine.Txn, k engine.Key) error {
		return t.Put(k, keys.Header{Type: keys.TypeString, ExpireAt: 1}, nil)
	})
	f.fork = f.store.End()
	each(func(t *engine.Txn, k engine.Key) error {
		_, err := t.Delete(k)
		return err
	})
	f.discard()
	f.expect(0, Counts{})
}

func TestStoreWideChanges(t *testing.T) {
	f := newFixture(t)
	_, err := f.store.FlushSlot(keys.Slot([]byte("common")))
	f.must(err)
	f.update("", func(t *engine.Txn, _ engine.Key) error { return t.FlushAll() })
	f.update("", func(t *engine.Txn, _ engine.Key) error {
		return errors.Join(t.SwapDB(0, 1), t.SetLibraries([]byte("x")), t.SetCatalog(0, "i", []byte("x")))
	})
	f.discard()
	want := []string{changeSlots, changeFlush, changeDatabases, changeFunctions, changeSearch}
	if got := f.Status().StoreWide; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTailIsNotAllInTheLog(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{"dropped", "corrupt", "intact"} { // one per segment
		f.set(name, 700_000)
	}
	f.must(f.store.Flush(t.Context()))
	second := f.store.Log().Segments()[1]
	f.must(f.store.Log().Drop(second.Start))
	check := func(incomplete int, names ...string) {
		t.Helper()
		f.restart(vfs.NewCrashableMem(), f.store)
		f.discard()
		f.expect(1, Counts{int64(len(names)), int64(len(names)), 0}, names...)
		if f.Status().Incomplete != incomplete {
			t.Errorf("got %+v", f.Status())
		}
	}
	check(1, "corrupt", "intact")

	file, err := f.store.Resources().FS.OpenReadWrite("/data/log/"+second.Name, vfs.WriteCategoryUnspecified)
	f.must(err)
	_, err = file.WriteAt([]byte("corruption"), 1000)
	f.must(errors.Join(err, file.Close()))
	f.fork = second.Start
	check(1, "intact")

	f.fork = 0
	check(0, "common", "corrupt", "dropped", "intact")
}

func TestBadKeysAreSkipped(t *testing.T) {
	f := newFixture(t)
	f.maxBytes = 400_000
	f.set("a", 10)
	f.set("too large", 500_000)
	f.update("unreadable", func(t *engine.Txn, k engine.Key) error {
		return t.Put(k, keys.Header{Type: keys.TypeHash}, []byte("\xff\xff\xff"))
	})
	f.set("b", 300_000)
	f.discard()
	f.expect(1, Counts{4, 2, 0}, "a", "b")
}

func TestFullDisk(t *testing.T) {
	f := newFixture(t)
	for i := range 2 * maxOversized {
		f.set(fmt.Sprint(i), 200)
	}
	for _, space := range []int64{0, 100_000} {
		f.restart(vfs.NewCrashableMem(), f.store)
		f.inject = func(op errorfs.Op) error {
			if info, err := f.disk.Stat(op.Path); op.Kind == errorfs.OpFileWrite && err == nil && info.Size() >= space {
				return syscall.ENOSPC
			}
			return nil
		}
		f.discard()
		names := f.savedNames()
		if (len(names) > 0) != (space > 0) || len(names) > maxOversized {
			t.Errorf("saved %d keys in %d bytes", len(names), space)
		}
		want := Counts{2 * maxOversized, int64(len(names)), 0}
		f.expect(1, want, names...)
		space = 1 << 30
		f.maintain()
		f.restart(f.disk, f.next)
		f.expect(1, want, names...)
	}
}

func TestSpareBytes(t *testing.T) {
	t.Parallel()
	for free, want := range map[uint64]int64{20 << 30: 8 << 30, 3 << 30: 1 << 20, 800: 100, 0: 0} {
		if got := spareBytes(free, 2<<30); got != want {
			t.Errorf("%d bytes are free: got %d, want %d", free, got, want)
		}
	}
}

func TestUnlimitedSaveNeedsAllKeys(t *testing.T) {
	f := newFixture(t)
	f.maxBytes = math.MaxInt64
	f.set("a", 100_000)
	f.set("b", 100_000)
	setFree := func(bytes uint64) {
		f.storeDisk.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: bytes})
		poll.Until(t, "the store measures the disk", func() bool { free, _ := f.store.DiskSpace(); return free <= bytes && free >= bytes/2 })
	}
	wantFailure := func() {
		t.Helper()
		if err := f.Save(t.Context(), f.store, f.fork); err == nil || !strings.Contains(err.Error(), "rollback-max-size") {
			t.Fatalf("got %v, want an error that names the remedy", err)
		}
		f.expectFiles(0)
	}
	setFree(8 * 150_000)
	wantFailure()
	wantFailure()
	setFree(1 << 39)
	f.inject = func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	}
	wantFailure()
	f.inject = func(errorfs.Op) error { return nil }
	f.discard()
	f.expect(1, Counts{2, 2, 0}, "a", "b")
}

func TestLimits(t *testing.T) {
	f := newFixture(t)
	f.maxBytes, f.maxAge = 2500, time.Hour
	for _, name := range []string{"a", "b", "c"} {
		f.fork = f.store.End()
		f.set(name, 1000)
		f.discard()
	}
	f.restart(f.disk, f.next)
	f.expect(3, Counts{3, 2, 0}, "c")
	f.expectFiles(5)

	f.reports[1].Time = time.Now().Add(-2 * time.Hour)
	f.maintain()
	f.expect(2, Counts{2, 1, 0}, "c")
	f.expectFiles(3)

	f.must(f.disk.RemoveAll("/rollback"))
	f.maintain()
	f.expect(0, Counts{})
}

func TestCorruptReportKeepsData(t *testing.T) {
	f := newFixture(t)
	f.maxAge = time.Hour
	f.set("a", 10)
	f.discard()
	for _, text := range []string{"{", "{}"} {
		f.must(fsutil.ReplaceFile(f.disk, strings.TrimSuffix(f.Status().LastFile, valuesSuffix)+reportSuffix, []byte(text)))
		f.restart(f.disk, f.next)
		f.expect(1, Counts{}, "a")
	}
}

func TestDistinct(t *testing.T) {
	t.Parallel()
	passes, got := 0, map[string]int{}
	each := func(fn visitor) (err error) {
		passes++
		for i := range 3000 {
			err = errors.Join(err, fn(engine.Key{DB: uint8(i % 2), Name: fmt.Append(nil, i/4%250)}))
		}
		return err
	}
	count := func(k engine.Key) error {
		got[fmt.Sprint(k)]++
		return nil
	}
	if all, err := distinct(each, 50, func() bool { return false }, count); !all || err != nil || len(got) != 500 || passes < 10 {
		t.Fatalf("got %v, %v, and %d keys in %d passes", all, err, len(got), passes)
	}
	for k, n := range got {
		if n != 1 {
			t.Errorf("got %s %d times", k, n)
		}
	}
	passes = 0
	if all, _ := distinct(each, 50, func() bool { return passes > 0 }, count); all || passes != 1 {
		t.Errorf("got %v after %d passes", all, passes)
	}
}

// TestRetrySavesWhatFitsNow raises the limit between a failed sync and the next one.
func TestRetrySavesWhatFitsNow(t *testing.T) {
	f := newFixture(t)
	f.set("a", 1000)
	f.set("b", 1000)
	f.maxBytes = 1500
	f.save()
	f.maxBytes = 1 << 20
	f.discard()
	f.expect(1, Counts{2, 2, 0}, "a", "b")
}

func TestRetryRenewsTheAge(t *testing.T) {
	f := newFixture(t)
	f.set("a", 10)
	f.save()
	f.maxAge, f.reports[0].Time = time.Hour, time.Now().Add(-2*time.Hour)
	f.discard()
	f.expect(1, Counts{1, 1, 0}, "a")
}

package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
	"github.com/cairndb/cairn/engine/internal/offline"
	"github.com/cairndb/cairn/engine/keys"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// faults fails selected file system operations while it is enabled.
type faults struct {
	on   atomic.Bool
	err  error
	hits func(op errorfs.Op) bool
}

func (f *faults) String() string { return "faults" }

func (f *faults) MaybeError(op errorfs.Op) error {
	if f.on.Load() && f.hits(op) {
		return f.err
	}
	return nil
}

// writesTo matches writes, creations and preallocations of files whose path contains part.
func writesTo(part string) func(errorfs.Op) bool {
	return func(op errorfs.Op) bool {
		switch op.Kind {
		case errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpFileWriteAt, errorfs.OpFilePreallocate:
			return strings.Contains(op.Path, part)
		}
		return false
	}
}

func syncsOf(part string) func(errorfs.Op) bool {
	return func(op errorfs.Op) bool {
		switch op.Kind {
		case errorfs.OpFileSync, errorfs.OpFileSyncData:
			return strings.Contains(op.Path, part)
		}
		return false
	}
}

// setOne sets a key in its own transaction, and waits until the write is stable.
func setOne(s *Store, name, value string) error {
	tx := s.lockKeys([]Key{key(name)}, true) // reuses a transaction; a new one takes 55 KB
	defer s.embedded.Put(tx)
	if err := tx.Put(key(name), stringHeader, []byte(value)); err != nil {
		tx.Discard()
		return err
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	return s.WaitStable(context.Background(), tx.Barrier())
}

func mustSet(t testing.TB, s *Store, name, value string) {
	t.Helper()
	if err := setOne(s, name, value); err != nil {
		t.Fatal(err)
	}
}

func fill(t testing.TB, s *Store, n int) {
	t.Helper()
	for i := range n {
		mustSet(t, s, fmt.Sprint("fill", i), strings.Repeat("x", 100))
	}
}

func wantKeys(t testing.TB, s *Store, n int) {
	t.Helper()
	for i := range n {
		if _, ok := get(t, s, fmt.Sprint("fill", i)); !ok {
			t.Fatalf("fill%d was lost", i)
		}
	}
	checkStore(t, s)
}

func TestLogDiskFull(t *testing.T) {
	t.Parallel()
	f := &faults{err: syscall.ENOSPC, hits: writesTo("/" + datadir.LogDir + "/")}
	mem := vfs.NewCrashableMem()
	o := testOptions(errorfs.Wrap(mem, f))
	o.SyncPolicy = wal.Always
	s := openTest(t, "d", o)
	fill(t, s, 100)
	f.on.Store(true)
	applied := map[string]bool{}
	var rejected error
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	for i := 0; rejected == nil; i++ {
		tx := s.NewTxn()
		name := fmt.Sprint("full", i)
		tx.Lock([]uint16{key(name).Slot}, true)
		mustPut(t, tx, name, strings.Repeat("y", 1000), 0)
		if rejected = tx.Commit(); rejected != nil {
			if _, ok := get(t, s, name); ok {
				t.Fatal("a rejected write is visible")
			}
			break
		}
		applied[name] = true
		_ = s.WaitStable(ctx, tx.Barrier())
	}
	if !errors.Is(rejected, ErrReadOnly) {
		t.Fatalf("got %v, want ErrReadOnly", rejected)
	}
	if _, err := s.TryAdmitWrite(); len(applied) > 0 && !errors.Is(err, ErrReadOnly) {
		t.Errorf("TryAdmitWrite: %v", err)
	}
	f.on.Store(false)
	poll.Until(t, "the log recovers", func() bool { return setOne(s, "after", "1") == nil })
	for name := range applied {
		if _, ok := get(t, s, name); !ok {
			t.Fatalf("%s was applied but lost", name)
		}
	}
	crashed := mem.CrashClone(vfs.CrashCloneCfg{})
	again := openTest(t, "d", testOptions(crashed))
	wantKeys(t, again, 100)
	for name := range applied {
		if _, ok := get(t, again, name); !ok {
			t.Fatalf("%s was made stable but lost", name)
		}
	}
}

func TestStoreDiskFull(t *testing.T) {
	t.Parallel()
	for _, part := range []string{".sst", ".blob", "MANIFEST"} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			f := &faults{err: syscall.ENOSPC, hits: writesTo(part)}
			mem := vfs.NewCrashableMem()
			o := testOptions(errorfs.Wrap(mem, f))
			s := openTest(t, "d", o)
			fill(t, s, 200)
			f.on.Store(true)
			done := make(chan error, 1)
			go func() { done <- s.Flush(context.Background()) }()
			poll.Until(t, "writes are rejected", func() bool {
				_, err := s.TryAdmitWrite()
				return errors.Is(err, ErrReadOnly)
			})
			if part != "MANIFEST" { // a MANIFEST that cannot be written at all is fatal
				f.on.Store(false)
				if err := <-done; err != nil {
					t.Fatal(err)
				}
				poll.Until(t, "writes are accepted again", func() bool { ok, _ := s.TryAdmitWrite(); return ok })
				mustSet(t, s, "after", "1")
				wantKeys(t, s, 200)
			} else {
				poll.Until(t, "the store has failed", func() bool { return s.Err() != nil })
			}
			f.on.Store(false)
			_ = s.Close()
			again := openTest(t, "d", testOptions(mem))
			wantKeys(t, again, 200)
		})
	}
}

// TestStopUnwritable checks that Close does not wait for a full or failing disk, whether the
// failure occurs before or during Close, and that the next start recovers everything.
func TestStopUnwritable(t *testing.T) {
	t.Parallel()
	dirSync := func(op errorfs.Op) bool {
		return op.Kind == errorfs.OpFileSync && strings.HasSuffix(op.Path, "/"+datadir.StoreDir)
	}
	for name, f := range map[string]*faults{
		"full":           {err: syscall.ENOSPC, hits: writesTo(".sst")},
		"table":          {err: syscall.EIO, hits: writesTo(".sst")},
		"table sync":     {err: syscall.EIO, hits: syncsOf(".sst")},
		"values":         {err: syscall.EIO, hits: writesTo(".blob")},
		"directory sync": {err: syscall.EIO, hits: dirSync},
	} {
		for _, known := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/known=%v", name, known), func(t *testing.T) {
				t.Parallel()
				f := &faults{err: f.err, hits: f.hits}
				mem := vfs.NewCrashableMem()
				s := openTest(t, "d", testOptions(errorfs.Wrap(mem, f)))
				fill(t, s, 200)
				f.on.Store(true)
				if known {
					go func() { _ = s.Flush(context.Background()) }()
					poll.Until(t, "a flush fails", func() bool { return s.db.Stats().BackgroundErrors > 0 })
				}
				done := make(chan error, 1)
				go func() { done <- s.Close() }()
				var err error
				poll.Until(t, "the store stops", func() bool {
					select {
					case err = <-done:
						return true
					default:
						return false
					}
				})
				if !errors.Is(err, f.err) {
					t.Errorf("Close: %v", err)
				}
				wantKeys(t, openTest(t, "d", testOptions(mem)), 200)
			})
		}
	}
}

// TestStopWithoutLog checks that Close does not wait for an unwritable log while a flush is blocked
// on it.
func TestStopWithoutLog(t *testing.T) {
	t.Parallel()
	reached, stalled := make(chan struct{}), make(chan struct{})
	flushes := sync.OnceFunc(func() { close(reached) })
	toLog, table := writesTo("/"+datadir.LogDir+"/"), syncsOf(".sst")
	var broken atomic.Bool
	f := &faults{err: syscall.EFBIG, hits: func(op errorfs.Op) bool {
		if table(op) { // only the flush's MANIFEST write remains
			flushes()
			<-stalled
		}
		return broken.Load() && toLog(op)
	}}
	mem := vfs.NewCrashableMem()
	s := openTest(t, "d", testOptions(errorfs.Wrap(mem, f)))
	fill(t, s, 200)
	if err := s.drainer.drain(); err != nil {
		t.Fatal(err)
	}
	f.on.Store(true)
	if _, err := s.db.AsyncFlush(); err != nil {
		t.Fatal(err)
	}
	<-reached
	broken.Store(true)
	for i := 0; s.log.Err() == nil; i++ {
		_ = setOne(s, fmt.Sprint("full", i), strings.Repeat("y", 1000))
	}
	close(stalled)
	poll.Until(t, "the flush waits for the log, and the monitor for the flush", func() bool {
		stacks := make([]byte, 4<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		return bytes.Contains(stacks, []byte(".syncLog")) && bytes.Contains(stacks, []byte(".logLock"))
	})
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		if err := s.Close(); err == nil {
			t.Error("Close did not report writes missing from the log")
		}
	}()
	poll.Until(t, "the store stops", func() bool {
		select {
		case <-closed:
			return true
		default:
			return false
		}
	})
	wantKeys(t, openTest(t, "d", testOptions(mem)), 200)
}

// TestPersistentStallRejectsWrites checks that writes are rejected rather than blocked once memory
// is full of data that cannot be written, and that they resume when it can.
func TestPersistentStallRejectsWrites(t *testing.T) {
	t.Parallel()
	f := &faults{err: syscall.EIO, hits: writesTo(".sst")}
	s := openTest(t, "d", testOptions(errorfs.Wrap(vfs.NewMem(), f)))
	f.on.Store(true)
	written := 0
	for ; ; written++ {
		if err := s.AdmitWrite(context.Background()); err != nil {
			if !errors.Is(err, ErrReadOnly) || !errors.Is(err, f.err) {
				t.Errorf("AdmitWrite: %v", err)
			}
			break
		}
		mustSet(t, s, fmt.Sprint("fill", written), strings.Repeat("x", 10_000))
	}
	f.on.Store(false)
	poll.Until(t, "writes are accepted again", func() bool { ok, _ := s.TryAdmitWrite(); return ok })
	wantKeys(t, s, written)
}

// TestBallastAllowsManifestWrite uses a disk that is full as long as the ballast file exists.
func TestBallastAllowsManifestWrite(t *testing.T) {
	t.Parallel()
	mem := vfs.NewCrashableMem()
	f := &faults{err: syscall.ENOSPC}
	f.hits = func(op errorfs.Op) bool {
		if !writesTo("MANIFEST")(op) {
			return false
		}
		_, err := mem.Stat(mem.PathJoin("d", datadir.BallastFile))
		return err == nil
	}
	o := testOptions(errorfs.Wrap(largeDiskFS{mem}, f))
	s := openTest(t, "d", o)
	fill(t, s, 50)
	f.on.Store(true)
	if err := s.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	if s.Err() != nil {
		t.Fatalf("the store has failed: %v", s.Err())
	}
	f.on.Store(false)
	poll.Until(t, "the ballast is recreated", func() bool {
		_, err := mem.Stat(mem.PathJoin("d", datadir.BallastFile))
		return err == nil
	})
	wantKeys(t, s, 50)
}

// largeDiskFS reports the free space that the test sets.
type largeDiskFS struct{ *vfs.MemFS }

func (fs largeDiskFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 40, TotalBytes: 1 << 41}, nil
}

func TestFreeSpaceGuard(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 31})
	o := testOptions(mem)
	o.FreeSpaceReserve = 100 << 20
	s := openTest(t, "d", o)
	if err := s.AdmitWrite(context.Background()); err != nil {
		t.Fatal(err)
	}
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 99 << 20, TotalBytes: 1 << 31})
	poll.Until(t, "the guard detects low disk space", func() bool {
		err := s.AdmitWrite(context.Background())
		return errors.Is(err, ErrReadOnly) && errors.Is(err, ErrDiskFull)
	})
	if err := s.AdmitDelete(context.Background()); err != nil {
		t.Errorf("a delete within the reserve: %v", err)
	}
	mem.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 31})
	poll.Until(t, "writes are accepted again", func() bool { return s.AdmitWrite(context.Background()) == nil })
	s.SetFreeSpaceReserve(2 << 30)
	if err := s.AdmitWrite(context.Background()); !errors.Is(err, ErrDiskFull) {
		t.Errorf("after raising the reserve: got %v, want ErrDiskFull", err)
	}
}

// TestPermanentFailures checks that the store rejects writes after an error with an unknown
// outcome, and that the next start recovers all acknowledged writes.
func TestPermanentFailures(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]*faults{
		"log sync":       {err: syscall.EIO, hits: syncsOf("/" + datadir.LogDir + "/")},
		"manifest write": {err: syscall.EIO, hits: writesTo("MANIFEST")},
		"manifest sync":  {err: syscall.EIO, hits: syncsOf("MANIFEST")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mem := vfs.NewCrashableMem()
			o := testOptions(errorfs.Wrap(mem, f))
			o.SyncPolicy = wal.Always
			failed := make(chan error, 1)
			o.OnFailure = func(err error) { failed <- err }
			s := openTest(t, "d", o)
			fill(t, s, 100)
			f.on.Store(true)
			if strings.HasPrefix(name, "manifest") {
				ctx, cancel := context.WithCancel(context.Background())
				go func() { err := <-failed; cancel(); failed <- err }()
				_ = s.Flush(ctx)
			} else if err := setOne(s, "lost", "1"); err == nil {
				t.Fatal("a write was acknowledged without a sync")
			}
			if err := <-failed; err == nil {
				t.Error("the failure was reported without its cause")
			}
			if err := setOne(s, "rejected", "1"); !errors.Is(err, ErrReadOnly) {
				t.Errorf("got %v, want ErrReadOnly", err)
			}
			if s.Err() == nil || !s.Stats().Failed {
				t.Error("the store does not report its failure")
			}
			crashed := mem.CrashClone(vfs.CrashCloneCfg{})
			_ = s.Close()
			f.on.Store(false)
			wantKeys(t, openTest(t, "d", testOptions(crashed)), 100)
		})
	}
}

// TestOpenFailures checks that a failed Open reports the cause, changes nothing, and succeeds once
// the cause is removed.
func TestOpenFailures(t *testing.T) {
	t.Parallel()
	anyWrite := func(op errorfs.Op) bool { return op.Kind.ReadOrWrite() == errorfs.OpIsWrite }
	for name, f := range map[string]*faults{
		"disk full":      {err: syscall.ENOSPC, hits: writesTo("")},
		"log disk full":  {err: syscall.ENOSPC, hits: writesTo("/" + datadir.LogDir + "/")},
		"manifest error": {err: syscall.EIO, hits: writesTo("MANIFEST")},
		"read-only":      {err: syscall.EROFS, hits: anyWrite},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mem := vfs.NewCrashableMem()
			o := testOptions(errorfs.Wrap(mem, f))
			s := openTest(t, "d", o)
			fill(t, s, 100)
			if err := s.log.Sync(); err != nil {
				t.Fatal(err)
			}
			crashed := mem.CrashClone(vfs.CrashCloneCfg{})
			o.FS = errorfs.Wrap(crashed, f)
			f.on.Store(true)
			if s, err := Open("d", o); err == nil {
				_ = s.Close()
				t.Fatal("Open succeeded")
			} else if !errors.Is(err, f.err) {
				t.Errorf("the error does not wrap the cause: %v", err)
			}
			f.on.Store(false)
			wantKeys(t, openTest(t, "d", o), 100)
		})
	}
}

// TestFailedDirectorySync fails each sync of the store's directory in turn, from Open to a flush.
// Pebble would panic at those that follow the move of a marker.
func TestFailedDirectorySync(t *testing.T) {
	t.Parallel()
	mem := vfs.NewCrashableMem()
	s := openTest(t, "d", testOptions(mem))
	fill(t, s, 20)
	if err := s.log.Sync(); err != nil {
		t.Fatal(err)
	}
	for nth := int64(1); ; nth++ {
		var syncs atomic.Int64
		f := &faults{err: syscall.EIO, hits: func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpFileSync && path.Base(op.Path) == datadir.StoreDir && syncs.Add(1) == nth
		}}
		f.on.Store(true)
		disk := mem.CrashClone(vfs.CrashCloneCfg{})
		o := testOptions(dirFaults{disk, f})
		ctx, cancel := context.WithCancel(t.Context())
		o.OnFailure = func(error) { cancel() }
		if s, err := Open("d", o); err == nil {
			_ = s.Flush(ctx)
			_ = s.Close()
		} else if !errors.Is(err, syscall.EIO) {
			t.Errorf("sync %d: the error does not wrap the cause: %v", nth, err)
		}
		cancel()
		wantKeys(t, openTest(t, "d", testOptions(disk.CrashClone(vfs.CrashCloneCfg{}))), 20)
		if syncs.Load() < nth {
			if nth <= 2 {
				t.Errorf("only %d syncs have failed", nth-1)
			}
			return
		}
	}
}

// dirFaults injects faults into the syncs of directories, whose paths errorfs does not report.
type dirFaults struct {
	vfs.FS
	faults *faults
}

func (fs dirFaults) OpenDir(name string) (vfs.File, error) {
	dir, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return errorfs.WrapFile(dir, errorfs.InjectorFunc(func(op errorfs.Op) error {
		op.Path = name
		return fs.faults.MaybeError(op)
	})), nil
}

// files lists the files in a directory whose names match the pattern.
func files(t testing.TB, fs vfs.FS, dir, pattern string) []string {
	t.Helper()
	names, err := fs.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, n := range names {
		if ok, _ := path.Match(pattern, n); ok {
			found = append(found, fs.PathJoin(dir, n))
		}
	}
	slices.Sort(found)
	return found
}

// largestFile returns the largest matching file. Such a table has several blocks; the node-local
// keys, which Open requires, are in another table or in the last block.
func largestFile(t testing.TB, fs vfs.FS, dir, pattern string) (great string) {
	t.Helper()
	size := int64(0)
	for _, name := range files(t, fs, dir, pattern) {
		if info, err := fs.Stat(name); err == nil && info.Size() > size {
			great, size = name, info.Size()
		}
	}
	return great
}

func readAll(t testing.TB, fs vfs.FS, name string) []byte {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return b
}

// flip changes a bit in the middle of a file.
func flip(t testing.TB, fs vfs.FS, name string, at float64) {
	t.Helper()
	b := readAll(t, fs, name)
	b[int(float64(len(b))*at)] ^= 0x10
	if err := fsutil.WriteFile(fs, name, b); err != nil {
		t.Fatal(err)
	}
}

func TestCorruption(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	// build returns a file system with a store that was either closed cleanly, or killed with its
	// entire log left to replay.
	build := func(t *testing.T, clean bool, backlog uint64) *vfs.MemFS {
		mem := vfs.NewCrashableMem()
		o := testOptions(mem)
		o.LogBacklogBytes = backlog
		o.LogSegmentBytes = 64 << 10
		o.SeparateBytes = 1 << 20
		if !clean {
			o.MemTableBytes = 8 << 20
		}
		s := openTest(t, "d", o)
		fill(t, s, 2000)
		if err := s.log.Sync(); err != nil {
			t.Fatal(err)
		}
		if !clean {
			mem = mem.CrashClone(vfs.CrashCloneCfg{})
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		return mem
	}
	store, log := "d/"+datadir.StoreDir, "d/"+datadir.LogDir
	t.Run("log", func(t *testing.T) {
		t.Parallel()
		mem := build(t, false, 0)
		flip(t, mem, files(t, mem, log, "*.log")[1], 0.4)
		if _, err := Open("d", testOptions(mem)); !errors.Is(err, wal.ErrCorrupt) && !errors.Is(err, ErrCorrupt) {
			t.Errorf("Open: %v", err)
		}
	})
	t.Run("missing segment", func(t *testing.T) {
		t.Parallel()
		mem := build(t, false, 0)
		if err := mem.Remove(files(t, mem, log, "*.log")[1]); err != nil {
			t.Fatal(err)
		}
		if _, err := Open("d", testOptions(mem)); !errors.Is(err, wal.ErrMissingSegment) && !errors.Is(err, ErrCorrupt) {
			t.Errorf("Open: %v", err)
		}
	})
	t.Run("sst", func(t *testing.T) {
		t.Parallel()
		mem := build(t, true, 0)
		flip(t, mem, largestFile(t, mem, store, "*.sst"), 0.2)
		r, err := Check(context.Background(), "d", testOptions(mem))
		if err == nil {
			err = r.Err()
		}
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("Check: %v", err)
		}
		s := openTest(t, "d", testOptions(mem))
		bad := len(unreadable(t, s, 2000))
		good := 2000 - bad
		if bad == 0 || good == 0 {
			t.Errorf("got %d unreadable and %d readable keys, want some of each", bad, good)
		}
		if r == nil || r.ProblemCount != 1 || !strings.Contains(r.Problems[0], "could not be read") || r.Keys < uint64(good)/2 {
			t.Errorf("%d keys are readable, but Check reported %+v", good, r)
		}
	})
	// Pebble treats a corrupt MANIFEST record as the end of the file. Reverting to an older version
	// is harmless if the log still has all later writes; otherwise Open must fail.
	for _, backlog := range []uint64{0, 1 << 30} {
		for _, at := range soak.Every(2, []float64{0.05, 0.3, 0.6, 0.9}) {
			t.Run(fmt.Sprintf("manifest/backlog=%d/at=%v", backlog, at), func(t *testing.T) {
				t.Parallel()
				mem := build(t, true, backlog)
				flip(t, mem, files(t, mem, store, "MANIFEST-*")[0], at)
				s, err := Open("d", testOptions(mem))
				if err != nil {
					return
				}
				t.Cleanup(func() { _ = s.Close() })
				wantKeys(t, s, 2000)
			})
		}
	}
}

// TestLostCounters checks that, after a crash, a corrupt block with slot counters makes only those
// slots read-only.
func TestLostCounters(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 2000
	mem := vfs.NewCrashableMem()
	o := testOptions(mem)
	o.SeparateBytes = 1 << 20
	o.SyncPolicy = wal.Always
	s := openTest(t, "d", o)
	fill(t, s, n)
	if err := s.Flush(context.Background()); err != nil {
		t.Fatal(err)
	}
	o.SyncPolicy = wal.No // each sync copies the whole file, so only crash syncs from here on
	// crash simulates a crash of s and opens the result.
	crash := func() *Store {
		if err := s.log.Sync(); err != nil {
			t.Fatal(err)
		}
		mem = mem.CrashClone(vfs.CrashCloneCfg{})
		o.FS = mem
		return openTest(t, "d", o)
	}
	intact := mem.CrashClone(vfs.CrashCloneCfg{})
	mem = mem.CrashClone(vfs.CrashCloneCfg{})
	o.FS = mem
	flip(t, mem, largestFile(t, mem, "d/"+datadir.StoreDir, "*.sst"), 0.2)
	corrupted := mem.CrashClone(vfs.CrashCloneCfg{})
	r, err := Check(context.Background(), "d", o)
	if err != nil || r.ProblemCount != 1 || !strings.Contains(r.Problems[0], "could not be read") {
		t.Errorf("Check: %+v, %v", r, err)
	}
	s = openTest(t, "d", o)
	bad, lost := unreadable(t, s, n), readOnlySlots(t, s, n)
	if len(bad) == 0 || len(bad) > n/10 || len(lost) < 4 || len(lost) > n/10 {
		t.Fatalf("of %d keys, %d are unreadable and %d slots are read-only", n, len(bad), len(lost))
	}
	again := func(how string, lost []uint16) {
		t.Helper()
		if got := unreadable(t, s, n); !slices.Equal(got, bad) {
			t.Errorf("after %s: got %d unreadable keys, want %d", how, len(got), len(bad))
		}
		if got := readOnlySlots(t, s, n); !slices.Equal(got, lost) {
			t.Errorf("after %s: got read-only slots %v, want %v", how, got, lost)
		}
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	again("a clean stop", lost)
	s = crash()
	again("another crash", lost)
	t.Run("replica", func(t *testing.T) { testReplicaRestoresCounters(t, intact, corrupted, o, n, lost) })

	// An import from another node repairs a slot.
	if _, err := s.BeginImport(lost[:1]); !errors.Is(err, ErrSlotInUse) {
		t.Errorf("BeginImport of a slot that may have keys: got %v, want ErrSlotInUse", err)
	}
	if _, err := s.DropSlots(lost[:2]); err != nil {
		t.Fatal(err)
	}
	if _, err := s.BeginImport(lost[:1]); err != nil {
		t.Fatal(err)
	}
	s = crash()
	if got := s.Importing(); !slices.Equal(got, lost[:1]) {
		t.Errorf("got importing slots %v, want %v", got, lost[:1])
	}
	if _, err := s.EndImport(lost[:1]); err != nil {
		t.Fatal(err)
	}
	if got := readOnlySlots(t, s, n); !slices.Equal(got, lost[2:]) {
		t.Errorf("after an import: got read-only slots %v, want %v", got, lost[2:])
	}

	// A slot repair, which writes only to Pebble, also restores the counters.
	repaired := (&keys.Counters{NextID: 7}).Append(nil)
	if err := errors.Join(offline.EmptySlots(s.db, lost[2:3]),
		s.db.Set(keys.AppendCounters(nil, lost[2]), repaired, pebble.NoSync), s.Flush(context.Background())); err != nil {
		t.Fatal(err)
	}
	s = crash()
	if got := readOnlySlots(t, s, n); !slices.Equal(got, lost[3:]) {
		t.Errorf("after a repair: got read-only slots %v, want %v", got, lost[3:])
	}

	// FLUSHDB must not become a FLUSHALL: other databases may have keys in these slots.
	tx := s.NewTxn()
	tx.LockWorld()
	if err := errors.Join(tx.FlushDB(0), tx.Commit()); err != nil {
		t.Fatal(err)
	}
	if got := readOnlySlots(t, s, n); !slices.Equal(got, lost[3:]) {
		t.Errorf("after FLUSHDB: got read-only slots %v, want %v", got, lost[3:])
	}
	tx.LockWorld()
	if err := errors.Join(tx.FlushAll(), tx.Commit()); err != nil {
		t.Fatal(err)
	}
	s = crash()
	if got := readOnlySlots(t, s, n); len(got) > 0 {
		t.Errorf("after FLUSHALL: got read-only slots %v, want none", got)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	for i := range n {
		if _, ok := get(t, s, fmt.Sprintf("{fill%d}", i)); !ok {
			t.Fatalf("{fill%d}, written after FLUSHALL, was lost", i)
		}
	}
	tx = s.NewTxn()
	tx.Lock(lost[3:4], true)
	defer tx.Discard()
	if id, err := tx.NewID(lost[3]); err != nil || id < 1<<32 {
		t.Errorf("after FLUSHALL the next id is %d, which may have been in use: %v", id, err)
	}
}

// testReplicaRestoresCounters makes the corrupt store follow one with the same history, and checks
// that the primary's log records restore its counters.
func testReplicaRestoresCounters(t *testing.T, intact, corrupted *vfs.MemFS, o Options, n int, lost []uint16) {
	o.FS = intact
	primary := openTest(t, "d", o)
	o.FS, o.Follow = corrupted, true
	replica := openTest(t, "d", o)
	readOnlySlots(t, primary, n)
	catchUp(t, rand.New(rand.NewPCG(1, 1)), primary, replica)
	for _, slot := range lost {
		if got, want := replica.SlotCounts(slot), primary.SlotCounts(slot); got != want {
			t.Errorf("slot %d: got counts %+v on the replica, want %+v as on the primary", slot, got, want)
		}
	}
	if err := replica.Promote(); err != nil {
		t.Fatal(err)
	}
	if got := readOnlySlots(t, replica, n); len(got) > 0 {
		t.Errorf("got read-only slots %v, want none", got)
	}
}

// unreadable reads the keys written by fill, and returns the numbers of those that cannot be read.
func unreadable(t testing.TB, s *Store, n int) (bad []int) {
	t.Helper()
	tx := s.NewTxn()
	for i := range n {
		k := key(fmt.Sprint("fill", i))
		tx.Lock([]uint16{k.Slot}, false)
		_, ok, err := tx.Get(k)
		tx.Discard()
		if errors.Is(err, ErrCorrupt) {
			bad = append(bad, i)
		} else if err != nil || !ok {
			t.Fatalf("%s: %v, %v", k.Name, ok, err)
		}
	}
	return bad
}

// readOnlySlots writes to the slots of all keys written by fill, and returns, in ascending order,
// those that reject writes because their counters are lost.
func readOnlySlots(t testing.TB, s *Store, n int) (slots []uint16) {
	t.Helper()
	for i := range n {
		name := fmt.Sprintf("{fill%d}", i)
		if err := setOne(s, name, "1"); errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), "counters") {
			slots = append(slots, key(name).Slot)
		} else if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	slices.Sort(slots)
	return slices.Compact(slots)
}

func TestWrongAppliedOffset(t *testing.T) {
	t.Parallel()
	for name, shift := range map[string]uint64{"not a record boundary": ^uint64(0), "beyond the end": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mem := vfs.NewMem()
			s := openTest(t, "d", testOptions(mem))
			fill(t, s, 10)
			if err := s.drainer.drain(); err != nil {
				t.Fatal(err)
			}
			applied, err := s.db.AppliedOffset(false)
			if err != nil {
				t.Fatal(err)
			}
			b := s.db.NewBatch()
			if err := s.db.ApplyAt(b, keys.AppliedKey, applied+shift); err != nil {
				t.Fatal(err)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			if _, err := Open("d", testOptions(mem)); !errors.Is(err, ErrCorrupt) {
				t.Errorf("Open: %v", err)
			}
		})
	}
}

func TestDataDir(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	s := openTest(t, "d", testOptions(mem))
	if _, err := Open("d", testOptions(mem)); !errors.Is(err, ErrLocked) {
		t.Errorf("second Open: got %v, want ErrLocked", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Errorf("second Close: %v", err)
	}
	if err := fsutil.WriteFile(mem, "d/"+datadir.VersionFile, []byte("cairn data folder, format 1\n")); err != nil {
		t.Fatal(err)
	}
	r, err := Check(context.Background(), "d", testOptions(mem))
	if err == nil {
		err = r.Err()
	}
	dir := datadir.Dir{FS: mem, Path: "d"}
	if current, _ := dir.CheckVersion(); err != nil || current {
		t.Errorf("checking an older directory: %v, upgraded: %v", err, current)
	}
	if err := openTest(t, "d", testOptions(mem)).Close(); err != nil {
		t.Fatal(err)
	}
	if current, err := dir.CheckVersion(); err != nil || !current {
		t.Errorf("an older directory was not upgraded: %v", err)
	}
	if err := fsutil.WriteFile(mem, "d/"+datadir.VersionFile, []byte("cairn data folder, version 99\n")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open("d", testOptions(mem)); !errors.Is(err, ErrDataDir) || !strings.Contains(err.Error(), datadir.VersionFile) {
		t.Errorf("newer directory: got %v, want ErrDataDir and the file's name", err)
	}
	_ = mem.MkdirAll("redis/appendonlydir", 0o755)
	if _, err := Open("redis", testOptions(mem)); !errors.Is(err, ErrDataDir) {
		t.Errorf("foreign directory: got %v, want ErrDataDir", err)
	}
	if _, err := Check(context.Background(), "nothing", testOptions(mem)); err == nil {
		t.Error("Check succeeded on a missing directory")
	}
}

// TestCheckDetectsLogicalCorruption injects corruption that checksums cannot detect.
func TestCheckDetectsLogicalCorruption(t *testing.T) {
	t.Parallel()
	k := key("k")
	meta := keys.AppendMeta(nil, k.Slot, 0, k.Name)
	var h keys.Header
	for name, inject := range map[string]func(b *pebble.Batch){
		"lost key": func(b *pebble.Batch) { _ = b.Delete(meta, nil) },
		"extra key": func(b *pebble.Batch) {
			_ = b.Set(keys.AppendMeta(nil, 7, 0, []byte("x")), stringHeader.Append(nil), nil)
		},
		"bad header":   func(b *pebble.Batch) { _ = b.Set(meta, []byte{9}, nil) },
		"lost expiry":  func(b *pebble.Batch) { h = stringHeader; h.ExpireAt = 99; _ = b.Set(meta, h.Append(nil), nil) },
		"extra expiry": func(b *pebble.Batch) { _ = b.Set(keys.AppendExpiry(nil, 3, 5, 0, 0, []byte("x")), nil, nil) },
		"orphan":       func(b *pebble.Batch) { _ = b.Set(keys.AppendSub(nil, k.Slot, 5, nil), nil, nil) },
		"unknown key":  func(b *pebble.Batch) { _ = b.Set([]byte{0xF0, 'z'}, nil, nil) },
		"bad table":    func(b *pebble.Batch) { _ = b.Set(keys.DatabasesKey, nil, nil) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openTest(t, "d", testOptions(vfs.NewMem()))
			mustSet(t, s, "k", "v")
			checkStore(t, s)
			b := s.db.NewBatch()
			inject(b)
			if err := b.Commit(pebble.NoSync); err != nil {
				t.Fatal(err)
			}
			r, err := s.Check(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			if !errors.Is(r.Err(), ErrCorrupt) {
				t.Error("Check found no corruption")
			}
		})
	}
}

// TestScanUnreadable checks that SCAN, KEYS, RANDOMKEY and CLUSTER GETKEYSINSLOT return a read
// error rather than treating it as the end of the slot.
func TestScanUnreadable(t *testing.T) {
	t.Parallel()
	f := &faults{err: errors.New("unreadable"), hits: func(op errorfs.Op) bool {
		return op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst")
	}}
	o := testOptions(errorfs.Wrap(vfs.NewMem(), f))
	s := openTest(t, "d", o)
	fill(t, s, 1000)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = openTest(t, "d", o)
	f.on.Store(true)
	scan := func() (n int, err error) {
		_, err = s.Scan(nil, 0, 0, 1000, -1, func([]byte, Record) { n++ })
		return n, err
	}
	// Blocks that the reclaimer or the expirer cached at startup remain readable.
	if n, err := scan(); err == nil && n != 1000 {
		t.Errorf("Scan returned %d keys and no error", n)
	}
	if name, ok, err := s.RandomKey(nil, 0); err == nil && (!ok || !strings.HasPrefix(string(name), "fill")) {
		t.Errorf("RandomKey returned %q, %v and no error", name, ok)
	}
	if names, err := s.KeysInSlot(key("fill1").Slot, 10); err == nil && !slices.ContainsFunc(names, func(n []byte) bool { return string(n) == "fill1" }) {
		t.Errorf("KeysInSlot returned %q and no error", names)
	}
	f.on.Store(false)
	// Pebble shares the opening of a table among readers, so a scan can still get the error of a
	// background read that began earlier.
	poll.Succeeds(t, time.Minute, func() error {
		n, err := scan()
		if err == nil && n != 1000 {
			t.Errorf("Scan after recovery: got %d keys, want 1000", n)
		}
		return err
	})
}

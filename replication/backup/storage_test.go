package backup

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// TestConcurrentInit has the archiver and the snapshotter initialize a new bucket at the same time.
func TestConcurrentInit(t *testing.T) {
	t.Parallel()
	n := newNode(t, memory())
	role := n.m.o.Line.BackupRole()
	for range 5 {
		b := buckettest.New(memory())
		b.Rule(func(buckettest.Call) buckettest.Fault { return buckettest.Fault{Delay: time.Millisecond} })
		m := &Manager{o: n.m.o, b: b, sealer: n.m.sealer, stateDir: newStateDir(vfs.Default, t.TempDir())}
		var g errgroup.Group
		for range 4 {
			g.Go(func() error { return m.identify(t.Context(), &role) })
		}
		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
	}
}

func openDirBucket(t *testing.T) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open("file://"+t.TempDir(), bucket.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestBucketChange checks that a node uploads everything again after its bucket changes.
func TestBucketChange(t *testing.T) {
	t.Parallel()
	n := newNode(t, openDirBucket(t))
	n.write(300)
	n.archived()
	n.stop()
	n.b = openDirBucket(t)
	n.start()
	n.archived()
	checkManifests(t, n.b)
	n.write(100)
	n.archived()
	last := n.points[len(n.points)-1]
	restoreAndCompare(t, n.b, planFor(t, n.b, n.m.o.Line.BackupRole().Line, last), last)
}

// TestStorageHangs checks that unresponsive storage blocks neither writes nor shutdown.
func TestStorageHangs(t *testing.T) {
	t.Parallel()
	b := buckettest.New(memory())
	n := newNode(t, b)
	n.write(100)
	n.archived()
	var hung atomic.Int64
	b.Rule(func(buckettest.Call) buckettest.Fault {
		hung.Add(1)
		return buckettest.Fault{Delay: time.Hour}
	})
	poll.Until(t, "a call hangs", func() bool { return hung.Load() > 0 })
	n.write(1000)
	if s, _ := n.m.archive.state(); s.at >= n.store.Log().End() {
		t.Error("the log was archived although the storage hangs")
	}
	n.stop()
	b.Rule(nil)
	n.start()
	n.archived()
	last := n.points[len(n.points)-1]
	restoreAndCompare(t, b, planFor(t, b, n.m.o.Line.BackupRole().Line, last), last)
}

// TestStorageFaults checks that writes continue and the status shows the cause of any storage
// fault. After recovery, nothing is missing and the error is cleared.
func TestStorageFaults(t *testing.T) {
	t.Parallel()
	faults := map[string]struct {
		op    buckettest.Op // "" for all
		fault buckettest.Fault
	}{
		"rejects all":     {"", buckettest.Fault{Err: bucket.ErrDenied}},
		"rejects writes":  {buckettest.Put, buckettest.Fault{Err: bucket.ErrDenied}},
		"is full":         {buckettest.Put, buckettest.Fault{Err: bucket.ErrFull}},
		"is missing":      {"", buckettest.Fault{Err: bucket.ErrNoBucket}},
		"loses responses": {buckettest.Put, buckettest.Fault{Err: context.DeadlineExceeded, Lost: true}},
		"interrupts puts": {buckettest.Put, buckettest.Fault{Err: io.ErrUnexpectedEOF, Cut: 10}},
		"is slow":         {"", buckettest.Fault{Delay: 30 * time.Millisecond}},
	}
	for _, name := range seeds.Sample(slices.Sorted(maps.Keys(faults))) {
		c := faults[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := buckettest.New(memory())
			n := newNode(t, b)
			n.write(100)
			n.archived()
			b.Rule(func(call buckettest.Call) buckettest.Fault {
				if c.op != "" && c.op != call.Op {
					return buckettest.Fault{}
				}
				return c.fault
			})
			n.write(300)
			if c.fault.Err != nil {
				poll.Until(t, "the cause is reported", func() bool { return strings.Contains(n.m.Status().LastError, c.fault.Err.Error()) })
			}
			n.write(300)
			b.Rule(nil)
			n.archived()
			if err := n.m.Status().LastError; err != "" {
				t.Errorf("the error is still reported: %s", err)
			}
			n.restoreSome(2)
		})
	}
}

// TestSnapshotWithDelayedLog delays a snapshot's log for hours after its files are uploaded. No
// manifest references objects that were deleted in the meantime.
func TestSnapshotWithDelayedLog(t *testing.T) {
	t.Parallel()
	var late atomic.Int64
	clock := func() time.Time { return time.Now().Add(time.Duration(late.Load())) }
	inner := buckettest.NewMemory(clock)
	b := buckettest.New(inner)
	n := prepareNode(t, b)
	n.clock = clock
	n.start()
	t.Cleanup(n.stop)
	n.write(300)
	n.archived()
	for _, wait := range []time.Duration{2 * time.Hour, 50 * time.Hour} {
		data := func() (names []string) {
			n.fatal(inner.List(t.Context(), dataPrefix, "", func(o bucket.Object) error {
				names = append(names, o.Name)
				return nil
			}))
			return names
		}
		before := data()
		b.Rule(func(c buckettest.Call) buckettest.Fault {
			if c.Op == buckettest.Put && strings.HasPrefix(c.Name, "log/") {
				return buckettest.Fault{Err: bucket.ErrDenied}
			}
			return buckettest.Fault{}
		})
		n.write(300)
		run, err := n.m.Snapshot(t.Context())
		n.fatal(err)
		poll.Until(t, "all files are uploaded", func() bool { return run.Files.Load() > 0 && run.New.Load()+run.Reused.Load() == run.Total.Load() })
		gone := slices.DeleteFunc(data(), func(name string) bool { return slices.Contains(before, name) })
		poll.Until(t, "the list of files is complete", func() bool { _, err := n.fs.Stat("data/backup/known.new"); return err != nil })
		n.fatal(inner.Delete(t.Context(), gone...))
		late.Add(int64(wait))
		b.Rule(nil)
		if err := run.Wait(t.Context()); err == nil {
			t.Errorf("after %v, a snapshot that references deleted files succeeded", wait)
		}
		run, err = n.m.Snapshot(t.Context())
		n.fatal(err)
		n.fatal(run.Wait(t.Context()))
		l, err := repo.Load(t.Context(), inner)
		n.fatal(err)
		v, err := repo.Verify(t.Context(), inner, l, true, func(int64, int64) {})
		if err != nil || len(v.Problems) > 0 {
			t.Fatal(err, v)
		}
	}
}

// TestArchivedFilesAreUploadedAgain checks that a new snapshot never depends on an unreadable
// object.
func TestArchivedFilesAreUploadedAgain(t *testing.T) {
	t.Parallel()
	var oldRun atomic.Value
	oldRun.Store("none")
	n := newNode(t, buckettest.Archive{Bucket: memory(), Has: func(name string) bool {
		return strings.HasPrefix(name, dataPrefix) && strings.HasSuffix(name, oldRun.Load().(string))
	}})
	n.write(20)
	n.archived()
	snapshot := func() (*SnapshotRun, error) {
		run, err := n.m.Snapshot(t.Context())
		n.fatal(err)
		return run, run.Wait(t.Context())
	}
	n.write(20)
	first, err := snapshot()
	n.fatal(err)
	oldRun.Store(first.Manifest.Run)
	second, err := snapshot()
	n.fatal(err)
	for _, f := range second.Manifest.Files {
		if strings.HasSuffix(f.Key, first.Manifest.Run) {
			t.Errorf("got the archived object %s for %s, want a new one", f.Key, f.Name)
		}
	}
	n.write(1)
	n.archived()
	n.restoreSome(1)
}

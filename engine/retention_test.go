package engine

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/tools/poll"
)

const retentionSegment = 4 << 10

// retentionTest is a store on a disk of adjustable size, with an adjustable clock.
type retentionTest struct {
	vfs.FS
	t       *testing.T
	s       *Store
	o       Options
	elapsed atomic.Int64
	// total is the size of the disk, and forLog the part that other files leave to the log.
	total, forLog atomic.Uint64
	enforced      atomic.Bool // no file can be created on a full disk
}

func (r *retentionTest) GetDiskUsage(string) (vfs.DiskUsage, error) {
	space := r.forLog.Load()
	return vfs.DiskUsage{TotalBytes: r.total.Load(), AvailBytes: space - min(space, smallDisk{FS: r.FS}.used("d/log"))}, nil
}

func (r *retentionTest) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if r.enforced.Load() {
		if u, _ := r.GetDiskUsage(name); u.AvailBytes == 0 {
			return nil, syscall.ENOSPC
		}
	}
	return r.FS.Create(name, category)
}

func newRetentionTest(t *testing.T, ifReplicated bool) *retentionTest {
	t.Parallel()
	r := &retentionTest{FS: vfs.NewMem(), t: t}
	r.total.Store(1 << 30)
	r.forLog.Store(1 << 30)
	r.o = testOptions(r)
	r.o.LogSegmentBytes, r.o.FreeSpaceReserve = retentionSegment, 10*retentionSegment
	r.o.LogRetention = LogRetention{Period: time.Hour, IfReplicated: ifReplicated}
	r.o.Now = func() time.Time { return time.Unix(1e9, r.elapsed.Load()) }
	r.s = openTest(t, "d", r.o)
	return r
}

// write fills and flushes segments, and returns the offset at which it started.
func (r *retentionTest) write(segments int) Offset {
	from := r.s.End()
	for range segments {
		mustSet(r.t, r.s, "k", strings.Repeat("v", retentionSegment-300))
	}
	r.must(r.s.Flush(r.t.Context()))
	poll.Until(r.t, "the flush is noticed", func() bool { return r.s.dropper.durable.Load() == r.s.End() })
	r.s.dropper.drop(0)
	return from
}

func (r *retentionTest) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *retentionTest) reopen() {
	r.must(r.s.CloseUnflushed())
	r.s = openTest(r.t, "d", r.o)
}

// after advances the clock, and checks whether the log still has an offset.
func (r *retentionTest) after(d time.Duration, off Offset, want bool) {
	r.t.Helper()
	r.elapsed.Add(int64(d))
	r.s.dropper.drop(0)
	if start := r.s.log.Start(); start <= off != want {
		r.t.Fatalf("the log starts at %d; want offset %d retained: %v", start, off, want)
	}
}

func TestRetentionByAge(t *testing.T) {
	r := newRetentionTest(t, false)
	first := r.write(300) // enough for concurrent reads of the headers
	r.after(40*time.Minute, first, true)
	second := r.write(5)
	r.reopen()
	r.after(19*time.Minute, first, true)
	if st := r.s.Stats().Retention; st.Age != 59*time.Minute || st.Period != time.Hour || st.Bytes < second {
		t.Errorf("got %+v", st)
	}
	r.elapsed.Add(int64(time.Minute))
	poll.Until(t, "the idle store drops old log", func() bool { return r.s.log.Start() > first })
	r.after(0, second, true)
	r.s.SetLogBacklog(1 << 20)
	r.s.SetLogRetention(LogRetention{})
	r.after(0, second, true)
	r.s.SetLogBacklog(0)
	r.after(0, second, false)
}

func TestRetentionIgnoresDowntime(t *testing.T) {
	r := newRetentionTest(t, false)
	from := r.write(5)
	r.must(r.s.Close())
	r.elapsed.Add(int64(1000 * time.Hour))
	r.s = openTest(t, "d", r.o)
	r.after(59*time.Minute, from, true)
	r.after(time.Minute, from, false)
}

func TestRetentionAfterClockWasSetBack(t *testing.T) {
	r := newRetentionTest(t, false)
	from := r.write(5)
	r.after(-1000*time.Hour, from, true)
	r.reopen()
	r.after(59*time.Minute, from, true)
	r.after(time.Minute, from, false)
}

func TestRetentionIfReplicated(t *testing.T) {
	r := newRetentionTest(t, true)
	r.after(0, r.write(5), false)
	r.s.NoteReplication()
	from := r.write(5)
	r.reopen()
	r.after(59*time.Minute, from, true)
	r.after(time.Minute, r.write(5), false)
	r.reopen()
	r.after(0, r.write(5), false)
}

func TestRetentionYieldsDiskSpace(t *testing.T) {
	r := newRetentionTest(t, false)
	r.total.Store(1000 * retentionSegment)
	r.write(150)
	if n := r.s.log.Stats().DiskBytes / retentionSegment; n < 95 || n > 101 {
		t.Errorf("the log takes %d thousandths of the disk", n)
	}
	r.forLog.Store(100 * retentionSegment) // another process leaves less than the reserve
	r.s.admission.pollSpace()
	r.must(r.s.AdmitWrite(t.Context()))
	r.s.dropper.drop(0)
	if n := r.s.RetainedLogBytes() / retentionSegment; n < 30 || n > 45 {
		t.Errorf("%d segments are retained, want half of the spare space", n)
	}
	r.s.ReleaseRetainedLog(80 * retentionSegment)
	if n := r.s.RetainedLogBytes(); n != 0 {
		t.Errorf("%d bytes are retained", n)
	}
}

func TestRetentionYieldsToOpen(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(50)
	mustSet(t, r.s, "unflushed", "v")
	r.must(r.s.CloseUnflushed())
	r.forLog.Store(40 * retentionSegment)
	r.enforced.Store(true)
	if v, _ := get(t, openTest(t, "d", r.o), "unflushed"); v != "v" {
		t.Errorf("got %q", v)
	}
}

func TestRetentionOfDamagedSegments(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(10)
	all := r.s.log.Segments()
	r.s.log.SetVerified(all[1], 200, wal.ErrCorrupt)
	r.after(0, all[1].Start, false)
	r.after(0, all[2].Start, true)

	r.must(r.Remove("d/log/" + all[3].Name))
	r.must(fsutil.WriteFile(r, "d/log/"+all[5].Name, []byte("garbage")))
	var backup *LogHold
	r.o.OnRecovered = func(s *Store) { backup, _ = s.HoldLog(all[2].Start, ForBackup, nil) }
	r.reopen()
	poll.Until(t, "the damage is confirmed", func() bool { return len(r.s.Health().Damage) == 2 })
	r.after(time.Minute, all[2].Start, true)
	backup.Release()
	r.after(0, all[5].Start, false)
	r.after(0, all[6].Start, true)
	r.must(r.s.Close()) // no retirement may flush the following writes
	r.reopen()

	for range 5 {
		mustSet(t, r.s, "unflushed", strings.Repeat("v", retentionSegment))
	}
	r.must(r.s.CloseUnflushed())
	all = r.s.log.Segments()
	r.must(r.Remove("d/log/" + all[len(all)-3].Name))
	if _, err := Open("d", r.o); !errors.Is(err, wal.ErrMissingSegment) {
		t.Errorf("got %v for a segment that recovery needs", err)
	}
	_, err := r.Stat("d/log/" + all[0].Name)
	r.must(err)
}

// writeUnflushed fills segments that only recovery can restore, and returns a check of that.
func (r *retentionTest) writeUnflushed() (check func()) {
	for name := range strings.FieldsSeq("a b c d e f") {
		mustSet(r.t, r.s, name, strings.Repeat("v", retentionSegment-300))
	}
	r.must(r.s.log.Sync())
	return func() {
		if _, ok := get(r.t, r.s, "a"); !ok {
			r.t.Error("an unflushed write is lost")
		}
	}
}

func TestTruncationKeepsUnflushedLog(t *testing.T) {
	r := newRetentionTest(t, false)
	from := r.write(5)
	check := r.writeUnflushed()
	r.s.dropper.retire(r.s.End())
	r.after(2*time.Hour, from, false)
	r.reopen()
	check()
}

func TestFullDiskAtStartKeepsUnflushedLog(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(20)
	check := r.writeUnflushed()
	r.must(r.s.CloseUnflushed())
	r.leaveFree(0)
	r.reopen()
	check()
}

func TestFullDiskAtStartKeepsHeldLog(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(50)
	unarchived := r.write(10)
	r.must(r.s.Close())
	r.leaveFree(0)
	r.enforced.Store(true)
	var logged strings.Builder
	r.o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	r.o.OnRecovered = func(s *Store) { _, _ = s.HoldLog(unarchived, ForBackup, nil) }
	r.reopen()
	r.after(0, unarchived, true)
	r.must(r.s.Close()) // stops the workers, which may log
	if !strings.Contains(logged.String(), "deleted the oldest log") {
		t.Errorf("Open logged:\n%s", &logged)
	}
}

// staleUsage never reports the space of deleted files.
type staleUsage struct{ vfs.FS }

func (staleUsage) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1}, nil
}

func TestStaleDiskUsageAtStartKeepsHeldLog(t *testing.T) {
	r := newRetentionTest(t, false)
	r.write(50)
	unarchived := r.write(10)
	r.must(r.s.Close())
	r.s.o.FS = staleUsage{r.s.o.FS}
	r.must(r.s.dropper.freeSpaceToOpen("d/log"))
	if start, _, err := wal.Extent(r.o.FS, "d/log"); err != nil || start == 0 || start > unarchived {
		t.Errorf("the log starts at %d, want 1 to %d (%v)", start, unarchived, err)
	}
}

func TestHeldLogYieldsToOpenWithoutRetention(t *testing.T) {
	r := newRetentionTest(t, true)
	r.hold(ForBackup, nil)
	r.write(50)
	r.must(r.s.Close())
	r.leaveFree(0)
	r.enforced.Store(true)
	r.reopen()
}

// TestReplayIsBounded overwrites one key, which never fills the record cache, while no drain can
// finish.
func TestReplayIsBounded(t *testing.T) {
	t.Parallel()
	o := testOptions(vfs.NewMem())
	o.RecordCacheBytes, o.MemTables, o.MemTableBytes = 64<<20, 4, 64<<10
	s, value := openTest(t, "d", o), strings.Repeat("v", 1000)
	s.drainer.mu.Lock()
	for s.End() < o.maxReplay() {
		mustSet(t, s, "k", value)
	}
	s.admission.stallIfFull()
	stalled := func() bool { // replicas are admitted like deletes
		ok, err := s.admission.tryDelete()
		return !ok && err == nil
	}
	func() {
		defer s.drainer.mu.Unlock()
		poll.Until(t, "writes stall", stalled)
	}()
	poll.Until(t, "the stall ends", func() bool { return !stalled() })

	// As after a recovery, no drain is due and no flush is pending.
	s.admission.flushed.Store(0)
	s.admission.stallIfFull()
	poll.Until(t, "the stall ends without a drain", func() bool { return !stalled() })
}

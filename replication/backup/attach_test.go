package backup

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

func TestNewArchiveSkipsOldLog(t *testing.T) {
	t.Parallel()
	const segment, leadIn = 8 << 10, 32 << 10
	n := prepareNode(t, nil)
	n.o.LogSegmentBytes, n.o.LogBacklogBytes = segment, 1<<30
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	defer store.Close()
	n.store = store
	n.write(100)
	n.fatal(store.Flush(t.Context()))
	poll.Until(t, "the flush is noticed", func() bool { return store.Stats().Retention.ReplayBytes == 0 })
	if got := store.End() - archiveStart(store, leadIn); got < leadIn || got > leadIn+2*segment {
		t.Errorf("the archive starts %d bytes before the end, want about %d", got, leadIn)
	}
	if got := archiveStart(store, maxLeadIn); got != 0 {
		t.Errorf("the archive of a short log starts at %d", got)
	}
}

// TestRetainedLogKeepsTheHold covers a restart while the storage is unreachable.
func TestRetainedLogKeepsTheHold(t *testing.T) {
	t.Parallel()
	const limit = 48 << 10
	n := prepareNode(t, nil)
	n.o.LogSegmentBytes, n.o.LogRetention = 8<<10, engine.LogRetention{Period: time.Hour}
	store, err := engine.Open("data", n.o)
	n.fatal(err)
	defer store.Close()
	m := &Manager{
		o: Options{Settings: func() Settings { return Settings{MaxHeld: limit} }}, log: slog.New(slog.DiscardHandler),
		stateDir: newStateDir(n.o.FS, "data"), ctx: t.Context(),
	}
	m.archive.init(m)
	m.Adopt(store)
	for n.store = store; store.End() < 3*limit; {
		n.write(10)
	}
	n.fatal(store.Flush(t.Context()))
	poll.Until(t, "the flush is noticed", func() bool { return store.Stats().Retention.ReplayBytes == 0 })
	if m.archive.limitHeld(); m.archive.hold == nil {
		t.Fatal(m.archive.releaseReason)
	}
	if held := store.End() - m.archive.hold.Offset(); held < limit/2 || held > limit {
		t.Errorf("%d bytes are held, want almost %d", held, limit)
	}
}

// crowdedDisk reports an adjustable amount of free space, plus that of the dropped log.
type crowdedDisk struct {
	vfs.FS
	free  atomic.Uint64
	store atomic.Pointer[engine.Store]
}

func (d *crowdedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	u := vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: d.free.Load()}
	if s := d.store.Load(); s != nil {
		u.AvailBytes += s.Log().Start()
	}
	return u, nil
}

func TestFullDiskCostsArchivedLogFirst(t *testing.T) {
	t.Parallel()
	const size = 256 << 10
	for _, archive := range []string{"unknown", "almost complete", "empty"} {
		n := prepareNode(t, nil)
		disk := &crowdedDisk{FS: n.fs}
		disk.free.Store(1 << 40)
		n.o.FS, n.o.LogSegmentBytes, n.o.FreeSpaceReserve = disk, 8<<10, size/4
		store, err := engine.Open("data", n.o)
		n.fatal(err)
		defer store.Close()
		disk.store.Store(store)
		m := &Manager{ctx: t.Context(), log: slog.New(slog.DiscardHandler)}
		m.archive.init(m)
		m.Adopt(store)
		var recent uint64
		for n.store = store; store.End() < size; n.write(1) {
			if store.End() < size*3/4 {
				recent = store.End()
			}
		}
		n.fatal(store.Flush(t.Context()))
		poll.Until(t, "the flush is noticed", func() bool { return store.Stats().Retention.ReplayBytes == 0 })
		if at, ok := map[string]uint64{"almost complete": recent, "empty": 0}[archive]; ok {
			m.archive.progress(func(p *archived) { p.source, p.at = store, at })
		}
		disk.free.Store(size / 4)
		store.ReleaseRetainedLog(0)
		m.archive.mu.Lock()
		start, why := store.Log().Start(), m.archive.releaseReason
		m.archive.mu.Unlock()
		if lost := archive == "empty"; start == 0 || start > recent != lost || why != "" != lost {
			t.Errorf("%s archive: the log starts at %d of %d; reason %q", archive, start, store.End(), why)
		}
	}
}

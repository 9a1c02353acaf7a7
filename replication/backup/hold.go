package backup

import (
	"fmt"
	"net/url"
	"os"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

const (
	watchInterval = time.Second
	// minHeld is the minimum amount of held log that is worth releasing to free disk space: one or
	// two segments.
	minHeld = 128 << 20
)

// watch releases the log hold when it uses too much disk space, and wakes the archiver when a full
// piece is pending. It runs on its own goroutine because the archiver may be blocked on the
// storage.
func (a *archiver) watch() {
	for wake.Sleep(a.m.work, watchInterval) == nil {
		a.limitHeld()
		a.wakeForPiece()
		a.m.snapshots.abortIfLowSpace()
	}
}

func (a *archiver) limitHeld() {
	s := a.m.o.Settings()
	why := ""
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold == nil {
		return
	}
	if s.MaxHeld > 0 && a.source != a.holding {
		a.skipRetained(s.MaxHeld)
	}
	held := a.holding.Log().End() - a.hold.Offset()
	if s.MaxHeld > 0 && held > s.MaxHeld {
		why = fmt.Sprintf("more than backup-max-held (%d MiB) of the log waited for the storage", s.MaxHeld>>20)
	} else if free, ok := a.m.stateDir.free(); ok && held > minHeld && free < 2*s.Reserve {
		why = fmt.Sprintf("the disk had only %d MiB free while the log waited for the storage", free>>20)
	}
	switch {
	case why == "":
	case a.source == a.holding && a.hold.Offset() < a.at: // archived log that is held only for a merge
		a.hold.Move(a.at)
	default:
		a.release()
		a.releaseReason = why
		a.m.log.Warn("backup: stopped retaining unarchived log; the archive will have a hole once it is dropped", "why", why)
	}
}

// skipRetained shortens the hold that Adopt has taken to below limit. Most retained log was
// archived before the restart, so it must not cause the release of the rest. mu must be held.
func (a *archiver) skipRetained(limit uint64) {
	end := a.holding.End()
	for _, s := range a.holding.Log().Segments() {
		// Leave a margin, so that concurrent writes do not exceed the limit at once.
		if end-min(s.Start, end) <= limit-limit/8 || !a.holding.InRetainedLog(s.Start) {
			return
		}
		a.hold.Move(s.End)
	}
}

// checkUploadSpace returns an error if the backups are on the same disk as the data, and that disk
// is nearly full.
func (m *Manager) checkUploadSpace() error {
	free, ok := m.stateDir.free()
	if !m.sharesDisk || !ok || free >= 2*m.o.Settings().Reserve {
		return nil
	}
	return fmt.Errorf("%w: the backups are on the same disk as the data, which has only %d MiB free", bucket.ErrFull, free>>20)
}

// sharesDisk reports whether a bucket is a directory on the same disk as the data.
func sharesDisk(bucketURL, dir string) bool {
	u, err := url.Parse(bucketURL)
	if err != nil || u.Scheme != "file" {
		return false
	}
	there, err := os.Stat(u.Path)
	if err != nil {
		return false
	}
	here, err := os.Stat(dir)
	return err == nil && statField(here.Sys(), "Dev") == statField(there.Sys(), "Dev")
}

// free returns the free space on the data directory's disk.
func (f *stateDir) free() (bytes uint64, ok bool) {
	u, err := f.fs.GetDiskUsage(f.fs.PathDir(f.dir))
	return u.AvailBytes, err == nil
}

package backup

import (
	"fmt"
	"net/url"
	"os"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

const watchInterval = time.Second

// holdLog replaces the hold with one at from. The caller holds mu.
func (a *archiver) holdLog(store *engine.Store, from engine.Offset) error {
	hold, err := store.HoldLog(from, engine.ForBackup, a.revoked)
	if err == nil {
		a.release()
		a.holding, a.hold = store, hold
	}
	return err
}

// release releases the hold. The caller holds mu.
func (a *archiver) release() {
	if a.hold != nil {
		a.hold.Release()
	}
	a.holding, a.hold, a.releaseReason = nil, nil, ""
}

// releaseArchived gives up the log that a stopped archiver has held for a merge.
func (a *archiver) releaseArchived() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold != nil && a.source == a.holding {
		a.hold.Move(a.at)
	}
}

// revoked is called when the store has revoked a hold.
func (a *archiver) revoked() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold == nil || a.hold.Err() == nil { // already replaced
		return
	}
	// Until the end of the archive is known, the oldest segments are likely to be in it.
	if a.source != a.holding {
		for _, s := range a.holding.Log().Segments() {
			if s.Start > a.hold.Offset() && a.holdLog(a.holding, s.Start) == nil {
				return
			}
		}
	}
	a.shortenHold("the disk was nearly full while the log waited for the storage")
}

// shortenHold gives up the archived log that is held for a merge or, if there is none, the
// unarchived log. The caller holds mu.
func (a *archiver) shortenHold(why string) {
	if a.source == a.holding && a.hold.Offset() < a.at && a.holdLog(a.holding, a.at) == nil {
		return
	}
	a.release()
	a.releaseReason = why
	a.m.log.Warn("backup: stopped retaining unarchived log; the archive will have a hole once it is dropped", "why", why)
}

// watch applies Settings.MaxHeld, and wakes the archiver when a full piece is pending. It runs on
// its own goroutine because the archiver may be blocked on the storage.
func (a *archiver) watch() {
	for wake.Sleep(a.m.work, watchInterval) == nil {
		a.limitHeld()
		a.wakeForPiece()
		a.wakeForPurge()
		a.m.snapshots.abortIfLowSpace()
	}
}

func (a *archiver) limitHeld() {
	limit := a.m.o.Settings().MaxHeld
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold == nil || limit == 0 {
		return
	}
	if a.source != a.holding {
		a.skipRetained(limit)
	}
	if a.holding.End()-a.hold.Offset() > limit {
		a.shortenHold(fmt.Sprintf("more than backup-max-held (%d MiB) of the log waited for the storage", limit>>20))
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

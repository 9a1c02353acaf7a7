package log

import (
	"errors"
	"fmt"
	iofs "io/fs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Writes and syncs of a file still succeed after another program has deleted it, but Open will not
// find its records. The syncer therefore checks at each tick that the newest segments exist, and
// reports a missing one like a corrupt one. The log's owner can then Seal it, and save the effects
// of its records elsewhere.

// watchedSegments is the number of segments before the active one that are checked, one per tick.
// The owner is unlikely to need older ones at its next start.
const watchedSegments = 32

// checkSegments reports the active segment, and the older one whose turn it is, if they are
// missing.
func (l *Log) checkSegments(turn int) {
	l.mu.Lock()
	var older string
	if last := len(l.segs) - 1; last > 0 {
		older = l.segs[last-1-turn%min(last, watchedSegments)].name
	}
	l.mu.Unlock()
	if older != "" && l.isMissing(older) {
		l.o.OnReadError(l.fs.PathJoin(l.dir, older))
	}
	if active, missing := l.checkActive(); missing {
		l.o.OnReadError(l.fs.PathJoin(l.dir, active.Name))
	}
}

func (l *Log) isMissing(name string) bool {
	_, err := l.fs.Stat(l.fs.PathJoin(l.dir, name))
	return errors.Is(err, iofs.ErrNotExist)
}

// checkActive reports whether the active segment is missing. It also ensures that a new segment can
// be started, and otherwise stops the log.
func (l *Log) checkActive() (active SegmentInfo, missing bool) {
	l.mu.Lock()
	active, next := SegmentInfo{Name: l.active().name, Start: l.active().start}, l.next
	l.mu.Unlock()
	missing, nextMissing := l.isMissing(active.Name), next != nil && l.isMissing(nextName)
	if !missing && !nextMissing {
		return active, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if nextMissing && l.next == next { // otherwise it has been renamed
		_ = next.file.Close() // it has no records
		l.next = nil
	}
	// Only a segment that is still active cannot have been dropped in the meantime.
	if !missing || l.active().start != active.Start || errors.Is(l.Err(), ErrFailed) {
		return active, false
	}
	if err := l.restoreDir(); err != nil {
		_ = l.fail(fmt.Errorf("%s has been deleted: %w", l.fs.PathJoin(l.dir, active.Name), err))
		return active, false
	}
	return active, true
}

// restoreDir creates the log's directory if it is missing. It fails if the parent has been moved or
// deleted, even if another directory has taken its path: no later Open would find a whole log.
func (l *Log) restoreDir() error {
	if l.o.Sibling != "" {
		if _, err := l.fs.Stat(l.fs.PathJoin(l.fs.PathDir(l.dir), l.o.Sibling)); err != nil {
			return err
		}
	}
	if _, err := l.fs.Stat(l.dir); !errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err := fsutil.Mkdir(l.fs, l.dir, 0o755); err != nil {
		return err
	}
	return fsutil.SyncDir(l.fs, l.fs.PathDir(l.dir))
}

package log

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Drop deletes the segments that end at or before both the given offset and every Hold. It never
// deletes the last segment.
func (l *Log) Drop(before uint64) error {
	if l.o.ReadOnly {
		return ErrReadOnly
	}
	for {
		if dropped, err := l.dropFirst(before); !dropped || err != nil {
			return err
		}
	}
}

// dropFirst deletes at most one segment, so that a sync never waits for more than one deletion.
func (l *Log) dropFirst(before uint64) (dropped bool, err error) {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	l.mu.Lock()
	if l.filesClosed || !l.canDrop(0, l.held(before)) {
		l.mu.Unlock()
		return false, nil
	}
	name := l.segs[0].name
	l.segs = slices.Delete(l.segs, 0, 1)
	l.start.Store(l.segs[0].start)
	l.mu.Unlock()
	return true, removeSegment(l.fs, l.dir, name)
}

func removeSegment(fs vfs.FS, dir, name string) error {
	if err := removeIfExists(fs, fs.PathJoin(dir, name)); err != nil {
		return fileError(err)
	}
	return fileError(fsutil.SyncDir(fs, dir))
}

// canDrop reports whether segment i can be deleted after its predecessors. The remaining segments
// must form a valid log after a crash; see segment.sealed. The caller holds mu.
func (l *Log) canDrop(i int, before uint64) bool {
	return i+1 < len(l.segs) && l.segs[i].sealed && l.segs[i+1].start <= before
}

// DroppableBytes returns the disk space that Drop would free. For the server.
func (l *Log) DroppableBytes(before uint64) (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = l.held(before)
	for i := 0; l.canDrop(i, before); i++ {
		bytes += l.segs[i].diskBytes()
	}
	return bytes
}

// RetentionStart returns the start of the oldest segment that may have records younger than age. It
// returns a later segment if the log from there on would take more than maxBytes of disk space, or
// include known corruption, which no reader can pass. For the server.
func (l *Log) RetentionStart(age time.Duration, maxBytes int64) uint64 {
	now, corrupt := l.o.Now(), l.Corruption()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.next != nil {
		maxBytes -= l.next.diskBytes()
	}
	for i := len(l.segs) - 1; i > 0; i-- {
		s := l.segs[i]
		maxBytes -= s.diskBytes()
		if maxBytes < l.segs[i-1].diskBytes() || now.Sub(s.began) >= age || corrupt != nil && corrupt.Offset >= l.segs[i-1].start {
			return s.start
		}
	}
	return l.Start()
}

// Age returns the time since the oldest segment was started. For the server.
func (l *Log) Age() time.Duration {
	now := l.o.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segs) == 0 {
		return 0
	}
	return max(now.Sub(l.segs[0].began), 0)
}

// Extent returns the start of a closed log and an upper bound for its end, without reading records.
// For the server.
func Extent(fs vfs.FS, dir string) (start, end uint64, err error) {
	r := &recovery{fs: fs, dir: dir}
	if err := r.list(); err != nil || len(r.segs) == 0 {
		return 0, 0, err
	}
	last := r.segs[len(r.segs)-1]
	return r.segs[0].start, last.start + uint64(last.size), nil
}

// DropOldest deletes about the given number of bytes from the start of a closed log, but no record
// at or after needed, and neither of the last two segments. For the server.
func DropOldest(fs vfs.FS, dir string, bytes, needed uint64) error {
	r := &recovery{fs: fs, dir: dir}
	err := r.list()
	for i := 0; err == nil && i+2 < len(r.segs) && r.segs[i+1].start <= needed && r.segs[i].start-r.segs[0].start < bytes; i++ {
		err = removeSegment(fs, dir, segmentName(r.segs[i].start))
	}
	return err
}

package log

import (
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// writeError is the reason why the log currently rejects records.
type writeError struct {
	err error
	// allowsAppend indicates that there was no space for a new segment. Records that fit into the
	// active segment are still accepted.
	allowsAppend bool
}

// Err returns the reason why the log currently rejects records, or nil. The error is ErrNoSpace or
// ErrStalled (both temporary; see Recover) or ErrFailed (permanent).
func (l *Log) Err() error {
	if t := l.writeErr.Load(); t != nil {
		return t.err
	}
	return nil
}

// Append buffers a record whose payload is the concatenation of the given slices, and returns the
// offset after the record. It reserves disk space first; the next Flush writes the record. The
// arguments are not retained.
//
// On error, nothing was appended. Possible errors are ErrNoSpace, ErrStalled, ErrFailed,
// ErrTooLarge, ErrClosed and ErrReadOnly.
func (l *Log) Append(k Kind, slots []uint16, payload ...[]byte) (end uint64, err error) {
	size, ok := recordSize(slots, payload)
	if !ok {
		return 0, fmt.Errorf("%w: %d bytes, %d slots", ErrTooLarge, size, len(slots))
	}
	wall := l.o.Now().UnixMilli()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ensureSpace(size); err != nil {
		return 0, err
	}
	h := recordHeader{
		offset: l.end.Load(),
		synced: l.synced.Load(),
		wall:   wall,
		link:   l.link,
		kind:   k,
	}
	l.buf = appendRecord(l.buf, &h, slots, payload, size)
	l.link = h.crc
	l.end.Store(h.end())
	l.counters.Records++
	return h.end(), nil
}

// ensureSpace returns once both buf and the active segment have space for a record of n bytes. It
// may release mu temporarily.
func (l *Log) ensureSpace(n int64) error {
	for {
		if err := l.appendErr(); err != nil {
			return err
		}
		if len(l.buf) > 0 && int64(len(l.buf))+n > int64(l.o.BufferSize) {
			if err := l.flushTo(l.end.Load()); err != nil {
				return err
			}
			continue
		}
		active := l.active()
		used := int64(l.end.Load() - active.start)
		if used+n <= active.reserved {
			if l.next == nil && used > active.reserved/2 {
				wake.Notify(l.wakePreallocator)
			}
			return nil
		}
		if err := l.extend(used, n); err != nil {
			return err
		}
	}
}

// appendErr returns the error that prevents all appends, or nil.
func (l *Log) appendErr() error {
	if l.closed {
		return ErrClosed
	}
	if t := l.writeErr.Load(); t != nil && !t.allowsAppend {
		return t.err
	}
	return nil
}

// extend obtains space for n bytes after the used ones, by growing the active segment if possible
// or else by starting a new one. It may release mu, so the caller must check again.
func (l *Log) extend(used, n int64) error {
	if t := l.writeErr.Load(); t != nil {
		return t.err // Recover clears it once there is space
	}
	active := l.active()
	switch {
	case used == 0 || used+n <= l.o.SegmentSize:
		if err := active.reserve(max(used+n, l.o.SegmentSize)); err != nil {
			l.setNoSpace(err)
			return err
		}
		return nil
	case l.preparing:
		l.cond.Wait()
		return nil
	case l.written.Load() < l.end.Load():
		return l.flushTo(l.end.Load()) // buf never holds records of two segments
	case len(l.segs) > 1 && !l.segs[len(l.segs)-2].sealed:
		l.mu.Unlock()
		defer l.mu.Lock()
		return l.Sync() // at most two segments may be partly unsynced
	}
	err := l.beginSegment(n)
	if errors.Is(err, ErrNoSpace) {
		l.setNoSpace(err)
	}
	return err
}

// setNoSpace records that the disk is full. The caller holds mu, or l is not yet shared.
func (l *Log) setNoSpace(err error) {
	if l.writeErr.Load() == nil {
		l.writeErr.Store(&writeError{err: err, allowsAppend: true})
		l.o.Logger.Warn("failed to reserve disk space for the log", "dir", l.dir, "err", err)
	}
}

// beginSegment makes the next segment active, with space for a record of n bytes. All earlier
// records must have been written. The caller holds mu throughout, because a concurrently appended
// record would end up in the wrong segment.
func (l *Log) beginSegment(n int64) error {
	next, err := l.takeNext(n)
	if err != nil {
		return err
	}
	now := l.o.Now()
	h := segmentHeader{
		start:    l.end.Load(),
		previous: noSegment,
		synced:   l.synced.Load(),
		wall:     now.UnixMilli(),
		link:     l.link,
		term:     l.term(),
		foreign:  l.foreign,
	}
	if i := len(l.segs) - 1; i >= 0 && l.segs[i].start < h.start {
		h.previous = l.segs[i].start
	} else if i > 0 {
		h.previous = l.segs[i-1].start // the last segment is empty and is replaced
	}
	if _, err := next.file.WriteAt(h.encode(), 0); err != nil {
		return fileError(err)
	}
	if err := l.fs.Rename(l.fs.PathJoin(l.dir, nextName), l.segmentPath(h.start)); err != nil {
		return fileError(err)
	}
	next.start, next.name, next.began, next.foreign = h.start, segmentName(h.start), now, h.foreign
	l.next = nil
	l.segs = append(l.segs, next)
	wake.Notify(l.wakeSyncer) // the previous segment is complete
	return nil
}

// takeNext returns the preallocated segment, creating it if necessary, with space for at least n
// bytes. The segment remains in l.next. The caller holds mu, and no preallocation is in progress.
func (l *Log) takeNext(n int64) (*segment, error) {
	n = max(n, l.o.SegmentSize)
	if l.next == nil {
		next, err := createSegmentFile(l.fs, l.fs.PathJoin(l.dir, nextName), n)
		if err != nil {
			return nil, err
		}
		l.next = next
	}
	if err := l.next.reserve(n); err != nil {
		return nil, err
	}
	return l.next, nil
}

// Flush writes all appended records to the operating system in one write, and returns Stable. If
// another goroutine is writing, Flush waits for it and then writes everything appended in the
// meantime. On ErrStalled the bytes are retained; see Recover.
func (l *Log) Flush() (stable uint64, err error) {
	if end := l.end.Load(); l.written.Load() < end {
		l.mu.Lock()
		err = l.flushTo(end)
		l.mu.Unlock()
	}
	return l.Stable(), err
}

// flushTo returns once the log is written up to target. The caller holds mu, which is released
// while writing and waiting.
func (l *Log) flushTo(target uint64) error {
	for l.written.Load() < target {
		if t := l.writeErr.Load(); t != nil && !t.allowsAppend {
			return t.err
		}
		if l.writing {
			l.cond.Wait()
			continue
		}
		l.writeOut()
	}
	return nil
}

// writeOut retries a failed write if there is one, and otherwise writes the buffer. The caller
// holds mu, and no write is in progress.
func (l *Log) writeOut() {
	out := l.unwritten
	if out == nil {
		out, l.buf, l.spare = l.buf, l.spare[:0], nil
	}
	active, at := l.active(), l.written.Load()
	l.writing = true
	l.mu.Unlock()
	_, err := active.file.WriteAt(out, active.position(at))
	l.mu.Lock()
	l.writing = false
	l.counters.Writes++
	if err != nil {
		l.stall(out, err)
	} else {
		l.unwritten = nil
		if cap(out) <= 2*l.o.BufferSize {
			l.spare = out
		}
		l.written.Store(at + uint64(len(out)))
		if l.Policy() != Always {
			l.waiters.notify(l.wakeNotifier)
		}
		l.followers.notify(l.wakeNotifier)
	}
	l.cond.Broadcast()
}

// stall retains the bytes of a failed write. All of them are later rewritten at the same position.
func (l *Log) stall(out []byte, err error) {
	l.unwritten = out
	if t := l.writeErr.Load(); t != nil && !t.allowsAppend {
		return // already reported, or the log has failed
	}
	err = fmt.Errorf("%w: %w", ErrStalled, fileError(err))
	l.writeErr.Store(&writeError{err: err})
	l.o.Logger.Error("log write failed; retrying", "dir", l.dir, "err", err)
}

// Recover immediately retries a failed write or space reservation, and returns Err. The log also
// retries automatically every SyncInterval.
func (l *Log) Recover() error {
	if l.o.ReadOnly {
		return ErrReadOnly
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.writing || l.preparing {
		l.cond.Wait()
	}
	t := l.writeErr.Load()
	if l.filesClosed {
		return ErrClosed
	}
	if t == nil || errors.Is(t.err, ErrFailed) {
		return l.Err()
	}
	if l.unwritten != nil {
		if l.writeOut(); l.unwritten != nil {
			return l.Err()
		}
	}
	if err := l.retryReserve(); err != nil {
		l.replaceWriteErr(t, &writeError{err: err, allowsAppend: true})
		return l.Err()
	}
	if l.replaceWriteErr(t, nil) {
		l.o.Logger.Info("log accepts writes again", "dir", l.dir)
	}
	return l.Err()
}

// replaceWriteErr replaces the current error unless a different one has been set in the meantime.
// The caller holds mu.
func (l *Log) replaceWriteErr(old, now *writeError) bool {
	defer l.cond.Broadcast()
	return l.writeErr.CompareAndSwap(old, now)
}

// retryReserve reserves the disk space that the next records need. The caller holds mu.
func (l *Log) retryReserve() error {
	active := l.active()
	if err := active.reserve(l.o.SegmentSize); err != nil {
		return err
	}
	if l.next == nil && !l.preparing && int64(l.end.Load()-active.start) > active.reserved/2 {
		_, err := l.takeNext(0)
		return err
	}
	return nil
}

// prepareNext preallocates the next segment once the active one is more than half full. It releases
// mu during the I/O.
func (l *Log) prepareNext() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if active := l.active(); int64(l.end.Load()-active.start) > active.reserved/2 {
		l.prepareLocked()
	}
}

// PrepareSegment preallocates the next segment now, so that appends need not wait for that in a
// following Seal. For the server.
func (l *Log) PrepareSegment() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.appendErr() == nil {
		l.prepareLocked()
	}
}

func (l *Log) prepareLocked() {
	if l.next != nil || l.preparing || time.Now().Before(l.nextTry) {
		return
	}
	l.preparing = true
	l.mu.Unlock()
	next, err := l.createNext()
	l.mu.Lock()
	l.preparing = false
	if err == nil {
		l.next = next
	} else {
		l.nextTry = time.Now().Add(l.o.SyncInterval)
		l.o.Logger.Warn("failed to preallocate the next log segment", "dir", l.dir, "err", err)
	}
	l.cond.Broadcast()
}

// createNext creates next.tmp, and zero-fills it if frequent syncs are expected.
func (l *Log) createNext() (*segment, error) {
	name := l.fs.PathJoin(l.dir, nextName)
	next, err := createSegmentFile(l.fs, name, l.o.SegmentSize)
	if err != nil || !l.prewrites() {
		return next, err
	}
	if err := next.prewrite(next.start, l.quit); err != nil {
		return nil, errors.Join(err, fileError(next.file.Close()), fileError(l.fs.Remove(name)))
	}
	return next, nil
}

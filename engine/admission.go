package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	wal "github.com/cairndb/cairn/engine/log"
)

// ErrDiskFull is the cause of an ErrReadOnly when the disk has less room than the reserve.
var ErrDiskFull = errors.New("engine: the disk is full or nearly")

// admission decides before any lock is taken whether a write may begin.
type admission struct {
	stalled valve // unsaved records, memtables or level 0 are too far behind: writes wait
	// pressed closes when memtables or level 0 are half as far behind: imports, which can wait,
	// leave the rest to clients.
	pressed valve
	// behind is set while the store is pressed, or the drainer has half as much again to do as it
	// begins with: work in the background takes long turns then.
	behind   atomic.Bool
	lowSpace atomic.Bool

	stalls    atomic.Uint64
	stallTime atomic.Int64 // nanoseconds, of all stalls that have ended
	avail     atomic.Uint64
	total     atomic.Uint64

	memTables atomic.Int64
	l0        atomic.Int64
}

// valve is open, or closed and waited for. Unlike a gate of the cluster (cluster/gate) it has no
// patience and tells nobody to try again, as nothing is being decided: it follows a pressure that
// is measured, and a write waits until that falls.
type valve struct {
	closed atomic.Bool
	mu     sync.Mutex
	opens  chan struct{} // made when the valve closes, closed when it opens
}

const (
	stallPoll = 100 * time.Millisecond
	spacePoll = time.Second
	// importPatience is how long an imported batch leaves the store to clients, so that a store
	// that is always under pressure gets it at last.
	importPatience = time.Second
)

// AdmitWrite is asked before any lock is taken: it returns an error wrapping
// ErrReadOnly when writes are refused, and waits (up to ctx) while the store is stalled.
func (s *Store) AdmitWrite(ctx context.Context) error {
	if s.following.Load() {
		return ErrReplica
	}
	return s.admit(ctx, s.tryAdmitWrite)
}

func (s *Store) admit(ctx context.Context, try func() (ok bool, err error)) error {
	for {
		ok, err := try()
		if ok || err != nil {
			return err
		}
		select {
		case <-s.admission.stalled.wait():
		// A stall has no end when the disk is full or the store has failed.
		case <-time.After(stallPoll):
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stop:
			return ErrClosed
		}
	}
}

// TryAdmitWrite is AdmitWrite without waiting: ok is false when it would wait.
func (s *Store) TryAdmitWrite() (ok bool, err error) {
	if s.following.Load() {
		return false, ErrReplica
	}
	return s.tryAdmitWrite()
}

func (s *Store) tryAdmitWrite() (ok bool, err error) { return s.tryAdmit(!s.admission.lowSpace.Load()) }

// tryAdmit is TryAdmitWrite for a write for which there is room on the disk, or not.
func (s *Store) tryAdmit(room bool) (ok bool, err error) {
	a := &s.admission
	if err := s.writable(); err != nil {
		return false, err
	}
	if !room || (s.fs != nil && s.fs.full.Load()) {
		return false, fmt.Errorf("%w: %w: %d MiB available, %d MiB are kept in reserve (free-space-reserve)",
			ErrReadOnly, ErrDiskFull, a.avail.Load()>>20, s.reserve.Load()>>20)
	}
	if err := s.log.Err(); err != nil {
		return false, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	if !a.stalled.closed.Load() {
		return true, nil
	}
	if err := s.fs.unwritable(); err != nil { // such a stall may have no end
		return false, fmt.Errorf("%w: %w", ErrReadOnly, err)
	}
	return false, nil
}

// admitImport is AdmitWrite for imports.
func (s *Store) admitImport(ctx context.Context) error {
	if p := &s.admission.pressed; p.closed.Load() {
		patience := time.NewTimer(importPatience)
		defer patience.Stop()
		select {
		case <-p.wait():
		case <-patience.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stop:
			return ErrClosed
		}
	}
	return s.AdmitWrite(ctx)
}

// wait returns a channel that is closed when the valve is open.
func (v *valve) wait() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.closed.Load() {
		done := make(chan struct{})
		close(done)
		return done
	}
	return v.opens
}

// set closes or opens the valve.
func (v *valve) set(closed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if closed == v.closed.Load() {
		return
	}
	v.closed.Store(closed)
	if closed {
		v.opens = make(chan struct{})
	} else {
		close(v.opens)
	}
}

// runMonitor watches memtables, level 0 and the disk's free space. Pebble tells only that
// it stops writers, which would be too late: they would wait under their locks.
func (s *Store) runMonitor() {
	defer s.admission.stalled.set(false)
	var stalledAt, spaceAt time.Time
	var room roomMaker
	p := pacer{s: s, poll: stallPoll}
	for busy := true; p.wait(busy, spacePoll); {
		now := time.Now()
		if busy || p.changed {
			was := s.admission.stalled.closed.Load()
			var is bool
			is, busy = s.pollStall()
			if is && !was {
				stalledAt = now
				s.admission.stalls.Add(1)
			}
			if was && !is {
				s.admission.stallTime.Add(int64(now.Sub(stalledAt)))
			}
		}
		if now.Sub(spaceAt) >= spacePoll-stallPoll/2 {
			spaceAt = now
			if s.pollSpace(); s.admission.lowSpace.Load() {
				s.makeRoom(&room, now)
			}
		}
		if errors.Is(s.log.Err(), wal.ErrStalled) {
			_ = s.log.Recover()
			busy = true
		}
	}
}

// pollStall opens and closes the valves. Busy says that they may have to change although nothing is
// committed.
func (s *Store) pollStall() (stalled, busy bool) {
	a := &s.admission
	m := s.metrics()
	a.memTables.Store(m.MemTable.Count)
	a.l0.Store(int64(m.Levels[0].Sublevels))
	// Bytes count, not tables: Pebble begins with small memtables and leaves them in its queue
	// until they are worth a flush, so that many of them may wait with nothing being wrong.
	behind := max(
		float64(m.MemTable.Size)/float64(s.o.MemTables)/float64(s.o.MemTableBytes),
		float64(m.Levels[0].Sublevels)/float64(s.o.L0Sublevels),
	)
	a.pressed.set(behind >= 0.5)
	// Imports add nothing to the unsaved records.
	behind = max(behind, float64(s.records.unsaved.Load())/float64(s.records.limit*2/3))
	late := s.log.End()-s.drains.drained.Load() >= s.replayLimit()*3/2
	a.behind.Store(a.pressed.closed.Load() || behind >= 0.75 || late)
	// Once stalled, writes go on a little below the limit, so that the valve does not flutter.
	stalled = behind >= 1 || a.stalled.closed.Load() && behind >= 0.8
	a.stalled.set(stalled)
	return stalled, stalled || a.pressed.closed.Load() || m.Flush.NumInProgress > 0 || m.Compact.NumInProgress > 0
}

// pollSpace compares the free space with the reserve, and restores the ballast when there is room.
func (s *Store) pollSpace() {
	a := &s.admission
	u, err := s.o.FS.GetDiskUsage(s.dir)
	if err != nil {
		s.fs.full.Store(false) // a file system that can't tell: try again
		return
	}
	a.avail.Store(u.AvailBytes)
	a.total.Store(u.TotalBytes)
	need := s.reserve.Load()
	if a.lowSpace.Load() {
		need += need / 16
	}
	low := u.AvailBytes < need
	if low != a.lowSpace.Swap(low) {
		if low {
			s.o.Logger.Error("store: the disk is nearly full, writes are refused", "available", u.AvailBytes, "reserve", s.reserve.Load())
		} else {
			s.o.Logger.Info("store: the disk has room again", "available", u.AvailBytes)
		}
	}
	// A compaction that fails for lack of room gives back what it had taken.
	if s.hasRoomToDelete() {
		s.fs.full.Store(false)
	}
	if !low {
		s.ensureBallast()
	}
}

// ensureBallast writes the ballast file if it is missing.
func (s *Store) ensureBallast() {
	if s.reserve.Load() < 2*ballastSize {
		return
	}
	if _, err := s.o.FS.Stat(s.fs.ballast); err == nil {
		return
	}
	if err := writeFile(s.o.FS, s.fs.ballast, make([]byte, ballastSize)); err != nil {
		_ = s.o.FS.Remove(s.fs.ballast)
	}
}

// Package diskspace compares the free space of a data directory's volume with a reserve, and
// maintains the ballast file.
package diskspace

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/internal/datadir"
)

// Monitor holds the result of the last Poll. It is safe for concurrent use.
type Monitor struct {
	dir    datadir.Dir
	logger *slog.Logger

	// mu serializes Poll, so that a result for an earlier reserve cannot be stored last.
	mu                    sync.Mutex
	low                   atomic.Bool
	reserve, avail, total atomic.Uint64
	reclaimable, usable   atomic.Uint64
	revocable             atomic.Uint64
}

// Init prepares m. Until the first Poll, the usage is unknown and space is not low.
func (m *Monitor) Init(dir datadir.Dir, logger *slog.Logger, reserve uint64) {
	m.dir, m.logger = dir, logger
	m.reserve.Store(reserve)
}

// SetReserve changes the reserve. It affects Low from the next Poll.
func (m *Monitor) SetReserve(bytes uint64) { m.reserve.Store(bytes) }

// Reserve returns the number of free bytes below which space is low.
func (m *Monitor) Reserve() uint64 { return m.reserve.Load() }

// Available returns the free space in bytes, or 0 if it is unknown.
func (m *Monitor) Available() uint64 { return m.avail.Load() }

// SetReclaimable sets the size of the files that are deleted as soon as space runs short. From the
// next Poll they count as free, so that they never cause a write to be rejected.
func (m *Monitor) SetReclaimable(bytes uint64) { m.reclaimable.Store(bytes) }

// SetRevocable sets the size of the files that are in use, but are deleted before space becomes
// low. They count as free for Low only.
func (m *Monitor) SetRevocable(bytes uint64) { m.revocable.Store(bytes) }

// Reclaimable returns the last argument of SetReclaimable.
func (m *Monitor) Reclaimable() uint64 { return m.reclaimable.Load() }

// Usable returns the sum of the free and the reclaimable space, or 0 if it is unknown.
func (m *Monitor) Usable() uint64 { return m.usable.Load() }

// Total returns the size of the volume in bytes, or 0 if it is unknown.
func (m *Monitor) Total() uint64 { return m.total.Load() }

// Low reports whether free space has fallen below the reserve and has not recovered.
func (m *Monitor) Low() bool { return m.low.Load() }

// LowFlag returns the flag behind Low, which the caller must only read.
func (m *Monitor) LowFlag() *atomic.Bool { return &m.low }

// CanDelete reports whether enough disk space is free to accept deletes. Deletes may use
// half of the reserve; Pebble needs the other half for the flushes and compactions that free the
// space.
func (m *Monitor) CanDelete() bool {
	return m.avail.Load() > m.reserve.Load()/2
}

// Poll compares free space with the reserve, and recreates the ballast file if there is enough. It
// calls allowRetry if writes that failed on a full disk may now succeed.
func (m *Monitor) Poll(allowRetry func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Read these first, so that a file being deleted is not missed.
	revocable, reclaimable := m.revocable.Load(), m.reclaimable.Load()
	u, err := m.dir.FS.GetDiskUsage(m.dir.Path)
	if err != nil {
		allowRetry() // usage is unavailable, so only a write can find out
		return
	}
	m.avail.Store(u.AvailBytes)
	m.usable.Store(u.AvailBytes + reclaimable)
	m.total.Store(u.TotalBytes)
	need := m.reserve.Load()
	if m.low.Load() {
		need += need / 16
	}
	low := m.usable.Load()+revocable < need
	if low != m.low.Swap(low) {
		if low {
			m.logger.Error("store: the disk is nearly full; rejecting writes", "available", u.AvailBytes, "reserve", m.reserve.Load())
		} else {
			m.logger.Info("store: free disk space is above the reserve again", "available", u.AvailBytes)
		}
	}
	// Retry even if space is still low, because a compaction that failed on a full disk has
	// released the space that it had used.
	if m.CanDelete() {
		allowRetry()
	}
	if !low {
		m.ensureBallast()
	}
}

// ballastSize is the size of the file that storefs deletes if the disk is too full for the
// MANIFEST.
const ballastSize = 8 << 20

// ensureBallast writes the ballast file if it is missing.
func (m *Monitor) ensureBallast() {
	if m.reserve.Load() < 2*ballastSize {
		return
	}
	path := m.dir.Join(datadir.BallastFile)
	if _, err := m.dir.FS.Stat(path); err == nil {
		return
	}
	if err := fsutil.WriteFile(m.dir.FS, path, make([]byte, ballastSize)); err != nil {
		_ = m.dir.FS.Remove(path)
	}
}

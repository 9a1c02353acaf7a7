// Package rollback saves a node's versions of the keys whose writes it is about to discard, because
// its primary lacks them. The discarded part of the log is the tail. A rollback has up to three
// files in the directory rollback/, named after the tail's offsets and its last term:
//
//	FROM-TO-TERM.rdb            the keys that exist
//	FROM-TO-TERM.deleted.resp   DEL commands for those that do not
//	FROM-TO-TERM.json           the report; written last
//
// Invariants:
//
//  1. The files are synced before Save returns, and so before the tail is discarded.
//  2. A rollback is pending, and is not counted, while the log contains its tail. A failed sync
//     discards nothing, and its retry finds the files by their name.
//  3. Without a size limit, Save fails unless every readable key fits on the disk. With one, a full
//     disk only lowers the saved count, as an unreadable key does.
package rollback

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
)

// Options configure a Manager.
type Options struct {
	// FS and Dir locate the data directory.
	FS  vfs.FS
	Dir string
	// Limits returns the maximum size in bytes of all saved keys, and the maximum age of a
	// rollback. A size of math.MaxInt64 and an age of 0 are unlimited.
	Limits func() (maxBytes int64, maxAge time.Duration)
	Logger *slog.Logger
}

// Status sums up the rollbacks that have not expired or been deleted.
type Status struct {
	Counts
	Rollbacks  int
	Incomplete int      // rollbacks that may have affected more keys than were counted
	StoreWide  []string // kinds of discarded changes that are not about single keys
	Bytes      int64
	Dir        string // empty without a rollback
	LastFile   string // path of the newest RDB file, or empty
}

// Manager owns the rollback files of a node. It is safe for concurrent use.
type Manager struct {
	o      Options
	dir    directory
	status atomic.Pointer[Status] // INFO must not wait for the disk

	mu      wake.Mutex
	reports []*report     // oldest first
	cuts    []*wal.Cut    // see cut.go
	store   *engine.Store // the last one adopted
	// tooLarge is the last tail that did not fit, in tooLargeFor bytes.
	tooLarge    tailID
	tooLargeFor int64
}

// Open reads the reports of earlier rollbacks. Call Adopt next.
func Open(o Options) *Manager {
	m := &Manager{o: o, dir: directory{o.FS, o.FS.PathJoin(o.Dir, "rollback")}}
	var err error
	if m.reports, err = m.dir.load(); err != nil {
		o.Logger.Warn("rollback: failed to read earlier reports; their keys are not counted", "err", err)
	}
	for _, r := range m.reports {
		if !r.Pending {
			m.warn("rollback: writes were discarded before this start", r)
		}
	}
	m.loadCuts()
	m.publish()
	return m
}

// Status returns the current status, which must not be modified.
func (m *Manager) Status() *Status { return m.status.Load() }

// Save saves the keys that the log records of s have changed from an offset on. s must not change
// during the call.
func (m *Manager) Save(ctx context.Context, s *engine.Store, from engine.Offset) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := newTail(from, s.Log().End(), s.Log().Terms())
	// The log does not grow meanwhile, so this hold cannot fill the disk, and is not revocable.
	if hold, err := s.Log().Hold(max(from, s.Log().Start())); err == nil {
		defer hold.Release()
	}
	same := func(r *report) bool { return r.tail == id }
	var r *report
	if i := slices.IndexFunc(m.reports, same); i >= 0 && !m.reports[i].orphan {
		r = m.extend(ctx, s, m.reports[i])
		m.reports[i], r.Time = r, time.Now()
	} else {
		var err error
		if r, err = m.write(ctx, s, id); err != nil || r.empty() {
			return err
		}
		m.reports = append(slices.DeleteFunc(m.reports, same), r)
		notice.Log(m.o.Logger, "rollback: preparing to discard writes that the primary lacks", "keys", r.Discarded, "saved_keys", r.Saved)
	}
	if m.persist(r); !r.dirty && !r.Incomplete && r.Saved == r.Discarded {
		// The tail of another pending rollback has either survived, or is part of this one.
		m.reports = slices.DeleteFunc(m.reports, func(old *report) bool {
			return old != r && old.Pending && m.remove(old, "a later rollback covers them", allSuffixes)
		})
	}
	m.maintain()
	return nil
}

// write writes the data files. If the disk rejects them, it retries with less data, down to none.
func (m *Manager) write(ctx context.Context, s *engine.Store, id tailID) (*report, error) {
	if maxBytes, _ := m.o.Limits(); maxBytes == math.MaxInt64 {
		return m.writeAll(ctx, s, id)
	}
	for limit := m.limit(s); ; {
		w := newSaver(ctx, s, m.dir, id, limit)
		err := w.run()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if err == nil || limit == 0 {
			if w.firstErr != nil {
				m.o.Logger.Warn("rollback: failed to save some keys; they will be lost", "limit_bytes", limit, "err", w.firstErr)
			}
			return w.report, nil
		}
		limit = min(limit, w.size()) / 4
		m.o.Logger.Warn("rollback: failed to write the files; retrying with fewer keys", "limit_bytes", limit, "err", err)
	}
}

// writeAll writes the data files, or fails. It repeats the work only if more space is available.
func (m *Manager) writeAll(ctx context.Context, s *engine.Store, id tailID) (*report, error) {
	limit := m.limit(s)
	err := fmt.Errorf("they need more than the %d KiB of spare disk space", limit>>10)
	if id != m.tooLarge || limit > m.tooLargeFor+m.tooLargeFor/8 {
		w := newSaver(ctx, s, m.dir, id, limit)
		switch runErr := w.run(); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case runErr != nil:
			err = runErr
		case w.oversized > 0:
			m.tooLarge, m.tooLargeFor = id, limit
			_ = m.dir.remove(id, dataSuffixes) // the next attempt replaces them otherwise
		default:
			if w.firstErr != nil {
				m.o.Logger.Warn("rollback: failed to read some keys; they will be lost", "err", w.firstErr)
			}
			return w.report, nil
		}
	}
	return nil, fmt.Errorf("rollback: failed to save the writes that the primary lacks: %w. "+
		"Free disk space, or set rollback-max-size to accept their loss", err)
}

// extend saves a tail again if keys were left out, and much more space is available now. If that
// fails, it keeps the earlier files and returns r.
func (m *Manager) extend(ctx context.Context, s *engine.Store, r *report) *report {
	limit := m.limit(s)
	inLog := r.tail.from == 0 || r.tail.from >= s.Log().Start()
	if r.Saved == r.Discarded || !inLog || limit/2 <= max(r.limit, r.bytes) {
		return r
	}
	r.limit = limit
	w := newSaver(ctx, s, m.dir, r.tail, limit)
	if err := w.run(); err != nil {
		m.o.Logger.Warn("rollback: failed to save more keys; keeping the earlier files", "err", err)
		return r
	}
	return w.report
}

func (m *Manager) limit(s *engine.Store) int64 {
	maxBytes, _ := m.o.Limits()
	return min(maxBytes, spareBytes(s.DiskSpace()))
}

// spareBytes returns the disk space that a rollback may take. It leaves space for the sync that
// follows. A small rollback may use the reserve, because a full disk often causes the failover.
func spareBytes(free, reserve uint64) int64 {
	const small = 1 << 20
	return int64(max((free-min(free, 2*reserve))/2, min(free/8, small)))
}

// Adopt counts the pending rollbacks whose tails s no longer has. Call it for each opened store.
func (m *Manager) Adopt(s *engine.Store) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.store = s
	for _, r := range m.reports {
		if r.Pending && !r.tail.in(s.Log()) {
			r.Pending, r.Time, r.dirty = false, time.Now(), true
			m.warn("rollback: discarded writes that the primary lacks", r)
		}
	}
	m.maintain()
}

func (m *Manager) warn(msg string, r *report, attrs ...any) {
	m.o.Logger.With(attrs...).Warn(msg, "discarded_keys", r.Discarded, "saved_keys", r.Saved, "deleted_keys", r.Deleted,
		"store_wide_changes", r.StoreWide, "incomplete", r.Incomplete, "files", m.dir.path(r.tail, ".*"))
}

const maintenanceInterval = 10 * time.Second

// Run applies the limits, detects files that an operator has deleted, and reports the writes that a
// log repair has lost, until ctx is done.
func (m *Manager) Run(ctx context.Context) {
	for interval := cutInterval; wake.Sleep(ctx, interval) == nil; {
		m.mu.Lock()
		if m.settleCuts(ctx); len(m.cuts) == 0 {
			interval = maintenanceInterval
		}
		m.maintain()
		m.mu.Unlock()
	}
}

// maintain applies the limits, and updates the status. A report outlives data that is deleted for
// its size, so that the loss stays visible. The caller holds mu.
func (m *Manager) maintain() {
	maxBytes, maxAge := m.o.Limits()
	m.reports = slices.DeleteFunc(m.reports, func(r *report) bool {
		if exists := m.dir.stat(r); !exists && !r.dirty {
			return true
		}
		return maxAge > 0 && time.Since(r.Time) > maxAge && m.remove(r, "rollback-max-age", allSuffixes)
	})
	for _, r := range slices.Backward(m.reports) {
		if r.bytes > max(maxBytes, 0) && m.remove(r, "rollback-max-size", dataSuffixes) {
			r.Saved, r.bytes, r.hasValues, r.dirty = 0, 0, false, true
		}
		maxBytes -= r.bytes
		m.persist(r)
	}
	m.publish()
}

// persist writes a report if it has changed. After a failure, the next maintenance retries.
func (m *Manager) persist(r *report) {
	if !r.dirty {
		return
	}
	err := m.dir.store(r)
	if err != nil && !r.failed {
		m.o.Logger.Warn("rollback: failed to write the report; retrying", "err", err)
	}
	r.dirty, r.failed = err != nil, err != nil
}

func (m *Manager) remove(r *report, reason string, suffixes []string) (ok bool) {
	if err := m.dir.remove(r.tail, suffixes); err != nil {
		m.o.Logger.Warn("rollback: failed to delete files", "err", err)
		return false
	}
	notice.Log(m.o.Logger, "rollback: deleted saved keys", "rollback", r.tail.String(), "keys", r.Saved, "reason", reason)
	return true
}

func (m *Manager) publish() {
	s := &Status{Bytes: m.cutBytes()}
	for _, r := range m.reports {
		if s.Bytes += r.bytes; r.Pending {
			continue
		}
		s.Dir = m.dir.name
		s.Rollbacks++
		s.Discarded += r.Discarded
		s.Saved += r.Saved
		s.Deleted += r.Deleted
		s.StoreWide = append(s.StoreWide, r.StoreWide...)
		if r.Incomplete {
			s.Incomplete++
		}
		if r.hasValues {
			s.LastFile = m.dir.path(r.tail, valuesSuffix)
		}
	}
	m.status.Store(s)
}

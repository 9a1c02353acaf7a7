package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
)

// A repair replaces a replica's store with a copy that it fetches on a second connection:
//
//	fetch and verify a checkpoint                       the link streams and acknowledges
//	follow the primary's log, and replay it into the copy
//	suspend the link
//	wait until the copy's log contains the store's, and sync it
//	install the copy, and resume the link
//
// The installation is atomic, so every acknowledged record is in the data directory at all times.
// A repair reads none of the old store's files.

var (
	// ErrRepairPreempted indicates that a role change, a shutdown, a sync or another repair has
	// prevented or ended a repair.
	ErrRepairPreempted = errors.New("replication: the repair was preempted")

	errNotReplica   = errors.New("replication: this node does not replicate from a primary")
	errOtherHistory = errors.New("replication: the primary lacks records that this replica has; keeping the current data")
	errCopyLags     = errors.New("replication: the copy did not catch up with this replica's log")
	errPrimaryFull  = errors.New("the primary's disk is too full to retain its log until the copy is complete")
)

const (
	// maxInstallReplay is the amount of log that may be left to replay while the link is suspended.
	maxInstallReplay = 4 << 20
	// maxSuspendedWait limits the wait for the last records while the link is suspended.
	maxSuspendedWait = 5 * time.Second
	// spaceCheckBytes is the number of fetched bytes after which free space is checked again.
	spaceCheckBytes = 1 << 20
)

// Repair replaces this replica's store with a verified copy of its primary's, and blocks until the
// copy is installed. After an error the replica continues with its old store, and the next call
// reuses the fetched files. report, which may be nil, receives the progress in bytes.
//
// If a whole copy is impossible, Repair replaces only the damaged slots, or resyncs in place; the
// link completes such a resync after an error. The replica keeps streaming, except in that case.
func (m *Manager) Repair(ctx context.Context, report func(done, total int64)) error {
	return m.repairStore(ctx, report, false)
}

// RepairWhileStreaming is like Repair, but fails rather than suspend a working link for a resync in
// place. It is for a replica whose acknowledgements the primary needs.
func (m *Manager) RepairWhileStreaming(ctx context.Context, report func(done, total int64)) error {
	return m.repairStore(ctx, report, true)
}

func (m *Manager) repairStore(ctx context.Context, report func(done, total int64), mustStream bool) error {
	m.mu.Lock()
	l := m.link
	m.mu.Unlock()
	if l == nil {
		return errNotReplica
	}
	if err := l.status().Err; errors.Is(err, ErrPrimaryLostData) {
		return err
	}
	ctx, release, err := l.staging.claim(ctx, useRepair)
	if err != nil {
		return err
	}
	defer l.expireStaged()
	defer release()
	defer m.removeOutgoing(l.done)
	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	r := &storeRepair{l: l, store: m.Store(), report: report, fail: cancel, grown: make(chan struct{}, 1)}
	if r.store.Resyncing() != nil {
		return useSync.conflict()
	}
	if err := m.beforeLogDiscard(ctx, r.store.End()); err != nil {
		return err
	}
	if err = blameCorruption(r.run(running)); isNoSpace(err) {
		m.discardStaged(ctx)
	} else if !errors.Is(err, ErrNoIntactCopy) {
		return err
	}
	if err = r.runByRanges(ctx, err, mustStream); err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return err
}

// storeRepair is the state of one call of Repair.
type storeRepair struct {
	l        *link
	store    *engine.Store // the store to be replaced
	report   func(done, total int64)
	fail     context.CancelCauseFunc
	progress progress
	resume   func()        // set once the link is suspended
	logEnd   atomic.Uint64 // of the copy
	grown    chan struct{} // signalled when the copy's log grows
}

func (r *storeRepair) run(ctx context.Context) error {
	defer r.resumeLink()
	m, began := r.l.m, time.Now()
	err := r.fetch(ctx)
	m.fetched.Add(uint64(r.progress.done.Load()))
	m.reused.Add(uint64(r.progress.reused.Load()))
	if err := cmp.Or(context.Cause(ctx), err); err != nil {
		return err
	}
	// The history is unchanged, so the evidence for guard.go and the staleness remain valid.
	defer m.primarySynced.Store(m.primarySynced.Load())
	if err := m.pause.run(ctx, nil, func() error { return r.l.install(ctx) }); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	m.notice("replication: replaced the store with a copy of the primary's",
		"bytes", r.progress.done.Load(), "reused", r.progress.reused.Load(), "took", time.Since(began))
	return nil
}

func (r *storeRepair) suspendLink(ctx context.Context) (err error) {
	r.resume, err = r.l.suspend(ctx)
	return err
}

func (r *storeRepair) resumeLink() {
	if r.resume != nil {
		r.resume()
	}
	r.resume = nil
}

// fetch stages a store that is ready to be installed, and leaves the link suspended.
func (r *storeRepair) fetch(ctx context.Context) error {
	m := r.l.m
	c, err := r.l.dial(ctx)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = c.conn.Close() })
	if err := c.requestCopy(modeFull); err != nil {
		return err
	}
	wg.Go(func() { r.monitor(ctx, c) })
	f := r.newFetch(ctx, c)
	if err := f.run(); err != nil {
		return err
	}
	if err := m.verifyIncoming(); err != nil {
		return err
	}
	f.logOptions.Foreign = true
	log, err := wal.Open(f.logDir, f.logOptions)
	if err != nil {
		return err
	}
	if err = r.follow(ctx, c, f, log); err == nil {
		err = checkContains(log, r.store.Log())
	}
	return errors.Join(err, log.Close()) // Close syncs
}

// requestCopy performs the handshake of a repair. Only the link may discard records (guard.go), so
// any divergence is an error.
func (c *linkConn) requestCopy(want mode) error {
	h := c.newHello()
	h.full, h.copyOnly, h.ranges = true, true, want == modeRanges
	if err := c.greet(&h); err != nil {
		return err
	}
	mode, _, common, err := c.readDecision()
	switch {
	case err != nil:
		return err
	case mode != want:
		return errFrame
	case common.at < h.end:
		return errOtherHistory
	}
	return nil
}

func (r *storeRepair) newFetch(ctx context.Context, c *linkConn) *fetch {
	f, checkedAt := c.newFetch(ctx, &r.progress), int64(0)
	f.checkSpace = r.l.m.checkRepairSpace
	f.onNext = func() {
		if done := r.progress.done.Load(); done-checkedAt >= spaceCheckBytes {
			checkedAt = done
			r.checkSpace()
		}
	}
	return f
}

func (r *storeRepair) checkSpace() {
	if err := r.l.m.checkRepairSpace(0); err != nil {
		r.fail(err)
	}
}

// monitor keeps the connection alive, reports the progress and watches free space.
func (r *storeRepair) monitor(ctx context.Context, c *linkConn) {
	defer r.reportProgress()
	for wake.Sleep(ctx, ackPeriod) == nil {
		r.reportProgress()
		r.checkSpace()
		// The reader detects a broken connection, and may first receive the primary's reason.
		_ = c.w.write(frameAck, 0, u64(r.logEnd.Load()), u64(0), u64(0), u64(uint64(time.Since(c.began))))
	}
}

func (r *storeRepair) reportProgress() {
	if p := &r.progress; r.report != nil {
		done := p.done.Load() + p.reused.Load()
		r.report(done, max(done, p.total.Load()))
	}
}

// follow appends the primary's log to the copy's until catchUp has finished.
func (r *storeRepair) follow(ctx context.Context, c *linkConn, f *fetch, log *wal.Log) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer c.conn.Close()
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := f.appendLog(log); err != nil {
				cancel(err)
			}
			r.logEnd.Store(log.End())
			wake.Notify(r.grown)
		}
	})
	return r.catchUp(ctx, log)
}

// catchUp brings the copy close to the store, suspends the link, and waits for the remainder.
func (r *storeRepair) catchUp(ctx context.Context, log *wal.Log) error {
	// Each replay covers the writes made during the previous one, for as long as that gains time.
	for applied, previous := log.Start(), uint64(0); ; {
		err := r.awaitStoreEnd(ctx, log)
		if err != nil {
			return err
		}
		left := log.End() - applied
		if left <= maxInstallReplay || previous > 0 && left >= previous {
			break
		}
		if applied, err = r.store.ReplayIncoming(ctx, log); err != nil {
			return err
		}
		previous = left
	}
	r.store.LinkOutgoing()
	if err := log.Sync(); err != nil { // shortens the final sync
		return err
	}
	if err := r.suspendLink(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxSuspendedWait, errCopyLags)
	defer cancel()
	return r.awaitStoreEnd(ctx, log)
}

// awaitStoreEnd waits until log reaches the offset at which the store's log ends now.
func (r *storeRepair) awaitStoreEnd(ctx context.Context, log *wal.Log) error {
	for end := r.store.End(); log.End() < end; {
		select {
		case <-r.grown:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// checkContains returns an error unless the history of the fetched log includes all of own.
func checkContains(fetched, own *wal.Log) error {
	end, link := own.Tail()
	if wal.CommonPoint(fetched.Terms(), fetched.End(), own.Terms(), end) < end {
		return errOtherHistory
	}
	if end < fetched.Start() { // the link has stalled before the checkpoint
		return nil
	}
	got, err := fetched.LinkAt(end)
	if err != nil {
		return fmt.Errorf("replication: reading the fetched log: %w", err)
	}
	if got != link {
		return errOtherHistory
	}
	return nil
}

// followCopy is the primary's side of storeRepair.follow. It is not throttled, because the copy
// might otherwise never catch up.
func (s *session) followCopy(ctx context.Context, from engine.Offset) error {
	in, err := s.store.Log().ReadVerified(from)
	if err != nil {
		return err
	}
	defer in.Close()
	grown := make(chan error, 1)
	for {
		s.hold.Move(min(s.copied.Load(), in.Offset()))
		more, err := s.sendLog(in, chunkSize)
		if err == nil && !more {
			s.store.Log().OnWritten(in.Offset()+1, func(err error) { grown <- err })
			select {
			case err = <-grown:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		if err != nil {
			return err
		}
	}
}

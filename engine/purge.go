package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/internal/erase"
	"github.com/cairndb/cairn/engine/internal/storeerr"
	"github.com/cairndb/cairn/engine/wake"
)

// A purge has two halves. Reclaim turns every logical deletion into deletions of stored keys,
// through the log (purge_reclaim.go). PurgeTo then erases, on one node, what the log has deleted up
// to an offset. See docs/internals/erasure.md.

// PurgeStep is a step of Store.Purge.
type PurgeStep string

// The steps of a purge, in their order.
const (
	PurgeReclaim PurgeStep = "reclaim" // deletes expired keys, dead sub-keys and flushed databases
	PurgeStore   PurgeStep = "store"   // rewrites the tables, the blob files and the MANIFEST
	PurgeLog     PurgeStep = "log"     // deletes the older log segments
	PurgeFiles   PurgeStep = "files"   // deletes checkpoints, the index of names, and leftovers
)

// PurgeProgress is the state of a running Store.Purge.
type PurgeProgress struct {
	Step PurgeStep
	// Done and Total are the bytes of this step, or 0 if it has no size.
	Done, Total int64
	// Waiting names what the step is waiting for, such as "a backup that has yet to read the log".
	// It is empty while the step is working.
	Waiting string
}

// PurgeResult describes a completed purge: no file of the store has data that a log record before
// Offset has deleted, except for those of UnreplacedLogCuts. Time is when the purge began.
type PurgeResult struct {
	Offset Offset
	Time   time.Time
}

const (
	// purgePoll is how often a waiting purge checks its condition.
	purgePoll = 20 * time.Millisecond
	// purgeHealthPoll is how often a purge checks that the store can still complete it.
	purgeHealthPoll = 200 * time.Millisecond
)

// purger is the state that the purges of a store share.
type purger struct {
	calls     sync.RWMutex  // held shared by each call, so that Close can wait for them
	turn      chan struct{} // has an element during PurgeTo
	running   atomic.Int32  // the number of calls
	awaitsLog atomic.Uint64
	state     atomic.Pointer[purgeState]
}

// awaitCalls waits for the calls that began before the store started to close.
func (p *purger) awaitCalls() {
	p.calls.Lock()
	p.calls.Unlock() //nolint:staticcheck // only the wait is needed
}

// Purge erases all values and key names that were deleted, overwritten, expired, evicted, flushed
// or migrated away before the call from the store's files. It is Reclaim, unless the store is
// following, and then PurgeTo. To resume a purge of a store that has been written to since, call
// PurgeTo with its offset instead.
func (s *Store) Purge(ctx context.Context, progress func(PurgeProgress)) (_ PurgeResult, err error) {
	began, offset := s.o.Now(), s.log.End()
	if !s.Following() {
		if offset, err = s.Reclaim(ctx, ReclaimOptions{}, progress); err != nil {
			return PurgeResult{}, err
		}
	}
	return s.purgeTo(ctx, offset, began, progress)
}

// PurgeTo waits until the store has applied the log up to offset, and erases what the records
// before it have deleted. In a shard, call Reclaim on the primary, and PurgeTo with its result on
// every member. The result's Offset is at least offset.
//
// If an earlier purge that covers offset was interrupted, even by a crash, PurgeTo continues it. It
// overrides the backlog and LogRetention, but waits for log holds, checkpoints and snapshots until
// ctx is done. It fails if the store is closed, damaged or unwritable. progress, which may be nil,
// is called on the caller's goroutine. Concurrent calls run one after the other.
func (s *Store) PurgeTo(ctx context.Context, offset Offset, progress func(PurgeProgress)) (PurgeResult, error) {
	return s.purgeTo(ctx, offset, time.Time{}, progress)
}

// purgeTo implements PurgeTo. Unless began is zero, the log had reached at most offset by then.
func (s *Store) purgeTo(ctx context.Context, offset Offset, began time.Time, progress func(PurgeProgress)) (result PurgeResult, err error) {
	err = s.runPurge(ctx, progress, func(p *purge) error {
		p.step = PurgeStore
		if err := p.await("another purge", p.takeTurn); err != nil {
			return err
		}
		defer func() { <-s.purger.turn }()
		defer s.purger.awaitsLog.Store(0)
		if err := p.erase(offset, began); err != nil {
			return err
		}
		result = s.Purged()
		return nil
	})
	return result, err
}

// Purged returns the last completed purge, or the zero value. It is saved with the store's files,
// so it survives a restart, and a full sync resets it.
func (s *Store) Purged() PurgeResult {
	if done := s.purger.state.Load().Completed; done != nil {
		return PurgeResult{Offset: done.Offset, Time: done.Time}
	}
	return PurgeResult{}
}

// PurgeAwaitsLog returns the offset before which a running purge needs the log to be released, or
// 0. A holder that keeps log only as an optimization should move its hold there. For the server.
func (s *Store) PurgeAwaitsLog() Offset { return s.purger.awaitsLog.Load() }

// purge is a call of Reclaim or PurgeTo.
type purge struct {
	s *Store
	// ctx is also canceled, with the cause, once the store cannot complete the purge.
	ctx      context.Context
	step     PurgeStep
	reclaim  ReclaimOptions
	progress func(PurgeProgress)
	reported PurgeProgress
}

// runPurge calls fn, and cancels it if the store fails or closes.
func (s *Store) runPurge(ctx context.Context, progress func(PurgeProgress), fn func(*purge) error) error {
	s.purger.calls.RLock()
	defer s.purger.calls.RUnlock()
	if err := cmp.Or(s.purgeObstacle(), context.Cause(ctx)); err != nil {
		return err
	}
	s.purger.running.Add(1)
	defer s.purger.running.Add(-1)
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		for ctx.Err() == nil {
			select {
			case <-s.stop:
			case <-ctx.Done():
			case <-time.After(purgeHealthPoll):
			}
			if err := s.purgeObstacle(); err != nil {
				cancel(err)
			}
		}
	})
	if err := fn(&purge{s: s, ctx: ctx, progress: progress}); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// purgeObstacle returns the reason why a purge would wait indefinitely or be incomplete, or nil.
func (s *Store) purgeObstacle() error {
	if err := cmp.Or(s.writable(), s.Resyncing()); err != nil {
		return err
	}
	h := s.Health()
	for _, d := range h.Damage {
		if len(d.Slots) > 0 {
			return fmt.Errorf("%w: %s must be repaired before a purge", ErrCorrupt, d.File)
		}
	}
	return h.Unwritable
}

func (p *purge) report(done, total int64, waiting string) {
	if now := (PurgeProgress{p.step, done, total, waiting}); now != p.reported && p.progress != nil {
		p.reported = now
		p.progress(now)
	}
}

// await polls until a condition holds.
func (p *purge) await(waiting string, holds func() (bool, error)) error {
	for {
		if ok, err := holds(); ok || err != nil {
			return err
		}
		if err := p.pause(0, 0, waiting); err != nil {
			return err
		}
	}
}

// pause reports a wait, and sleeps until the next poll.
func (p *purge) pause(done, total int64, waiting string) error {
	p.report(done, total, waiting)
	return wake.Sleep(p.ctx, purgePoll)
}

func (p *purge) takeTurn() (bool, error) {
	select {
	case p.s.purger.turn <- struct{}{}:
		return true, nil
	default:
		return false, nil
	}
}

// flush is Store.Flush, whose drain cannot be canceled.
func (p *purge) flush() error {
	done := make(chan error, 1)
	p.s.workers.Go(func() {
		err := p.s.drainer.recordDrained()
		if err == nil {
			err = p.s.Flush(p.ctx)
		}
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-p.ctx.Done():
		return p.ctx.Err()
	}
}

// erase completes a purge that covers offset.
func (p *purge) erase(offset Offset, began time.Time) error {
	s := p.s
	if paths, err := s.dir.RepairedLogs(); err != nil {
		return err
	} else if len(paths) > 0 {
		return fmt.Errorf("%s may hold deleted data, but also the only copy of a write: move or delete it", paths[0])
	}
	if err := p.await("the primary's deletions", func() (bool, error) { return s.log.End() >= offset, nil }); err != nil {
		return err
	}
	state := s.purger.state.Load()
	var job purgeJob
	switch {
	case s.covers(state.Completed, offset):
		job = *state.Completed
	case s.covers(state.Running, offset):
		job = *state.Running
	default:
		var err error
		if job, err = p.begin(); err != nil {
			return err
		}
	}
	s.purger.awaitsLog.Store(job.Offset)
	for _, step := range []func(*purgeJob) error{p.eraseStore, p.dropLog, p.removeFiles} {
		if err := step(&job); err != nil {
			return err
		}
	}
	if !began.IsZero() {
		job.Time = began
	}
	next := purgeState{Completed: &job}
	if running := s.purger.state.Load().Running; running != nil && running.Offset > job.Offset {
		next.Running = running
	}
	return s.savePurgeState(next)
}

// begin starts a new log segment, and flushes the records before it.
func (p *purge) begin() (job purgeJob, err error) {
	s := p.s
	p.report(0, 0, "")
	job.Time = s.o.Now()
	s.log.PrepareSegment()
	if err := s.log.Sync(); err != nil { // so that little is left to sync while commits wait
		return job, err
	}
	s.publishMu.Lock()
	segments := s.log.Segments()
	err = s.log.Seal(segments[len(segments)-1])
	segments = s.log.Segments()
	s.publishMu.Unlock()
	if err != nil {
		return job, err
	}
	job.Offset = segments[len(segments)-1].Start
	job.Term = s.TermBefore(job.Offset)
	if job.Store, err = s.db.Eraser().Begin(s.db.DB, p.flush); err != nil {
		return job, err
	}
	return job, s.saveRunningPurge(job)
}

// eraseStore erases Pebble's files.
func (p *purge) eraseStore(job *purgeJob) error {
	if job.StoreErased {
		return nil
	}
	// Their hard links would keep each replaced file on disk, which doubles the store's size.
	if err := p.awaitCheckpoints(); err != nil {
		return err
	}
	s, t := p.s, p.s.db.EraseTarget()
	t.Progress = p.report
	t.Save = func(state erase.State) error {
		job.Store = state
		return s.saveRunningPurge(*job)
	}
	t.FreeBytes = func() uint64 {
		free, reserve := s.DiskSpace()
		return free - min(free, reserve)
	}
	if err := s.db.Eraser().Run(p.ctx, t, job.Store); errors.Is(err, erase.ErrNoSpace) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	} else if err != nil {
		return storeerr.Wrap(err)
	}
	job.StoreErased = true
	return s.saveRunningPurge(*job)
}

// logHolders describes the holders of the log, by HoldPurpose.
var logHolders = [holdPurposes]string{"a replica", "a repair", "a slot migration", "a backup", "a search index", "a checkpoint", "a change feed"}

// feedGrace is how long a purge waits for the change feed. Any reader can hold the log through it,
// and must not be able to prevent an erasure.
const feedGrace = 10 * time.Second

// dropLog deletes the segments before the job's offset, as their holders release them.
func (p *purge) dropLog(job *purgeJob) error {
	s := p.s
	p.step = PurgeLog
	p.report(0, 0, "")
	if durable, err := s.db.AppliedOffset(true); err != nil {
		return err
	} else if durable < job.Offset {
		return fmt.Errorf("engine: bug: a purge would drop the log up to %d, but recovery needs it from %d", job.Offset, durable)
	}
	for first, began := s.log.Start(), time.Now(); s.log.Start() < job.Offset; {
		if time.Since(began) > feedGrace {
			s.dropper.holds.release(func(h *LogHold) bool { return h.purpose == ForChanges && h.Offset() < job.Offset })
		}
		if err := s.log.Drop(job.Offset); err != nil || s.log.Start() >= job.Offset {
			return err
		}
		holder := "a reader"
		for purpose := range holdPurposes {
			if from, held := s.dropper.holds.oldest(purpose); held && from < job.Offset {
				holder = logHolders[purpose]
			}
		}
		if err := p.pause(int64(s.log.Start()-first), int64(job.Offset-first), holder+" that has yet to read the log"); err != nil {
			return err
		}
	}
	return nil
}

// removeFiles deletes the other copies of the store's data, once they are not in use.
func (p *purge) removeFiles(*purgeJob) error {
	s := p.s
	p.step = PurgeFiles
	p.report(0, 0, "")
	if err := p.awaitCheckpoints(); err != nil {
		return err
	}
	err := p.await("a full sync or a repair", func() (bool, error) {
		if len(s.dir.Staged()) > 0 && !s.Following() { // only a follower receives files
			return true, s.dir.DiscardStaged()
		}
		return len(s.dir.Staged()) == 0, nil
	})
	if err != nil {
		return err
	}
	leftovers, err := s.dir.Leftovers()
	if err != nil {
		return err
	}
	cuts, err := s.redundantLogCuts()
	for _, path := range append(leftovers, cuts...) {
		err = errors.Join(err, s.o.FS.RemoveAll(path))
	}
	return errors.Join(err, s.names.Erase(), s.DiscardResync(), s.dir.Sync())
}

// awaitCheckpoints waits until the existing checkpoints are closed.
func (p *purge) awaitCheckpoints() error {
	paths, err := p.s.dir.Checkpoints()
	if err != nil {
		return err
	}
	return p.await("a backup or a full sync that is reading a checkpoint", func() (bool, error) {
		paths = slices.DeleteFunc(paths, func(path string) bool {
			_, err := p.s.o.FS.Stat(path)
			return errors.Is(err, iofs.ErrNotExist)
		})
		return len(paths) == 0, nil
	})
}

package purge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/internal/timescale"
)

// The steps of a pass that follow those of the store.
const (
	stepIndexes engine.PurgeStep = "search"
	stepBackup  engine.PurgeStep = "backup"
)

const (
	// schedulePeriod is how often an idle node checks whether an automatic purge is due.
	schedulePeriod = time.Minute
	// recheckPeriod is how often a waiting pass checks the node's role, store and migrations.
	recheckPeriod = 100 * time.Millisecond
	// The delay after a failed attempt doubles from firstRetry to lastRetry.
	firstRetry, lastRetry = time.Second, 10 * time.Minute
)

// A pass is one attempt to purge.
type pass struct {
	*Purger
	store Store
	id    ID // 0 for an automatic purge
	began time.Time
}

// work runs the passes that are requested or due.
func (p *Purger) work(ctx context.Context) {
	for delay := time.Duration(0); sleep(ctx, delay, p.wakeWorker); {
		attempt, cancel := context.WithCancel(ctx)
		delay = timescale.Period(schedulePeriod)
		if pass := p.next(cancel); pass != nil {
			purged, err := pass.run(attempt)
			delay = pass.end(attempt, purged, err)
		}
		cancel()
	}
}

// next returns the pass to run, or nil.
func (p *Purger) next(interrupt context.CancelFunc) *pass {
	next, interval := &pass{Purger: p, store: p.o.Host.Store(), began: time.Now()}, p.o.Interval()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.record
	if r.Requested > r.Completed {
		next.id = r.Requested
	}
	if p.running = next.id != 0 || r.due(next.began, p.started, interval); !p.running {
		p.progress, p.failures, p.lastError = engine.PurgeProgress{}, 0, ""
		return nil
	}
	p.interrupt = interrupt
	return next
}

// run erases what was deleted before the pass began, and returns the log offset that this covers.
func (p *pass) run(ctx context.Context) (purged engine.Offset, err error) {
	host := p.o.Host
	host.ClearMemory()
	if err := p.reclaim(ctx); err != nil {
		return 0, err
	}
	if last := p.Status().Offset; p.id == 0 && last == p.store.End() {
		return last, nil // nothing has been written since the last purge
	}
	notice.Log(p.o.Logger, "purge: started", "automatic", p.id == 0)
	result, err := p.store.PurgeTo(ctx, p.store.End(), p.report)
	if err != nil {
		return 0, err
	}
	p.report(engine.PurgeProgress{Step: stepIndexes})
	if err := host.PurgeIndexes(ctx); err != nil {
		return 0, fmt.Errorf("search indexes: %w", err)
	}
	p.report(engine.PurgeProgress{Step: stepBackup, Waiting: "the backup to upload the log and a new snapshot"})
	if err := host.RenewBackup(ctx, result.Offset); err != nil {
		return 0, fmt.Errorf("backup: %w", err)
	}
	return result.Offset, nil
}

// reclaim returns once the log has the deletions that only a primary can make. An automatic purge
// of a replica does not wait for them, because its primary has another schedule.
func (p *pass) reclaim(ctx context.Context) error {
	for p.store.Following() {
		if p.Status().Reclaimed >= p.id {
			return nil
		}
		if err := p.wait(ctx, "its primary to begin the purge"); err != nil {
			return err
		}
	}
	// These slots may have keys that their owner has deleted. Later migrations copy no such keys.
	for slots := p.o.Host.SlotsInTransit(); len(slots) > 0; {
		if err := p.wait(ctx, "a slot migration to end"); err != nil {
			return err
		}
		current := p.o.Host.SlotsInTransit()
		slots = slices.DeleteFunc(slots, func(slot uint16) bool { return !slices.Contains(current, slot) })
	}
	if _, err := p.store.Reclaim(ctx, p.report); err != nil {
		return err
	}
	p.noteReclaimed(p.store, p.id)
	return nil
}

// wait reports what the pass is waiting for, and pauses.
func (p *pass) wait(ctx context.Context, event string) error {
	p.report(engine.PurgeProgress{Step: engine.PurgeReclaim, Waiting: event})
	if !sleep(ctx, recheckPeriod, p.wakeWorker) {
		return ctx.Err()
	}
	if p.o.Host.Store() != p.store {
		return engine.ErrClosed
	}
	return nil
}

func (p *pass) report(progress engine.PurgeProgress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress = progress
}

// end records the result of run, and returns the delay before the next pass.
func (p *pass) end(ctx context.Context, purged engine.Offset, err error) time.Duration {
	roleChanged := errors.Is(err, engine.ErrClosed) || errors.Is(err, engine.ErrReplica) || p.o.Host.Store() != p.store
	p.mu.Lock()
	switch {
	case ctx.Err() != nil: // checked under mu, so that no result follows Void
		p.mu.Unlock()
		return 0
	case roleChanged:
		p.mu.Unlock()
		return recheckPeriod
	case err != nil:
		p.failures, p.lastError = p.failures+1, err.Error()
		delay := min(firstRetry<<min(p.failures-1, 16), lastRetry)
		p.mu.Unlock()
		p.o.Logger.Warn("purge failed; retrying", "delay", delay, "err", err)
		return delay
	}
	r := &p.record
	r.Completed, r.Offset, r.Time = max(r.Completed, p.id), purged, p.began
	p.running, p.progress, p.failures, p.lastError = false, engine.PurgeProgress{}, 0, ""
	p.mu.Unlock()
	wake.Notify(p.wakeKeeper)
	notice.Log(p.o.Logger, "purge: complete", "offset", purged, "took", time.Since(p.began).Round(time.Millisecond))
	return 0
}

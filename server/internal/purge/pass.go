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
	goal  goal // has only ID and Began at first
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
	next, interval := &pass{Purger: p, store: p.o.Host.Store(), goal: goal{Began: time.Now()}}, p.o.Interval()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := &p.record
	if r.Requested > r.Completed {
		next.goal.ID = r.Requested
	}
	if p.running = next.goal.ID != 0 || r.due(next.goal.Began, p.started, interval); !p.running {
		p.progress, p.failures, p.lastError = engine.PurgeProgress{}, 0, ""
		return nil
	}
	p.interrupt = interrupt
	return next
}

// run erases what was deleted before goal.Began, and returns the log offset that this covers.
func (p *pass) run(ctx context.Context) (purged engine.Offset, err error) {
	host, g := p.o.Host, &p.goal
	host.ClearMemory()
	resumed, err := p.chooseGoal(ctx)
	if err != nil {
		return 0, err
	}
	if !resumed && g.ID == 0 && g.Offset == p.Status().Offset {
		return g.Offset, nil // nothing has been written since the last purge
	}
	p.saveGoal(ctx)
	notice.Log(p.o.Logger, "purge: started", "automatic", g.ID == 0, "resumed", resumed)
	result, err := p.store.PurgeTo(ctx, g.Offset, p.report)
	if err != nil {
		return 0, err
	}
	// Only now has a replica applied the deletions. An automatic purge must not fail a client's query.
	if g.ID != 0 {
		host.EndCursors()
	}
	if !g.IndexesErased {
		p.report(engine.PurgeProgress{Step: stepIndexes})
		if err := host.PurgeIndexes(ctx); err != nil {
			return 0, fmt.Errorf("search indexes: %w", err)
		}
		g.IndexesErased = true
		p.saveGoal(ctx)
	}
	p.report(engine.PurgeProgress{Step: stepBackup, Waiting: "the backup to upload the log and a new snapshot"})
	if err := host.RenewBackup(ctx, result.Offset); err != nil {
		return 0, fmt.Errorf("backup: %w", err)
	}
	return result.Offset, nil
}

// chooseGoal sets p.goal, once the log has the deletions that only a primary can make. An automatic
// purge of a replica does not wait for them, because its primary has another schedule.
func (p *pass) chooseGoal(ctx context.Context) (resumed bool, err error) {
	id := p.goal.ID
	following := p.store.Following()
	for ; following && p.Status().Reclaimed < id; following = p.store.Following() {
		if err := p.wait(ctx, "its primary to begin the purge"); err != nil {
			return false, err
		}
	}
	p.mu.Lock()
	unfinished := p.record.Unfinished
	p.mu.Unlock()
	if unfinished.appliesTo(id, p.store) {
		p.goal = unfinished
		p.noteReclaimed(p.store, id)
		return true, nil
	}
	if !following {
		if err := p.reclaim(ctx); err != nil {
			return false, err
		}
	}
	p.goal.Offset = p.store.End()
	p.goal.Term = p.store.TermBefore(p.goal.Offset)
	return false, nil
}

func (p *pass) saveGoal(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil { // checked under mu, so that no goal follows Void
		p.record.Unfinished = p.goal
		wake.Notify(p.wakeKeeper)
	}
}

// reclaim makes a primary's deletions.
func (p *pass) reclaim(ctx context.Context) error {
	// These slots may have keys that their owner has deleted. Later migrations copy no such keys.
	for slots := p.o.Host.SlotsInTransit(); len(slots) > 0; {
		if err := p.wait(ctx, "a slot migration to end"); err != nil {
			return err
		}
		current := p.o.Host.SlotsInTransit()
		slots = slices.DeleteFunc(slots, func(slot uint16) bool { return !slices.Contains(current, slot) })
	}
	// An automatic purge could end the compaction rules of series that a client is copying.
	o := engine.ReclaimOptions{KeepLinks: p.goal.ID == 0, Migrating: p.o.Host.Migrating}
	if _, err := p.store.Reclaim(ctx, o, p.report); err != nil {
		return err
	}
	p.noteReclaimed(p.store, p.goal.ID)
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
	r.Completed, r.Offset, r.Time, r.Unfinished = max(r.Completed, p.goal.ID), purged, p.goal.Began, goal{}
	p.running, p.progress, p.failures, p.lastError = false, engine.PurgeProgress{}, 0, ""
	p.mu.Unlock()
	wake.Notify(p.wakeKeeper)
	notice.Log(p.o.Logger, "purge: complete", "offset", purged, "took", time.Since(p.goal.Began).Round(time.Millisecond))
	return 0
}

package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	connectTimeout   = 5 * time.Second
	establishTimeout = 10 * time.Second
	markTimeout      = 30 * time.Second
	// finishTimeout is how long commands stay suspended while the final records are sent.
	finishTimeout = time.Second
	// proposeTimeout limits one proposal. Proposals are retried until the outcome is known.
	proposeTimeout = 3 * time.Second
	// maxFinalBacklog is the largest log backlog that is sent while commands are suspended. It
	// doubles each time it is exceeded.
	maxFinalBacklog = 2 << 20
	pollInterval    = 50 * time.Millisecond
	firstBackoff    = 200 * time.Millisecond
	maxBackoff      = 5 * time.Second
	checkInterval   = 100 * time.Millisecond
)

// fatal wraps an error that retrying cannot fix.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

// export runs a job on its source, one migration group of slots at a time.
func (m *Manager) export(j *job) {
	defer j.stop(nil)
	defer m.update(func() { minus(&m.mu.exporting, j.slots) })
	select {
	case m.slots <- struct{}{}:
		defer func() { <-m.slots }()
	case <-j.ctx.Done():
		j.set(Cancelled, "")
		return
	case <-m.ctx.Done():
		return
	}
	began := time.Now()
	m.notice("slot migration: started", "name", j.name, "slots", rangesText(j.slots), "target", j.target)
	m.estimate(j, j.slots)
	left := j.slots
	for _, group := range split(j.slots, groupSlots) {
		if end := m.exportGroup(j, group, left); end != Success {
			return
		}
		j.moved.Add(int64(group.Len()))
		m.update(func() { minus(&m.mu.exporting, group) })
		left = slotmap.Without(left, group)
		m.estimate(j, left)
	}
	j.remaining.Store(0)
	j.set(Success, "")
	m.notice("slot migration: done", "name", j.name, "slots", rangesText(j.slots), "target", j.target, "bytes", j.sent.Load(), "took", time.Since(began).Round(time.Millisecond))
}

// estimate sets the job's remaining bytes to the approximate size of the slots.
func (m *Manager) estimate(j *job, set *slotmap.Set) {
	store, n := m.o.Store(), int64(0)
	each(m.o.Cluster.Owned(set), func(slot uint16) { n += store.SlotCounts(slot).Bytes })
	j.remaining.Store(n)
}

// split divides set into migration groups of at most n slots.
func split(set *slotmap.Set, n int) (groups []*slotmap.Set) {
	var group *slotmap.Set
	count := 0
	each(set, func(slot uint16) {
		if count%n == 0 {
			group = new(slotmap.Set)
			groups = append(groups, group)
		}
		group.Add(slot)
		count++
	})
	return groups
}

// exportRun executes the actions of the source's state machine for one migration group.
type exportRun struct {
	m     *Manager
	j     *job
	group *slotmap.Set
	left  *slotmap.Set // the job's unmigrated slots, including group
	x     export

	ctx     context.Context // canceled if the job is cancelled or can no longer succeed
	end     context.CancelCauseFunc
	cause   error // cause of the last event
	backoff time.Duration

	store *engine.Store
	link  *sourceLink
	peer  slotmap.NodeID // the other end of link
	hold  *engine.LogHold
	at    engine.Offset // offset from which tail continues
	marks uint64
	// resumeDeltas is set together with hold.
	resumeDeltas func()
	// databases is the number of databases that the target serves.
	databases int
	// maxFormat is the newest data format that the target reads.
	maxFormat int

	resume func()
	// suspended is when commands were suspended, ready is when the target had everything, and
	// granted is when the Raft group responded.
	suspended, ready, granted time.Time
	slow                      int // number of times the backlog exceeded the limit
	markedLeaving             bool
	plan                      Plan
	table                     uint64
}

// exportGroup migrates one migration group and returns its final state. If the Manager was closed,
// the state is not terminal (Granting, for example).
func (m *Manager) exportGroup(j *job, group, left *slotmap.Set) State {
	r := &exportRun{m: m, j: j, group: group, left: left}
	term, endTerm := m.term()
	defer endTerm()
	r.ctx, r.end = context.WithCancelCause(term)
	defer r.end(nil)
	defer context.AfterFunc(j.ctx, func() { r.end(context.Cause(j.ctx)) })()
	stop := make(chan struct{})
	defer close(stop)
	m.wg.Go(func() { r.watch(stop) })
	defer r.closeLink()

	for e := evStart; ; {
		act := r.x.next(e)
		if act == actWait {
			m.log.Warn("slot migration: attempt failed; retrying", "name", j.name, "target", j.target, "err", r.cause, "tries", r.x.tries)
		}
		if r.x.state.Ended() {
			break
		}
		j.set(r.x.state, r.message())
		err := r.do(act)
		if m.ctx.Err() != nil && err != nil {
			return r.x.state // suspended slots stay suspended
		}
		e = r.event(err)
	}
	switch r.x.state {
	case Failed:
		j.set(Failed, r.message())
		m.log.Warn("slot migration: failed", "name", j.name, "slots", rangesText(group), "target", j.target, "err", r.cause)
	case Cancelled:
		j.set(Cancelled, "")
		m.notice("slot migration: cancelled", "name", j.name, "slots", rangesText(group))
	}
	return r.x.state
}

func (r *exportRun) message() string {
	if r.cause == nil {
		return ""
	}
	return r.cause.Error()
}

var errSlow = errors.New("commands would have been suspended for too long")

// event translates an action's result into an event.
func (r *exportRun) event(err error) event {
	if r.x.current == actPropose {
		switch {
		case err == nil:
			return evGranted
		case errors.Is(err, ErrDenied):
			r.cause = err
			return evDenied
		}
		return evUnknown
	}
	switch {
	case err != nil && (r.x.current == actConclude || r.x.current == actDrop):
		return evLost
	case err == nil && r.x.current == actUndo && errors.Is(context.Cause(r.ctx), errCancelled):
		return evCancel
	case err == nil:
		return evDone
	case errors.Is(err, errSlow):
		return evSlow
	case errors.Is(err, errCancelled) || errors.Is(context.Cause(r.ctx), errCancelled):
		return evCancel
	}
	if cause := context.Cause(r.ctx); cause != nil {
		err = cause
	} else if r.hold != nil && r.hold.Err() != nil {
		err = r.hold.Err()
	}
	r.cause = err
	if _, ok := errors.AsType[fatal](err); ok {
		return evFatal
	}
	return evLost
}

// watch cancels the run if this node can no longer migrate the slots.
func (r *exportRun) watch(stop <-chan struct{}) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			if _, err := r.target(); errors.As(err, &fatal{}) {
				r.end(err)
				return
			}
		case <-stop:
			return
		case <-r.m.ctx.Done():
			return
		}
	}
}

// target returns the primary of the target shard.
func (r *exportRun) target() (slotmap.NodeID, error) {
	to, err := r.m.o.Cluster.MoveTarget(r.group, r.j.target)
	if err != nil && !errors.Is(err, ErrUnavailable) {
		err = fatal{err}
	}
	return to, err
}

func (r *exportRun) do(act action) error {
	r.m.o.OnStep("export:" + act.String())
	switch act {
	case actConnect:
		return r.connect()
	case actEstablish:
		return r.establish()
	case actCopy:
		return r.copy()
	case actFollow:
		return r.follow()
	case actMarkLeaving:
		return r.prepare()
	case actSuspend:
		return r.suspend()
	case actFinish:
		return r.sendRest()
	case actPropose:
		return r.propose()
	case actConclude:
		return r.conclude()
	case actDrop:
		r.markedLeaving = false // drop removes the leaving marker
		r.m.drop(r.group)
		return nil
	case actResume:
		r.release()
		return nil
	case actUndo:
		return r.undo()
	case actWait:
		r.backoff = min(max(firstBackoff, 2*r.backoff), maxBackoff)
		return wake.Sleep(r.ctx, r.backoff)
	}
	return fmt.Errorf("migrate: nothing to do in state %v", r.x.state)
}

func (r *exportRun) connect() error {
	r.closeLink()
	to, err := r.target()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, connectTimeout)
	defer cancel()
	conn, err := r.m.o.Cluster.DialMove(ctx, to)
	if err != nil {
		return err
	}
	r.store = r.m.o.Store()
	r.link, r.peer = newSourceLink(r.m, r.j, conn), to
	return nil
}

func (r *exportRun) closeLink() {
	if r.link != nil {
		r.link.close()
		r.link = nil
	}
	if r.hold != nil {
		r.hold.Release()
		r.resumeDeltas()
		r.hold = nil
	}
}

func (r *exportRun) establish() error {
	o := beginPayload{name: r.j.name, group: r.group, all: r.left}
	if err := r.link.send(frameBegin, o.encode()); err != nil {
		return err
	}
	accepted, err := r.link.wait(r.ctx, establishTimeout, frameAccept, 0)
	if err != nil {
		return err
	}
	r.databases, r.maxFormat = int(accepted&0xFF), int(accepted>>8)
	if err := r.checkTargetReads(r.store.SlotFormat()); err != nil {
		return err
	}
	return r.checkDatabases()
}

// checkTargetReads returns an error if the target cannot read a data format.
func (r *exportRun) checkTargetReads(format int) error {
	if format > r.maxFormat {
		return fatal{fmt.Errorf("the slots have data format %d, which the target's release does not read; upgrade the target", format)}
	}
	return nil
}

// checkDatabases returns an error if the slots have keys in a database that the target does not
// serve.
func (r *exportRun) checkDatabases() error {
	if used := r.store.UsedDatabases(slotsOf(r.group)); used > r.databases {
		return fatal{fmt.Errorf("the slots have keys in database %d, and the target has %d (cluster-databases)", used-1, r.databases)}
	}
	return nil
}

func (r *exportRun) copy() error {
	resumeDeltas := r.store.LogWholeValues(slotsOf(r.group))
	// A revocation ends the attempt like a lost connection, which is safe at every step.
	hold, err := r.store.HoldLog(r.store.End(), engine.ForMigration, r.link.stop)
	if err != nil {
		resumeDeltas()
		return err
	}
	r.hold, r.resumeDeltas, r.at = hold, resumeDeltas, 0
	first := true
	for _, slot := range slotsOf(r.group) {
		at, err := r.store.ExportSlot(r.ctx, slot, r.batch)
		if err != nil {
			return r.engineError(err)
		}
		if first || at < r.at {
			r.at, first = at, false
		}
		r.m.o.OnStep("export:slot")
	}
	r.at = max(r.at, hold.Offset())
	return nil
}

// batch sends one batch, subject to the bandwidth limit.
func (r *exportRun) batch(b engine.SlotBatch) error {
	// The data format may be raised during the migration.
	if err := r.checkTargetReads(b.Format()); err != nil {
		return err
	}
	n, err := r.link.l.write(frameBatch, b)
	r.j.sent.Add(int64(n))
	r.j.remaining.Store(max(0, r.j.remaining.Load()-int64(len(b))))
	if err != nil {
		return r.link.writeError(err)
	}
	return r.m.throttle.Wait(r.ctx, n)
}

// engineError makes err fatal if the store was replaced. Other errors, such as a truncated log or
// swapped databases, restart the attempt.
func (r *exportRun) engineError(err error) error {
	if r.m.o.Store() != r.store {
		return fatal{errors.New("this node's store was replaced")}
	}
	return err
}

// tail sends the slots' log records up to offset to.
func (r *exportRun) tail(ctx context.Context, to engine.Offset) error {
	at, err := r.store.SlotTail(ctx, slotsOf(r.group), r.at, to, r.batch)
	if err != nil {
		return r.engineError(err)
	}
	r.at = at
	r.hold.Move(at)
	return nil
}

// follow runs catch-up rounds until the next one is short enough for commands to wait for it. A
// round sends the backlog and waits until the target's shard has synced it.
func (r *exportRun) follow() error {
	for rounds := new(catchUp); ; {
		began := time.Now()
		if err := r.tail(r.ctx, r.store.End()); err != nil {
			return err
		}
		if err := r.mark(frameMark, markTimeout); err != nil {
			return err
		}
		if rounds.converged(time.Since(began)) {
			return nil
		}
	}
}

// mark waits until the target has everything sent so far.
func (r *exportRun) mark(kind byte, timeout time.Duration) error {
	r.marks++
	if err := r.link.send(kind, number(r.marks)); err != nil {
		return err
	}
	_, err := r.link.wait(r.ctx, timeout, frameMarked, r.marks)
	return err
}

// prepare fixes the grant plan and durably marks the slots as leaving. Both must happen before the
// slots are suspended.
func (r *exportRun) prepare() error {
	to, err := r.target()
	if err != nil {
		return err
	}
	if to != r.peer { // the former primary may still answer, but its successor drops the import
		return errors.New("the target's shard has a new primary")
	}
	if r.plan, err = r.m.o.Cluster.PlanMove(r.group, to); err != nil {
		return err
	}
	if err := r.m.setLeaving(r.group, true); err != nil {
		return err
	}
	r.markedLeaving = true
	// More records were written while the marker was being saved.
	if err := r.tail(r.ctx, r.store.End()); err != nil {
		return err
	}
	return r.mark(frameMark, markTimeout)
}

// suspend suspends the slots and waits for their running commands.
func (r *exportRun) suspend() error {
	r.suspended = time.Now()
	r.resume = r.m.o.Cluster.Suspend(r.group)
	drainCommands(r.store, r.group)
	if r.m.o.Busy() {
		return errSlow // MIGRATE has read keys and is about to delete them
	}
	return errors.Join(r.ctx.Err(), r.checkDatabases())
}

// drainCommands waits for the commands that were already running when the slots were suspended.
func drainCommands(store *engine.Store, set *slotmap.Set) {
	txn := store.NewTxn()
	for _, slot := range slotsOf(set) {
		txn.Lock([]uint16{slot}, true)
		txn.Discard()
	}
}

// sendRest sends the final records and waits until the target has everything.
func (r *exportRun) sendRest() error {
	if end := r.store.End(); end-r.at > maxFinalBacklog<<min(r.slow, 20) { // a large value was just written
		r.slow++
		return errSlow
	}
	ctx, cancel := context.WithTimeoutCause(r.ctx, finishTimeout, errSlow)
	defer cancel()
	err := r.tail(ctx, r.store.End())
	if err == nil {
		err = r.mark(frameFinal, finishTimeout)
	}
	if err != nil && (errors.Is(context.Cause(ctx), errSlow) || errors.Is(err, errNoAnswer)) && r.ctx.Err() == nil {
		return errSlow
	}
	r.ready = time.Now()
	return err
}

// propose submits the grant and records the Raft group's response.
func (r *exportRun) propose() error {
	ctx, cancel := context.WithTimeout(r.m.ctx, proposeTimeout)
	defer cancel()
	version, err := r.plan(ctx)
	if err == nil {
		r.table, r.granted = version, time.Now()
		return nil
	}
	if !errors.Is(err, ErrDenied) {
		r.m.log.Warn("slot migration: no response from the Raft group; retrying while the slots stay suspended", "slots", rangesText(r.group), "err", err)
		_ = wake.Sleep(r.m.ctx, pollInterval)
	}
	return err
}

// conclude resumes the suspended commands, which are redirected to the target from now on.
func (r *exportRun) conclude() error {
	_ = r.link.send(frameGranted, number(r.table))
	paused := r.release()
	r.m.update(func() { r.m.mu.pauses.Groups++ })
	r.m.log.Info("slot migration: handed over", "name", r.j.name, "slots", rangesText(r.group), "target", r.j.target, "paused", paused.Round(10*time.Microsecond),
		"finished", r.ready.Sub(r.suspended).Round(10*time.Microsecond), "granted", r.granted.Sub(r.ready).Round(10*time.Microsecond))
	_, err := r.link.wait(r.m.ctx, establishTimeout, frameEnded, 0)
	return err
}

// release resumes commands if the slots are suspended, and returns the duration of the pause.
func (r *exportRun) release() (paused time.Duration) {
	if r.resume == nil {
		return 0
	}
	r.resume()
	r.resume = nil
	paused = time.Since(r.suspended)
	r.j.paused.Store(max(r.j.paused.Load(), int64(paused)))
	r.m.update(func() {
		p := &r.m.mu.pauses
		p.Last, p.Max = paused, max(p.Max, paused)
	})
	return paused
}

// undo rolls back the attempt. It is only called when no proposal can still be granted.
func (r *exportRun) undo() error {
	r.release()
	if r.link != nil {
		_ = r.link.send(frameAbort, []byte(truncateText(r.message())))
	}
	r.closeLink()
	if r.markedLeaving {
		if err := r.m.setLeaving(r.group, false); err != nil {
			r.m.log.Warn("slot migration: failed to clear the leaving marker of slots that were not migrated", "err", err)
		} else {
			r.markedLeaving = false
		}
	}
	return nil
}

func truncateText(s string) string { return s[:min(len(s), maxText)] }

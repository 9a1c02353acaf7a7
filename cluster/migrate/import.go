package migrate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// grantTimeout is how long to wait for a grant that may be in flight before resolving
	// ownership.
	grantTimeout = 2 * time.Second
	// endTimeout limits how long this node may take to learn of a grant that the source has
	// reported.
	endTimeout = 10 * time.Second
	// replicaTimeout is how long a replica may make no progress before the attempt fails. Together
	// with the wait for the indexes, it must be shorter than markTimeout.
	replicaTimeout = markTimeout / 2
	// replicaCheckTimeout limits the waits for replicas on which no copy of the data depends.
	replicaCheckTimeout = 2 * time.Second
)

// importRun executes the tasks of the target's state machine for one migration group.
type importRun struct {
	m    *Manager
	from slotmap.NodeID
	l    *link
	x    importState
	j    *job
	o    *beginPayload
	ctx  context.Context // lifetime of the link
	term context.Context // this node's term as primary

	store        *engine.Store
	off          engine.Offset // offset of the last record
	resume       func()
	unregistered bool
}

// Serve imports slots from another node. It returns after the link has closed and the import's
// outcome is decided.
func (m *Manager) Serve(from slotmap.NodeID, conn net.Conn) {
	m.mu.Lock()
	if m.mu.closed {
		m.mu.Unlock()
		_ = conn.Close()
		return
	}
	m.wg.Add(1)
	m.mu.Unlock()
	defer m.wg.Done()
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	r := &importRun{m: m, from: from, l: newLink(conn), ctx: ctx}
	var endTerm context.CancelFunc
	r.term, endTerm = m.term()
	defer endTerm()
	err := r.run()
	cancel()
	r.finishUndecided(err)
}

// run serves the link until it closes.
func (r *importRun) run() error {
	for {
		kind, payload, err := r.l.read()
		if err != nil {
			return err
		}
		if kind == frameHeartbeat {
			r.alive()
			continue
		}
		h, ok := frameEvents[kind]
		if !ok {
			return fmt.Errorf("%w: kind %q", errFrame, kind)
		}
		if err := r.do(r.x.next(h), payload); err != nil || h == onAbort {
			return err
		}
		if r.x.state == Success {
			return nil
		}
	}
}

var frameEvents = map[byte]importEvent{
	frameBegin: onBegin, frameBatch: onBatch, frameMark: onMark, frameFinal: onFinal, frameGranted: onGranted, frameAbort: onAbort,
}

func (r *importRun) alive() {
	if r.j != nil {
		r.j.touch()
	}
}

// do executes one task. payload is the frame's payload.
func (r *importRun) do(t task, payload []byte) error {
	r.m.o.OnStep("import:" + t.String())
	defer func() {
		if r.j != nil && !r.x.state.Ended() {
			r.j.set(r.x.state, "")
		}
	}()
	r.alive()
	switch t {
	case taskBegin:
		return r.begin(payload)
	case taskImport:
		return r.batch(payload)
	case taskAnswer, taskReady:
		return r.answer(t, payload)
	case taskEnd:
		version, ok := parseNumber(payload)
		if !ok {
			return errFrame
		}
		return r.granted(version)
	case taskDrop:
		return r.drop()
	case taskRefuse:
		return errFrame
	}
	return nil
}

// begin accepts the import or sends a rejection.
func (r *importRun) begin(payload []byte) error {
	o, err := parseBeginPayload(payload)
	if err == nil {
		err = r.accept(o)
	}
	if err != nil {
		return r.reject(err, errors.Is(err, ErrUnavailable) || errors.Is(err, ErrReplicaStalled))
	}
	context.AfterFunc(r.term, func() { _ = r.l.conn.Close() })
	r.m.wg.Go(func() { keepAlive(r.ctx, r.l, frameAlive) })
	_, err = r.l.write(frameAccept, []byte{byte(r.store.Databases()), engine.MaxFormat})
	return err
}

// reject sends the cause of a failed attempt to the source, and returns it.
func (r *importRun) reject(cause error, retryable bool) error {
	flag := byte(0)
	if retryable {
		flag = 1
	}
	_, _ = r.l.write(frameRefuse, []byte{flag}, []byte(truncateText(cause.Error())))
	return cause
}

func (r *importRun) accept(o *beginPayload) error {
	m := r.m
	if err := m.o.Cluster.MayImport(o.group, r.from); err != nil {
		if !errors.Is(err, ErrUnavailable) && m.hasImport(o.name) {
			// A migration that is under way continues once this node has recovered or handed over.
			return fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		return err
	}
	if r.term.Err() != nil {
		return fmt.Errorf("%w: this node has only just become a primary", ErrUnavailable)
	}
	// Copying the slots is futile while a replica is down.
	if err := m.waitSafe(r.term, m.o.Store().End(), replicaCheckTimeout); errors.Is(err, ErrReplicaStalled) {
		return err
	}
	if err := r.register(o); err != nil {
		return err
	}
	r.store = m.o.Store()
	err := checkNoStrayKeys(r.store, o.group)
	if err != nil {
		return err
	}
	if r.off, err = r.store.BeginImport(slotsOf(o.group)); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

// hasImport reports whether this node has accepted or requested a job before.
func (m *Manager) hasImport(name slotmap.NodeID) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.mu.jobs, func(j *job) bool { return !j.exporting && j.name == name })
}

// register registers the import, unless another migration involves the same slots.
func (r *importRun) register(o *beginPayload) error {
	m := r.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if slot, ok := common(m.busySlots(), o.group); ok {
		return fmt.Errorf("%w: slot %d is still part of another migration", ErrUnavailable, slot)
	}
	i := slices.IndexFunc(m.mu.jobs, func(j *job) bool { return !j.exporting && j.name == o.name })
	if i >= 0 {
		r.j = m.mu.jobs[i]
	} else {
		r.j = newJob(o.name, false, o.all, r.from, m.o.Self)
		m.addJob(r.j)
	}
	union(&m.mu.importing, o.group)
	r.o = o
	return nil
}

func (r *importRun) batch(b []byte) error {
	off, err := r.store.Import(r.term, engine.SlotBatch(b))
	if err != nil {
		return r.reject(err, !errors.Is(err, engine.ErrFormatVetoed))
	}
	r.off = max(r.off, off)
	r.j.sent.Add(int64(len(b)))
	return nil
}

// answer acknowledges a mark once all preceding data is on the disks of the whole shard. The source
// deletes its copy on the strength of the final mark, so that answer is never sent early. The slots
// are suspended before it, because they may be granted from then on.
//
// Other marks only pace the source, and are answered before it times out even if a replica is still
// catching up. After a slow answer the source sends another mark, so the wait continues.
func (r *importRun) answer(t task, payload []byte) error {
	if _, ok := parseNumber(payload); !ok {
		return errFrame
	}
	r.release()
	if t == taskReady {
		r.resume = r.m.o.Cluster.Suspend(r.o.group)
	} else {
		r.awaitIndexes()
	}
	switch err := r.m.waitSafe(r.term, r.off, replicaTimeout); {
	case err == nil:
	case !errors.Is(err, context.DeadlineExceeded):
		return r.reject(err, true)
	case t == taskReady:
		return nil // the source has long since resumed its commands, and sends another mark
	default:
		r.m.notice("slot migration: waiting for the imported data to be synced", "name", r.o.name, "err", err)
	}
	r.m.o.OnStep("import:answered")
	_, err := r.l.write(frameMarked, payload)
	return err
}

// awaitIndexes waits for the imported keys to be indexed, but answers before the source times out.
func (r *importRun) awaitIndexes() {
	if r.m.o.AwaitIndexes == nil {
		return
	}
	ctx, cancel := context.WithTimeout(r.term, markTimeout/3)
	defer cancel()
	if err := r.m.o.AwaitIndexes(ctx); err != nil && ctx.Err() == nil {
		r.m.log.Warn("slot migration: failed to index the imported keys; continuing", "err", err)
	}
}

// granted starts serving the slots.
func (r *importRun) granted(version uint64) error {
	began := time.Now()
	ctx, cancel := context.WithTimeout(r.term, endTimeout)
	defer cancel()
	if err := r.m.o.Cluster.AwaitVersion(ctx, version); err != nil {
		return err
	}
	grantDelay := time.Since(began)
	mine := r.m.o.Cluster.Owned(r.o.group)
	if err := r.m.endOrDrop(r.store, r.o.group, mine); err != nil {
		return err
	}
	r.release()
	r.m.log.Info("slot migration: serving imported slots", "name", r.o.name, "slots", rangesText(mine), "source", r.from,
		"grant_delay", grantDelay.Round(10*time.Microsecond), "after", time.Since(began).Round(10*time.Microsecond))
	r.m.o.OnStep("import:ended")
	if err := r.m.waitSafe(ctx, r.store.End(), replicaCheckTimeout); err != nil {
		r.m.log.Warn("slot migration: a replica does not serve reads of the imported slots yet", "err", err)
	}
	r.finish(Success, "")
	_, _ = r.l.write(frameEnded)
	return nil
}

func (r *importRun) release() {
	if r.resume != nil {
		r.resume()
		r.resume = nil
	}
}

// unregister ends the import on this node, which frees the slots for other migrations.
func (r *importRun) unregister() {
	r.release()
	if !r.unregistered {
		r.unregistered = true
		r.m.update(func() { minus(&r.m.mu.importing, r.o.group) })
	}
}

// finish records the outcome, but only after the slots are free. A successful job does not end
// while more migration groups may follow.
func (r *importRun) finish(end State, why string) {
	r.unregister()
	if end == Success {
		r.x.ended()
		r.j.moved.Add(int64(r.o.group.Len()))
		if int(r.j.moved.Load()) < r.j.slots.Len() {
			return
		}
		r.m.notice("slot migration: import completed", "name", r.j.name, "slots", rangesText(r.j.slots), "source", r.from)
	}
	r.j.set(end, why)
}

// drop deletes the imported data. A slot whose import was rejected keeps the keys that it had.
func (r *importRun) drop() error {
	r.release()
	imported := slices.DeleteFunc(slices.Clone(r.store.Importing()), func(slot uint16) bool { return !r.o.group.Has(slot) })
	if len(imported) == 0 {
		return nil
	}
	_, err := r.store.DropSlots(imported)
	return err
}

// finishUndecided completes or drops an import that was still undecided when the link closed. If
// this node is no longer the primary, its successor does so instead. The imported data is in the
// log, where the successor's cleanupLoop finds it.
func (r *importRun) finishUndecided(err error) {
	if r.j == nil {
		return
	}
	defer r.unregister()
	t := taskDecide // if the grant is known but a later step failed, ask the Raft group
	if r.x.state != Granted {
		t = r.x.next(onLost)
	}
	if t == taskDecide {
		t = r.resolveOwnership()
	}
	if t == taskDrop && r.term.Err() == nil {
		if err := r.drop(); err != nil {
			r.m.log.Warn("slot migration: failed to drop partially imported data", "slots", rangesText(r.o.group), "err", err)
		}
	}
	if r.x.state == Success || r.m.ctx.Err() != nil {
		return
	}
	why := "the source aborted the migration"
	if err != nil {
		why = err.Error()
	}
	if r.term.Err() != nil {
		why = context.Cause(r.term).Error()
	}
	r.finish(Failed, why)
}

// resolveOwnership waits briefly for a grant that may be in flight, and then resolves ownership
// through the Raft group.
func (r *importRun) resolveOwnership() task {
	deadline := time.Now().Add(grantTimeout)
	for r.m.o.Cluster.Owned(r.o.group).Len() == 0 && time.Now().Before(deadline) {
		if wake.Sleep(r.term, pollInterval) != nil {
			return taskNone
		}
	}
	mine, ok := r.m.resolveOwnership(r.term, r.o.group)
	if !ok {
		return taskNone
	}
	if mine.Len() == 0 {
		return r.x.next(onNotOwned)
	}
	if err := r.m.endOrDrop(r.store, r.o.group, mine); err != nil {
		r.m.log.Warn("slot migration: failed to complete the import of granted slots", "slots", rangesText(mine), "err", err)
		return taskNone
	}
	r.finish(Success, "")
	return taskNone
}

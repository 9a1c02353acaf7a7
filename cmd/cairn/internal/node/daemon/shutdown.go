package daemon

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server"
)

// awaitStop returns once a shutdown can no longer be aborted, or once served reports that the
// server has failed.
func (d *Daemon) awaitStop(served <-chan error) *stopCause {
	for {
		select {
		case err := <-served:
			return &stopCause{reason: "the server stopped accepting connections", err: err}
		case <-d.stop.requested:
			if cause := d.stop.current(); cause != nil && d.prepareStop(cause) {
				return cause
			}
		}
	}
}

// prepareStop fails over to a replica, if there is one, and lets the other replicas catch up. It
// returns false if the shutdown is aborted meanwhile.
func (d *Daemon) prepareStop(cause *stopCause) bool {
	notice.Log(d.log, "Stopping", "because", cause.reason)
	if d.stop.failure(cause) != nil || cause.immediate() {
		return d.stop.advance(cause, stopCommitted)
	}
	d.env.Supervisor.WaitingForReplicas(cause.reason, d.conf.ShutdownTimeout())
	if d.failOverIfPrimary(cause) && d.catchUpReplicas(cause) {
		d.srv.Dismiss()
		return true
	}
	notice.Log(d.log, "Shutdown canceled by SHUTDOWN ABORT")
	d.env.Supervisor.Ready()
	return false
}

// failOverIfPrimary performs a planned failover if the node is a cluster primary. Once it has
// started, the shutdown cannot be aborted. It returns false if the shutdown was aborted earlier.
func (d *Daemon) failOverIfPrimary(cause *stopCause) bool {
	if d.cluster == nil {
		return true
	}
	if !d.stop.advance(cause, stopCommitted) {
		return false
	}
	if err := d.cluster.HandOver(); err != nil {
		d.log.Warn("failed to promote a replica before shutdown", "err", err)
	}
	if d.cluster.View().Self().Primary != "" { // its primary keeps it out of the in-sync set
		d.stop.markAnnounced(cause)
	}
	return true
}

// catchUpReplicas waits for lagging replicas, unless SHUTDOWN NOW was given. It returns false if
// the shutdown is aborted.
func (d *Daemon) catchUpReplicas(cause *stopCause) bool {
	if cause.Now {
		return d.stop.advance(cause, stopCommitted)
	}
	if !d.stop.advance(cause, stopWaiting) {
		return false
	}
	d.awaitReplicas(cause)
	committed := d.stop.advance(cause, stopCommitted)
	if !committed {
		d.srv.Node().Clients.EndStopPause()
	}
	return committed
}

// awaitReplicas pauses writes, but not reads, until the replicas have the complete log or
// shutdown-timeout has passed.
func (d *Daemon) awaitReplicas(cause *stopCause) {
	n, began := d.srv.Node(), time.Now()
	until := began.Add(d.conf.ShutdownTimeout())
	ctx, cancel := context.WithDeadline(cause.ctx, until)
	defer cancel()
	n.Clients.PauseForStop(until)
	err := n.Replication.AwaitReplicas(ctx)
	cause.waited = time.Since(began)
	if err != nil && cause.ctx.Err() == nil {
		d.log.Warn("shutting down although replicas lack the latest writes", "err", err)
	}
}

// stopServing shuts down the server.
func (d *Daemon) stopServing(cause *stopCause) error {
	timeout := max(0, d.conf.ShutdownTimeout()-cause.waited)
	if cause.Now || cause.NoSave {
		timeout = 0
	}
	d.env.Supervisor.Stopping(cause.reason, timeout)
	idle := shutdown(d.srv, timeout, d.log)
	d.inUse = !idle || cause.NoSave
	if d.cluster != nil && d.stop.failure(cause) == nil && !cause.immediate() {
		d.cluster.Finish()
	}
	killed := errors.Is(d.stop.failure(cause), ErrKilled)
	if !d.inUse && !killed && d.cluster != nil && d.srv.Store().Log().Sync() == nil {
		return errors.Join(d.stop.failure(cause), d.cluster.MarkCleanShutdown())
	}
	return d.stop.failure(cause)
}

// shutdown drains the connections for up to timeout, and reports whether the store is idle. Only an
// idle store may be closed.
func shutdown(srv *server.Server, timeout time.Duration, log *slog.Logger) (idle bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := srv.Shutdown(ctx)
	switch {
	case errors.Is(err, server.ErrBusy):
		log.Warn("a command did not finish in time and was interrupted", "timeout", timeout)
		return false
	case err != nil && timeout > 0:
		log.Warn("connections did not drain in time and were closed", "timeout", timeout)
	}
	return true
}

// syncTimeout limits the log sync when the process exits without closing the store. By then every
// acknowledged write has reached the operating system, or the disk if appendfsync requires it.
const syncTimeout = 5 * time.Second

// syncOnly syncs the log instead of closing the store. The next start replays the log.
func syncOnly(store *engine.Store, log *slog.Logger) error {
	synced := make(chan error, 1)
	go func() { synced <- store.Log().Sync() }()
	select {
	case err := <-synced:
		if err == nil {
			notice.Log(log, "Synced the log without closing the store; the next start will replay the log")
		}
		return err
	case <-time.After(syncTimeout):
		log.Warn("timed out syncing the log; acknowledged writes have reached the operating system", "timeout", syncTimeout)
		return nil
	}
}

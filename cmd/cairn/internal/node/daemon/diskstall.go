package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	stallPollInterval = time.Second
	// probesPerTimeout is how often a cluster node probes its disk within disk-stall-timeout.
	probesPerTimeout     = 3
	failoverCheckTimeout = 10 * time.Second
	// exitGrace lets running writes finish and reach the replicas.
	exitGrace = time.Second
	// stallLogInterval is the time after which a node repeats that its disk hangs.
	stallLogInterval = time.Minute
)

// ErrDiskHung is the FatalErr of a primary that must exit because its disk does not respond.
var ErrDiskHung = errors.New("the disk does not respond; exiting so that a replica is promoted")

var errDiskResponds = errors.New("the disk responds again")

// stallWatchdog reports a hung disk, and ends a cluster primary if a replica can replace it. A
// planned failover is impossible, because it writes to the disk. The watchdog itself must never
// wait for the disk, or for a lock that is held across disk I/O.
type stallWatchdog struct {
	*Daemon
	probed time.Time
	logged time.Time // zero unless the disk hangs
}

// watchDisk runs the watchdog until the node is closed, because a shutdown can hang too.
func (d *Daemon) watchDisk() {
	ctx, cancel := context.WithCancel(context.Background())
	w := &stallWatchdog{Daemon: d, probed: time.Now()}
	var wg sync.WaitGroup
	wg.Go(func() { w.run(ctx) })
	d.onClose(func() {
		cancel()
		wg.Wait()
	})
}

func (w *stallWatchdog) run(ctx context.Context) {
	for wake.Sleep(ctx, stallPollInterval) == nil {
		hung := w.hung()
		if w.cluster != nil {
			w.cluster.SetDiskHung(hung && w.conf.AutoRepair())
		}
		if !hung {
			w.logRecovery()
			w.probe(ctx)
			continue
		}
		err := w.prepareExit(ctx)
		stall := w.Store().DiskStall()
		if err == nil {
			w.log.Error(ErrDiskHung.Error(), "dir", w.conf.Dir(), "for", stall)
			w.abort(fmt.Errorf("%s: %w", w.conf.Dir(), ErrDiskHung))
			return
		}
		if ctx.Err() == nil && w.hung() && time.Since(w.logged) >= stallLogInterval {
			w.logged = time.Now()
			w.log.Error("the disk does not respond; waiting for it", "dir", w.conf.Dir(), "for", stall, "because", err)
		}
	}
}

func (w *stallWatchdog) hung() bool {
	timeout := w.conf.DiskStallTimeout()
	return timeout > 0 && w.Store().DiskStall() >= timeout
}

func (w *stallWatchdog) logRecovery() {
	if !w.logged.IsZero() && w.Store().DiskStall() == 0 {
		w.logged = time.Time{}
		notice.Log(w.log, "the disk responds again", "dir", w.conf.Dir())
	}
}

// probe occasionally writes to the disk, so that a cluster node without writes notices a hang too.
func (w *stallWatchdog) probe(ctx context.Context) {
	interval := w.conf.DiskStallTimeout() / probesPerTimeout
	if w.cluster == nil || interval == 0 || time.Since(w.probed) < interval {
		return
	}
	w.probed = time.Now()
	ctx, cancel := context.WithCancel(ctx)
	cancel() // only the probe's effect on DiskStall matters
	_ = w.Store().ProbeDisk(ctx)
}

// prepareExit returns nil, with writes paused, if the process must exit now. Otherwise it returns
// the reason for staying.
func (w *stallWatchdog) prepareExit(ctx context.Context) error {
	if err := w.checkExit(ctx); err != nil {
		return err
	}
	// Writes may still be acknowledged, for example if only syncs hang and appendfsync is no.
	// Pause them, and check again that the replica has them all.
	clients := w.Node().Clients
	clients.PauseForStop(time.Now().Add(exitGrace))
	wake.Sleep(ctx, exitGrace)
	err := w.checkExit(ctx)
	if err != nil && w.stop.current() == nil { // a shutdown ends the pause itself
		clients.EndStopPause()
	}
	return err
}

// checkExit returns nil if an exit would restore the shard's service.
func (w *stallWatchdog) checkExit(ctx context.Context) error {
	switch {
	case w.cluster == nil:
		return errors.New("the node is not in a cluster")
	case !w.conf.AutoRepair():
		return errors.New("auto-repair is off")
	}
	ctx, cancel := context.WithTimeout(ctx, failoverCheckTimeout)
	defer cancel()
	if err := w.cluster.CheckFailover(ctx); err != nil {
		return err
	}
	// On shared storage, the replica may have answered only because the outage has just ended.
	if !w.hung() {
		return errDiskResponds
	}
	return nil
}

package daemon

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/metrics"
	"github.com/cairndb/cairn/server/node"
)

// open opens the node's components in the order of their dependencies. Each step registers the
// function that undoes it with onClose.
func (d *Daemon) open() error {
	d.conf.OnPersist(checkNextStart)
	for _, step := range []func() error{d.inspect, d.loadState, d.listen, d.openStore, d.openCluster, d.openServer, d.startBackground} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (d *Daemon) inspect() error {
	if err := d.env.FS.MkdirAll(d.conf.Dir(), 0o755); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return datadir.Inspect(d.env.FS, d.conf, d.log)
}

// listen runs before the store is opened, so that a port conflict is reported before a potentially
// long startup. Clients that connect meanwhile wait in the backlog.
func (d *Daemon) listen() (err error) {
	if d.listeners, err = server.Listen(d.env.Network, d.conf); err != nil {
		return listenError(err)
	}
	d.onClose(func() {
		for _, l := range d.listeners {
			_ = l.Close() // already closed after a shutdown
		}
	})
	return d.serveWeb("metrics-address", d.conf.MetricsAddress(), &d.metrics)
}

func (d *Daemon) openStore() error {
	d.started = time.Now()
	d.fresh = datadir.IsFresh(d.env.FS, d.conf.Dir())
	o := d.storeOptions()
	d.releaseLog = node.HoldRecoveredLog(&o)
	o.Progress = d.recoveryProgress()
	_, _, o.Follow = d.conf.ReplicaOf()
	o.Follow = o.Follow || d.conf.ClusterEnabled() && (cluster.HasGroup(d.env.FS, groupDir(d.conf)) || engine.HasResync(d.conf.Dir(), d.env.FS))
	store, err := d.openOrRepair(o)
	if err != nil {
		return datadir.OpenError(d.conf.Dir(), err)
	}
	// An earlier start may have created the store, and failed before nodes.conf recorded the loss.
	d.fresh = d.fresh || o.Follow && store.End() == 0
	// A node whose log was repaired must defer to the other members of its shard, like an empty one.
	d.fresh = d.fresh || store.Stats().Recovery.LogRepaired
	d.store, d.guard = store, datadir.NewGuard(d.env.FS, d.conf.Dir())
	d.onClose(func() { d.recordCloseErr(d.closeStore()) })
	return d.serveWeb("pprof-address", d.conf.PprofAddress(), profiles())
}

func (d *Daemon) storeOptions() engine.Options {
	o := StoreOptions(d.conf, d.env)
	setHeapLimit := o.OnIndexBytes
	o.OnIndexBytes = func(bytes int64) {
		d.indexBytes.Store(bytes)
		setHeapLimit(bytes)
	}
	o.OnFailure = func(err error) { d.stop.request(stopCause{reason: "the store has failed", err: err}) }
	return o
}

// progressInterval is the time between two progress reports during a long startup.
const progressInterval = 5 * time.Second

// recoveryProgress returns a callback that periodically reports the progress of a long startup.
func (d *Daemon) recoveryProgress() func(phase string, done, total uint64) {
	lastLogged := time.Now()
	return func(phase string, done, total uint64) {
		if time.Since(lastLogged) >= progressInterval {
			lastLogged = time.Now()
			notice.Log(d.log, "Recovering", "phase", phase, "done", done, "total", total)
			d.env.Supervisor.Recovering(phase, done, total)
		}
	}
}

// closeStore closes the current store, or only syncs its log if the store is still in use.
func (d *Daemon) closeStore() error {
	store := d.store
	if d.srv != nil {
		store = d.srv.Store()
	}
	if d.inUse {
		return syncOnly(store, d.log)
	}
	return store.Close()
}

// openServer creates the server and starts the backup. Clients are not accepted yet.
func (d *Daemon) openServer() (err error) {
	m := machineMemory()
	d.srv, err = server.New(server.Options{
		Config: d.conf, Commands: d.commands, Users: d.users, Store: d.store, Cluster: d.cluster, RunID: newRunID(), Version: d.env.Version, Logger: d.log,
		Listeners: d.listeners, OnShutdown: d.stop.shutdownCommand, OnAbort: d.stop.abort,
		Network: d.env.Network, FS: d.env.FS, OnMigrationStep: d.env.OnMigrationStep,
		SearchMemory: searchMemory(d.conf, m), SearchDocumentMemory: searchDocumentMemory(d.conf, m),
		ClientMemory: func() int64 { return clientMemory(d.conf, m, d.indexBytes.Load()) },
		StoreOptions: d.storeOptions,
		OnStore:      func(s *engine.Store) { applySettings(d.conf, s) },
		StoreLost:    func(err error) { d.stop.request(stopCause{reason: "the store is lost", err: err}) },
	})
	if err != nil {
		return err
	}
	warnAboutDatabases(d.conf, d.srv.Node(), d.log)
	err = d.srv.Node().StartBackup()
	d.releaseLog()
	if err != nil {
		return ConfigError{err}
	}
	d.onClose(d.srv.Node().StopBackup)
	return nil
}

// startBackground hooks up CONFIG SET, starts the background tasks and replication, and enables
// metrics.
func (d *Daemon) startBackground() error {
	n := d.srv.Node()
	d.saveState()
	followSettings(d.conf, func() *engine.Store { return n.Store })
	n.ShareSettings()
	n.StartPurger()
	n.ResumeReset()
	d.repeat(usageInterval, d.deriveDefaults)
	d.followSecrets()
	d.guardDir()
	d.watchDisk()
	if host, port, ok := d.conf.ReplicaOf(); ok {
		if err := n.Replication.ReplicaOf(host, port); err != nil {
			return err
		}
	}
	d.metrics.set(metrics.Handler(n, d.commands))
	return nil
}

// repeat calls fn now, and then periodically until the node is closed.
func (d *Daemon) repeat(interval time.Duration, fn func()) {
	fn()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for wake.Sleep(ctx, interval) == nil {
			fn()
		}
	})
	d.onClose(func() {
		cancel()
		wg.Wait()
	})
}

// guardDir watches the data directory until the node is closed, because closing also writes.
func (d *Daemon) guardDir() {
	if d.guard == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	d.stopGuard = cancel
	go func() {
		if d.guard.Watch(ctx, d.srv.Store) {
			d.log.Error("the data directory was replaced by another directory; exiting to avoid corrupting it. No data is lost: restart the node on the directory's new path", "dir", d.conf.Dir())
			d.abort(fmt.Errorf("%s: the data directory was replaced", d.conf.Dir()))
		}
	}()
}

// warnAboutDatabases logs a warning if there are keys in databases that clients cannot select.
func warnAboutDatabases(conf *config.Config, n *node.Node, log *slog.Logger) {
	directive := "databases"
	if conf.ClusterEnabled() {
		directive = "cluster-databases"
	}
	n.PinStore()
	defer n.UnpinStore()
	if used := n.UsedDatabases(); used > conf.Databases() {
		log.Warn("keys exist in databases beyond the configured number and are inaccessible", "greatest", used-1, directive, conf.Databases())
	}
}

func newRunID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// listenError adds advice to an "address in use" error.
func listenError(err error) error {
	var op *net.OpError
	if errors.Is(err, syscall.EADDRINUSE) && errors.As(err, &op) && op.Addr != nil {
		return fmt.Errorf("%s address %s is in use: stop the process that uses it, or choose another --port", op.Net, op.Addr)
	}
	return err
}

// Package daemon assembles a node from its components (store, cluster, server and backup), runs it,
// and shuts it down in order.
//
// A node reaches the outside world through its Env. The package handles no signals, changes no
// runtime settings and never exits the process, so that a test can run several nodes at once.
// Package service adds those parts for a process that runs one node.
package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/auth"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/node"
)

// ErrKilled is the result of a node that was stopped by Kill.
var ErrKilled = errors.New("the node was killed")

// A ConfigError reports that a node cannot start because its configuration is invalid.
type ConfigError struct{ Err error }

func (e ConfigError) Error() string { return e.Err.Error() }
func (e ConfigError) Unwrap() error { return e.Err }

// A Daemon is one run of a node, from startup to shutdown. It cannot be restarted.
type Daemon struct {
	conf     *config.Config
	env      Env
	log      *slog.Logger
	commands *command.Table
	users    *acl.Users
	stop     *stopper
	fatal    context.Context // canceled by abort
	abort    context.CancelCauseFunc
	done     chan struct{}

	indexBytes atomic.Int64 // size of the store's filters and indexes

	// Start sets these fields.
	listeners []net.Listener
	metrics   lateHandler    // serves the Prometheus metrics
	started   time.Time      // when the store started to open
	fresh     bool           // the directory held no store at that time
	store     *engine.Store  // the initial store; srv may replace it
	guard     *datadir.Guard // nil if the directory cannot be watched
	stopGuard func()
	cluster   *cluster.Cluster // nil without a cluster
	srv       *server.Server
	cleanups  []func() // in the order of opening

	releaseLog func() // see node.HoldRecoveredLog

	inUse bool  // a command still uses the store, so it cannot be closed
	err   error // the result of Wait; final once done is closed
}

// New prepares a node without opening anything, so that the caller can request a shutdown during a
// long Start. Its errors are of type ConfigError.
func New(conf *config.Config, env Env) (*Daemon, error) {
	env = env.withDefaults()
	commands, err := handlers.LoadTable(conf, env.Logger)
	if err != nil {
		return nil, ConfigError{err}
	}
	users, err := auth.LoadUsers(env.FS, conf, commands.ACL())
	if err != nil {
		return nil, ConfigError{err}
	}
	warnAboutMemory(conf, machineMemory(), env.Logger)
	StoreOptions(conf, env).OnIndexBytes(0) // sets the initial heap limit
	fatal, abort := context.WithCancelCause(context.Background())
	return &Daemon{
		conf: conf, env: env, log: env.Logger, commands: commands, users: users,
		stop: newStopper(), stopGuard: func() {}, fatal: fatal, abort: abort, done: make(chan struct{}),
	}, nil
}

// Start opens the node's components and returns once it accepts clients. The node then runs until
// it is asked to stop or fails. If Start fails, it closes the components that it has opened.
func (d *Daemon) Start() error {
	if err := d.open(); err != nil {
		d.close(err)
		return d.err
	}
	d.onClose(d.env.Supervisor.Opened(d))
	served := make(chan error, 1)
	go func() { served <- d.srv.Serve() }()
	for _, a := range d.srv.Addrs() {
		notice.Log(d.log, "Ready to accept connections", "address", a, "after", time.Since(d.started).Round(time.Millisecond))
	}
	d.env.Supervisor.Ready()
	go func() { d.close(d.stopServing(d.awaitStop(served))) }()
	return nil
}

// onClose registers a cleanup function. They run in reverse order.
func (d *Daemon) onClose(fn func()) { d.cleanups = append(d.cleanups, fn) }

// recordCloseErr records an error from a cleanup function.
func (d *Daemon) recordCloseErr(err error) { d.err = errors.Join(d.err, err) }

// close closes the components. cause is the failure that has stopped the node, or nil.
func (d *Daemon) close(cause error) {
	d.err = cause
	for _, fn := range slices.Backward(d.cleanups) {
		fn()
	}
	d.stopGuard()
	close(d.done)
}

// Stop shuts the node down gracefully, like SHUTDOWN, and returns the result of Wait.
func (d *Daemon) Stop() error {
	d.stop.request(stopCause{reason: "stop requested"})
	return d.Wait()
}

// Signal requests a graceful shutdown because the process has received SIGTERM or SIGINT. It
// returns true if the signal is a repeated one, upon which the process must exit immediately.
func (d *Daemon) Signal(sig os.Signal) (exit bool) { return d.stop.signal(sig) }

// Kill stops the node without a failover, without waiting for replicas or clients, and without
// recording a clean shutdown. It returns once the node is closed. Closing still writes to disk and
// sends on the network, so a test that simulates a crash must first disconnect the node and clone
// its file system.
func (d *Daemon) Kill() {
	d.stop.request(stopCause{reason: "killed", Now: true, err: ErrKilled})
	<-d.done
}

// Done returns a channel that is closed once the node is closed, or Start has failed.
func (d *Daemon) Done() <-chan struct{} { return d.done }

// Wait waits for Done. It returns nil after a requested shutdown that completed without errors.
func (d *Daemon) Wait() error {
	<-d.done
	return d.err
}

// LeftStoreOpen reports, after Done, whether the store was left for the process's exit to release.
func (d *Daemon) LeftStoreOpen() bool { return d.inUse }

// Fatal returns a channel that is closed if the process must exit immediately, because a graceful
// shutdown would write into a directory that has replaced the data directory, or wait for a hung
// disk. The log already contains every acknowledged write.
func (d *Daemon) Fatal() <-chan struct{} { return d.fatal.Done() }

// FatalErr returns the reason why Fatal is closed, or nil.
func (d *Daemon) FatalErr() error { return context.Cause(d.fatal) }

// Node returns the state of a started node.
func (d *Daemon) Node() *node.Node { return d.srv.Node() }

// Store returns the current store of a started node. On a replica, the store may be replaced.
func (d *Daemon) Store() *engine.Store { return d.srv.Store() }

// Ping returns nil once all event loops of a started node have responded, or ctx's error.
func (d *Daemon) Ping(ctx context.Context) error { return d.srv.Ping(ctx) }

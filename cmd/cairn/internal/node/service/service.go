// Package service runs one node as an operating system process. It adds to package daemon the parts
// that exist once per process: the log, signals, the pidfile, daemonizing, notifications to systemd
// and the tuning of the Go runtime.
package service

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/logging"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/tuning"
	"github.com/cairndb/cairn/engine/notice"
	"github.com/cairndb/cairn/server/config"
)

// ErrAborted reports that the process must exit immediately, while the node is still running. The
// reason has been logged.
var ErrAborted = errors.New("the node was aborted")

// Options configures Run.
type Options struct {
	Config *config.Config
	// Ignored lists the directives in the configuration that do not apply to Cairn.
	Ignored []string
	Version string
	// Stdout receives the log, unless logfile is set.
	Stdout io.Writer
	// Args (the arguments of "cairn server") and Stdin are the sources of Config. With "daemonize
	// yes", the background process reads them again.
	Args  []string
	Stdin []byte
}

// Run runs a node until it stops. With "daemonize yes", it starts the node in another process
// instead, and returns once that is ready. An invalid configuration yields a daemon.ConfigError.
func Run(o Options) error {
	conf := o.Config
	parent, err := waitingParent(conf)
	if err != nil {
		return daemon.ConfigError{Err: err}
	}
	if parent == nil && conf.Daemonize() && foregroundReason(conf) == "" {
		return startDaemon(o.Args, o.Stdin, conf)
	}
	if err := datadir.Create(conf); err != nil { // first, because the log file may be in it
		return fmt.Errorf("data directory: %w", err)
	}
	var queue *queuedWriter
	log, err := logging.Open(conf, o.Stdout, func(w io.Writer) io.Writer {
		queue = newQueuedWriter(w)
		return queue
	})
	if err != nil {
		return err
	}
	logStart(o, parent != nil, log.Logger)
	err = runNode(o, parent, log)
	if errors.Is(err, ErrAborted) {
		queue.flush(logWriteTimeout) // the last line has the reason
	} else if queue.flush(logFlushTimeout) { // closing the log may block
		log.Close()
	}
	return err
}

// logStart logs the start of the process, and the settings that have no effect.
func logStart(o Options, background bool, log *slog.Logger) {
	conf := o.Config
	notice.Log(log, "Cairn is starting", "version", o.Version, "pid", os.Getpid(), "config", cmp.Or(conf.File(), "none"))
	if names := conf.SavedNames(); len(names) > 0 {
		notice.Log(log, "loaded persisted directives from the data directory", "file", config.SavedFile, "names", strings.Join(names, " "))
	}
	if len(o.Ignored) > 0 {
		log.Warn("ignoring directives that do not apply to Cairn", "names", strings.Join(o.Ignored, " "))
	}
	for _, w := range conf.Warnings() {
		log.Warn("unsupported setting", "err", w)
	}
	switch {
	case !background && conf.Daemonize():
		log.Warn("daemonize is ignored", "because", foregroundReason(conf))
	case background && logsOnlyToStdout(conf):
		log.Warn("the log is discarded once the daemon has started; set logfile or syslog-enabled")
	}
}

func logsOnlyToStdout(conf *config.Config) bool {
	_, _, toSyslog := conf.Syslog()
	return conf.LogFile() == "" && !toSyslog
}

// runNode runs the node on another goroutine, so that it can return ErrAborted even while startup
// or shutdown hangs.
func runNode(o Options, parent *parent, log *logging.Log) error {
	s := &supervisor{conf: o.Config, log: log, parent: parent, systemd: newNotifier(o.Config, log.Logger)}
	d, err := daemon.New(o.Config, daemon.Env{
		Logger: log.Logger, Version: o.Version, Supervisor: s,
		SetHeapLimit: tuning.SetHeapLimit, ReturnMemory: tuning.ReturnMemory,
	})
	if err != nil {
		return err
	}
	tuning.SetGCPercent()
	tuning.PreferHugePages()
	forced, stopSignals := handleSignals(d, log)
	go func() { _ = d.Start() }() // Wait returns the error too
	select {
	case <-forced:
		shutDownSockets()
		return ErrAborted
	case <-d.Fatal():
		prepareAbort(o.Config, d.FatalErr())
		return ErrAborted
	case <-d.Done():
	}
	stopSignals()
	if err = d.Wait(); err != nil && !logsOnlyToStdout(o.Config) {
		log.Error("stopped", "err", err)
	}
	return err
}

// handleSignals passes SIGTERM and SIGINT to the node, and reopens the log file on SIGHUP, until
// stop is called. forced is closed if a repeated signal demands an immediate exit.
func handleSignals(d *daemon.Daemon, log *logging.Log) (forced <-chan struct{}, stop func()) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	signal.Ignore(syscall.SIGPIPE)
	force, quit, finished := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(finished)
		for {
			select {
			case <-quit:
				return
			case s := <-signals:
				if s == syscall.SIGHUP {
					log.Reopen()
				} else if d.Signal(s) {
					log.Warn("Stopping immediately")
					close(force)
					return
				}
			}
		}
	}()
	return force, func() {
		signal.Stop(signals)
		close(quit)
		<-finished
	}
}

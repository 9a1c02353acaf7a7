package service

import (
	"os"
	"strconv"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/daemon"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/datadir"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/logging"
	"github.com/cairndb/cairn/cmd/cairn/internal/node/tuning"
	"github.com/cairndb/cairn/server/config"
)

// supervisor implements daemon.Supervisor. It keeps systemd, the pidfile, the waiting parent
// process and the runtime's tuning in step with the node.
type supervisor struct {
	conf    *config.Config
	log     *logging.Log
	systemd *notifier
	parent  *parent // nil in the foreground

	node         *daemon.Daemon
	stopWatchdog func() // nil until the node is ready
}

func (s *supervisor) Recovering(phase string, done, total uint64) {
	s.systemd.starting(phase, done, total)
}

func (s *supervisor) Opened(d *daemon.Daemon) (closing func()) {
	s.node = d
	stopGCTuner := tuning.StartGCTuner(d.NeedsPageCache)
	stopTuner := tuning.StartProcsTuner(s.conf, d.Store)
	stopPrefaulter := tuning.StartPrefaulter(d.Store)
	datadir.Restrict(s.conf, s.log.Logger) // only now is the directory known to be this node's
	pidFile := s.conf.PidFile()
	if pidFile == "" && s.parent != nil {
		pidFile = daemonPidFile
	}
	removePID, err := writePID(pidFile)
	if err != nil {
		s.log.Warn("failed to write the pidfile", "err", err)
	}
	return func() {
		removePID()
		stopPrefaulter()
		stopTuner()
		stopGCTuner()
	}
}

func (s *supervisor) Ready() {
	s.systemd.ready()
	if s.stopWatchdog != nil {
		// Ready has been called again, after an aborted shutdown.
		return
	}
	if s.parent != nil {
		s.parent.detach(s.log)
	}
	s.stopWatchdog = s.systemd.watch(s.node.Ping)
}

func (s *supervisor) WaitingForReplicas(reason string, timeout time.Duration) {
	s.systemd.waitingForReplicas(reason, timeout)
}

func (s *supervisor) Stopping(reason string, timeout time.Duration) {
	s.stopWatchdog()
	s.systemd.stopping(reason, timeout)
}

// writePID writes the pidfile unless path is empty, and returns a function that removes it.
func writePID(path string) (remove func(), err error) {
	if path == "" {
		return func() {}, nil
	}
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		return func() {}, err
	}
	if info, statErr := os.Lstat(path); statErr == nil && info.Mode().IsRegular() {
		err = os.Chmod(path, 0o644) // despite the umask, because monitors run as other users
	}
	return func() { _ = os.Remove(path) }, err
}

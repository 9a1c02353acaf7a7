package service

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/logging"
	"github.com/cairndb/cairn/server/config"
)

// A Go process cannot fork, so "daemonize yes" runs the same command line again in a new session.
// The child shares the parent's output until it is ready, so that the operator sees startup errors.
const (
	// daemonEnv marks the child. Its value is the digest of the configuration that the parent read.
	daemonEnv = "CAIRN_DAEMON"
	// readyFD is the child's end of the pipe on which it reports readiness.
	readyFD = 3
	// daemonPidFile is Redis's default for a daemon, which init scripts rely on.
	daemonPidFile = "/var/run/redis.pid"
)

// foregroundReason returns why a node must not detach despite "daemonize yes", or "".
func foregroundReason(conf *config.Config) string {
	switch {
	case systemdSocket(conf) != "":
		return "systemd supervises the node"
	case os.Getpid() == 1:
		return "the container would stop when its first process exits"
	}
	return ""
}

// startDaemon starts the node in the background and waits until it is ready or exits. stdin is the
// configuration that was read from standard input.
func startDaemon(args []string, stdin []byte, conf *config.Config) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	ready, childEnd, err := os.Pipe()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	defer ready.Close()
	cmd := exec.Command(self, append([]string{"server"}, args...)...)
	cmd.Env = append(os.Environ(), daemonEnv+"="+conf.Digest())
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(stdin), os.Stdout, os.Stderr
	cmd.ExtraFiles = []*os.File{childEnd}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	_ = childEnd.Close()
	if err != nil {
		return fmt.Errorf("daemonize: %w", err)
	}
	if _, err := io.ReadFull(ready, make([]byte, 1)); err == nil {
		return nil
	}
	_ = cmd.Wait() // ProcessState holds the result
	return StartError{cmd.ProcessState}
}

// A StartError reports that the background process exited before it was ready.
type StartError struct{ State *os.ProcessState }

func (e StartError) Error() string { return fmt.Sprintf("the node failed to start (%s)", e.State) }

// parent is the child's link to the process that waits in startDaemon.
type parent struct{ ready *os.File }

// waitingParent returns nil unless startDaemon started this process.
func waitingParent(conf *config.Config) (*parent, error) {
	digest := os.Getenv(daemonEnv)
	if digest == "" {
		return nil, nil
	}
	// A configuration that came from a pipe is empty when the child reads it again. The node would
	// then run without its password, for example.
	if digest != conf.Digest() {
		return nil, errors.New(`daemonize: the configuration changed when it was read again; use a regular file, or "-" for standard input`)
	}
	syscall.CloseOnExec(readyFD)
	return &parent{os.NewFile(readyFD, "ready")}, os.Unsetenv(daemonEnv)
}

// detach releases the parent's output and lets the parent exit.
func (p *parent) detach(log *logging.Log) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err == nil {
		defer null.Close()
		for _, fd := range []int{unix.Stdin, unix.Stdout, unix.Stderr} {
			err = errors.Join(err, unix.Dup2(int(null.Fd()), fd))
		}
	}
	if err == nil {
		err = log.CaptureCrashes()
	}
	if err != nil {
		log.Warn("failed to redirect the daemon's output", "err", err)
	}
	_, _ = p.ready.Write([]byte{1}) // the parent may have been interrupted
	_ = p.ready.Close()
}

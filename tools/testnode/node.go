// Package testnode runs cairn and redis-server processes for tests and benchmarks. Each node gets a
// free port and its own data directory, and can be started, stopped, killed, paused, queried and
// measured.
package testnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Options configures a node.
type Options struct {
	// Command is the program and its leading arguments: {"redis-server"} or {"bin/cairn",
	// "server"}.
	Command []string
	// Dir is the data directory. New creates it.
	Dir string
	// Host is the address to listen on; 127.0.0.1 by default.
	Host string
	// Port is the client port. Zero selects a free port whose bus port (+10000) is also free.
	Port int
	// Args holds additional "--directive value" arguments.
	Args []string
	// Password is sent by AUTH on each connection that this package opens.
	Password string
	// ReadyTimeout limits the wait in Start; 30 s by default.
	ReadyTimeout time.Duration

	proxy bool // see ProxyOptions
}

// Node is a server that may or may not be running. It keeps its data directory, port and log file
// across restarts.
type Node struct {
	opts Options
	// Port may be changed while the process is not running.
	Port int
	Dir  string
	// LogFile receives the output of all runs of the process.
	LogFile string
	// Launched is when the process was last started.
	Launched time.Time

	cmd     *exec.Cmd
	exited  chan struct{} // closed when the process exits and exitErr is set
	exitErr error
}

// ErrExited reports that the process has exited unexpectedly.
var ErrExited = errors.New("process exited")

// New prepares a node without starting it.
func New(o Options) (*Node, error) {
	if o.Port == 0 {
		port, err := FreePort()
		if err != nil {
			return nil, err
		}
		o.Port = port
	}
	if o.Host == "" {
		o.Host = "127.0.0.1"
	}
	if o.ReadyTimeout == 0 {
		o.ReadyTimeout = 30 * time.Second
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return &Node{opts: o, Port: o.Port, Dir: dir, LogFile: dir + ".log"}, nil
}

// Addr returns the client address.
func (n *Node) Addr() string { return net.JoinHostPort(n.opts.Host, strconv.Itoa(n.Port)) }

// Host returns the address that the node listens on.
func (n *Node) Host() string { return n.opts.Host }

// SetHost sets the listen address for the next start.
func (n *Node) SetHost(host string) { n.opts.Host = host }

// SetArgs replaces Options.Args for the next start.
func (n *Node) SetArgs(args ...string) { n.opts.Args = args }

// SetPassword changes Options.Password.
func (n *Node) SetPassword(password string) { n.opts.Password = password }

// SetProgram replaces the program for the next start, as an upgrade does.
func (n *Node) SetProgram(path string) {
	n.opts.Command = append([]string{path}, n.opts.Command[1:]...)
}

// Start runs the process and waits until it answers PING.
func (n *Node) Start() error {
	if err := n.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.opts.ReadyTimeout)
	defer cancel()
	if err := n.WaitReady(ctx); err != nil {
		err = fmt.Errorf("%s on port %d: %w\n%s", n.opts.Command[0], n.Port, err, n.LogTail(2000))
		n.Kill()
		return err
	}
	return nil
}

// Launch runs the process without waiting for it to serve.
func (n *Node) Launch() error {
	if n.Running() {
		return fmt.Errorf("port %d: already running", n.Port)
	}
	log, err := os.OpenFile(n.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	args := append([]string{}, n.opts.Command[1:]...)
	if n.opts.proxy {
		args = append(args, "--listen", n.Addr())
	} else {
		args = append(args, "--port", strconv.Itoa(n.Port), "--bind", n.opts.Host, "--dir", n.Dir)
	}
	cmd := exec.Command(n.opts.Command[0], append(args, n.opts.Args...)...)
	cmd.Dir = n.Dir
	cmd.Stdout, cmd.Stderr = log, log
	DieWithParent(cmd)
	n.Launched = time.Now()
	started, exited := make(chan error), make(chan struct{})
	go func() {
		// The child's parent is this thread. Lock it so that no other goroutine can terminate it.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			n.exitErr = cmd.Wait()
			close(exited)
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	n.cmd, n.exited = cmd, exited
	return nil
}

// WaitReady waits until the node answers PING with anything but LOADING. A replica without data
// answers that until it has reached its primary, which may be never, so it counts as ready.
func (n *Node) WaitReady(ctx context.Context) error {
	return poll(ctx, 10*time.Millisecond, func() (bool, error) {
		if !n.Running() {
			return false, fmt.Errorf("%w: %v", ErrExited, n.exitErr)
		}
		c, err := n.Dial()
		if err != nil {
			return false, nil
		}
		defer c.Close()
		v, err := c.Do("PING")
		if err != nil || !strings.HasPrefix(v.Text, "LOADING") {
			return err == nil, nil
		}
		v, err = c.Do("INFO", "replication")
		has := func(line string) bool { return strings.Contains(v.Text, "\n"+line+"\r") }
		return err == nil && has("slave_priority:0") && has("master_sync_in_progress:0") && has("slave_repl_offset:0"), nil
	})
}

// poll calls fn until it reports done or returns an error, or until ctx ends.
func poll(ctx context.Context, every time.Duration, fn func() (done bool, err error)) error {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		if done, err := fn(); done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}

// Running reports whether the process has been started and has not exited.
func (n *Node) Running() bool {
	if n.cmd == nil {
		return false
	}
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// PID returns the process ID, or 0 if the node is not running.
func (n *Node) PID() int {
	if !n.Running() {
		return 0
	}
	return n.cmd.Process.Pid
}

// Signal sends a signal to the process.
func (n *Node) Signal(s syscall.Signal) error {
	if !n.Running() {
		return ErrExited
	}
	return n.cmd.Process.Signal(s)
}

// Pause sends SIGSTOP and waits until the process has stopped. On a busy machine the signal takes
// effect late, and the process serves requests until then.
func (n *Node) Pause() error {
	if err := n.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), n.opts.ReadyTimeout)
	defer cancel()
	return poll(ctx, time.Millisecond, func() (bool, error) {
		pid := n.PID()
		if pid == 0 {
			return false, ErrExited
		}
		return stopped(pid)
	})
}

// Resume continues a paused process.
func (n *Node) Resume() error { return n.Signal(syscall.SIGCONT) }

// Kill sends SIGKILL and waits for the process to exit.
func (n *Node) Kill() {
	if n.Running() {
		_ = n.cmd.Process.Kill()
		<-n.exited
	}
}

// Stop sends SIGTERM and waits for the process to exit with code 0. After the timeout, it kills the
// process and returns an error.
func (n *Node) Stop(timeout time.Duration) error {
	if !n.Running() {
		return nil
	}
	if err := n.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return n.Wait(ctx)
}

// Wait waits for the process to exit and returns its exit error. If ctx is done first, it kills the
// process.
func (n *Node) Wait(ctx context.Context) error {
	if n.cmd == nil {
		return nil
	}
	select {
	case <-n.exited:
		return n.exitErr
	case <-ctx.Done():
		n.Kill()
		return fmt.Errorf("port %d: did not exit: %w", n.Port, ctx.Err())
	}
}

// Restart kills or stops the process and starts it again.
func (n *Node) Restart(kill bool) error {
	if kill {
		n.Kill()
	} else if err := n.Stop(30 * time.Second); err != nil {
		return err
	}
	return n.Start()
}

// Dial opens a connection, authenticated if a password is set.
func (n *Node) Dial() (*wire.Conn, error) {
	c, err := wire.Dial(n.Addr())
	if err != nil || n.opts.Password == "" {
		return c, err
	}
	if _, err := c.Must("AUTH", n.opts.Password); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Do runs one command on a new connection.
func (n *Node) Do(args ...string) (wire.Value, error) {
	c, err := n.Dial()
	if err != nil {
		return wire.Value{}, err
	}
	defer c.Close()
	return c.Do(args...)
}

// Info returns a section of INFO as a map from field to value.
func (n *Node) Info(section string) (map[string]string, error) {
	v, err := n.Do("INFO", section)
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		return nil, err
	}
	fields := make(map[string]string)
	for line := range strings.SplitSeq(v.Text, "\r\n") {
		if k, val, ok := strings.Cut(line, ":"); ok {
			fields[k] = val
		}
	}
	return fields, nil
}

// Log returns everything that the process has printed so far.
func (n *Node) Log() string {
	b, _ := os.ReadFile(n.LogFile)
	return string(b)
}

// LogTail returns the last size bytes of the log.
func (n *Node) LogTail(size int) string {
	s := n.Log()
	return s[len(s)-min(size, len(s)):]
}

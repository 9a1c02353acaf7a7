package devcluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// nodeConfig is a new node's configuration file. These directives are not on the command line,
// where they would override "cairn cluster config set". The caches are small because the nodes
// share one machine.
const nodeConfig = `cluster-node-timeout 5000
block-cache-size 256mb
record-cache-size 256mb
`

// process is one node. Its output goes to a log file next to its data directory.
type process struct {
	port     int
	logPath  string
	confPath string
	cmd      *exec.Cmd
	done     chan struct{} // closed on exit, after err is set
	err      error
}

// startNode runs a node with its data in dir, its configuration in dir.conf, its log in dir.log
// and its process ID in dir.pid. The node gets its own process group, so that Ctrl-C in a terminal
// reaches only this program, which then stops the nodes in order.
func (c *Cluster) startNode(port int) error {
	dir := filepath.Join(c.conf.Dir, strconv.Itoa(port))
	self, err := os.Executable()
	if err != nil {
		return err
	}
	p := &process{port: port, logPath: dir + ".log", confPath: dir + ".conf", done: make(chan struct{})}
	if _, err := os.Stat(p.confPath); errors.Is(err, os.ErrNotExist) {
		if err := os.WriteFile(p.confPath, []byte(nodeConfig), 0o600); err != nil {
			return err
		}
	}
	log, err := os.OpenFile(p.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close() // the child has its own descriptor
	p.cmd = exec.Command(self, "server", p.confPath, "--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir,
		"--cluster-enabled", "yes", "--pidfile", dir+".pid", "--backup-url", c.backupURL)
	if c.backupURL != "" {
		p.cmd.Args = append(p.cmd.Args, "--backup-recipients", "none")
	}
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = childAttributes()
	if err := p.cmd.Start(); err != nil {
		return err
	}
	c.nodes = append(c.nodes, p)
	go func() {
		p.err = p.cmd.Wait()
		_ = os.Remove(dir + ".pid") // left by a killed node, whose PID may be reused
		close(p.done)
		c.exited <- p
	}()
	return nil
}

// terminate stops nodes concurrently, and kills those still running at the deadline.
func terminate(nodes []*process, deadline time.Time) error {
	for _, p := range nodes {
		_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	}
	var errs []error
	for _, p := range nodes {
		select {
		case <-p.done:
		case <-time.After(time.Until(deadline)):
			if p.cmd.Process.Kill() == nil {
				errs = append(errs, fmt.Errorf("node %d did not stop within %v and was killed", p.port, stopTimeout))
			}
			<-p.done
		}
	}
	return errors.Join(errs...)
}

// exitReport describes how a node exited, with the tail of its log.
func (p *process) exitReport() string {
	how := "with exit code 0"
	if p.err != nil {
		how = p.err.Error()
	}
	return fmt.Sprintf("Node %d exited: %s. Last lines of %s:\n%s", p.port, how, p.logPath, p.logTail())
}

const (
	tailBytes = 4 << 10
	tailLines = 10
)

// logTail returns the last lines of the node's log, indented.
func (p *process) logTail() string {
	f, err := os.Open(p.logPath)
	if err != nil {
		return "  " + err.Error()
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > tailBytes {
		_, _ = f.Seek(-tailBytes, io.SeekEnd) // on failure, the start of the log is shown
	}
	content, _ := io.ReadAll(io.LimitReader(f, tailBytes))
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	lines = lines[max(0, len(lines)-tailLines):]
	return "  " + strings.Join(lines, "\n  ")
}

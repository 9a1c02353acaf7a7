// Package devcluster runs a cluster on 127.0.0.1 for development and trials. Each node is a child
// process of this program, with its data, log and pidfile in one common directory.
package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

const (
	// BusPortOffset is the distance from a node's client port to its cluster bus port.
	BusPortOffset = 10000

	startTimeout = 60 * time.Second // includes log replay
	stopTimeout  = 60 * time.Second
)

// Config describes a local cluster.
type Config struct {
	Primaries int
	// Replicas is the number of replicas per primary. If it is negative, Open uses that of the
	// existing cluster, or 1.
	Replicas int
	// Port is the first node's port. The other nodes use the following ports.
	Port int
	// Dir holds the data of all nodes.
	Dir string
	// Backup enables continuous backups to a directory next to Dir.
	Backup bool
}

// Processes returns the number of nodes.
func (c Config) Processes() int { return c.Primaries * (1 + max(c.Replicas, 0)) }

// A Cluster is a set of node processes. Its methods must not be called concurrently.
type Cluster struct {
	conf      Config
	state     *state
	backupURL string
	entry     int           // see EntryPort
	nodes     []*process    // the primaries come first
	exited    chan *process // receives each process once, when it exits
}

// Open prepares the directory of a new cluster, or checks that an existing one matches conf. It
// starts no process.
func Open(conf Config) (_ *Cluster, err error) {
	c := &Cluster{conf: conf}
	if c.state, err = c.openState(); err != nil {
		return nil, err
	}
	if err := c.checkPorts(); err != nil {
		return nil, err
	}
	if c.backupURL, err = c.openBackups(); err != nil {
		return nil, err
	}
	c.exited = make(chan *process, c.conf.Processes())
	return c, nil
}

// Config returns the configuration with the effective number of replicas.
func (c *Cluster) Config() Config { return c.conf }

// BackupURL returns the location of the backups, or "" if they are disabled.
func (c *Cluster) BackupURL() string { return c.backupURL }

// EntryPort returns the port of a node that is a member of the cluster, once Start has returned.
func (c *Cluster) EntryPort() int { return cmp.Or(c.entry, c.conf.Port) }

// Start starts the nodes, forms the cluster if it is new, and waits until it is healthy. Call Stop
// even if Start fails. On Linux, the nodes shut down when the calling thread exits, so the caller
// must have called runtime.LockOSThread. notify reports the nodes that need the user's attention.
func (c *Cluster) Start(ctx context.Context, notify func(string)) error {
	for i := range c.conf.Processes() {
		if err := c.startNode(c.conf.Port + i); err != nil {
			return err
		}
	}
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, p := range c.nodes {
		if err := c.until(limited, p, "responded", func() error { return p.do(nil, "PING") }); err != nil {
			return err
		}
	}
	if c.state.Formed {
		return c.awaitResumed(ctx, notify)
	}
	return c.form(limited)
}

// Watch calls onExit with a report for each node that exits. It returns nil once ctx is done, or an
// error once no node is left.
func (c *Cluster) Watch(ctx context.Context, onExit func(report string)) error {
	for left := len(c.nodes); left > 0; left-- {
		select {
		case <-ctx.Done():
			return nil
		case p := <-c.exited:
			onExit(p.exitReport())
		}
	}
	return errors.New("all nodes have exited")
}

// Stop shuts down all nodes gracefully and waits for them, killing those that take too long.
// Replicas stop first, so that no primary fails over to a replica that is also stopping.
func (c *Cluster) Stop() error {
	var replicas, others []*process
	for _, p := range c.nodes {
		var text string
		if err := p.do(&text, "INFO", "replication"); err == nil && wire.Fields(text)["role"] == "slave" {
			replicas = append(replicas, p)
		} else {
			others = append(others, p)
		}
	}
	deadline := time.Now().Add(stopTimeout)
	err := terminate(replicas, deadline)
	for _, p := range others {
		// SIGTERM would promote a replica that the user has added, and the next start would then
		// depend on that node.
		if c.hasExtraReplica(p) {
			_ = p.do(nil, "WAITAOF", "1", "1", "1000") // the replica can also catch up after the next start
			_ = p.do(nil, "SHUTDOWN", "NOSAVE", "NOW") // closes the connection without a reply
		}
	}
	return errors.Join(err, terminate(others, deadline))
}

// hasExtraReplica reports whether a node has a connected replica that c has not started.
func (c *Cluster) hasExtraReplica(primary *process) bool {
	var text string
	_ = primary.do(&text, "INFO", "replication") // the node may have exited
	replicas := strings.Count(text, ",port=")
	for _, p := range c.nodes {
		replicas -= strings.Count(text, fmt.Sprintf(",port=%d,", p.port))
	}
	return replicas > 0
}

// checkPorts reports a port that is in use before any node is started.
func (c *Cluster) checkPorts() error {
	for i := range c.conf.Processes() {
		for _, port := range []int{c.conf.Port + i, c.conf.Port + i + BusPortOffset} {
			l, err := net.Listen("tcp4", loopback(port))
			if errors.Is(err, syscall.EADDRINUSE) {
				return fmt.Errorf("port %d is in use: stop the process that uses it (another cairn cluster up?), or choose other ports with --port", port)
			}
			if err != nil {
				return err
			}
			_ = l.Close()
		}
	}
	return nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

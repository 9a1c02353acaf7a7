package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/bench/internal/applications"
	"github.com/cairndb/cairn/tools/cgroup"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	shards      = 3
	nodeMemory  = applications.BaseMemory
	volumeBytes = 2560 << 20

	snapshotHours = "24"
	// scrubHours is half a cycle. A scrub that a failover has interrupted is then repeated soon
	// after the failback, and has time to finish before the next failover.
	scrubHours = "72"
)

// process is a node or the proxy.
type process struct {
	*testnode.Node
	name           string
	metrics, pprof string // HTTP addresses; the proxy serves no profiles
}

// cluster owns the processes, volumes and cgroups of a run.
type cluster struct {
	options
	nodes   []*process // the initial primaries come first
	proxy   *process
	cleanup []func() error
}

// restarted returns the only node that routine operations stop. A restart would hide a leak, so the
// other nodes and the proxy run throughout.
func (c *cluster) restarted() *process   { return c.nodes[len(c.nodes)-1] }
func (c *cluster) permanent() []*process { return c.nodes[:len(c.nodes)-1] }

// scratch returns a path in the directory that close deletes.
func (c *cluster) scratch(name string) string { return filepath.Join(c.dir, "scratch", name) }
func (c *cluster) binary() string             { return c.scratch("cairn") }
func (c *cluster) backupURL() string          { return "file://" + c.scratch("backup") }
func (c *cluster) seed() string               { return c.nodes[0].Addr() }

func (c *cluster) onClose(fn func() error) { c.cleanup = append(c.cleanup, fn) }

func (c *cluster) close() (err error) {
	for _, fn := range slices.Backward(c.cleanup) {
		err = errors.Join(err, fn())
	}
	return errors.Join(err, os.RemoveAll(c.scratch("")))
}

// build links cairn with shortened maintenance periods.
func (c *cluster) build(ctx context.Context) error {
	const module = "github.com/cairndb/cairn"
	log.Print("building cairn")
	return runCommand(exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-pgo="+c.pgo, "-o", c.binary(),
		fmt.Sprintf("-ldflags=-w -X %s/internal/timescale.speedup=%d", module, c.speedup()), module+"/cmd/cairn"))
}

// create starts the nodes, forms the cluster, and starts the proxy.
func (c *cluster) create(ctx context.Context) error {
	log.Print("creating the cluster")
	if err := os.Mkdir(c.scratch("backup"), 0o755); err != nil {
		return err
	}
	create := []string{"cluster", "create", "--replicas", "1", "--yes"}
	for i := range 2 * shards {
		n, err := c.startNode(fmt.Sprint("node", i))
		if err != nil {
			return err
		}
		c.nodes, create = append(c.nodes, n), append(create, n.Addr())
	}
	if err := c.cairn(ctx, create...); err != nil {
		return err
	}
	return c.startProxy()
}

func (c *cluster) startNode(name string) (*process, error) {
	unmount, err := mountVolume(c.scratch(name), volumeBytes)
	if err != nil {
		return nil, err
	}
	c.onClose(unmount)
	group, err := cgroup.New(nodeMemory)
	if err != nil {
		return nil, err
	}
	c.onClose(func() error { group.Remove(); return nil })
	port, err := testnode.FreePorts(2)
	if err != nil {
		return nil, err
	}
	const user = applications.MixUser
	p := &process{name: name, metrics: localAddr(port), pprof: localAddr(port + 1)}
	o := testnode.CairnOptions(c.binary(), filepath.Join(c.scratch(name), "data"),
		"--cluster-enabled", "yes", "--metrics-address", p.metrics, "--pprof-address", p.pprof,
		"--user", user, "on", ">"+user, "~{"+user+"}*", "+@all",
		"--worker-threads", strconv.Itoa(workerThreads), // the default depends on the machine
		"--loglevel", "verbose", // the level at which prunes are logged
		"--log-segment-size", "8mb", "--log-retention", strconv.Itoa(int(c.day.Seconds()/2)), "--free-space-reserve", "64mb",
		"--scrub-interval", scrubHours, "--scrub-max-bandwidth", "48mb",
		"--backup-url", c.backupURL(), "--backup-recipients", "none",
		"--backup-log-interval", "1", "--backup-snapshot-interval", snapshotHours, "--backup-keep", "1")
	o.Command, o.Args = append(group.Wrap(), o.Command...), append(o.Args, c.directives...)
	return p, c.launch(p, o)
}

func (c *cluster) startProxy() error {
	port, err := testnode.FreePort()
	if err != nil {
		return err
	}
	c.proxy = &process{name: "proxy", metrics: localAddr(port)}
	return c.launch(c.proxy, testnode.ProxyOptions(c.binary(), c.scratch("proxy"), c.seed(),
		"--metrics-address", c.proxy.metrics, "--namespace", applications.MixUser+"="+applications.MixUser))
}

// launch starts a process. When the cluster is closed, it writes its goroutines to its log.
func (c *cluster) launch(p *process, o testnode.Options) (err error) {
	o.ReadyTimeout = 2 * time.Minute
	if p.Node, err = testnode.New(o); err != nil {
		return err
	}
	p.LogFile = filepath.Join(c.dir, p.name+".log")
	c.onClose(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = p.Signal(syscall.SIGQUIT) // fails if the process has exited
		_ = p.Wait(ctx)
		return nil
	})
	return p.Start()
}

func localAddr(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func (c *cluster) setIntervals(snapshot, scrub string) (err error) {
	for _, n := range c.nodes {
		err = errors.Join(err, n.must("CONFIG", "SET", "backup-snapshot-interval", snapshot, "scrub-interval", scrub))
	}
	return err
}

// primaryOf returns the primary of n's shard.
func (c *cluster) primaryOf(n *process) (*process, error) {
	info, err := n.Info("replication")
	if i := slices.IndexFunc(c.nodes, func(p *process) bool { return strconv.Itoa(p.Port) == info["master_port"] }); i >= 0 {
		n = c.nodes[i]
	}
	return n, err
}

// must runs a command, and treats an error reply as an error.
func (p *process) must(args ...string) error {
	v, err := p.Do(args...)
	if err := errors.Join(err, v.Err()); err != nil {
		return fmt.Errorf("%s on %s: %w", args[0], p.name, err)
	}
	return nil
}

// cairn runs a subcommand.
func (c *cluster) cairn(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, c.binary(), args...)
	cmd.Env = append(cmd.Environ(), "XDG_CACHE_HOME="+c.scratch(""), "TMPDIR="+c.scratch(""))
	return runCommand(cmd)
}

// runCommand runs a program, and includes the end of its output in an error.
func runCommand(cmd *exec.Cmd) error {
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(cmd.Args, " "), err, out[max(len(out)-4000, 0):])
	}
	return nil
}

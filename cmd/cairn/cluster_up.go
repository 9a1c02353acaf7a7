package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/devcluster"
	"github.com/cairndb/cairn/cmd/cairn/internal/proxy"
)

type clusterUpCmd struct {
	Nodes    int    `default:"3" help:"The number of primaries."`
	Replicas int    `default:"-1" help:"The number of replicas per primary (default: 1, or that of the existing cluster)."`
	Port     int    `default:"7000" help:"The first node's port. The other nodes use the following ports, and the cluster bus uses port + 10000."`
	Dir      string `default:"./data/cluster" type:"path" help:"The directory for all nodes' data."`
	Backup   bool   `default:"true" negatable:"" help:"Back up continuously to a directory next to --dir."`

	Proxy     bool `help:"Also run a proxy, for clients that are not cluster-aware."`
	ProxyPort int  `placeholder:"6379" help:"The proxy's port. It implies --proxy."`
}

const (
	maxNodes = 100
	maxPort  = 65535 - devcluster.BusPortOffset
)

func (c *clusterUpCmd) Run(out *output) error {
	if err := c.validate(); err != nil {
		return err
	}
	// The nodes receive SIGTERM when the thread that started them exits, so keep that thread alive.
	runtime.LockOSThread()
	ctx, stop := interruptible()
	defer stop()
	return c.run(ctx, out.stdout)
}

func (c *clusterUpCmd) config() devcluster.Config {
	return devcluster.Config{Primaries: c.Nodes, Replicas: c.Replicas, Port: c.Port, Dir: c.Dir, Backup: c.Backup}
}

func (c *clusterUpCmd) validate() error {
	total := c.config().Processes()
	switch {
	case c.Nodes < 1 || c.Nodes > maxNodes:
		return usageError("--nodes %d: must be from 1 to %d", c.Nodes, maxNodes)
	case c.Replicas < -1 || total > maxNodes:
		return usageError("--replicas %d: must be 0 or more, with at most %d nodes in total", c.Replicas, maxNodes)
	case c.Port < 1 || c.Port+total-1 > maxPort:
		return usageError("--port %d: must be from 1 to %d, so that all client and bus ports are valid", c.Port, maxPort-total+1)
	case c.ProxyPort < 0 || c.ProxyPort > 65535 || c.ProxyPort >= c.Port && c.ProxyPort < c.Port+total:
		return usageError("--proxy-port %d: must be from 1 to 65535, and not a node's port", c.ProxyPort)
	}
	return nil
}

// run runs the cluster until ctx is done or all nodes have exited.
func (c *clusterUpCmd) run(ctx context.Context, out io.Writer) (err error) {
	var proxyListener net.Listener
	if c.Proxy || c.ProxyPort != 0 {
		if proxyListener, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", cmp.Or(c.ProxyPort, 6379))); err != nil {
			return fmt.Errorf("%w: choose another port with --proxy-port", err)
		}
		defer proxyListener.Close()
	}
	local, err := devcluster.Open(c.config())
	if err != nil {
		return err
	}
	conf := local.Config()
	fmt.Fprintf(out, "Cairn cluster of %s with %s each on 127.0.0.1:%d-%d, data in %s\n", human.Count(conf.Primaries, "primary", "primaries"),
		human.Count(conf.Replicas, "replica", "replicas"), conf.Port, conf.Port+conf.Processes()-1, conf.Dir)
	began := time.Now()
	defer func() { err = errors.Join(err, local.Stop()) }()
	notify := func(text string) { fmt.Fprintln(out, text) }
	if err := local.Start(ctx, notify); err != nil {
		if ctx.Err() != nil {
			return nil // stopped by Ctrl-C
		}
		return err
	}
	conf.Port = local.EntryPort()
	if proxyListener != nil {
		stop, err := startLocalProxy(ctx, proxyListener, conf.Port, out)
		if err != nil {
			return err
		}
		defer stop()
	}
	fmt.Fprintf(out, "cluster_state:ok after %v\n%s", time.Since(began).Round(10*time.Millisecond), clusterAdvice(conf, local.BackupURL()))
	if err := local.Watch(ctx, notify); err != nil {
		return err
	}
	fmt.Fprintln(out, "\nStopping the nodes")
	return nil
}

// startLocalProxy runs a proxy in this process until stop is called.
func startLocalProxy(ctx context.Context, l net.Listener, seedPort int, out io.Writer) (stop func(), err error) {
	p, err := proxy.New(ctx, proxy.Options{
		Seeds:    []string{fmt.Sprintf("127.0.0.1:%d", seedPort)},
		RetryFor: proxy.DefaultRetryFor, MaxClients: proxy.DefaultMaxClients, Memory: proxy.DefaultMemory,
		SpillLimit: proxy.DefaultSpillLimit,
		Logger:     slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		return nil, fmt.Errorf("proxy: %w", err)
	}
	fmt.Fprintf(out, "Proxy for clients that are not cluster-aware: %s\n", l.Addr())
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { p.Serve(ctx, l) })
	return func() { cancel(); wg.Wait() }, nil
}

// clusterAdvice suggests commands to try on a local cluster.
func clusterAdvice(c devcluster.Config, backups string) string {
	self, fail, restore := shell.Quote(os.Args[0]), "", ""
	if backups != "" {
		restore = fmt.Sprintf("\nBack up:   %[1]s backup 127.0.0.1:%[2]d --name first, %[1]s backup list %[3]s", self, c.Port, shell.Quote(backups))
	}
	if c.Replicas > 0 {
		fail = "\nFail:      kill -9 a primary's process (INFO server shows its process_id) and watch CLUSTER NODES: its replica takes over"
	}
	return fmt.Sprintf(`
Connect:   %[2]s cli %[1]d
     or:   redis-cli -c -p %[1]d
Try:       SET greeting "hello, world"
           GET greeting
           CLUSTER NODES
Console:   %[2]s console %[1]d
Load:      %[2]s load --demo auto --addr 127.0.0.1:%[1]d
Check:     %[2]s cluster status 127.0.0.1:%[1]d%[3]s%[4]s

Ctrl-C stops the nodes. The data is kept, and the same command resumes the cluster.
`, c.Port, self, restore, fail)
}

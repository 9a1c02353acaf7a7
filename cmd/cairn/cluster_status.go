package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/term"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/statusmetrics"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
)

type clusterStatusCmd struct {
	Addr       []string `arg:"" optional:"" help:"Nodes of a cluster, or a standalone node (port, host:port or URL). The others are discovered through the first that responds."`
	Host       string   `default:"127.0.0.1" help:"The host to query if no host:port is given."`
	Port       int      `default:"7000" help:"The port to query if no host:port is given."`
	adminFlags `embed:"" set:"timeout=2s"`
	JSON       bool          `name:"json" help:"Print JSON."`
	Watch      bool          `short:"w" help:"Refresh until Ctrl-C. With --json, print one line per refresh."`
	Interval   time.Duration `default:"2s" help:"With --watch or --metrics-address: the time between refreshes."`

	MetricsAddress string `placeholder:"HOST:PORT" help:"Serve the status as Prometheus metrics at /metrics on this address, until Ctrl-C."`
}

// Help is shown by "cairn cluster status --help".
func (clusterStatusCmd) Help() string {
	return `Queries all nodes concurrently. A node that does not respond is shown as unreachable.

Disk usage has three parts: data is the compressed store, log is the write-ahead log, which also holds recent writes, and
reserved is empty space that is preallocated for the log.
Exit codes: 0 healthy, 1 degraded (see the warnings), 2 unusable or status unknown.

  cairn cluster status
  cairn cluster status 7000 --watch
  cairn cluster status 7000 --metrics-address 127.0.0.1:9122
  cairn cluster status 10.0.0.1:7000 10.0.0.2:7000 --json`
}

func (c *clusterStatusCmd) Run(out *output, access *accessFlags) error {
	seeds := c.Addr
	if len(seeds) == 0 {
		seeds = []string{net.JoinHostPort(c.Host, strconv.Itoa(c.Port))}
	}
	client, seeds, err := c.connect(access, seeds...)
	if err != nil {
		return err
	}
	if c.Interval <= 0 {
		return usageError("--interval %v: must be positive", c.Interval)
	}
	ctx, stop := interruptible()
	defer stop()
	client.AllowStandalone = true
	if c.MetricsAddress != "" {
		return c.export(ctx, out, client, seeds)
	}
	if c.Watch {
		return c.watch(ctx, out, client, seeds)
	}
	report, err := client.Status(ctx, seeds)
	if err != nil {
		return exitError{exitUnusable, err}
	}
	if c.JSON {
		err = printJSON(out, report)
	} else {
		_, err = fmt.Fprint(out.stdout, report)
	}
	if err != nil {
		return exitError{exitUnusable, err}
	}
	return exitOf(report)
}

// watch prints the status until ctx ends. It keeps running if any node fails, including the seeds.
func (c *clusterStatusCmd) watch(ctx context.Context, out *output, client *admin.Client, seeds []string) error {
	client.Pool = new(remote.Pool)
	defer client.Pool.Close()
	separator := "\n"
	if f, ok := out.stdout.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		separator = "\x1b[H\x1b[2J" // clears the screen
	}
	var before *admin.Report
	for known := seeds; ; {
		report, err := client.Refresh(ctx, known, before)
		if ctx.Err() != nil {
			return nil
		}
		var frame any = report
		if err == nil {
			known, before = slices.Clone(seeds), report
			for _, m := range report.Members() {
				if m.Address != "" && !slices.Contains(known, m.Address) {
					known = append(known, m.Address)
				}
			}
		} else if frame = "No node responds:\n" + err.Error() + "\n"; c.JSON {
			frame = map[string]string{"health": admin.Unusable, "error": err.Error()}
		}
		if c.JSON {
			err = json.NewEncoder(out.stdout).Encode(frame)
		} else {
			_, err = fmt.Fprintf(out.stdout, "%s%s, every %v; Ctrl-C stops\n%s", separator, time.Now().Format(time.TimeOnly), c.Interval, frame)
		}
		if err != nil {
			return exitError{exitUnusable, err}
		}
		_ = wake.Sleep(ctx, c.Interval) // the next query notices the end of ctx
	}
}

// export serves the status as metrics until ctx ends. Like watch, it outlasts any node.
func (c *clusterStatusCmd) export(ctx context.Context, out *output, client *admin.Client, seeds []string) error {
	if c.Watch || c.JSON {
		return usageError("--metrics-address cannot be combined with --watch or --json")
	}
	if err := checkPort(c.MetricsAddress); err != nil {
		return usageError("--metrics-address %w", err)
	}
	client.Pool = new(remote.Pool)
	defer client.Pool.Close()
	collector := statusmetrics.New(client, func() []string { return seeds })
	collector.Interval, collector.Logger = c.Interval, slog.New(slog.NewTextHandler(out.stderr, nil))
	registry, mux := prometheus.NewRegistry(), http.NewServeMux()
	registry.MustRegister(collector)
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	stop, err := serveMetrics(c.MetricsAddress, mux)
	if err != nil {
		return exitError{exitUnusable, err}
	}
	defer stop()
	collector.Logger.Info("serving metrics", "url", "http://"+c.MetricsAddress+"/metrics")
	collector.Run(ctx)
	return nil
}

// Exit codes of "cairn cluster status", in addition to exitOK.
const (
	exitDegraded = 1
	exitUnusable = 2
)

// exitOf maps the cluster's health to an error with the matching exit code.
func exitOf(r *admin.Report) error {
	switch r.Health {
	case admin.Healthy:
		return nil
	case admin.Degraded:
		return exitError{exitDegraded, errors.New("the cluster is degraded")}
	default:
		return exitError{exitUnusable, errors.New("the cluster is unusable")}
	}
}

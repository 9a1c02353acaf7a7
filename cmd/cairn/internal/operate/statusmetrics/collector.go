// Package statusmetrics exports the verdicts of "cairn cluster status" to Prometheus.
//
// The cluster is polled in the background, so a scrape never waits for a node. It returns nothing
// before the first poll has ended, and no verdicts of an earlier poll if no node responds.
package statusmetrics

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/wake"
)

// Collector is a prometheus.Collector for one cluster. Its fields may be changed before Run.
type Collector struct {
	// Interval is the time between polls.
	Interval time.Duration
	// Logger receives the changes of the cluster's health. By default, they are discarded.
	Logger *slog.Logger

	client *admin.Client
	seeds  func() []string
	latest atomic.Pointer[samples]
}

// New returns a collector that finds the cluster through the addresses that seeds returns before
// each poll, or else through the members that it has last seen.
func New(client *admin.Client, seeds func() []string) *Collector {
	return &Collector{Interval: 5 * time.Second, Logger: slog.New(slog.DiscardHandler), client: client, seeds: seeds}
}

// Run polls the cluster until ctx is done.
func (c *Collector) Run(ctx context.Context) {
	var before *admin.Report
	for failing := false; ; {
		report, err := c.poll(ctx, before)
		if ctx.Err() != nil {
			return
		}
		c.latest.Store(samplesOf(report))
		switch {
		case err != nil && !failing:
			c.Logger.Warn("failed to query the cluster; retrying", "err", err)
		case err == nil && (failing || before == nil || before.Health != report.Health):
			c.Logger.Info("cluster health changed", "health", report.Health, "warnings", report.Warnings)
		}
		if failing = err != nil; !failing {
			before = report
		}
		wake.Sleep(ctx, c.Interval)
	}
}

func (c *Collector) poll(ctx context.Context, before *admin.Report) (*admin.Report, error) {
	seeds := slices.Clone(c.seeds())
	for _, m := range before.Members() {
		if m.Address != "" {
			seeds = append(seeds, m.Address)
		}
	}
	if len(seeds) == 0 {
		return nil, errors.New("no node is known")
	}
	report, _, err := c.client.Poll(ctx, seeds, before)
	return report, err
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range descriptors {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	if latest := c.latest.Load(); latest != nil {
		for _, m := range *latest {
			ch <- m
		}
	}
}

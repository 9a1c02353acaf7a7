// Package metrics exports the contents of INFO to Prometheus. Names, labels and types match
// redis_exporter wherever the meaning is the same; other metrics start with cairn_.
// The package is not a stable API.
//
// A scrape reads only counters. It accesses no data and never waits for the disk. Its size is
// bounded by the number of commands, logical databases, replicas and error codes, and never depends
// on the number of keys, slots or clients.
package metrics

import (
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/infocmd"
	"github.com/cairndb/cairn/server/node"
)

// Path is the HTTP path of the metrics endpoint.
const Path = "/metrics"

// Limits for scrapes. A scrape normally takes milliseconds.
const (
	maxConcurrentScrapes = 4
	scrapeTimeout        = 10 * time.Second
)

// Handler serves the metrics of a node and its commands at Path, with those of the Go runtime and
// the process.
func Handler(n *node.Node, commands *command.Table) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{n, commands}, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	mux := http.NewServeMux()
	mux.Handle(Path, promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxConcurrentScrapes, Timeout: scrapeTimeout,
	}))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("Cairn's metrics for Prometheus are at " + Path + "\n"))
	})
	return mux
}

// collector builds a node's metrics on each scrape.
type collector struct {
	node     *node.Node
	commands *command.Table
}

// Describe implements prometheus.Collector.
func (c collector) Describe(ch chan<- *prometheus.Desc) {
	for i := range fieldMetrics {
		ch <- fieldMetrics[i].desc
	}
	for _, m := range labelled {
		ch <- m.desc
	}
}

// Collect implements prometheus.Collector. It reads the values with the store pinned, and sends
// them after unpinning it.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	for _, m := range c.read() {
		ch <- m
	}
}

func (c collector) read() []prometheus.Metric {
	c.node.PinStore()
	defer c.node.UnpinStore()
	s := scrape{node: c.node, table: c.commands, info: infocmd.Fields(c.node), series: make(map[string]bool)}
	for i := range fieldMetrics {
		p := &fieldMetrics[i]
		if v, ok := number(s.info[p.info]); ok {
			s.all = append(s.all, prometheus.MustNewConstMetric(p.desc, p.kind, v*p.scale))
		}
	}
	s.instance()
	s.commands()
	s.errors()
	s.databases()
	s.replication()
	s.membership()
	s.redundancy()
	s.slow()
	s.backup()
	return s.all
}

// scrape accumulates the results of one scrape.
type scrape struct {
	node   *node.Node
	table  *command.Table
	info   map[string]any
	all    []prometheus.Metric
	series map[string]bool // labeled series added so far
}

// add adds a series, unless one with the same labels exists. Prometheus rejects a scrape with
// duplicate series, and different user-supplied strings can become identical when sanitized.
func (s *scrape) add(m *metric, value float64, labels ...string) {
	if labels, first := s.label(m, labels); first {
		s.all = append(s.all, prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...))
	}
}

// maxLabel is the length at which label values are truncated.
const maxLabel = 128

// label truncates label values and makes them valid UTF-8. It reports whether the series is new.
func (s *scrape) label(m *metric, labels []string) (fit []string, first bool) {
	for i, l := range labels {
		labels[i] = strings.ToValidUTF8(l[:min(len(l), maxLabel)], "\uFFFD")
	}
	id := m.name + "\x00" + strings.Join(labels, "\x00")
	if s.series[id] {
		return nil, false
	}
	s.series[id] = true
	return labels, true
}

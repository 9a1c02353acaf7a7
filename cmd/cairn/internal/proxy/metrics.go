package proxy

import (
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// stats holds the values of the metrics, which describe them.
type stats struct {
	clients, links, idleLinks, reusedLinks                         atomic.Int64
	connections, rejectedClients, droppedClients, failedHandshakes atomic.Int64
	requests, batched, redirections, retries                       atomic.Int64
	unavailable, overtaken, crossSlot, outOfMemory                 atomic.Int64
	refreshed                                                      atomic.Int64 // a clock value
}

func (s *stats) countError(err error) {
	switch {
	case errors.Is(err, errOvertaken):
		s.overtaken.Add(1)
	case errors.Is(err, errCrossSlot):
		s.crossSlot.Add(1)
	case errors.Is(err, errMemory):
		s.outOfMemory.Add(1)
	}
}

// Metrics returns a handler that serves Prometheus metrics at /metrics.
func (p *Proxy) Metrics() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	gauge := func(name, help string, get func() int64) {
		opts := prometheus.GaugeOpts{Name: "cairn_proxy_" + name, Help: help}
		registry.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 { return float64(get()) }))
	}
	counter := func(name, help string, n *atomic.Int64) {
		opts := prometheus.CounterOpts{Name: "cairn_proxy_" + name + "_total", Help: help}
		registry.MustRegister(prometheus.NewCounterFunc(opts, func() float64 { return float64(n.Load()) }))
	}
	s := &p.stats
	gauge("clients", "Connected clients.", s.clients.Load)
	gauge("max_clients", "The value of --max-clients.", func() int64 { return int64(p.o.MaxClients) })
	gauge("node_connections", "Connections to nodes on behalf of clients.", s.links.Load)
	gauge("idle_node_connections", "The node connections that are kept for later clients.", s.idleLinks.Load)
	gauge("spill_bytes", "Size of the temporary files of long pipelines.", p.spill.used.Load)
	gauge("buffer_bytes", "Memory of connections, requests and buffered replies.", p.budget.used.Load)
	gauge("max_buffer_bytes", "The part of --memory that buffers may use.", func() int64 { return p.budget.limit })
	gauge("shards", "Shards that own slots.", func() int64 { return int64(len(p.cluster.view.Load().Shards)) })
	gauge("topology_age_seconds", "Time since a node last reported the topology.", func() int64 {
		return (int64(clock()) - s.refreshed.Load()) / int64(time.Second)
	})
	counter("connections", "Accepted client connections.", &s.connections)
	counter("rejected_connections", "Clients rejected by a limit or by protected mode.", &s.rejectedClients)
	counter("dropped_connections", "Clients disconnected for a reason that the log shows.", &s.droppedClients)
	counter("failed_handshakes", "Client connections that did not complete the TLS handshake.", &s.failedHandshakes)
	counter("reused_node_connections", "Node connections taken over from earlier clients.", &s.reusedLinks)
	counter("requests", "Requests from clients.", &s.requests)
	counter("batched_requests", "Requests sent to a node together with those of other clients.", &s.batched)
	counter("redirections", "Redirections followed.", &s.redirections)
	counter("retries", "Attempts repeated after a pause.", &s.retries)
	counter("unavailable_errors", "Waits for a shard that reached --retry-for.", &s.unavailable)
	counter("order_errors", "Requests failed with TRYAGAIN to preserve the order within a slot.", &s.overtaken)
	counter("cross_slot_errors", "Requests rejected with CROSSSLOT.", &s.crossSlot)
	counter("memory_errors", "Requests rejected for lack of memory.", &s.outOfMemory)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	return mux
}

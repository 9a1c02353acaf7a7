package reconciler

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Handler serves /metrics, which includes those of status, and /ready, which succeeds once the goal
// has been reached.
func (r *Reconciler) Handler(status prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(status)
	gauge := func(name, help string, value func() float64) {
		registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	flag := func(name, help string, isSet func() bool) {
		gauge(name, help, func() float64 {
			if isSet() {
				return 1
			}
			return 0
		})
	}
	flag("cairn_reconcile_converged", "1 if the cluster has the wanted nodes, shards and replicas.", r.converged)
	flag("cairn_reconcile_blocked", "1 if the last round failed, or could take no step.", func() bool {
		return r.blocked.Load() || r.reached.Load() && !r.converged()
	})
	gauge("cairn_reconcile_wanted_nodes", "The wanted number of nodes.", func() float64 { return float64(r.Goal.Size()) })
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) {
		if !r.complete.Load() {
			http.Error(w, "the cluster has not reached the goal: see the reconciler's log", http.StatusServiceUnavailable)
		}
	})
	return mux
}

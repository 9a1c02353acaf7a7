package inmemory

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/bench/internal/harness"
)

func TestTable(t *testing.T) {
	t.Parallel()
	w := harness.Workload{Test: "set", Pipeline: 1}
	redis := results{w: {{Rate: 100, P50: 1, P99: 2, CPU: 10}, {Rate: 300, P50: 1, P99: 2, CPU: 10}, {Rate: 200, P50: 1, P99: 2, CPU: 10}}}
	cairn := results{w: {{Rate: 150, P50: 1, P99: 2, CPU: 12}, {Rate: 170, P50: 1, P99: 2, CPU: 12}}}
	got := table(harness.Options{Rounds: 3, Rivals: []harness.Rival{{Name: "Redis 7.0.15"}}}, []harness.Workload{w}, redis, cairn)
	want := "| SET | 1 | 200 | 160 | 0.80 (≥ 0.80) | 1.00 / 1.00 | 2.00 / 2.00 | 1.00 (≤ 1.5) | 10.0 / 12.0 | 1.20 (≤ 1.5) | ok |"
	if !strings.Contains(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
	cairn[w] = []harness.Measurement{{Rate: 159, P50: 1, P99: 2, CPU: 12}}
	if got := table(harness.Options{Rounds: 3, Rivals: []harness.Rival{{Name: "Redis 7.0.15"}}}, []harness.Workload{w}, redis, cairn); !strings.Contains(got, "| below |") {
		t.Errorf("a rate below its threshold gave %s", got)
	}
}

func TestRivalsTable(t *testing.T) {
	t.Parallel()
	w := harness.Workload{Test: "set", Pipeline: 1}
	o := harness.Options{Rivals: []harness.Rival{{Name: "Redis"}, {Name: "cairn 1", IsCairn: true}}}
	got := rivalsTable(o, []harness.Workload{w}, []results{{w: {{Rate: 100, P50: 1, P99: 2, CPU: 10}}}, {w: {{Rate: 96, P50: 1, P99: 3, CPU: 11}}}}, results{w: {{Rate: 90, P50: 1, P99: 2, CPU: 12}}})
	want := "| | pipeline | Cairn/s | Redis/s | ratio | cairn 1/s | ratio | CPU µs/op | p99 ms | misses threshold for |\n" +
		"|---|---|---|---|---|---|---|---|---|---|\n" +
		"| SET | 1 | 90 | 100 | 0.90 | 96 | 0.94 | 12.0 / 10.0 / 11.0 | 2.00 / 2.00 / 3.00 | cairn 1 |\n"
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestReplicaTable(t *testing.T) {
	t.Parallel()
	w := harness.Workload{Test: "set", Pipeline: 16}
	of := func(rate float64, follow ...float64) *system {
		return &system{
			results:    map[harness.Workload][]harness.Measurement{w: {{Rate: rate, P50: 1, P99: 2, CPU: 3}}},
			replicaCPU: map[harness.Workload][]float64{w: follow}, lag: map[harness.Workload][]float64{w: follow},
		}
	}
	systems := []*system{of(1000), of(500, 4), of(900), of(414, 5, 7, 6)}
	got := replicaTable(harness.Options{Rounds: 1}, []harness.Workload{w}, systems)
	want := "| SET | 16 | 1000 / 900 | 500 / 414 | 0.90 | 0.83 | 0.92 | 2.00 / 2.00 | 2.00 / 2.00 | 3.0 / 3.0 | 3.0 / 3.0 | 4.0 / 6.0 | 4 / 6 | ok |"
	if !strings.Contains(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
	systems[3] = of(400)
	if got := replicaTable(harness.Options{Rounds: 1}, []harness.Workload{w}, systems); !strings.Contains(got, "| below |") {
		t.Errorf("a ratio below its threshold gave %s", got)
	}
}

func TestProxyTables(t *testing.T) {
	t.Parallel()
	w := harness.Workload{Test: "get", Pipeline: 16}
	of := func(name string, rate, cpu, latency float64) *proxySide {
		s := newProxySide(name)
		s.results[w], s.nodeCPU[w] = []harness.Measurement{{Rate: rate, P50: 1, P99: 2, CPU: cpu}}, []float64{2 * cpu}
		s.direct, s.proxied = []float64{30}, []float64{latency}
		return s
	}
	got := proxyTables(harness.Options{}, []harness.Workload{w}, of("twemproxy", 1000, 1, 60), of("cairn proxy", 790, 3, 100), of("old", 800, 3, 90))
	for _, want := range []string{
		"| GET | 16 | 800 | 790 | 0.99 (≥ 0.95) |",
		"| GET | 16 | 1000 | 790 | 0.79 (≥ 0.80) | 1.00 / 1.00 | 2.00 / 2.00 | 1.0 / 3.0 | 2.0 / 6.0 | below |",
		"| cairn proxy | 30 | 100 | 70 (< 150) | ok |",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}

func TestShortTable(t *testing.T) {
	t.Parallel()
	got := shortTable(harness.Options{}, &shortResult{rates: []float64{90, 110}}, []*shortResult{
		{name: "steady", rates: []float64{60, 50}},
		{name: "stalls", rates: []float64{100, 20}},
		{name: "fails", rates: []float64{60}, failed: 1},
	})
	const want = `| steady | 55 | 0.55 | 50 | 0.50 (≥ 0.50) | 0 | ok |
| stalls | 60 | 0.60 | 20 | 0.20 (≥ 0.50) | 0 | below |
| fails | 60 | 0.60 | 60 | 0.60 (≥ 0.50) | 1 | below |`
	if !strings.Contains(got, want) {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

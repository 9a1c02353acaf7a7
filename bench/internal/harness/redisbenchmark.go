package harness

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/tools/testnode"
)

// Measurement is the result of one redis-benchmark run against one server.
type Measurement struct {
	Rate, P50, P99 float64 // requests/s, ms, ms
	CPU            float64 // server CPU time (user and system) per request, in µs
}

// Sample returns the figures that the report publishes.
func (m Measurement) Sample() Sample { return Sample{Value: m.Rate, CPU: m.CPU, P99: m.P99} }

// Workload is a row of the table.
type Workload struct {
	Test     string
	Pipeline int
}

// Row returns the workload's name in the report, such as "get/16".
func (w Workload) Row() string { return fmt.Sprintf("%s/%d", w.Test, w.Pipeline) }

// RedisBenchmark runs redis-benchmark. The extra arguments select the test, and may override how it
// connects to the node.
func RedisBenchmark(ctx context.Context, o Options, n *testnode.Node, w Workload, requests int, extra ...string) (Measurement, error) {
	before, err := n.Usage()
	if err != nil {
		return Measurement{}, err
	}
	args := []string{"-p", strconv.Itoa(n.Port), "-n", strconv.Itoa(requests), "-c", strconv.Itoa(o.Clients),
		"-d", strconv.Itoa(o.ValueSize), "-r", strconv.Itoa(o.Keys), "-P", strconv.Itoa(w.Pipeline), "--csv"}
	cmd := exec.CommandContext(ctx, "redis-benchmark", append(args, extra...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return Measurement{}, fmt.Errorf("redis-benchmark, test %s: %w", w.Test, err)
	}
	after, err := n.Usage()
	if err != nil {
		return Measurement{}, err
	}
	m, err := parseCSV(string(out))
	m.CPU = float64((after.CPU() - before.CPU()).Nanoseconds()) / 1000 / float64(requests)
	return m, err
}

// parseCSV reads the last line of redis-benchmark --csv:
// test, rps, avg, min, p50, p95, p99, max (latencies in ms).
func parseCSV(out string) (Measurement, error) {
	// The first column is the command, whose quotes and commas redis-benchmark does not escape.
	const columns = 8
	lines := strings.Split(strings.TrimSpace(out), "\n")
	row := strings.Split(lines[len(lines)-1], ",")
	if len(lines) < 2 || len(row) < columns {
		return Measurement{}, fmt.Errorf("redis-benchmark printed %q", out)
	}
	row = row[len(row)-columns:]
	var m Measurement
	for field, column := range map[*float64]int{&m.Rate: 1, &m.P50: 4, &m.P99: 6} {
		var err error
		if *field, err = strconv.ParseFloat(strings.Trim(row[column], `"`), 64); err != nil {
			return m, err
		}
	}
	return m, nil
}

// MedianMeasurement returns the median of each field separately.
func MedianMeasurement(ms []Measurement) Measurement {
	of := func(get func(Measurement) float64) float64 {
		values := make([]float64, len(ms))
		for i, m := range ms {
			values[i] = get(m)
		}
		return Median(values)
	}
	return Measurement{
		Rate: of(func(m Measurement) float64 { return m.Rate }),
		P50:  of(func(m Measurement) float64 { return m.P50 }),
		P99:  of(func(m Measurement) float64 { return m.P99 }),
		CPU:  of(func(m Measurement) float64 { return m.CPU }),
	}
}

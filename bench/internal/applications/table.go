package applications

import (
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/cairndb/cairn/bench/internal/harness"
)

// columns defines the figures of a row. The rate is first.
var columns = []struct {
	title, format string
	value         func(sample) float64
}{
	{"operations/s", "%.1f", func(s sample) float64 { return s.Rate }},
	{"CPU, µs", "%.0f", func(s sample) float64 { return s.CPU }},
	{"bytes read", "%.0f", func(s sample) float64 { return s.Read }},
	{"bytes written", "%.0f", func(s sample) float64 { return s.Written }},
	{"p99, ms", "%.1f", func(s sample) float64 { return s.P99.Seconds() * 1000 }},
	{"compactions", "%.0f", func(s sample) float64 { return float64(s.compactions) }},
	{"store, MiB", "%.0f", func(s sample) float64 { return float64(s.stored) / (1 << 20) }},
	{"peak RSS, MiB", "%.0f", func(s sample) float64 { return float64(s.peakRSS) / (1 << 20) }},
}

// tableRow holds a workload's results.
type tableRow struct {
	workload
	servers [][]float64 // by server and column
}

func (r tableRow) ratio(rival int) float64 { return r.servers[0][0] / r.servers[rival][0] }

// medians returns the median of each column.
func medians(rounds []sample) (figures []float64) {
	for _, column := range columns {
		var all []float64
		for _, s := range rounds {
			all = append(all, column.value(s))
		}
		figures = append(figures, harness.Median(all))
	}
	return figures
}

// printTable prints the results of the servers with the given indexes: Cairn and at most one rival.
func printTable(out io.Writer, servers []server, rows []tableRow, shown ...int) {
	cell := func(format func(server int) string) string {
		return strings.Join(harness.NamesOf(shown, format), " / ")
	}
	fmt.Fprintf(out, "\n| %s | ratio |", cell(func(i int) string { return servers[i].Name }))
	for _, column := range columns {
		fmt.Fprintf(out, " %s |", column.title)
	}
	fmt.Fprintf(out, "\n%s|\n", strings.Repeat("|---", 2+len(columns)))
	for _, row := range rows {
		ratio := ""
		if len(shown) > 1 {
			ratio = formatRatio(row.ratio(shown[1]))
		}
		fmt.Fprintf(out, "| %s | %s |", row.name, ratio)
		for at, column := range columns {
			fmt.Fprintf(out, " %s |", cell(func(i int) string { return fmt.Sprintf(column.format, row.servers[i][at]) }))
		}
		fmt.Fprintln(out)
	}
}

func formatRatio(r float64) string {
	if r < 0.1 {
		return fmt.Sprintf("%.2g", r)
	}
	return fmt.Sprintf("%.2f", r)
}

// printSummary prints the lowest ratio of the rates, and their geometric mean.
func printSummary(out io.Writer, rows []tableRow, rival int) {
	slowest, lowest := "", math.Inf(1)
	count, logs := 0, 0.0
	for _, row := range rows {
		ratio := row.ratio(rival)
		if !row.notSlowest && ratio < lowest {
			slowest, lowest = row.name, ratio
		}
		if !row.notInMean {
			count, logs = count+1, logs+math.Log(ratio)
		}
	}
	if slowest != "" {
		fmt.Fprintf(out, "\nSlowest row, except prefix: %s, %s\n", slowest, formatRatio(lowest))
	}
	if count > 0 {
		fmt.Fprintf(out, "Geometric mean of %d rows, without prefix and ranks: %s\n", count, formatRatio(math.Exp(logs/float64(count))))
	}
}

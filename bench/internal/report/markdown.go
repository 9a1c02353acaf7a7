package report

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/cairndb/cairn/bench/internal/applications"
)

// headline returns the README's chart and summary.
func (r *results) headline() string {
	workloads := ranked(r.compare(&apps))
	return fmt.Sprintf("![Cairn's throughput relative to Kvrocks, Redis and Valkey, by workload](%s)\n\n", chartPath) +
		bullet("**Larger than memory:** with %d million strings in %s MiB of files and %d MiB of memory, Cairn serves %s "+
			"random `GET`s a second, %s times as many as %s. Across reads and writes, the ratio ranges %s.",
			coldMillions, number(r.median(&cold, coldFiles, cairn).Value), coldMemoryMiB, number(r.median(&cold, coldGet, cairn).Value),
			formatRatio(r.ratio(&cold, coldGet)), r.Peers[kvrocks], span(r.compare(&cold))) +
		bullet("**Applications:** over %d workloads in %d MiB of memory, the ratio to Kvrocks ranges %s, with a geometric mean "+
			"of %s. That excludes `prefix` (%s) and `ranks` (%s), which compare different algorithms.",
			len(workloads), applications.BaseMemory>>20, span(workloads), formatRatio(geometricMean(workloads)),
			formatRatio(r.ratio(&apps, "prefix")), formatRatio(r.ratio(&apps, "ranks"))) +
		bullet("**In memory:** the ratio to the faster of %s and %s ranges %s for strings without pipelining, and %s for "+
			"pipelined commands.", r.Peers[redis], r.Peers[valkey], span(r.compare(&unpipelined)), span(r.compare(&pipelined, &collections)))
}

func span(all []comparison) string {
	all = ranked(all)
	low, high := all[0], all[len(all)-1]
	return fmt.Sprintf("from %s (%s) to %s (%s)", formatRatio(low.ratio), low.label, formatRatio(high.ratio), high.label)
}

// setup describes the build, the machine and the peers.
func (r *results) setup() string {
	m := r.Machine
	return bullet("**Build:** Cairn %s, commit `%.12s`, compiled with %s.", r.Build.Version, r.Commit, r.Build.Go) +
		bullet("**Machine:** %d CPUs (%s), %d GiB of memory, %s, and %s.", m.CPUs, m.Model, m.MemoryGiB, m.Kernel, m.Disk) +
		bullet("**Peers:** %s, %s, %s and %s.", r.Peers[kvrocks], r.Peers[redis], r.Peers[valkey], r.Peers[twemproxy]) +
		bullet("**Raw results:** [`%s`](../../%[1]s) has every round.", resultsPath)
}

// tables returns a section's results and the command that reproduces them.
func (r *results) tables(s *section) string {
	var blocks []string
	note := fmt.Sprintf("Results are medians of %d rounds.", s.parts(r.Smoke)[0].rounds)
	if s.rates != nil {
		blocks = append(blocks, r.rateTable(s))
		typical, worst := r.spread(s)
		note += fmt.Sprintf(" A server's fastest and slowest rounds typically differ by %.0f%%, and at most by %.0f%%.", 100*typical, 100*worst)
	}
	if s.figures != nil {
		table := tableHeader("Measurement", "Result")
		for _, f := range s.figures {
			table += tableRow(f.label, number(r.median(s, f.key, f.server).Value)+" "+f.unit)
		}
		blocks = append(blocks, table)
	}
	return strings.Join(append(blocks, wrap(strings.Fields(note), "\n"), commandBlock(s.command())), "\n")
}

func (r *results) rateTable(s *section) string {
	titles := []string{"Workload", "Cairn, " + s.unit}
	for _, peer := range s.peers {
		titles = append(titles, r.Peers[peer])
	}
	table := tableHeader(append(titles, "Ratio", "CPU, µs", "p99, ms")...)
	for _, c := range r.compare(s) {
		cells := []string{c.label}
		var cpu, p99 []string
		for _, server := range s.servers() {
			m := r.median(s, c.key, server)
			cells, cpu, p99 = append(cells, number(m.Value)), append(cpu, rounded(m.CPU, 2)), append(p99, rounded(m.P99, 2))
		}
		ratio := formatRatio(c.ratio)
		if c.slower() {
			ratio = "**" + ratio + "**"
		}
		table += tableRow(append(cells, ratio, strings.Join(cpu, " / "), strings.Join(p99, " / "))...)
	}
	return table
}

func tableHeader(titles ...string) string {
	return tableRow(titles...) + "|---|" + strings.Repeat("--:|", len(titles)-1) + "\n"
}

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func commandBlock(flags string) string {
	options := []string{"go run ./bench/compare"}
	for pair := range slices.Chunk(strings.Fields(flags), 2) { // every flag has a value
		if strings.Contains(pair[1], "|") {
			pair[1] = "'" + pair[1] + "'"
		}
		options = append(options, strings.Join(pair, " "))
	}
	return "```sh\n" + wrap(options, " \\\n  ") + "```\n"
}

func bullet(format string, args ...any) string {
	return wrap(strings.Fields("- "+fmt.Sprintf(format, args...)), "\n  ")
}

// wrap joins words into lines that fit into 120 columns with an indent and a backslash.
func wrap(words []string, lineBreak string) string {
	var lines []string
	for _, word := range words {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < 116 {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return strings.Join(lines, lineBreak) + "\n"
}

func number(v float64) string { return rounded(v, 3) }

// rounded formats v with the given number of significant digits. 0 means that v was not measured.
func rounded(v float64, digits int) string {
	if v == 0 {
		return "–"
	}
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64)
	if decimals := digits - 1 - int(math.Floor(math.Log10(v)+1e-9)); decimals > 0 {
		return strconv.FormatFloat(v, 'f', decimals, 64)
	}
	return humanize.Comma(int64(v))
}

func formatRatio(v float64) string {
	if v < 0.1 || v >= 10 {
		return rounded(v, 2)
	}
	return fmt.Sprintf("%.2f", v)
}

package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
)

const (
	// minCycles is the number of cycles that a verdict needs after the warm-up.
	minCycles = 4
	// minSamples is the number of samples that it needs of each cycle.
	minSamples = 10
	// minRate is the share of the intended operations that each cycle must complete.
	minRate = 0.9
	// minLiveData is the share of the first judged cycle's live data that the last one must have.
	minLiveData = 0.99

	// blobSawtooth is the amplitude of a store's number of blob files. A flush of this workload
	// adds two, and compactions merge them once a table references 256. That takes longer than a
	// run of the default duration.
	blobSawtooth = 2 * 256
	// segmentSawtooth is the amplitude of an index's number of tables. This workload adds a segment
	// of two tables to the largest tier in each cycle, and a merge starts when the tier has eight.
	segmentSawtooth = 2 * 8
	// workerThreads is the maximum number of idle workers that a node keeps after a burst.
	workerThreads = 16

	mib = 1 << 20
)

var (
	errInconclusive = errors.New("inconclusive")
	errGrows        = errors.New("does not level off")
)

// tolerance is the growth that counts as noise: a share of the level or an amount, whichever is
// larger.
type tolerance struct{ share, amount float64 }

// gauges lists the metrics that must level off on each of the given sources.
var gauges = []struct {
	sources, name, metric string
	unit                  float64
	// level summarizes a cycle. The median ignores brief bursts; the mean suits a sawtooth.
	level func([]float64) float64
	tolerance
}{
	{"node proxy", "resident memory, MiB", "process_resident_memory_bytes", mib, mean, tolerance{0.05, 4}},
	{"node proxy", "heap, MiB", "go_memstats_heap_alloc_bytes", mib, harness.Median, tolerance{0.05, 2}},
	// Pools keep a few idle connections after a burst.
	{"node", "goroutines", "other_goroutines", 1, lowestDecile, tolerance{0.01, 3}},
	{"node", "idle workers", "idle_workers", 1, lowestDecile, tolerance{amount: workerThreads}},
	{"proxy", "goroutines", "go_goroutines", 1, lowestDecile, tolerance{0.01, 3}},
	// Pebble and the table reader each have a descriptor of a file.
	{"node", "descriptors of store files", "store_descriptors", 1, harness.Median, tolerance{0.05, 2 * blobSawtooth}},
	{"node", "descriptors of index files", "index_descriptors", 1, harness.Median, tolerance{0.05, segmentSawtooth}},
	{"node", "other descriptors", "other_descriptors", 1, harness.Median, tolerance{0.05, 4}},
	{"proxy", "descriptors", "process_open_fds", 1, harness.Median, tolerance{0.05, 4}},
	{"node", "live data, MiB", dataBytes, mib, harness.Median, tolerance{0.01, 1}},
	{"node", "disk use, MiB", "volume_bytes", mib, mean, tolerance{0.05, 16}},
	{"node", "store files", "store_files", 1, harness.Median, tolerance{0.1, blobSawtooth}},
	{"node", "index files", "index_files", 1, harness.Median, tolerance{0.1, segmentSawtooth}},
	{"node", "other files", "other_files", 1, harness.Median, tolerance{0.1, 4}},
	{"node", "search index, MiB", "cairn_search_disk_bytes", mib, mean, tolerance{0.1, 1}},
	// Merged blob files and an extra full snapshot can together add 16% to half of the cycles.
	{"backup", "size, MiB", "backup_bytes", mib, mean, tolerance{0.2, 16}},
	{"backup", "files", "backup_files", 1, mean, tolerance{0.2, 4}},
}

var cpuTolerance = tolerance{share: 0.15}

// series has the level of a quantity in each judged cycle.
type series struct {
	name   string
	levels []float64
	tolerance
}

// grows reports whether the later half of the cycles exceeds the earlier half by more than the
// tolerance. A rise that has receded by the last cycle does not count.
func (s series) grows() bool {
	half := len(s.levels) / 2
	early, late := s.levels[:half], s.levels[len(s.levels)-half:]
	return mean(late)-mean(early) > max(s.share*mean(early), s.amount) && late[half-1] > slices.Max(early)
}

func mean(values []float64) float64 {
	var sum float64
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// lowestDecile suits a count to which work in progress adds, and whose floor only a leak raises.
func lowestDecile(values []float64) float64 {
	if slices.ContainsFunc(values, math.IsNaN) {
		return math.NaN()
	}
	return slices.Sorted(slices.Values(values))[len(values)/10]
}

// judgedCycles returns the number of whole cycles after the first third of a run, in which caches,
// the store's garbage and the backup build up.
func judgedCycles(duration, cycle time.Duration) (int, error) {
	n := int(duration * 2 / 3 / cycle)
	if n < minCycles {
		return 0, fmt.Errorf("%w: the run is too short to judge growth, which needs %v", errInconclusive, minCycles*cycle*3/2)
	}
	return n, nil
}

// splitCycles returns the samples of each judged cycle. They are counted from the end, because any
// period of a cycle's length contains each operation once.
func splitCycles(samples []sample, cycle time.Duration) ([][]sample, error) {
	end := samples[len(samples)-1].Seconds
	n, err := judgedCycles(time.Duration(end*float64(time.Second)), cycle)
	if err != nil {
		return nil, err
	}
	cycles := make([][]sample, n)
	for _, s := range samples {
		if i := n - 1 - int((end-s.Seconds)/cycle.Seconds()); i >= 0 {
			cycles[i] = append(cycles[i], s)
		}
	}
	if slices.ContainsFunc(cycles, func(c []sample) bool { return len(c) < minSamples }) {
		return nil, fmt.Errorf("%w: a cycle has fewer than %d samples", errInconclusive, minSamples)
	}
	return cycles, nil
}

func each[T any](items []T, fn func(T) float64) (values []float64) {
	for _, item := range items {
		values = append(values, fn(item))
	}
	return values
}

// increase returns the growth of a counter during a cycle.
func increase(cycle []sample, source, metric string) float64 {
	return cycle[len(cycle)-1].sum(source, metric) - cycle[0].sum(source, metric)
}

func allSeries(cycles [][]sample) (all []series) {
	for _, g := range gauges {
		for prefix := range strings.FieldsSeq(g.sources) {
			for _, source := range cycles[0][0].sources(prefix) {
				all = append(all, series{source + " " + g.name, each(cycles, func(c []sample) float64 {
					return g.level(each(c, func(s sample) float64 { return s.sum(source, g.metric) / g.unit }))
				}), g.tolerance})
			}
		}
	}
	for _, source := range []string{"node", "proxy"} {
		all = append(all, series{source + " CPU time per request, µs", each(cycles, func(c []sample) float64 {
			return 1e6 * increase(c, source, "process_cpu_seconds_total") / increase(c, "proxy", "cairn_proxy_requests_total")
		}), cpuTolerance})
	}
	return all
}

// judge prints the levels of all quantities, and returns nil if they have leveled off under the
// intended rate of operations.
func judge(out io.Writer, samples []sample, cycle time.Duration, rate float64) error {
	cycles, err := splitCycles(samples, cycle)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "| Quantity | Last %d cycles of %v | Verdict |\n|---|---|---|\n", len(cycles), cycle)
	row := func(name string, levels []float64, problem error) {
		text, verdict := strings.Trim(fmt.Sprintf("%.1f", levels), "[]"), "ok"
		if problem != nil {
			verdict, err = problem.Error(), errors.Join(err, fmt.Errorf("%s: %w: %s", name, problem, text))
		}
		fmt.Fprintf(out, "| %s | %s | %s |\n", name, text, verdict)
	}
	rates := each(cycles, func(c []sample) float64 {
		first, last := c[0], c[len(c)-1]
		return (last.Operations - first.Operations) / (last.Seconds - first.Seconds)
	})
	var slow error
	if slices.Min(rates) < minRate*rate {
		slow = fmt.Errorf("%w: below %.0f", errInconclusive, minRate*rate)
	}
	row("operations per second", rates, slow)
	total := each(cycles, func(c []sample) float64 {
		return harness.Median(each(c, func(s sample) float64 { return s.sum("node", dataBytes) / mib }))
	})
	var shrinks error
	if total[len(total)-1] < minLiveData*total[0] {
		shrinks = fmt.Errorf("%w: it shrinks, which can hide growth", errInconclusive)
	}
	row("total live data, MiB", total, shrinks)
	for _, s := range allSeries(cycles) {
		var problem error
		if slices.ContainsFunc(s.levels, math.IsNaN) {
			problem = fmt.Errorf("%w: not measured", errInconclusive)
		} else if s.grows() {
			problem = errGrows
		}
		row(s.name, s.levels, problem)
	}
	fmt.Fprintln(out)
	return err
}

package report

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/bench/internal/harness"
)

// rounds returns each field of a row's samples.
func (r *results) rounds(s *section, row, server string) (values, cpu, p99 []float64) {
	for _, p := range s.parts(r.Smoke) {
		for _, x := range r.Parts[p.name].Samples[row][server] {
			values, cpu, p99 = append(values, x.Value), append(cpu, x.CPU), append(p99, x.P99)
		}
	}
	return values, cpu, p99
}

func (r *results) median(s *section, row, server string) harness.Sample {
	values, cpu, p99 := r.rounds(s, row, server)
	return harness.Sample{Value: harness.Median(values), CPU: harness.Median(cpu), P99: harness.Median(p99)}
}

// ratio divides Cairn's median rate by that of the fastest peer.
func (r *results) ratio(s *section, row string) float64 {
	best := 0.0
	for _, peer := range s.peers {
		best = max(best, r.median(s, row, peer).Value)
	}
	return r.median(s, row, cairn).Value / best
}

// comparison is a row with its ratio.
type comparison struct {
	row
	ratio float64
}

// slower reports whether the ratio is below 1 as printed.
func (c comparison) slower() bool { return c.ratio < 0.995 }

func (r *results) compare(of ...*section) (all []comparison) {
	for _, s := range of {
		for _, row := range s.rates {
			all = append(all, comparison{row, r.ratio(s, row.key)})
		}
	}
	return all
}

// ranked returns the comparisons in ascending order, without outliers.
func ranked(all []comparison) []comparison {
	all = slices.DeleteFunc(slices.Clone(all), func(c comparison) bool { return c.outlier })
	slices.SortStableFunc(all, func(a, b comparison) int { return cmp.Compare(a.ratio, b.ratio) })
	return all
}

func geometricMean(all []comparison) float64 {
	sum := 0.0
	for _, c := range all {
		sum += math.Log(c.ratio)
	}
	return math.Exp(sum / float64(len(all)))
}

// spread returns the difference between a server's fastest and slowest round of a row, as a
// fraction of their median: in the median case, and in the worst.
func (r *results) spread(s *section) (typical, worst float64) {
	var spreads []float64
	for _, row := range s.rates {
		for _, server := range s.servers() {
			values, _, _ := r.rounds(s, row.key, server)
			spreads = append(spreads, (slices.Max(values)-slices.Min(values))/harness.Median(values))
		}
	}
	return harness.Median(spreads), slices.Max(spreads)
}

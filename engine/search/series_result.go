package search

import (
	"cmp"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/engine/types/series/chunk"
)

// SeriesRequest selects time series by their labels. Without Last and Range it asks only for names.
type SeriesRequest struct {
	// Filters must all match, and at least one of them must select values.
	Filters []series.Filter

	// Last asks for the newest sample, and Range for the rows of a query.
	Last  bool
	Range *series.Query
	// Latest adds the open bucket of a compaction.
	Latest bool

	// AllLabels and Labels select the labels to return.
	AllLabels bool
	Labels    []string

	// Reducer, unless it is zero, combines the series that have the same value of the label GroupBy.
	// Range must then have one value in each row.
	GroupBy string
	Reducer chunk.Aggregator
}

// SeriesRows holds the rows of one series or group.
type SeriesRows struct {
	// Name is the key of a series, or the label value of a group.
	Name   string
	Labels series.Labels
	// Times has an entry for each row. Values has the values of all rows, one row after another.
	Times  []int64
	Values []float64

	// Sources lists the keys in a group. A shard returns Reductions instead of a group's Values.
	Sources    []string
	Reductions []series.Reduction
}

// Estimates of memory, which include the reply.
const (
	seriesBytes    = 192
	labelBytes     = 48
	valueBytes     = 24
	reductionBytes = 128
)

// Bytes estimates the memory that s and its reply take.
func (s *SeriesRows) Bytes() int64 {
	n := seriesBytes + len(s.Name) + valueBytes*(len(s.Times)+len(s.Values)) + reductionBytes*len(s.Reductions)
	for _, p := range s.Labels {
		n += labelBytes + len(p)
	}
	for _, name := range s.Sources {
		n += labelBytes + len(name)
	}
	return int64(n)
}

// group reduces series by time.
type group struct {
	sources []string
	byTime  map[int64]series.Reduction
}

// groups holds the groups by label value.
type groups map[string]*group

func (gs groups) get(value string) *group {
	if gs[value] == nil {
		gs[value] = &group{byTime: map[int64]series.Reduction{}}
	}
	return gs[value]
}

// add reports whether the time is new.
func (g *group) add(at int64, r series.Reduction) bool {
	sum, found := g.byTime[at]
	sum.Merge(r)
	g.byTime[at] = sum
	return !found
}

// rows returns the groups with the order and the limit of q.
func (gs groups) rows(q *series.Query) (all []SeriesRows) {
	for value, g := range gs {
		times := slices.Sorted(maps.Keys(g.byTime))
		if q.Reverse {
			slices.Reverse(times)
		}
		s := SeriesRows{Name: value, Sources: g.sources, Times: times[:min(int64(len(times)), q.Limit)]}
		s.Reductions = make([]series.Reduction, len(s.Times))
		for i, at := range s.Times {
			s.Reductions[i] = g.byTime[at]
		}
		all = append(all, s)
	}
	return all
}

// MergeSeries combines the results of one or more shards, in order of name. A series may be
// repeated in a later part, but only in a group that contains no other series; see
// SeriesOptions.Separate.
func MergeSeries(r *SeriesRequest, parts [][]SeriesRows) []SeriesRows {
	all := slices.Concat(parts...)
	if r.Reducer != 0 {
		all = mergeGroups(r, all)
	}
	slices.SortStableFunc(all, func(a, b SeriesRows) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(all, func(a, b SeriesRows) bool { return a.Name == b.Name })
}

func mergeGroups(r *SeriesRequest, parts []SeriesRows) []SeriesRows {
	gs, seen := groups{}, map[string]bool{}
	for i := range parts {
		p := &parts[i]
		if len(p.Sources) == 1 && seen[p.Sources[0]] {
			continue
		}
		for _, name := range p.Sources {
			seen[name] = true
		}
		g := gs.get(p.Name)
		g.sources = append(g.sources, p.Sources...)
		for j, at := range p.Times {
			g.add(at, p.Reductions[j])
		}
	}
	all := gs.rows(r.Range)
	for i := range all {
		s := &all[i]
		slices.Sort(s.Sources)
		s.Values = make([]float64, len(s.Times))
		for j := range s.Values {
			s.Values[j] = s.Reductions[j].Result(r.Reducer)
		}
		s.Reductions = nil
	}
	return all
}

package search

import (
	"bytes"
	"maps"
	"slices"
)

// SeriesPage selects a part of the result of a label query, by the names of its series or groups.
// Shards keep no state between pages, so slots may move and nodes may fail in between.
type SeriesPage struct {
	// From is the lowest name.
	From string
	// Bytes is the approximate size at which a shard ends the page, or 0 for unlimited. A page
	// never ends within a series or group.
	Bytes int64
}

// SeriesPart is a shard's part of a page.
type SeriesPart struct {
	Rows []SeriesRows
	// Next is the From of the following page, or "" if there is none.
	Next string
}

// pageShare limits a page to 1/pageShare of a query's memory. The names of the candidates take as
// much again.
const pageShare = 3

// inPage reports whether a name is in the page that starts at from and is followed by next.
func inPage[T string | []byte](name T, from, next string) bool {
	return string(name) >= from && (next == "" || string(name) < next)
}

// exceedsPage reports whether a size is above that of the page.
func (x *seriesRun) exceedsPage(size int64) bool {
	return x.o.Page.Bytes > 0 && size > x.o.Page.Bytes
}

// dropCandidates ends the page in the middle of the candidates.
func (x *seriesRun) dropCandidates() {
	slices.SortFunc(x.names, bytes.Compare)
	keep := len(x.names) / 2
	x.next = string(x.names[keep])
	for _, name := range x.names[keep:] {
		x.nameBytes -= candidateBytes(name)
		x.memory.Refund(candidateBytes(name))
	}
	x.names = slices.Delete(x.names, keep, len(x.names))
}

// dropGroups ends the page before the last quarter of the groups. There must be at least two.
func (x *seriesRun) dropGroups() {
	values := slices.Sorted(maps.Keys(x.groups))
	dropped := values[len(values)*3/4:]
	x.next = dropped[0]
	for _, value := range dropped {
		size := groupBytes(value) + int64(len(x.groups[value].byTime))*(valueBytes+reductionBytes)
		x.resultBytes -= size
		x.memory.Refund(size)
		for _, name := range x.groups[value].sources {
			x.resultBytes -= candidateBytes(name)
		}
		delete(x.groups, value)
	}
}

func candidateBytes[T string | []byte](name T) int64 { return int64(labelBytes + len(name)) }

// groupBytes excludes the rows, and the sources, which have been charged as candidates.
func groupBytes(value string) int64 { return int64(seriesBytes + len(value)) }

// MergeSeriesPage is like MergeSeries for the page that starts at from. The page ends where its
// shortest part does. Nodes of earlier releases return all of their results for every page.
func MergeSeriesPage(r *SeriesRequest, from string, parts []SeriesPart) (page SeriesPart) {
	for _, p := range parts {
		if p.Next != "" && (page.Next == "" || p.Next < page.Next) {
			page.Next = p.Next
		}
	}
	rows := make([][]SeriesRows, len(parts))
	for i, p := range parts {
		rows[i] = slices.DeleteFunc(p.Rows, func(s SeriesRows) bool { return !inPage(s.Name, from, page.Next) })
	}
	page.Rows = MergeSeries(r, rows)
	return page
}

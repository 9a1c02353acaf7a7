package draw

import (
	"math"
	"slices"
)

// A survey measures the density of hashes by reading short runs of elements. It bisects the range
// between two runs while their densities differ, or while that range has many elements. It reads
// about a hundred runs, and a number that is logarithmic in the collection's size for each change
// of density.

const (
	runLength = 32
	// A range that is not read holds at most 1/minRuns of the elements.
	minRuns = 32
	// maxContrast is the ratio up to which the densities of two runs count as equal.
	maxContrast = 2
)

// survey returns the profile that replaces p after a probe that has found a crowded cell, or after
// too many misses.
func (s *Sampler) survey(p profile, last *probe) (profile, error) {
	var old []segment
	if p.layout != nil {
		old = p.layout.segments
	}
	var starts []uint64 // of additional runs, in ranges that are known to be dense
	if last.crowded {
		starts = []uint64{uint64(last.first), uint64(last.last)}
	}
	v := surveyor{Sampler: s}
	if last.crowded && old != nil { // only the cell's segment is known to be wrong
		i := slices.IndexFunc(old, func(g segment) bool { return g.to > starts[0] })
		segments := slices.Concat(old[:i], v.divide(old[i].from, old[i].to, starts), old[i+1:])
		if v.err != nil {
			return p, v.err
		}
		return profile{p.capacity, newLayout(p.layout.count, segments)}, nil
	}
	for i := range old {
		if old[i].dense(p.layout.count) && (i == 0 || !old[i-1].dense(p.layout.count)) {
			starts = append(starts, old[i].from, old[i].to-1)
		}
	}
	segments := v.divide(0, Hashes, starts)
	if v.err != nil {
		return p, v.err
	}
	dense := slices.ContainsFunc(segments, func(g segment) bool { return g.dense(s.Count) })
	if !dense && !last.crowded && !s.Uneven {
		return profile{capacity: p.capacity}, nil
	}
	return profile{minCapacity, newLayout(s.Count, segments)}, nil
}

type surveyor struct {
	*Sampler
	segments []segment // in descending order
	err      error
}

// divide returns the segments of [from, to). A run begins at each of starts, which are in order.
func (v *surveyor) divide(from, to uint64, starts []uint64) []segment {
	next := math.Inf(1) // the elements that a scan has not deleted yet are at the end
	for _, start := range slices.Backward(starts) {
		next, to = v.measure(start, to, next), start
	}
	v.measure(from, to, next)
	slices.Reverse(v.segments)
	return v.segments
}

// measure adds the segments of [from, to), and returns the density at from, in elements per hash.
// next is the density at to.
func (v *surveyor) measure(from, to uint64, next float64) (density float64) {
	if from == to || v.err != nil {
		return next
	}
	var elements, equal float64 // equal counts those with the last hash
	var last uint64
	v.err = v.Walk(from, to, func(hash uint32, _ []byte) bool {
		if uint64(hash) != last {
			if elements >= runLength {
				return false
			}
			last, equal = uint64(hash), 0
		}
		elements++
		equal++
		return true
	})
	if elements < runLength {
		v.add(from, to, elements)
		return elements / float64(to-from)
	}
	end := last + 1
	density = runLength / float64(end-from)
	rest := max(density, next) * float64(to-end)
	if max(density, next) <= maxContrast*min(density, next) && rest <= float64(v.Count)/minRuns {
		v.add(end, to, rest)
	} else {
		middle := end + (to-end)/2
		v.measure(end, middle, v.measure(middle, to, next))
	}
	if elements > runLength { // the last hash may have any number of elements
		v.add(last, end, equal)
		end, elements = last, elements-equal
	}
	v.add(from, end, elements)
	return density
}

func (v *surveyor) add(from, to uint64, elements float64) {
	if from < to {
		v.segments = append(v.segments, segment{from: from, to: to, elements: elements})
	}
}

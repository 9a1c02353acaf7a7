package stats

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Histogram counts durations of up to about 1 s, with 128 buckets per power of two. This matches
// the HDR histogram with two significant digits that Redis uses. Values outside the range fall into
// the first or last bucket.
type Histogram struct {
	// Octaves are allocated on first use, because each event loop has a histogram per command.
	octaves [histogramOctaves]atomic.Pointer[[1 << histogramShift]atomic.Uint64]
}

const (
	histogramShift   = 7
	histogramLowest  = 7  // the first octave starts at 1<<7 ns
	histogramOctaves = 23 // the last one ends at 1<<30 ns
)

func (h *Histogram) add(d time.Duration) {
	h.bucket(histogramBucket(uint64(d))).Add(1)
}

func (h *Histogram) bucket(i int) *atomic.Uint64 {
	return &loadOrCreate(&h.octaves[i>>histogramShift])[i&(1<<histogramShift-1)]
}

// each calls fn for the buckets that are not empty.
func (h *Histogram) each(fn func(bucket int, count uint64)) {
	for i := range h.octaves {
		octave := h.octaves[i].Load()
		if octave == nil {
			continue
		}
		for j := range octave {
			if n := octave[j].Load(); n > 0 {
				fn(i<<histogramShift+j, n)
			}
		}
	}
}

func (h *Histogram) merge(other *Histogram) {
	other.each(func(i int, n uint64) { h.bucket(i).Add(n) })
}

func histogramBucket(ns uint64) int {
	if ns < 1<<histogramLowest {
		return 0
	}
	octave := bits.Len64(ns) - 1
	if octave >= histogramLowest+histogramOctaves {
		return histogramOctaves<<histogramShift - 1
	}
	sub := int(ns>>(octave-histogramShift)) & (1<<histogramShift - 1)
	return (octave-histogramLowest)<<histogramShift + sub
}

// BucketEnd returns the largest duration, in ns, that bucket i counts.
func BucketEnd(i int) uint64 {
	octave, sub := i>>histogramShift+histogramLowest, uint64(i&(1<<histogramShift-1))
	width := uint64(1) << (octave - histogramShift)
	return 1<<octave + (sub+1)*width - 1
}

// Counts returns a copy of the buckets and their sum.
func (h *Histogram) Counts() (buckets [histogramOctaves << histogramShift]uint64, total uint64) {
	h.each(func(i int, n uint64) { buckets[i], total = n, total+n })
	return buckets, total
}

// Percentile returns, in ns, the duration that p percent of the calls did not exceed.
func (h *Histogram) Percentile(p float64) uint64 {
	buckets, total := h.Counts()
	rank := max(uint64(p/100*float64(total)+0.5), 1)
	for i, n := range buckets {
		if n >= rank {
			return BucketEnd(i)
		}
		rank -= n
	}
	return 0
}

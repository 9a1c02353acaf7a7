package checked

import (
	"math/bits"
	"time"
)

// histogramBits is the precision of a histogram: each power of two has 128 buckets.
const histogramBits = 7

// Histogram counts latencies in constant memory, with an error below 1 %.
type Histogram struct {
	counts  [(64 - histogramBits) << histogramBits]int64
	total   int64
	longest time.Duration
}

func (h *Histogram) add(d time.Duration) {
	shift := max(bits.Len64(uint64(d))-histogramBits-1, 0)
	h.counts[shift<<histogramBits+int(d>>shift)]++
	h.total++
	h.longest = max(h.longest, d)
}

// Merge adds the latencies of another histogram.
func (h *Histogram) Merge(other *Histogram) {
	for i := range other.counts {
		h.counts[i] += other.counts[i]
	}
	h.total += other.total
	h.longest = max(h.longest, other.longest)
}

// Quantile returns the upper bound of the bucket that holds the quantile q.
func (h *Histogram) Quantile(q float64) time.Duration {
	rank := int64(q * float64(h.total))
	for i := range h.counts {
		if rank -= h.counts[i]; rank < 0 {
			shift := max(i>>histogramBits-1, 0)
			return min(time.Duration(i-shift<<histogramBits+1)<<shift-1, h.longest)
		}
	}
	return h.longest
}

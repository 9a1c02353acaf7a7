package topk

import "math"

// maxSampledDecays bounds the random numbers that one increment draws for a bucket.
const maxSampledDecays = 32

// bucket counts the occurrences of the item that has its fingerprint. It is free if count is 0.
type bucket struct{ fingerprint, count uint32 }

// add returns the bucket after n occurrences of an item. If another item owns the bucket, each
// occurrence decrements the count with the probability decay^count. The occurrence that brings the
// count to zero takes over the bucket. exp returns exponentially distributed numbers with a mean of
// 1.
//
// The time does not depend on n: add samples the number of occurrences until the next decrement,
// and uses its expected value after maxSampledDecays.
func (b bucket) add(fingerprint, n uint32, decay float64, exp func() float64) bucket {
	switch {
	case n == 0:
		return b
	case b.count == 0 || b.fingerprint == fingerprint:
		return bucket{fingerprint, b.count + min(n, math.MaxUint32-b.count)}
	case decay == 1 && n < b.count:
		return bucket{b.fingerprint, b.count - n}
	case decay == 1:
		return bucket{fingerprint, n - b.count + 1}
	}
	rate := -math.Log(decay)
	for range maxSampledDecays {
		// The number of failures before a success has a geometric distribution. It is infinite or
		// NaN if the probability underflows.
		failures := exp() / -math.Log1p(-math.Exp(-rate*float64(b.count)))
		if !(failures >= 0 && failures < float64(n)) {
			return b
		}
		n -= uint32(failures) + 1
		if b.count--; b.count == 0 {
			return bucket{fingerprint, n + 1}
		}
		if n == 0 {
			return b
		}
	}
	// On average, emptying the bucket takes the sum of decay^-c for c from 1 to count.
	needed := max(math.Expm1(rate*float64(b.count))/(1-decay), float64(b.count))
	if needed <= float64(n) {
		return bucket{fingerprint, n - uint32(needed) + 1}
	}
	left := math.Round(math.Log1p((needed-float64(n))*(1-decay)) / rate)
	return bucket{b.fingerprint, uint32(min(max(left, 1), float64(b.count)))}
}

package types

import "math/rand/v2"

// sampleIndexes calls fn for n random indexes below size, until fn returns false. If distinct is
// set, none repeats, and n must not exceed size.
func sampleIndexes(size int, n int64, distinct bool, fn func(i int) bool) {
	if !distinct || n == 1 {
		for n > 0 && size > 0 && fn(rand.IntN(size)) {
			n--
		}
		return
	}
	left := make([]int32, size)
	for i := range left {
		left[i] = int32(i)
	}
	for ; n > 0 && len(left) > 0; n-- {
		at := rand.IntN(len(left))
		if !fn(int(left[at])) {
			return
		}
		left[at] = left[0]
		left = left[1:]
	}
}

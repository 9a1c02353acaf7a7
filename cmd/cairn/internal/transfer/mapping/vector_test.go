package mapping

import (
	"testing"

	"github.com/cairndb/cairn/engine/search/vector"
)

// Every finite number must encode to itself, and each midpoint to its even neighbor.
func TestShortFloat(t *testing.T) {
	for typ, fractionBits := range map[vector.Type]int{vector.Float16: 10, vector.BFloat16: 7} {
		for n := range 1<<16 - 1 {
			v, err := vector.Decode(nil, typ, []byte{byte(n), byte(n >> 8), byte(n + 1), byte((n + 1) >> 8)})
			if err != nil {
				continue
			}
			low, high := float64(v[0]), float64(v[1])
			for x, want := range map[float64]int{low: n, high: n + 1, (low + high) / 2: n + n%2} {
				if got, finite := shortFloat(x, fractionBits); int(got) != want || !finite {
					t.Fatalf("%s, %g: got %#x, %v, want %#x", typ, x, got, finite, want)
				}
			}
		}
	}
}

package lua

import (
	"math"
	"testing"
)

func TestPowKeepsSignOfNaN(t *testing.T) {
	t.Parallel()
	nan, negative := math.Abs(math.NaN()), math.Copysign(math.NaN(), -1)
	for i, c := range [][3]float64{
		{0, negative, negative}, {0, nan, nan}, {negative, 3, nan}, {nan, 3, nan},
		{negative, 0.5, negative}, {-2, 0.5, negative}, {negative, nan, negative}, {nan, negative, nan},
	} {
		if got := Pow(c[0], c[1]); !math.IsNaN(got) || math.Signbit(got) != math.Signbit(c[2]) {
			t.Errorf("case %d: got %v with the sign bit %v", i, got, math.Signbit(got))
		}
	}
}

package double

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	values := []float64{math.MaxFloat64}
	for exponent := -1074; exponent < 1024; exponent++ {
		f := math.Ldexp(1, exponent)
		values = append(values, math.Nextafter(f, 0), f, math.Nextafter(f, math.Inf(1)))
	}
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20000 {
		values = append(values, math.Float64frombits(rng.Uint64()), math.Float64frombits(rng.Uint64()>>12),
			float64(rng.Float32()), float64(rng.IntN(1e9))/1e4)
	}
	for _, f := range values {
		for _, text := range [][]byte{Append(nil, f), AppendShortest(nil, f)} {
			if got, err := strconv.ParseFloat(string(text), 64); err != nil || got != f && !math.IsNaN(f) {
				t.Fatalf("%x is formatted as %s", f, text)
			}
		}
	}
}

func TestFormattingDoesNotAllocate(t *testing.T) {
	buf := make([]byte, 0, 64)
	if n := testing.AllocsPerRun(10, func() { AppendShortest(Append(buf, 0.1), -1.5e300) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

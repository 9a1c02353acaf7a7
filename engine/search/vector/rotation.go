package vector

import (
	"math"
	"math/bits"
)

// Padded returns the number of elements of a rotated vector of dimension dim.
func Padded(dim int) int { return (dim + 63) &^ 63 }

// rotationError bounds the angle, in radians, that rounding to float32 adds in a rotation. Each of
// its at most 80 steps contributes 2^-24.
const rotationError = 1e-5

// rotate applies the orthogonal transform that seed selects to v, whose length is padded. It
// spreads any vector evenly over the elements, which makes the errors of quantization small and
// independent of the data. Stored copies depend on it, so it must not change.
//
// Each round flips random signs, and applies a Hadamard transform to the first or the last
// elements, as many as the largest power of two allows. The two ranges may barely overlap, so the
// halves of v are mixed once in between.
func rotate(v []float32, seed uint64) {
	n := 1 << (bits.Len(uint(len(v))) - 1)
	for round := range 4 {
		for i := 0; i < len(v); i += 64 {
			signs := splitMix(&seed)
			for j, x := range v[i : i+64] {
				v[i+j] = math.Float32frombits(math.Float32bits(x) ^ uint32(signs)<<31)
				signs >>= 1
			}
		}
		hadamard(v[round%2*(len(v)-n):][:n])
		if round == 1 {
			butterfly(v[:len(v)/2], v[len(v)/2:])
			scale(v, math.Sqrt2/2)
		}
	}
}

// splitMix is the SplitMix64 generator.
func splitMix(state *uint64) uint64 {
	*state += 0x9e3779b97f4a7c15
	z := *state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// hadamard applies the orthonormal Walsh-Hadamard transform. len(v) is a power of two, at least 8.
func hadamard(v []float32) {
	f := float32(1 / math.Sqrt(float64(len(v))))
	for i := 0; i < len(v); i += 8 {
		w := (*[8]float32)(v[i:])
		a, b, c, d := w[0]+w[1], w[0]-w[1], w[2]+w[3], w[2]-w[3]
		p, q, r, s := w[4]+w[5], w[4]-w[5], w[6]+w[7], w[6]-w[7]
		a, b, c, d = a+c, b+d, a-c, b-d
		p, q, r, s = p+r, q+s, p-r, q-s
		w[0], w[1], w[2], w[3] = (a+p)*f, (b+q)*f, (c+r)*f, (d+s)*f
		w[4], w[5], w[6], w[7] = (a-p)*f, (b-q)*f, (c-r)*f, (d-s)*f
	}
	for h := 8; h < len(v); h *= 2 {
		for i := 0; i < len(v); i += 2 * h {
			butterfly(v[i:i+h], v[i+h:i+2*h])
		}
	}
}

func scale(v []float32, f float32) {
	for i := range v {
		v[i] *= f
	}
}

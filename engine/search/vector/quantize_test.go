package vector

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// Stored copies are comparable with queries only as long as the rotation stays the same.
func TestRotationIsStable(t *testing.T) {
	v := make([]float32, 192)
	v[0], v[191] = 0.6, 0.8
	rotate(v, 42)
	for i, want := range []float32{0.0672946, -0.0802617, -0.0067807} {
		if got := v[i*95]; math.Abs(float64(got-want)) > 1e-6 {
			t.Errorf("element %d is %v, want %v", i*95, got, want)
		}
	}
}

func TestRotationSpreadsSparseVectors(t *testing.T) {
	rng := newRand(t)
	for _, n := range []int{64, 192, 768, 960, 1024, 1088, MaxDim - 64} {
		v := make([]float32, n)
		v[rng.IntN(n)] = 1
		rotate(v, rng.Uint64())
		largest := float64(max(slices.Max(v), -slices.Min(v)))
		if math.Abs(Norm(v)-1) > rotationError/10 || largest*math.Sqrt(float64(n)) > 7 {
			t.Errorf("%d elements: length %v, largest element %v", n, Norm(v), largest)
		}
	}
}

// edgeCaseVector returns a vector that is an edge case for rounding.
func edgeCaseVector(rng *rand.Rand, dim int) []float32 {
	scale := []float64{0, 1e-44, 1e-20, 1e-3, 1, 1, 1, 1e6, 1e19, 4e37}[rng.IntN(10)]
	v := gaussian(rng, dim, scale)
	switch rng.IntN(4) {
	case 0:
		clear(v[1:])
	case 1:
		for i := range v {
			v[i] = v[0]
		}
	}
	return v
}

func TestBoundsContainDistance(t *testing.T) {
	rng := newRand(t)
	for _, dim := range []int{1, 2, 3, 64, 65, 768, MaxDim} {
		z := NewQuantizer(dim, rng.Uint64())
		for range seeds.Cases(4 + 40000/(dim+64)) {
			a, b := edgeCaseVector(rng, dim), edgeCaseVector(rng, dim)
			if rng.IntN(2) == 0 { // parallel, or almost
				sign := float32(rng.IntN(2)*2 - 1)
				b = near(rng, a, Norm(a)*[]float64{0, 1e-7, 1e-4}[rng.IntN(3)])
				scale(b, sign)
			}
			c := Copy(z.AppendCopy(nil, b))
			for _, m := range metrics {
				lo, hi := z.Query(m, a).Bounds(c)
				if d := Distance(m, a, b); !(float32(lo) <= d && d <= float32(hi)) {
					t.Fatalf("dimension %d, %v: %v is outside [%v, %v]", dim, m, d, lo, hi)
				}
			}
		}
	}
}

// The query that points along a copy's rounding error is the worst case.
func TestBoundsAreTight(t *testing.T) {
	const dim = 64
	rng := newRand(t)
	z, v := NewQuantizer(dim, 1), gaussian(rng, dim, 1)
	c := Copy(z.AppendCopy(nil, v))
	worst := make([]float32, dim)
	for i := range worst {
		axis := make([]float32, dim)
		axis[i] = 1
		worst[i] = float32(z.Query(Cosine, axis).Estimate(c)) - Distance(Cosine, axis, v)
	}
	lo, hi := z.Query(Cosine, worst).Bounds(c)
	if d := float64(Distance(Cosine, worst, v)); d < lo || d > lo+(hi-lo)/20 || hi-lo > 0.02 {
		t.Errorf("%v is not just above the lower bound of [%v, %v]", d, lo, hi)
	}
}

// Searches rely on estimates without bias, and on margins that are true standard deviations.
func TestCodeErrorsMatchMargins(t *testing.T) {
	rng := newRand(t)
	for _, c := range []struct {
		dim, n int
		scale  float64
	}{{100, 500, 1}, {100, 500, 1e30}, {100, 500, 1e-3}, {2200, 150, 1}} {
		z, center := NewQuantizer(c.dim, rng.Uint64()), gaussian(rng, c.dim, c.scale)
		points, ids := make([]Copy, c.n), make([]uint32, c.n)
		for i := range points {
			points[i], ids[i] = z.AppendCopy(nil, near(rng, center, c.scale)), uint32(i)
		}
		for _, m := range metrics {
			q := z.Query(m, near(rng, center, c.scale))
			centroid, _ := AppendCentroid(nil, m, points)
			codes := AppendCodes(nil, m, centroid, points, ids)
			var sum, squares float64
			n := 0
			NewScanner(q, 1).Scan(centroid, codes, c.n, math.Inf(1), func(id uint32, estimate, margin float64) float64 {
				if id != uint32(n) || CodeID(c.dim, codes, n) != id {
					t.Fatalf("code %d has the id %d", n, id)
				}
				e := (estimate - q.Estimate(points[id])) / margin
				sum, squares, n = sum+e, squares+e*e, n+1
				return math.Inf(1)
			})
			bias, deviation := sum/float64(n), math.Sqrt(squares/float64(n))
			if n != c.n || !(math.Abs(bias) < 0.4 && deviation > 0.7 && deviation < 1.3) {
				t.Errorf("%+v, %v: %d codes with bias %.2f and deviation %.2f", c, m, n, bias, deviation)
			}
		}
	}
}

func TestTrain(t *testing.T) {
	const dim, groups, size = 32, 8, 100
	rng := newRand(t)
	z, group := NewQuantizer(dim, 1), map[*byte]int{}
	var points []Copy
	for g := range groups {
		center := gaussian(rng, dim, 1)
		for range size {
			p := z.AppendCopy(nil, near(rng, center, 0.1))
			points, group[&p[0]] = append(points, p), g
		}
	}
	proceed := func() error { return nil }
	for _, m := range metrics {
		// With many clusters for each group, no two groups should have to share one.
		c, err := Train(m, points, 12*groups, rng, proceed)
		if err != nil {
			t.Fatal(err)
		}
		clusters, err := c.Split(points, proceed)
		if err != nil || len(slices.Concat(clusters...)) != len(points) {
			t.Fatalf("%v: points were lost: %v", m, err)
		}
		for i, members := range clusters {
			for _, p := range members {
				if group[&p[0]] != group[&members[0][0]] || c.Nearest(p) != i {
					t.Fatalf("%v: cluster %d has a point that belongs to another cluster", m, i)
				}
			}
		}
	}
	stop := errors.New("stop")
	if _, err := Train(L2, points, 2, rng, func() error { return stop }); !errors.Is(err, stop) {
		t.Errorf("got %v, want the error of pause", err)
	}
}

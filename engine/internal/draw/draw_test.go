package draw

import (
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// collection holds sorted hashes. An element's name is its index.
type collection struct {
	hashes       []uint32
	seeks, steps int
}

func (c *collection) walk(from, to uint64, fn func(uint32, []byte) bool) error {
	c.seeks++
	var name [4]byte
	i, _ := slices.BinarySearch(c.hashes, uint32(from))
	for ; i < len(c.hashes) && uint64(c.hashes[i]) < to; i++ {
		c.steps++
		if binary.BigEndian.PutUint32(name[:], uint32(i)); !fn(c.hashes[i], name[:]) {
			break
		}
	}
	return nil
}

func index(name []byte) int { return int(binary.BigEndian.Uint32(name)) }

// A shape returns the position of element i in the hash space, from 0 to 1, given a uniform x.
type shape func(i int, x float64) float64

func even(_ int, x float64) float64 { return x }

// everyOther gives half of the elements the shape s, and spreads the others evenly.
func everyOther(s shape) shape {
	return func(i int, x float64) float64 {
		if i%2 == 0 {
			return x
		}
		return s(i, x)
	}
}

func within(from, width float64) shape {
	return func(_ int, x float64) float64 { return from + x*width }
}

var shapes = map[string]shape{
	"even":                     even,
	"scan has deleted a third": within(1.0/3, 2.0/3),
	"scan has deleted half":    within(0.5, 0.5),
	"scan has deleted most":    within(0.999, 0.001),
	"refilled after a scan":    everyOther(within(0.999, 0.001)),
	"one page of a scan":       within(0.3, 0.0001),
	"a page among others":      everyOther(within(0.3, 0.0001)),
	"every tenth page":         func(i int, x float64) float64 { return (float64(i%50) + x/10) / 50 },
	"queue in hash order":      func(_ int, x float64) float64 { return math.Sqrt(x) },
	"some equal hashes": func(i int, x float64) float64 {
		if i < 200 {
			return 0.7
		}
		return x
	},
}

func newSampler(size int, s shape) (*Sampler, *collection) {
	rng, c := rand.New(rand.NewPCG(1, uint64(size))), &collection{}
	for i := range size {
		c.hashes = append(c.hashes, uint32(s(i, rng.Float64())*float64(Hashes)))
	}
	slices.Sort(c.hashes)
	return &Sampler{Count: int64(size), Walk: c.walk, Profiles: new(Profiles), Rand: rng}, c
}

// checkEven fails if χ² is more than five standard deviations above its mean.
func checkEven(t *testing.T, what string, counts []int) {
	t.Helper()
	sum, chi2, degrees := 0, 0.0, float64(len(counts)-1)
	for _, n := range counts {
		sum += n
	}
	due := float64(sum) / float64(len(counts))
	for _, n := range counts {
		chi2 += (float64(n) - due) * (float64(n) - due) / due
	}
	if limit := degrees + 5*math.Sqrt(2*degrees); !(chi2 <= limit) {
		t.Errorf("%s: got χ² %.0f, want at most %.0f", what, chi2, limit)
	}
}

// tally draws n times, and counts the results in groups of adjacent elements.
func tally(t *testing.T, s *Sampler, n, groups int) []int {
	t.Helper()
	counts := make([]int, groups)
	for range n {
		name, err := s.One()
		if err != nil {
			t.Fatal(err)
		}
		counts[index(name)*groups/int(s.Count)]++
	}
	return counts
}

func TestDrawsAreUniformAtConstantCost(t *testing.T) {
	t.Parallel()
	const draws = 100_000
	for name, shape := range shapes {
		t.Run(name, func(t *testing.T) {
			for _, size := range []int{2, drawCost, drawCost + 1, 1000, 200_000} {
				s, c := newSampler(size, shape)
				if size > 1000 {
					tally(t, s, size/4, 1) // only a probe finds a narrow cluster among so many
					c.seeks, c.steps = 0, 0
				}
				checkEven(t, name, tally(t, s, draws, min(size, 1000)))
				seeks, steps := float64(c.seeks)/draws, float64(c.steps)/draws
				t.Logf("%d elements: %.1f seeks and %.0f steps per draw", size, seeks, steps)
				maxSteps := 45.0
				if name == "some equal hashes" {
					maxSteps += 200 // a probe reads all of them
				}
				if seeks > 6 || steps > maxSteps || name == "even" && seeks > 2.6 {
					t.Errorf("%d elements: got %.1f seeks and %.0f steps per draw", size, seeks, steps)
				}
			}
		})
	}
}

// A lottery draws once, so the result must not depend on a profile from earlier draws.
func TestFirstDrawIsUniform(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"even", "scan has deleted most", "one page of a scan", "a page among others"} {
		s, _ := newSampler(500, shapes[name])
		s.Uneven = name == "a page among others"
		counts := make([]int, 100)
		for range 10_000 {
			s.ID.Value++
			counts[slices.Index(tally(t, s, 1, len(counts)), 1)]++
		}
		checkEven(t, name, counts)
	}
}

func TestOutdatedProfilesAreReplaced(t *testing.T) {
	t.Parallel()
	profiles := new(Profiles)
	for _, step := range []struct {
		shape string
		size  int
	}{{"one page of a scan", 1000}, {"scan has deleted most", 1000}, {"even", 1000}, {"every tenth page", 5000}, {"even", 100}} {
		s, _ := newSampler(step.size, shapes[step.shape])
		s.Profiles = profiles
		checkEven(t, step.shape, tally(t, s, 50_000, 100))
	}
}

type budget int

var errBudget = errors.New("out of memory")

func (b *budget) Charge(bytes int) error {
	if *b -= budget(bytes); *b < 0 {
		return errBudget
	}
	return nil
}

// Each position of a sample is uniform, and is independent of the previous one.
func TestSamplesAreInRandomOrder(t *testing.T) {
	t.Parallel()
	const size, groups = 256, 8
	for _, n := range []int64{2, size/drawCost - 1, size / drawCost, size - 1, size, size + 1} {
		for _, distinct := range []bool{false, true} {
			if distinct && n > size {
				continue
			}
			s, _ := newSampler(size, even)
			lasts, firstPairs := make([]int, size), make([]int, groups*groups)
			for range 3000 {
				var got []int
				err := s.Sample(new(budget(math.MaxInt)), n, distinct, func(name []byte) bool {
					got = append(got, index(name))
					return true
				})
				if err != nil || len(got) != int(n) {
					t.Fatalf("got %d elements and %v, want %d", len(got), err, n)
				}
				lasts[got[n-1]]++
				firstPairs[got[0]*groups/size*groups+got[1]*groups/size]++
				if slices.Sort(got); distinct && len(slices.Compact(got)) != int(n) {
					t.Fatalf("got duplicates among %d elements", n)
				}
			}
			checkEven(t, "last element", lasts)
			checkEven(t, "first two elements", firstPairs)
		}
	}
}

func TestSampleFailsBeforeItEmits(t *testing.T) {
	t.Parallel()
	never := func([]byte) bool { t.Error("got an element of an incomplete sample"); return false }
	for _, c := range []struct {
		n        int64
		distinct bool
	}{{10, true}, {500, true}, {500, false}, {5000, false}} {
		s, stored := newSampler(1000, even)
		if err := s.Sample(new(budget(100)), c.n, c.distinct, never); !errors.Is(err, errBudget) {
			t.Errorf("%+v: got %v, want %v", c, err, errBudget)
		}
		stored.hashes = stored.hashes[:3]
		if err := s.Sample(new(budget(math.MaxInt)), c.n, c.distinct, never); !errors.Is(err, ErrShort) {
			t.Errorf("%+v: got %v, want %v", c, err, ErrShort)
		}
	}
}

package handlers

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/tools/seeds"
)

// unitVectors returns vectors that form no clusters, so that an approximate search misses many
// neighbors.
func unitVectors(rng *rand.Rand, n, dim int) [][]float64 {
	vectors := make([][]float64, n)
	for i := range vectors {
		v, length := make([]float64, dim), 0.0
		for j := range v {
			v[j] = rng.NormFloat64()
			length = math.Hypot(length, v[j])
		}
		for j := range v {
			v[j] /= length
		}
		vectors[i] = v
	}
	return vectors
}

func withVector(name, key string, v []float64, rest ...string) []string {
	args := []string{name, key, "VALUES", strconv.Itoa(len(v))}
	for _, x := range v {
		args = append(args, strconv.FormatFloat(x, 'g', -1, 32))
	}
	return append(args, rest...)
}

func TestVSIMOptionsOnLargeSet(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	const elements, dim, count = 4800, 24, 10
	h, rng := newClockedClient(t), rand.New(rand.NewPCG(seeds.Next(t), 0))
	vectors, queries := unitVectors(rng, elements, dim), unitVectors(rng, 20, dim)
	for i, v := range vectors {
		h.Expect(":1", withVector("VADD", "added", v, strconv.Itoa(i), "NOQUANT", "SETATTR", `{"n":`+strconv.Itoa(i)+"}")...)
	}
	h.Expect("+OK", "RESTORE", "restored", "0", h.Do("DUMP", "added").Text)
	// missed returns the number of returned matches that are not among the true nearest neighbors.
	missed := func(key string, options ...string) (n int) {
		for _, q := range queries {
			cosines := make([]float64, elements)
			for i, v := range vectors {
				for j := range v {
					cosines[i] += v[j] * q[j]
				}
			}
			least := slices.Sorted(slices.Values(cosines))[elements-count] - 1e-5
			got := h.Do(withVector("VSIM", key, q, options...)...).Strings()
			if len(got) != count {
				t.Fatalf("%s %q: got %q", key, options, got)
			}
			for _, name := range got {
				if i, err := strconv.Atoi(name); err != nil || cosines[i] < least {
					n++
				}
			}
		}
		return n
	}
	for _, key := range []string{"added", "restored"} {
		if narrow, usual, wide := missed(key, "EF", "1"), missed(key), missed(key, "EF", "300"); narrow <= usual || usual < wide {
			t.Errorf("%s: EF 1, 100 and 300 miss %d, %d and %d matches", key, narrow, usual, wide)
		}
		if n := cmp.Or(missed(key, "EF", "1", "TRUTH"), missed(key, "EF", "1000000")); n > 0 {
			t.Errorf("%s: an exact search misses %d matches", key, n)
		}
		rare := withVector("VSIM", key, queries[0], "FILTER", ".n < 10")
		if all, few := h.Do(rare...), h.Do(append(rare, "FILTER-EF", "1")...); len(all.Elems) != count || len(few.Elems) == count {
			t.Errorf("%s: a selective filter returned %v by default and %v with FILTER-EF 1", key, all, few)
		}
	}
}

// Loading a set of more than 4,096 elements builds its index, which must not block the event loop.
func TestLargeVectorSetIsLoadedOnWorker(t *testing.T) {
	const smallestPayload = 4097 * 8
	for _, name := range []string{"restore", "restore-asking", "cairn.load"} {
		if cmd, _ := commands.Lookup([][]byte{[]byte(name)}); cmd.Weight(3, smallestPayload) <= command.MaxWeight {
			t.Errorf("%s runs on the event loop", name)
		}
	}
}

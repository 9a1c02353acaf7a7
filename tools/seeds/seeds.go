// Package seeds makes randomized tests repeatable. All seeds derive from the environment variable
// CAIRN_SEED, which has a fixed default, so "make test" always runs the same cases. "make soak"
// and "make explore" try other values.
package seeds

import (
	"cmp"
	"flag"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

const variable = "CAIRN_SEED"

// streams holds one generator per running test, so that parallel tests do not affect each other.
var streams = struct {
	sync.Mutex
	byTest map[testing.TB]*rand.PCG
}{byTest: map[testing.TB]*rand.PCG{}}

func base() string { return cmp.Or(os.Getenv(variable), "1") }

func hash(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // never fails
	return h.Sum64()
}

// Next returns the test's next seed. It depends only on CAIRN_SEED, the test's name and the number
// of earlier calls by that test.
func Next(t testing.TB) uint64 {
	streams.Lock()
	defer streams.Unlock()
	if streams.byTest[t] == nil {
		streams.byTest[t] = rand.NewPCG(hash(base()), hash(t.Name()))
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("to repeat these cases, set %s=%s", variable, base())
			}
			streams.Lock()
			defer streams.Unlock()
			delete(streams.byTest, t)
		})
	}
	return streams.byTest[t].Uint64()
}

// Cases returns how many of its n cases a test should run: all of them, or a quarter with -short.
// "make race" sets that flag, because the race detector makes each case about ten times slower.
func Cases(n int) int {
	if testing.Short() {
		return (n + 3) / 4
	}
	return n
}

// Sample returns the cases that a test should run: all of them, or every third with -short.
func Sample[T any](cases []T) []T {
	if !testing.Short() {
		return cases
	}
	var some []T
	for i := 0; i < len(cases); i += 3 {
		some = append(some, cases[i])
	}
	return some
}

// SkipSequential skips a slow test with -short. It is for tests that do their work on one
// goroutine, in which the race detector has nothing to find.
func SkipSequential(t testing.TB) {
	if testing.Short() {
		t.Skip("sequential and slow; runs without -short")
	}
}

// FixRapid derives the seed of pgregory.net/rapid from CAIRN_SEED. Call it before the flags are
// parsed, so that -rapid.seed takes precedence.
func FixRapid() {
	if err := flag.Set("rapid.seed", strconv.FormatUint(hash(base())|1, 10)); err != nil {
		panic(err) // the test binary does not link rapid
	}
}

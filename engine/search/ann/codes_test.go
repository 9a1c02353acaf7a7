package ann

import (
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/engine/search/resident"
)

func TestCachedCodesKeepResults(t *testing.T) {
	t.Parallel()
	const dim = 8
	rng := newRand(t)
	c, next := Config{Dim: dim, Metric: metrics[0], Seed: rng.Uint64()}, embeddings(rng, dim)
	segments := []segment{
		merge(t, c, rng, 0, 0, generate(c, 12000, single(next))),
		merge(t, c, rng, 0, 0, generate(c, 3*chunkCodes, single(next))),
	}
	x := newIndex(c, func([][]float32) bool { return rng.IntN(4) > 0 }, segments...)
	var requests []Request
	var want [][]Neighbor
	for i := range 12 {
		r := Request{Vector: next(), K: 1 << (i % 8), Filtered: true, Policy: Batches}
		if i%3 == 0 {
			r.Range, r.Radius = true, x.truth(r)[r.K-1].Distance
		}
		requests, want = append(requests, r), append(want, x.search(t, r))
	}
	reads := func() int32 {
		return segments[0].kv.reads[codesPrefix].Load() + segments[1].kv.reads[codesPrefix].Load()
	}
	for _, limit := range []int64{100 << 10, math.MaxInt64} {
		pool := resident.NewPool(func(bytes int64) int64 { return min(bytes, limit) })
		for _, s := range segments {
			s.source.(*Reader).CacheCodes(pool, new(resident.Table))
		}
		var before int32
		for range 2 {
			before = reads()
			for i, r := range requests {
				if got := x.search(t, r); !slices.Equal(got, want[i]) {
					t.Fatalf("limit %d, request %d: got %v, want %v", limit, i, got, want[i])
				}
			}
		}
		if n, held := reads()-before, pool.Stats().Bytes; (n == 0) != (limit == math.MaxInt64) || held == 0 || held > limit {
			t.Errorf("limit %d: the second round read %d chunks, and the pool holds %d bytes", limit, n, held)
		}
		pool.Close()
	}
}

func TestInParallel(t *testing.T) {
	t.Parallel()
	inParallel(0, func(int) { t.Error("work was called although there are no tasks") })
	var calls [100]atomic.Int32
	defer func() {
		if v := recover(); v != "bug" {
			t.Errorf("got the panic %v", v)
		}
		for i := range calls {
			if n := calls[i].Load(); n != 1 {
				t.Errorf("task %d ran %d times", i, n)
			}
		}
	}()
	inParallel(len(calls), func(i int) {
		if calls[i].Add(1); i%10 == 0 {
			panic("bug")
		}
	})
}

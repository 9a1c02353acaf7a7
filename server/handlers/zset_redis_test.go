package handlers

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestLexRangesMatchRedis requests lexicographical ranges of sorted sets whose members have
// different scores. A listpack gives a defined result in any order. A skiplist does so only if
// members and scores increase together, as they do in the large sets here.
func TestLexRangesMatchRedis(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	p := newPair(t, testnode.StartRedis(t))
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	bound := func(names int) string {
		switch rng.IntN(8) {
		case 0:
			return "-"
		case 1:
			return "+"
		}
		return []string{"[", "("}[rng.IntN(2)] + fmt.Sprintf("%04d", rng.IntN(names))
	}
	for i := range soak.Size(60, 300) {
		if i%30 == 0 {
			p.ours.Do("CONFIG", "SET", "packed-max-bytes", []string{"64", "2048"}[i/30%2])
		}
		names, inOrder := 1+rng.IntN(12), rng.IntN(3) == 0
		if i%20 == 0 {
			names, inOrder = 3000, true
		}
		zadd := []string{"ZADD", "z"}
		for name := range names {
			score := name / 3
			if !inOrder {
				score = rng.IntN(4)
			}
			zadd = append(zadd, fmt.Sprint(score), fmt.Sprintf("%04d", name))
		}
		p.same(false, "DEL", "z")
		p.same(false, zadd...)
		for range 10 {
			from, to := bound(names), bound(names)
			limit := []string{"LIMIT", fmt.Sprint(rng.IntN(3)), fmt.Sprint(rng.IntN(5) - 1)}
			if !inOrder || rng.IntN(2) == 0 {
				limit = nil
			}
			p.same(false, slices.Concat([]string{"ZRANGEBYLEX", "z", from, to}, limit)...)
			p.same(false, slices.Concat([]string{"ZREVRANGEBYLEX", "z", to, from}, limit)...)
			p.same(false, slices.Concat([]string{"ZRANGESTORE", "copy", "z", to, from, "BYLEX", "REV"}, limit)...)
			p.same(false, "ZRANGE", "copy", "0", "-1", "WITHSCORES")
			p.same(false, "ZLEXCOUNT", "z", from, to)
			if rng.IntN(5) == 0 {
				p.same(false, "ZREMRANGEBYLEX", "z", from, to)
			}
		}
		if t.Failed() {
			return
		}
	}
}

// TestLargeCombinationsMatchRedis combines sets that are read in full, probed by lookups, or both
// in turn.
func TestLargeCombinationsMatchRedis(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	p := newPair(t, testnode.StartRedis(t))
	for i, key := range []string{"all", "odd", "late", "none"} {
		zadd := []string{"ZADD", key}
		for name := range 2000 {
			if i == 0 || i == 1 && name%2 == 1 || i == 2 && name >= 1500 {
				zadd = append(zadd, fmt.Sprint(name/3), fmt.Sprintf("%04d", name))
			} else {
				zadd = append(zadd, fmt.Sprint(name/3), fmt.Sprintf("%s%04d", key, name))
			}
		}
		p.same(false, zadd...)
	}
	for _, other := range []string{"all", "odd", "late", "none"} {
		for _, limit := range []string{"0", "1", "10", "400", "600", "5000"} {
			p.same(false, "ZINTERCARD", "2", "all", other, "LIMIT", limit)
			p.same(false, "ZINTERCARD", "3", other, "all", "odd", "LIMIT", limit)
		}
		p.same(false, "ZINTER", "2", "all", other, "WITHSCORES")
		p.same(false, "ZDIFF", "2", "all", other, "WITHSCORES")
	}
}

// TestStoredCombinationsMatchRedis stores unions, intersections, differences and ranges of sorted
// sets and sets near the size at which Redis converts a listpack. It includes infinite and -0
// scores, and destinations that are also sources.
func TestStoredCombinationsMatchRedis(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	p := newPair(t, testnode.StartRedis(t))
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	fill := func(key string) {
		p.same(false, "DEL", key)
		verb := pick("ZADD", "ZADD", "SADD")
		add := []string{verb, key}
		long := []int{400, 3}[rng.IntN(2)]
		for range 1 + rng.IntN([]int{5, 140, 400}[rng.IntN(3)]) {
			// Redis versions disagree on the encoding if one command adds more than this.
			if len(add) > 200 {
				p.same(false, add...)
				add = []string{verb, key}
			}
			member := fmt.Sprint(rng.IntN(300))
			if rng.IntN(long) == 0 {
				member = fmt.Sprintf("%070d", rng.IntN(9))
			}
			if verb == "ZADD" {
				add = append(add, pick("-0", "0", "1", "2.5", "-3", "inf", "-inf", "1e10"))
			}
			add = append(add, member)
		}
		p.same(false, add...)
	}
	keys := []string{"a", "b", "c"}
	for i := range soak.Size(150, 400) {
		if i%75 == 0 {
			p.ours.Do("CONFIG", "SET", "packed-max-bytes", []string{"64", "2048"}[i/75%2])
		}
		fill(pick(keys...))
		to := pick("to", "to", "to", "a")
		n := 1 + rng.IntN(3)
		sources := make([]string, n)
		for j := range sources {
			sources[j] = pick("a", "b", "c", "none")
		}
		combine := append([]string{pick("ZUNION", "ZINTER", "ZDIFF"), fmt.Sprint(n)}, sources...)
		if combine[0] != "ZDIFF" {
			if rng.IntN(2) == 0 {
				combine = append(combine, "WEIGHTS")
				for range sources {
					combine = append(combine, pick("0", "1", "-1", "0.5", "inf"))
				}
			}
			combine = append(combine, "AGGREGATE", pick("SUM", "MIN", "MAX"))
		}
		p.same(false, append(slices.Clone(combine), "WITHSCORES")...)
		store := slices.Concat([]string{combine[0] + "STORE", to}, combine[1:])
		if rng.IntN(2) == 0 {
			store = slices.Concat([]string{"ZRANGESTORE", to, pick(keys...)}, [][]string{
				{"0", fmt.Sprint(rng.IntN(300) - 10)}, {"-200", "-1", "REV"}, {"-inf", "+inf", "BYSCORE"},
				{"(3", "-3", "BYSCORE", "REV", "LIMIT", fmt.Sprint(rng.IntN(50)), "150"},
			}[rng.IntN(4)])
		}
		p.same(false, store...)
		p.same(false, "ZRANGE", to, "0", "-1", "WITHSCORES")
		p.same(false, "OBJECT", "ENCODING", to)
		if t.Failed() {
			t.Log(store)
			return
		}
	}
}

package placement

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"
)

func TestSpread(t *testing.T) {
	t.Parallel()
	// Each word is a shard, and each letter the host of a member. Capital letters are fixed.
	for given, want := range map[string]string{
		"ab bc ca":    "ab bc ca",
		"aa bb cc":    "ab bc ca",
		"aa aa":       "aa aa",
		"AA bb":       "AA bb",
		"aac bc":      "bac ac",      // only moving a primary helps
		"ACa ADb BDc": "ACb ADc BDa", // no exchange of two members helps
	} {
		var shards [][]Member[rune]
		for word := range strings.FieldsSeq(given) {
			var members []Member[rune]
			for _, r := range word {
				members = append(members, Member[rune]{Node: r, Host: string(unicode.ToLower(r)), Fixed: unicode.IsUpper(r)})
			}
			shards = append(shards, members)
		}
		Spread(shards)
		got := ""
		for _, members := range shards {
			got += " "
			for _, m := range members {
				got += string(m.Node)
			}
		}
		if got[1:] != want {
			t.Errorf("%s: got%s, want %s", given, got, want)
		}
	}
}

func totalOverlap(shards [][]Member[int]) (sum Overlap) {
	for _, members := range shards {
		for i, m := range members {
			sum += m.Overlap(members[:i]...)
		}
	}
	return sum
}

// leastOverlap tries all permutations of the movable members.
func leastOverlap(shards [][]Member[int], movable []*Member[int]) Overlap {
	least := totalOverlap(shards)
	for _, m := range movable {
		*m, *movable[0] = *movable[0], *m
		least = min(least, leastOverlap(shards, movable[1:]))
		*m, *movable[0] = *movable[0], *m
	}
	return least
}

// TestSpreadIsOptimal compares Spread with an exhaustive search. With fixed members, it must find a
// layout without overlap if there is one.
func TestSpreadIsOptimal(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		shards := make([][]Member[int], 2+rng.IntN(3))
		hosts, zones, fixed := 2+rng.IntN(5), rng.IntN(4), rng.IntN(3)*len(shards)
		for i := range fixed + 4 + rng.IntN(3) {
			host := rng.IntN(hosts)
			m := Member[int]{Node: i, Host: fmt.Sprint("host", host), Fixed: i < fixed}
			if zones > 0 {
				m.Zone = fmt.Sprint("zone", host%zones)
			}
			shards[i%len(shards)] = append(shards[i%len(shards)], m)
		}
		var movable []*Member[int]
		for _, members := range shards {
			for i := fixed / len(shards); i < len(members); i++ {
				movable = append(movable, &members[i])
			}
		}
		want := leastOverlap(shards, movable)
		Spread(shards)
		if got := totalOverlap(shards); got != want && (fixed == 0 || want == 0) {
			t.Fatalf("got the overlap %#x, want %#x: %v", got, want, shards)
		}
	}
}

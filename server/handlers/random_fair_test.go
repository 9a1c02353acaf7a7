package handlers

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/tools/seeds"
)

// Commands use the runtime's generator, so the limits here are exceeded by chance less than once in
// a million checks. The tests of engine/internal/draw have fixed seeds and tighter limits.

// checkUniform fails unless picks are uniform among names.
func checkUniform(t *testing.T, what string, names, picks []string) {
	t.Helper()
	counts := map[string]int{}
	for _, pick := range picks {
		counts[pick]++
	}
	chi2, due, degrees := 0.0, float64(len(picks))/float64(len(names)), float64(len(names)-1)
	for _, name := range names {
		chi2 += math.Pow(float64(counts[name])-due, 2) / due
		delete(counts, name)
	}
	if limit := degrees + 7*math.Sqrt(2*degrees) + 20; chi2 > limit || len(counts) > 0 {
		t.Errorf("%s: got χ² %.0f and %d wrong names, want at most %.0f and none", what, chi2, len(counts), limit)
	}
}

// checkIndependent fails if the two names of a pair depend on each other. names are in storage
// order, and the distance between the two must be uniform.
func checkIndependent(t *testing.T, what string, names []string, pairs [][2]string) {
	t.Helper()
	ranks := map[string]int{}
	for i, name := range names {
		ranks[name] = i
	}
	var firsts, distances []string
	for _, pair := range pairs {
		firsts = append(firsts, pair[0])
		if pair[0] != pair[1] {
			distances = append(distances, names[(ranks[pair[1]]-ranks[pair[0]]+len(names))%len(names)])
		}
	}
	checkUniform(t, what+": first element", names, firsts)
	checkUniform(t, what+": distance to the second", names[1:], distances)
}

func numbered(format string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(format, i))
	}
	return names
}

func doLine(c *commandtest.Client, line string, more ...string) []string {
	reply := c.Do(append(strings.Fields(line), more...)...)
	if reply.IsError() || len(reply.Strings()) == 0 {
		return []string{reply.Text}
	}
	return reply.Strings()
}

func TestDrawsAreIndependent(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const draws = 1500
	for _, kind := range []struct{ draw, add, list, format string }{
		{"SRANDMEMBER", "SADD k @", "SMEMBERS k", "%d"},
		{"SRANDMEMBER", "SADD k @", "SMEMBERS k", "ticket:%d"},
		{"SRANDMEMBER", "SADDEX k EX 100000 MEMBERS 1 @", "SMEMBERS k", "timed:%d"},
		{"HRANDFIELD", "HSET k @ v", "HKEYS k", "field:%d"},
		{"ZRANDMEMBER", "ZADD k 1 @", "ZSCAN k 0 COUNT 1000", "%070d"},
		{"VRANDMEMBER", "VADD k VALUES 2 1 2 @", "VRANGE k - +", "vector:%d"},
		{"SPOP", "SADD k @", "SMEMBERS k", "card:%d"},
	} {
		t.Run(kind.draw+" "+kind.format, func(t *testing.T) {
			t.Parallel()
			c := commandtest.Connect(t, commandtest.StartNode(t, commands))
			for _, size := range []int{20, 600} {
				c.Do("DEL", "k")
				for _, name := range numbered(kind.format, size) {
					doLine(c, strings.Replace(kind.add, "@", name, 1))
				}
				names := doLine(c, kind.list)
				if kind.draw == "ZRANDMEMBER" {
					names = slices.DeleteFunc(c.Do(strings.Fields(kind.list)...).Elems[1].Strings(), func(s string) bool { return s == "1" })
				}
				if len(names) != size {
					t.Fatalf("got %d elements, want %d: %.3q", len(names), size, names)
				}
				for _, count := range []int{0, 2, 15, -2, -25} {
					if count < 0 && kind.draw == "SPOP" {
						continue
					}
					var pairs [][2]string
					for range draws {
						var got []string
						if count == 0 {
							got = append(doLine(c, kind.draw, "k"), doLine(c, kind.draw, "k")...)
						} else {
							got = doLine(c, kind.draw, "k", strconv.Itoa(count))
						}
						if pairs = append(pairs, [2]string(got)); kind.draw == "SPOP" {
							doLine(c, "SADD k", got...)
						}
					}
					checkIndependent(t, fmt.Sprintf("%d of %d", count, size), names, pairs)
				}
			}
		})
	}
}

// A pop of most members rewrites the others, which must not be a run of neighbors.
func TestLargePopsAreIndependent(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const size = 3000
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	for _, n := range []int{size / 10, size / 2, size * 9 / 10} {
		doLine(c, "SADD k", numbered("ticket:%d", size)...)
		names := doLine(c, "SMEMBERS k")
		popped := doLine(c, "SPOP k", strconv.Itoa(n))
		var pairs [][2]string
		for pair := range slices.Chunk(popped, 2) {
			pairs = append(pairs, [2]string(pair))
		}
		neighbors := 0
		for _, pair := range pairs {
			if d := slices.Index(names, pair[1]) - slices.Index(names, pair[0]); max(d, -d) <= size/100 {
				neighbors++
			}
		}
		if neighbors > 10+len(pairs)/15 {
			t.Errorf("SPOP %d: got %d neighbors in %d pairs, want about 2%%", n, neighbors, len(pairs))
		}
		rest := doLine(c, "SMEMBERS k")
		if all := slices.Concat(popped, rest); !slices.Equal(slices.Sorted(slices.Values(all)), slices.Sorted(slices.Values(names))) {
			t.Fatalf("SPOP %d: got %d popped and %d remaining members, want each member once", n, len(popped), len(rest))
		}
	}
}

func TestRandomKeyIsUniform(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	databases := [][]string{
		slices.Concat(numbered("{shop}:%d", 200), numbered("{small}:%d", 3), numbered("user:%d", 50)),
		numbered("{shop}:%d", 10),
		numbered("{shop}:%d", 3000),
	}
	for db, names := range databases {
		c.Do("SELECT", strconv.Itoa(db))
		for _, name := range names {
			c.Do("SET", name, "v")
		}
	}
	inScanOrder := doLine(c, "KEYS *")
	doLine(c, "DEL", inScanOrder[:2900]...)
	databases[2] = inScanOrder[2900:]
	for db, names := range databases {
		c.Do("SELECT", strconv.Itoa(db))
		var picks []string
		for range 40 * len(names) {
			picks = append(picks, c.Do("RANDOMKEY").Text)
		}
		checkUniform(t, fmt.Sprint("database ", db), names, picks)
	}
}

// Expired elements that are still stored do not favor their neighbors.
func TestDrawsSkipExpiredElements(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for _, live := range []int{5, 150} {
		var elapsed atomic.Int64
		start := time.Now()
		now := func() time.Time { return start.Add(time.Duration(elapsed.Load())) }
		c := commandtest.Connect(t, commandtest.StartNodeAt(t, commands, now, "--enable-debug-command", "yes"))
		c.Expect("+OK", "DEBUG", "SET-ACTIVE-EXPIRE", "0")
		names := numbered("{a}%d", 600)
		for i, name := range names {
			c.Do("SELECT", "1")
			if c.Do("SET", name, "v"); i >= live {
				c.Do("EXPIRE", name, "10")
			}
			c.Do("SELECT", "0")
			c.Do("SADD", "set", name)
			if c.Do("HSET", "hash", name, "v"); i >= live {
				c.Do("HEXPIRE", "hash", "10", "FIELDS", "1", name)
				c.Do("SEXPIRE", "set", "10", "MEMBERS", "1", name)
			}
		}
		elapsed.Store(int64(time.Minute))
		for _, request := range []string{"HRANDFIELD hash", "HRANDFIELD hash 2", "HRANDFIELD hash -9", "SRANDMEMBER set", "SRANDMEMBER set 4", "RANDOMKEY"} {
			if request == "RANDOMKEY" {
				c.Do("SELECT", "1")
			}
			var picks []string
			for len(picks) < 300+10*live {
				picks = append(picks, doLine(c, request)...)
			}
			checkUniform(t, fmt.Sprintf("%s with %d live", request, live), names[:live], picks)
		}
	}
}

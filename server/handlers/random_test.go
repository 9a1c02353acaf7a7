package handlers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/tools/seeds"
)

// All elements of a small collection are equally likely, even if the collection is not stored
// packed. For a uniform distribution, χ² with 19 degrees of freedom exceeds 80 about once in a
// billion runs.
func TestRandomElementsAreUniform(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const elements, picks = 20, 4000
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	names := []string{strings.Repeat("long", 20)} // makes it a hash table
	for i := range elements - 1 {
		names = append(names, fmt.Sprint("e", i))
	}
	for _, name := range names {
		c.Do("SADD", "set", name)
		c.Do("HSET", "hash", name, "v")
	}
	for _, pick := range []string{"SRANDMEMBER set", "SRANDMEMBER set -50", "SRANDMEMBER set 3", "HRANDFIELD hash", "HRANDFIELD hash -50", "HRANDFIELD hash 3", "SPOP set", "SPOP set 3"} {
		counts, n := map[string]int{}, 0
		for n < picks {
			reply := c.Do(strings.Fields(pick)...)
			picked := reply.Strings()
			if len(picked) == 0 {
				picked = []string{reply.Text}
			}
			for _, name := range picked {
				counts[name]++
			}
			n += len(picked)
			if strings.HasPrefix(pick, "SPOP") {
				c.Do("DEL", "set")
				c.Do(append([]string{"SADD", "set"}, names...)...)
			}
		}
		expected, chi2 := float64(n)/elements, 0.0
		for _, name := range names {
			off := float64(counts[name]) - expected
			chi2 += off * off / expected
		}
		if chi2 > 80 {
			t.Errorf("%s: χ² is %.0f: %v", pick, chi2, counts)
		}
	}
}

// A random element of a large collection always exists, even if elements were removed since the
// last sample.
func TestRandomElementsExist(t *testing.T) {
	t.Parallel()
	const elements = 1000
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	sadd, hset := []string{"SADD", "set"}, []string{"HSET", "hash"}
	for i := range elements {
		sadd, hset = append(sadd, fmt.Sprint(i)), append(hset, fmt.Sprint(i), "v")
	}
	c.Do(sadd...)
	c.Do(hset...)
	for range elements {
		for _, names := range [][3]string{{"SRANDMEMBER", "SREM", "set"}, {"HRANDFIELD", "HDEL", "hash"}} {
			picked := c.Do(names[0], names[2]).Text
			if n := c.Do(names[1], names[2], picked).Int(); n != 1 {
				t.Fatalf("%s returned the nonexistent element %q", names[0], picked)
			}
		}
	}
}

// A client may request any number of elements. The request must finish quickly.
func TestRandomElementsHugeCount(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	const large = 1 << 23
	element := strings.Repeat("x", large)
	c.Do("SADD", "set", element)
	c.Do("HSET", "hash", "f", element)
	c.Do("ZADD", "zset", "1", element)
	for _, count := range []string{"-4000000000000000000", "-5000000"} { // too many at any size; too large in total
		for _, command := range []string{"SRANDMEMBER set", "HRANDFIELD hash", "ZRANDMEMBER zset"} {
			args := append(strings.Fields(command), count)
			if command == "HRANDFIELD hash" {
				args = append(args, "WITHVALUES")
			}
			c.Expect("-ERR the reply would be too long: use a smaller count", args...)
		}
	}
}

package applications

import (
	"slices"
	"strconv"
)

const setMembers = 250

// setMember returns member j of set i. It is one of 40 candidates, so two sets share about 6.
func setMember(i, j int) int { return pair(j, pick(pair(i, j), 40)) }

var setData = dataSet{name: "sets", items: 8000, batch: 4,
	load: loadCollections("SADD", "set:", setMembers, func(args []string, i, j int) []string {
		return append(args, id(setMember(i, j)))
	})}

// intersections intersects two sets.
func intersections(n int) operation {
	return func(c *client) {
		a, b := c.rng.IntN(n), c.rng.IntN(n)
		c.send("SINTER", key("set:", a), key("set:", b))
		want := make([]int, 0, setMembers)
		for j := range setMembers {
			if member := setMember(a, j); member == setMember(b, j) {
				want = append(want, member)
			}
		}
		c.wantArray(len(want))
		for range len(want) {
			member := c.bulk()
			at := slices.Index(want, c.parseID(member))
			if at < 0 {
				c.wrong("unknown or repeated member %q", member)
				return
			}
			want = slices.Delete(want, at, at+1)
		}
	}
}

// scoreGap is the difference between the loaded scores of adjacent players.
const scoreGap = 100

var leaderboardData = dataSet{name: "leaderboard", items: 1_000_000, batch: 500, load: func(c *client, from, to int) {
	args := []string{"ZADD", "leaderboard"}
	for i := from; i < to; i++ {
		args = append(args, strconv.Itoa(i*scoreGap), id(i))
	}
	c.send(args...)
	c.wantInt(to - from)
}}

// scores advances a player by up to 1,000 ranks, and reads the score of another.
func scores(n int) operation {
	gains := make([]int, n)
	return func(c *client) {
		winner, other, gain := c.own(n), c.own(n), 1+c.rng.IntN(1000*scoreGap)
		gains[winner] += gain
		c.send("ZINCRBY", "leaderboard", strconv.Itoa(gain), id(winner))
		c.send("ZSCORE", "leaderboard", id(other))
		c.wantScore(winner*scoreGap + gains[winner])
		c.wantScore(other*scoreGap + gains[other])
	}
}

// ranks changes a player's score, and reads the rank and the next ten players. The change preserves
// the order, so that ranks are predictable despite concurrent writes.
func ranks(n int) operation {
	return func(c *client) {
		i := c.rng.IntN(n)
		rank, next := n-1-i, min(i, 10)
		c.send("ZADD", "leaderboard", strconv.Itoa(i*scoreGap+c.rng.IntN(scoreGap)), id(i))
		c.send("ZREVRANK", "leaderboard", id(i))
		c.wantInt(0)
		c.wantInt(rank)
		c.send("ZREVRANGE", "leaderboard", strconv.Itoa(rank+1), strconv.Itoa(rank+10))
		c.wantArray(next)
		for j := range next {
			c.wantBulk(id(i - 1 - j))
		}
	}
}

const timelinePosts = 200

var timelineData = dataSet{name: "timelines", items: 5000, batch: 4,
	load: loadCollections("ZADD", "timeline:", timelinePosts, func(args []string, i, j int) []string {
		return append(args, strconv.Itoa(j), id(pair(i, j)))
	})}

// timelines adds a post and removes the oldest, or reads the newest 20.
func timelines(n int) operation {
	added := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		k, next := key("timeline:", i), timelinePosts+added[i]
		if c.chance(50) {
			added[i]++
			c.send("ZADD", k, strconv.Itoa(next), id(pair(i, next)))
			c.send("ZREMRANGEBYRANK", k, "0", strconv.Itoa(-timelinePosts-1))
			c.wantInt(1)
			c.wantInt(1)
			return
		}
		c.send("ZREVRANGE", k, "0", "19")
		c.wantArray(20)
		for j := range 20 {
			c.wantBulk(id(pair(i, next-1-j)))
		}
	}
}

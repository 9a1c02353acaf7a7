package applications

import (
	"slices"
	"strconv"
)

const (
	fieldSize     = 160
	featureFields = 50
	profileFields = 10
)

var fieldNames = func() (names [100]string) {
	for j := range names {
		names[j] = "field" + strconv.Itoa(j)
	}
	return names
}()

var featureData = dataSet{name: "features", items: 24_000, batch: 10,
	load: loadCollections("HSET", "entity:", featureFields, func(args []string, i, j int) []string {
		return append(args, fieldNames[j], text(i, j, fieldSize))
	})}

// features reads the same 10 random fields of 50 hashes in one pipeline.
func features(n int) operation {
	return func(c *client) {
		fields := c.rng.Perm(featureFields)[:10]
		args := []string{"HMGET", ""}
		for _, j := range fields {
			args = append(args, fieldNames[j])
		}
		var entities [50]int
		for at := range entities {
			entities[at] = c.rng.IntN(n)
			args[1] = key("entity:", entities[at])
			c.send(args...)
		}
		for _, i := range entities {
			c.wantArray(len(fields))
			for _, j := range fields {
				c.wantBulk(text(i, j, fieldSize))
			}
		}
	}
}

// profileValue returns field j of a profile. A counter follows the text fields.
func profileValue(i, j, increments int) string {
	if j == profileFields {
		return strconv.Itoa(i + increments)
	}
	return text(i, j, fieldSize)
}

var profileData = dataSet{name: "profiles", items: 110_000, batch: 50,
	load: loadCollections("HSET", "profile:", profileFields+1, func(args []string, i, j int) []string {
		return append(args, fieldNames[j], profileValue(i, j, 0))
	})}

// profiles reads a small hash or increments its counter.
func profiles(n int) operation {
	increments := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		if c.chance(20) {
			increments[i]++
			c.send("HINCRBY", key("profile:", i), fieldNames[profileFields], "1")
			c.wantInt(i + increments[i])
			return
		}
		c.send("HGETALL", key("profile:", i))
		var seen [profileFields + 1]bool
		c.wantArray(2 * len(seen))
		for range seen {
			name := c.bulk()
			j := slices.Index(fieldNames[:len(seen)], name)
			if j < 0 || seen[j] {
				c.wrong("unknown or repeated field %q", name)
				return
			}
			seen[j] = true
			c.wantBulk(profileValue(i, j, increments[i]))
		}
	}
}

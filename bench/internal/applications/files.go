package applications

import "strconv"

// The items of fileData are directories.
const (
	filesPerDir    = 500
	countersPerDir = 250
	inodeSize      = 160
)

func loadedCount(i int) int { return 1 + i%100 }

var fileData = dataSet{name: "files", items: 1600, batch: 1, load: func(c *client, dir, _ int) {
	entries := []string{"HSET", key("dir:", dir)}
	for i := dir * filesPerDir; i < (dir+1)*filesPerDir; i++ {
		entries = append(entries, id(pair(i, 0)), strconv.Itoa(i))
		c.send("SET", key("inode:", i), text(i, 0, inodeSize))
	}
	for i := dir * countersPerDir; i < (dir+1)*countersPerDir; i++ {
		c.send("SET", key("limit:", i), strconv.Itoa(loadedCount(i)))
	}
	c.send(entries...)
	for range filesPerDir + countersPerDir {
		c.wantStatus("OK")
	}
	c.wantInt(filesPerDir)
}}

// files looks up a name and reads its inode. One operation in five then renames the file in an
// optimistic transaction.
func files(n int) operation {
	versions := make([]int, n*filesPerDir)
	return func(c *client) {
		d, rename := c.own(n), c.chance(20)
		i := d*filesPerDir + c.rng.IntN(filesPerDir)
		dir, inode, name := key("dir:", d), key("inode:", i), id(pair(i, versions[i]))
		if rename {
			c.send("WATCH", dir, inode)
			c.wantStatus("OK")
		}
		c.send("HGET", dir, name)
		c.wantBulk(strconv.Itoa(i))
		c.send("GET", inode)
		c.wantBulk(text(i, versions[i], inodeSize))
		if !rename {
			return
		}
		versions[i]++
		c.send("MULTI")
		c.send("HDEL", dir, name)
		c.send("HSET", dir, id(pair(i, versions[i])), strconv.Itoa(i))
		c.send("SET", inode, text(i, versions[i], inodeSize))
		c.send("EXEC")
		c.wantStatus("OK")
		for range 3 {
			c.wantStatus("QUEUED")
		}
		if replies := c.header('*'); replies < 0 && c.proxied {
			versions[i]--
			return
		} else if replies != 3 {
			c.wrong("got %d replies to EXEC, want 3", replies)
		}
		c.wantInt(1)
		c.wantInt(1)
		c.wantStatus("OK")
	}
}

const limiterScript = `
if tonumber(redis.call('GET', KEYS[1]) or 0) >= tonumber(ARGV[1]) then return 0 end
local count = redis.call('INCRBY', KEYS[1], 1)
redis.call('PEXPIRE', KEYS[1], ARGV[2])
return count`

// limiter counts a request in a script. No counter reaches its limit or expires during a run.
func limiter(n int) operation {
	requests := make([]int, n*countersPerDir)
	var digests [clients]string
	return func(c *client) {
		if digests[c.number] == "" {
			c.send("SCRIPT", "LOAD", limiterScript)
			digests[c.number] = c.bulk()
		}
		i := c.own(len(requests))
		requests[i]++
		c.send("EVALSHA", digests[c.number], "1", key("limit:", i), "1000000000", "86400000")
		c.wantInt(loadedCount(i) + requests[i])
	}
}

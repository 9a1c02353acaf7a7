package applications

import (
	"slices"
	"strconv"
)

// heldOutWorkloads show whether an optimization helps workloads that it was not tuned for. They run
// only if -tests names them, and are in no summary. Do not profile them.
var heldOutWorkloads = []workload{
	{name: "visitors", data: &visitorData, measure: timed(visitors), notInMean: true, notSlowest: true},
	{name: "windows", data: &windowData, measure: timed(windows), notInMean: true, notSlowest: true},
	{name: "chat", data: &chatData, measure: timed(chat), notInMean: true, notSlowest: true},
	{name: "fragments", data: &fragmentData, measure: timed(fragments), notInMean: true, notSlowest: true},
	{name: "jobs", data: &jobData, measure: timed(jobs), notInMean: true, notSlowest: true},
}

const loadedVisitors = 600

var visitorData = dataSet{name: "visitors", items: 10_000, batch: 2, load: func(c *client, from, to int) {
	for i := from; i < to; i++ {
		args := []string{"PFADD", key("visitors:", i)}
		for j := range loadedVisitors {
			args = append(args, key("", pair(i, j)))
		}
		c.send(args...)
		c.wantInt(1)
	}
}}

// visitors counts the distinct visitors of a page.
func visitors(n int) operation {
	added := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		total := loadedVisitors + added[i]
		if c.chance(20) {
			c.send("PFCOUNT", key("visitors:", i))
			if got := c.header(':'); got < total*9/10 || got > total*11/10 {
				c.wrong("got %d visitors, want about %d", got, total)
			}
			return
		}
		added[i]++
		c.send("PFADD", key("visitors:", i), key("", pair(i, total)))
		if got := c.header(':'); got != 0 && got != 1 {
			c.wrong("got %d, want 0 or 1", got)
		}
	}
}

const windowRequests = 10

var windowData = dataSet{name: "windows", items: 150_000, batch: 50,
	load: loadCollections("ZADD", "window:", windowRequests, func(args []string, i, j int) []string {
		return append(args, strconv.Itoa(j), id(pair(i, j)))
	})}

// windows is a rate limiter with a sliding window, in which each request displaces the oldest.
func windows(n int) operation {
	requests := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		k, next := key("window:", i), windowRequests+requests[i]
		c.send("MULTI")
		c.send("ZREMRANGEBYSCORE", k, "-inf", strconv.Itoa(requests[i]))
		c.send("ZADD", k, strconv.Itoa(next), id(pair(i, next)))
		c.send("ZCARD", k)
		c.send("EXPIRE", k, sessionTTL)
		c.send("EXEC")
		requests[i]++
		want := []int{1, 1, windowRequests, 1}
		c.wantStatus("OK")
		for range want {
			c.wantStatus("QUEUED")
		}
		c.wantArray(len(want))
		for _, reply := range want {
			c.wantInt(reply)
		}
	}
}

const (
	roomMessages = 100
	chatSize     = 200
	chatPage     = 30
)

var chatData = dataSet{name: "chat", items: 12_000, batch: 4,
	load: loadCollections("LPUSH", "room:", roomMessages, func(args []string, i, j int) []string {
		return append(args, text(i, j, chatSize))
	})}

// chat posts a message to a room with a capped history, or reads the newest page.
func chat(n int) operation {
	posted := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		k, next := key("room:", i), roomMessages+posted[i]
		if c.chance(30) {
			posted[i]++
			c.send("LPUSH", k, text(i, next, chatSize))
			c.send("LTRIM", k, "0", strconv.Itoa(roomMessages-1))
			c.wantInt(roomMessages + 1)
			c.wantStatus("OK")
			return
		}
		c.send("LRANGE", k, "0", strconv.Itoa(chatPage-1))
		c.wantArray(chatPage)
		for j := range chatPage {
			c.wantBulk(text(i, next-1-j, chatSize))
		}
	}
}

const fragmentSize = 400

var fragmentData = dataSet{name: "fragments", items: 600_000, batch: 100, load: func(c *client, from, to int) {
	for i := from; i < to; i++ {
		c.send("SET", key("fragment:", i), text(i, 0, fragmentSize), "EX", sessionTTL)
	}
	for range to - from {
		c.wantStatus("OK")
	}
}}

// fragments renders a page from 20 cached fragments, and caches a new version of two.
func fragments(n int) operation {
	versions := make([]int, n)
	return func(c *client) {
		var page [20]int
		args := []string{"MGET"}
		for at := range page {
			page[at] = c.own(n)
			args = append(args, key("fragment:", page[at]))
		}
		c.send(args...)
		c.wantArray(len(page))
		for _, i := range page {
			c.wantBulk(text(i, versions[i], fragmentSize))
		}
		for _, i := range page[:2] {
			versions[i]++
			c.send("SET", key("fragment:", i), text(i, versions[i], fragmentSize), "EX", sessionTTL)
		}
		c.wantStatus("OK")
		c.wantStatus("OK")
	}
}

const jobFields = 6

func appendJobField(args []string, i, j int) []string {
	return append(args, fieldNames[j], text(i, j, fieldSize))
}

var jobData = dataSet{name: "jobs", items: 200_000, batch: 5 * clients, load: loadCollections("HSET", "job:", jobFields, appendJobField)}

// jobs stores a new job, and then reads and deletes the client's oldest.
func jobs(n int) operation {
	var finished [clients]int
	return func(c *client) {
		oldest := finished[c.number]*clients + c.number
		finished[c.number]++
		args := []string{"HSET", key("job:", n+oldest)}
		for j := range jobFields {
			args = appendJobField(args, n+oldest, j)
		}
		c.send(args...)
		c.wantInt(jobFields)
		c.send(slices.Concat([]string{"HMGET", key("job:", oldest)}, fieldNames[:jobFields])...)
		c.wantArray(jobFields)
		for j := range jobFields {
			c.wantBulk(text(oldest, j, fieldSize))
		}
		c.send("DEL", key("job:", oldest))
		c.wantInt(1)
	}
}

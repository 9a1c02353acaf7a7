package applications

import (
	"encoding/binary"
	"math"
	"strconv"
	"strings"
)

// These workloads run only in a Mix. Two replace stream and expiry, whose data is not constant.

// The minimum length, one batch, exceeds the number of entries that are in flight.
var cappedStreamData = dataSet{name: "capped stream", items: 10_000, batch: 1000, load: func(c *client, from, to int) {
	for i := from; i < to; i++ {
		c.send("XADD", "events", eventID(i), "body", messageBody(message(0, i), eventSize))
	}
	for i := from; i < to; i++ {
		c.wantBulk(eventID(i))
	}
	action := "SETID"
	if from == 0 {
		action = "CREATE"
	}
	c.send("XGROUP", action, "events", consumerGroups[0], "$")
	c.wantStatus("OK")
}}

// cappedStream adds an entry and trims the oldest, then reads and acknowledges a new one.
func cappedStream(n int) operation {
	var sent [clients]int
	var delivered deliveries
	return func(c *client) {
		sent[c.number]++
		c.send("XADD", "events", "MAXLEN", strconv.Itoa(n), "*", "body", messageBody(message(1+c.number, sent[c.number]), eventSize))
		c.send("XREADGROUP", "GROUP", consumerGroups[0], key("worker:", c.number), "COUNT", "1", "STREAMS", "events", ">")
		c.bulk()
		wantEvents(c, 1)
		entry := readEventID(c)
		delivered.receive(c, eventSize)
		c.send("XACK", "events", consumerGroups[0], entry)
		c.wantInt(1)
	}
}

// expiringCarts creates a hash that expires soon, under a name that is never used again.
func expiringCarts(int) operation {
	var created [clients]int
	return func(c *client) {
		i := created[c.number]*clients + c.number
		created[c.number]++
		expiryData.load(c, i, i+1)
		c.send("EXPIRE", key("cart:", i), "30")
		c.wantInt(1)
	}
}

// MixIndex is the name of the search index of a Mix. Its field "version" counts a key's updates.
const MixIndex = "articles"

const articleDimensions = 16

// CreateIndex returns the command that creates an index like MixIndex.
func CreateIndex(name string) []string {
	return strings.Fields("FT.CREATE " + name + " PREFIX 1 article: SCHEMA body TEXT revision TAG version NUMERIC" +
		" embedding VECTOR HNSW 6 TYPE FLOAT32 DISTANCE_METRIC L2 DIM " + strconv.Itoa(articleDimensions))
}

func revision(i, version int) string { return key("r", pair(i, version)) }

func sendArticle(c *client, i, version int) {
	var embedding []byte
	for range articleDimensions {
		embedding = binary.LittleEndian.AppendUint32(embedding, math.Float32bits(c.rng.Float32()))
	}
	c.send("HSET", key("article:", i), "body", text(i, version, 1000), "revision", revision(i, version),
		"version", strconv.Itoa(version), "embedding", string(embedding))
}

var articleData = dataSet{name: "articles", items: 30_000, batch: 50, load: func(c *client, from, to int) {
	if from == 0 {
		c.send(CreateIndex(MixIndex)...)
		c.wantStatus("OK")
	}
	for i := from; i < to; i++ {
		sendArticle(c, i, 0)
	}
	for range to - from {
		c.wantInt(4)
	}
}}

// articles rewrites an indexed hash, and searches for another. Each version has a new tag, so the
// index grows unless it drops the terms of replaced documents.
func articles(n int) operation {
	versions := make([]int, n)
	return func(c *client) {
		i, other := c.own(n), c.own(n)
		versions[i]++
		sendArticle(c, i, versions[i])
		c.wantInt(0)
		c.send("FT.SEARCH", MixIndex, "@revision:{"+revision(other, versions[other])+"|"+revision(i, versions[i]-1)+"}", "NOCONTENT")
		c.wantArray(2)
		c.wantInt(1)
		c.wantBulk(key("article:", other))
	}
}

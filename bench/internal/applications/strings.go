package applications

import (
	"math"
	"strconv"
	"strings"
)

const (
	sessionSize       = 3000
	sessionsPerTenant = 100
	// sessionTTL is a year in seconds, so that kept data remains usable.
	sessionTTL = "31536000"
)

func tenantPrefix(tenant int) string { return key("tenant:", tenant) + ":" }
func sessionKey(i int) string        { return tenantPrefix(i/sessionsPerTenant) + id(i) }

var sessionData = dataSet{name: "sessions", items: 100_000, batch: sessionsPerTenant, load: func(c *client, from, to int) {
	for i := from; i < to; i++ {
		c.send("SET", sessionKey(i), text(i, 0, sessionSize), "EX", sessionTTL)
	}
	for range to - from {
		c.wantStatus("OK")
	}
}}

// sessions reads a session and renews its TTL.
func sessions(n int) operation {
	return func(c *client) {
		i := c.rng.IntN(n)
		k := sessionKey(i)
		c.send("GET", k)
		c.send("EXPIRE", k, sessionTTL)
		c.wantBulk(text(i, 0, sessionSize))
		c.wantInt(1)
	}
}

// prefix lists the sessions of a tenant.
func prefix(n int) operation {
	return func(c *client) {
		tenant := c.rng.IntN(n / sessionsPerTenant)
		start := tenantPrefix(tenant)
		seen := make(map[int]bool, sessionsPerTenant) // SCAN may repeat keys
		for cursor, done := "0", false; !done && c.err == nil; done = cursor == "0" {
			c.send("SCAN", cursor, "MATCH", start+"*", "COUNT", "1000")
			c.wantArray(2)
			cursor = c.bulk()
			for range c.header('*') {
				rest, ok := strings.CutPrefix(c.bulk(), start)
				i := c.parseID(rest)
				if !ok || i/sessionsPerTenant != tenant {
					c.wrong("got session %d for tenant %d", i, tenant)
				}
				seen[i] = true
			}
		}
		if len(seen) != sessionsPerTenant {
			c.wrong("got %d keys, want %d", len(seen), sessionsPerTenant)
		}
	}
}

// largeValue returns a value whose size is log-uniform between 10 kB and 1 MB.
func largeValue(i, version int) string {
	return text(i, version, int(10_000*math.Pow(100, float64(pick(i, 1001))/1000)))
}

var valueData = dataSet{name: "values", items: 1600, batch: 1, blobs: true, load: func(c *client, i, _ int) {
	c.send("SET", key("value:", i), largeValue(i, 0))
	c.wantStatus("OK")
}}

// values reads or replaces a large string.
func values(n int) operation {
	versions := make([]int, n)
	return func(c *client) {
		i := c.own(n)
		if c.chance(80) {
			c.send("GET", key("value:", i))
			c.wantBulk(largeValue(i, versions[i]))
			return
		}
		versions[i]++
		c.send("SET", key("value:", i), largeValue(i, versions[i]))
		c.wantStatus("OK")
	}
}

// The items of the bitmaps are spans of bits, each of which is loaded with one byte of ones. Whole
// bytes avoid the bit order of BITFIELD, which in Kvrocks differs from that of GETBIT.
const (
	spanBits       = 4000
	spansPerBitmap = 100_000_000 / spanBits
)

func bitmapKey(span int) string      { return key("bitmap:", span/spansPerBitmap) }
func bitOffset(span, bit int) string { return strconv.Itoa(span%spansPerBitmap*spanBits + bit) }
func loadedByte(span int) int        { return pick(span, spanBits/8) }

var bitmapData = dataSet{name: "bitmaps", items: 16 * spansPerBitmap, batch: 50, ordered: true, load: func(c *client, from, to int) {
	args := []string{"BITFIELD", bitmapKey(from)}
	for span := from; span < to; span++ {
		args = append(args, "SET", "u8", bitOffset(span, 8*loadedByte(span)), "255")
	}
	c.send(args...)
	c.wantArray(to - from)
	for range to - from {
		c.wantInt(0)
	}
}}

// bitmaps sets or reads a bit. Half of the reads are for the bit that was last set in a span,
// because a random bit is almost always 0.
func bitmaps(n int) operation {
	var added [clients]map[int]bool
	for i := range added {
		added[i] = map[int]bool{}
	}
	last := make([]int, n)
	for span := range last {
		last[span] = 8 * loadedByte(span)
	}
	return func(c *client) {
		span, bit, write := c.own(n), c.rng.IntN(spanBits), c.chance(50)
		if !write && c.chance(50) {
			bit = last[span]
		}
		want := 0
		if bit/8 == loadedByte(span) || added[c.number][pair(span, bit)] {
			want = 1
		}
		if write {
			added[c.number][pair(span, bit)], last[span] = true, bit
			c.send("SETBIT", bitmapKey(span), bitOffset(span, bit), "1")
		} else {
			c.send("GETBIT", bitmapKey(span), bitOffset(span, bit))
		}
		c.wantInt(want)
	}
}

package server

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// attemptCases read several blocks of the keys that they name; see attemptFixture.
var attemptCases = []string{
	"GET @string", "GETRANGE @string 20000 40000", "SETRANGE @string 16380 across-two-chunks", "GETSET @string new",
	"BITCOUNT @string", "SETBIT @string 200000 1", "BITFIELD @string INCRBY u8 0 1 INCRBY u8 300000 1",
	"HGETALL @hash", "HMGET @hash f1 f2 f3 f4 f5 none", "HSET @hash new 1 f7 2 f8 3 f9 4", "HSCAN @hash 0 COUNT 100",
	"LRANGE @list 50 140", "LINDEX @list 70", "LSET @list 70 new", "LPOP @list 80", "LPOS @list none",
	"SMEMBERS @set", "SINTER @set @set2", "SUNIONSTORE @new @set @set2", "SDIFF @set @set2",
	"ZRANGE @zset 20 90", "ZREVRANGE @zset 0 70 WITHSCORES", "ZCOUNT @zset 10 100", "ZREMRANGEBYSCORE @zset 40 60",
	"ZPOPMIN @zset 30", "ZRANGESTORE @new @zset 5 80", "XRANGE @stream 50 140", "XREVRANGE @stream + - COUNT 80",
	"BRPOP @new @list 0", "BLMPOP 0 1 @list LEFT COUNT 60", "BLMOVE @list @new LEFT RIGHT 0", "BZPOPMAX @zset 0",
	"XREAD COUNT 80 BLOCK 0 STREAMS @stream 20",
}

// attemptFixture returns the requests that create a key of about 20 kB, or none for a new key.
func attemptFixture(key, kind string) (requests []string) {
	rng := rand.New(rand.NewPCG(1, 1))
	var args []string
	for i := range 150 {
		value := fmt.Sprintf("%064b%016x", rng.Uint64(), rng.Uint64())
		switch kind {
		case "hash":
			args = append(args, fmt.Sprint("f", i), value)
		case "zset":
			args = append(args, fmt.Sprint(i), value)
		case "set2":
			args = append(args, value[i%2:])
		case "stream":
			requests = append(requests, fmt.Sprintf("XADD %s %d f %s", key, i+1, value))
		default:
			args = append(args, value)
		}
	}
	if kind == "string" {
		args = []string{strings.Repeat(strings.Join(args, ""), 5)}
	}
	if name := map[string]string{"string": "SET", "hash": "HSET", "list": "RPUSH", "set": "SADD", "set2": "SADD", "zset": "ZADD"}[kind]; name != "" {
		requests = append(requests, name+" "+key+" "+strings.Join(args, " "))
	}
	return requests
}

func keyspaceHits(t *testing.T, c *wire.Conn) string {
	t.Helper()
	return regexp.MustCompile(`keyspace_hits:\d+`).FindString(do(t, c, "INFO stats"))
}

// TestColdRangesAreReadWithoutLock writes to a slot while a request waits for the disk, and compares
// that request's effects with those on a server whose data is in memory.
func TestColdRangesAreReadWithoutLock(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		var fixtures []string
		keysOf := make([]string, len(attemptCases))
		for i, line := range attemptCases {
			for word := range strings.FieldsSeq(line) {
				if kind, ok := strings.CutPrefix(word, "@"); ok {
					key := fmt.Sprintf("{%d}%s", i, kind)
					keysOf[i] += " " + key
					fixtures = append(fixtures, attemptFixture(key, kind)...)
				}
			}
		}
		s.args = append(s.args, "--enable-debug-command", "yes")
		warm := start(t, s).dial()
		sendLines(t, warm, fixtures...)
		skip(t, warm, len(fixtures))
		for i := range 200 { // these evict the others from memory
			fixtures = append(fixtures, attemptFixture(fmt.Sprint("other", i), "list")...)
		}
		srv, disk := startCold(t, s, "threads", fixtures...)
		c, other, waited := srv.dial(), srv.dial(), 0
		for i, line := range attemptCases {
			line = strings.ReplaceAll(line, "@", fmt.Sprintf("{%d}", i))
			write := fmt.Sprintf("SET {%d}neighbour 1", i)
			for _, request := range []string{write, "EXISTS" + keysOf[i], "CONFIG RESETSTAT"} {
				expect(t, c, request, do(t, warm, request))
			}
			reply := make(chan string, 1)
			func() {
				disk.hold.Lock()
				defer disk.hold.Unlock()
				sendLines(t, c, line)
				go func() {
					v, err := c.Receive()
					reply <- fmt.Sprint(v.String(), err)
				}()
				poll.Until(t, line+" reads or ends", func() bool { return disk.reading.Load() > 0 || len(reply) > 0 })
				expect(t, other, write, "+OK")
				waited += 1 - len(reply)
			}()
			if got, want := <-reply, fmt.Sprint(do(t, warm, line), nil); got != want {
				t.Errorf("%s: got %.200s, want %.200s", line, got, want)
			}
			if got, want := keyspaceHits(t, c), keyspaceHits(t, warm); got != want || got == "" {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
			expect(t, c, "DEBUG DIGEST-VALUE"+keysOf[i], do(t, warm, "DEBUG DIGEST-VALUE"+keysOf[i]))
			for j := range 8 { // keeps the store disk-bound
				do(t, c, fmt.Sprint("GET filler", 1000+8*i+j))
			}
		}
		if waited < len(attemptCases)/2 {
			t.Errorf("only %d of %d requests have read from the disk", waited, len(attemptCases))
		}
	})
}

// A blocking command holds no lock while it waits for the disk, and blocks if its list is gone by
// then.
func TestColdPopBlocksAfterItsListIsDeleted(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		fixtures := attemptFixture("jobs", "list")
		for i := range 200 { // these evict it from memory
			fixtures = append(fixtures, attemptFixture(fmt.Sprint("other", i), "list")...)
		}
		srv, disk := startCold(t, s, "threads", fixtures...)
		c, other := srv.dial(), srv.dial()
		expect(t, other, "EXISTS jobs", ":1")
		func() {
			disk.hold.Lock()
			defer disk.hold.Unlock()
			sendLines(t, c, "BRPOP jobs 0")
			poll.Until(t, "BRPOP reads", func() bool { return disk.reading.Load() > 0 })
			expect(t, other, "DEL jobs", ":1")
		}()
		poll.Until(t, "BRPOP blocks", func() bool { return strings.Contains(do(t, other, "INFO clients"), "blocked_clients:1") })
		expect(t, other, "RPUSH jobs a b", ":2")
		if v, err := c.Receive(); err != nil || len(v.Elems) != 2 || v.Elems[1].Text != "b" {
			t.Errorf("got %v, %v, want b", v, err)
		}
		expect(t, other, "LLEN jobs", ":1")
	})
}

func TestRandomChoicesAreNotRepeated(t *testing.T) {
	t.Parallel()
	table := start(t, setup{}).o.Commands
	for _, name := range []string{"spop", "srandmember", "hrandfield", "zrandmember", "vrandmember"} {
		if cmd, _ := table.Lookup([][]byte{[]byte(name)}); cmd.Interruptible() {
			t.Errorf("%s may run again after its choice has missed the cache", name)
		}
	}
}

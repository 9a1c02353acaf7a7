package handlers

import (
	"bytes"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// A request for a small part of a large value runs on the event loop. A request for a large part
// must not block the loop.
func TestLongRequests(t *testing.T) {
	const million = 1_000_000
	short := []string{
		"LRANGE k 0 9", "LRANGE k -10 -1", "LTRIM k 0 -2", "LTRIM k 0 99", "LPOP k", "RPOP k 10", "LINDEX k 500000", "LMPOP 1 k LEFT", "BLPOP k 0",
		"ZRANGE k 0 9", "ZREVRANGE k 0 9 WITHSCORES", "ZRANGE k 0 inf BYSCORE LIMIT 5 10", "ZRANGEBYSCORE k 0 inf LIMIT 0 10", "ZREMRANGEBYRANK k 0 9",
		"ZPOPMIN k", "ZRANDMEMBER k -5", "ZSCAN k 0", "SSCAN k 0 COUNT 100", "HSCAN k 0", "SPOP k", "SRANDMEMBER k 3", "HGET k f", "HRANDFIELD k",
		"XRANGE k - + COUNT 10", "DEL k", "RENAME k k", "OBJECT ENCODING k", "GEOADD k 1 1 m",
	}
	long := []string{
		"LRANGE k 0 -1", "LTRIM k 1000 500000", "LPOP k 100000", "LMPOP 1 k LEFT COUNT 100000", "ZRANGE k 0 -1", "ZRANGE k 0 inf BYSCORE",
		"ZRANGEBYSCORE k 0 inf", "ZRANGEBYSCORE k 0 inf LIMIT 0 -1", "ZREMRANGEBYRANK k 0 -1", "ZPOPMIN k 100000", "SPOP k 100000", "SSCAN k 0 COUNT 100000",
		"SMEMBERS k", "HGETALL k", "XRANGE k - +", "SUNIONSTORE d k", "COPY k d", "RENAME k d", "SORT k",
	}
	collection := engine.Record{ID: 1, Count: million, Bytes: 30 * million}
	checkLong(t, collection, short, false)
	checkLong(t, collection, long, true)

	listpack := engine.Record{Type: keys.TypeHash, Encoding: keys.EncodingSpread, ID: 1, Count: million, Bytes: 30 * million, Value: []byte{0}}
	checkLong(t, listpack, []string{"HSCAN k 0"}, true)

	str := engine.Record{ID: 1, Type: keys.TypeString, Count: 30 * million}
	checkLong(t, str, []string{"GETRANGE k 0 9", "SETRANGE k 5 x", "SETBIT k 9 1", "GETBIT k 9", "BITCOUNT k 0 9", "APPEND k x", "STRLEN k", "EXPIRE k 5"}, false)
	checkLong(t, str, []string{"GET k", "GETRANGE k 0 -1", "BITCOUNT k", "GETDEL k", "BITOP NOT d k"}, true)
}

func checkLong(t *testing.T, rec engine.Record, requests []string, want bool) {
	t.Helper()
	for _, request := range requests {
		args := bytes.Fields([]byte(request))
		cmd, _ := commands.Lookup(args)
		if got := cmd.TakesLong(args, rec); got != want {
			t.Errorf("%s: TakesLong = %v, want %v", request, got, want)
		}
	}
}

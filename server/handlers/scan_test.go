package handlers

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/internal/commandtest"
)

// A collection that Redis keeps in a listpack or an intset is returned in one call, regardless of
// COUNT. The collections in this test are too large for Cairn to store packed. Those that no longer
// have a listpack's element order report the hashtable encoding.
func TestListpacksAreScannedInOneCall(t *testing.T) {
	t.Parallel()
	const n = 120
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	for i, kind := range []struct {
		add, scan, encoding string
		parts               int // reply items per element
	}{
		{"HSET %s %040d v", "HSCAN", "hashtable", 2},
		{"SADD %s member%034d", "SSCAN", "hashtable", 1},
		{"SADD %s 99999999999999%03d", "SSCAN", "intset", 1},
		{"ZADD %s 1 %040d", "ZSCAN", "listpack", 2},
	} {
		key := fmt.Sprint(kind.scan, i)
		for i := range n {
			c.Do(words(t, fmt.Sprintf(kind.add, key, i))...)
		}
		if got := c.Do("OBJECT", "ENCODING", key).Text; got != kind.encoding {
			t.Errorf("%s: the encoding is %s", key, got)
		}
		reply := c.Do(kind.scan, key, "0", "COUNT", "10").Elems
		if reply[0].Text != "0" || len(reply[1].Elems) != n*kind.parts {
			t.Errorf("%s: cursor %s with %d of %d elements", key, reply[0].Text, len(reply[1].Elems)/kind.parts, n)
		}
	}
}

// A step ends early once it has read 2 MiB, so its end shows whether it has read the other values.
func TestSurveyReadsOnlyMatchingValues(t *testing.T) {
	t.Parallel()
	const n = 900
	c := commandtest.Connect(t, commandtest.StartNode(t, commands))
	for i := range n {
		c.Do("SET", strconv.Itoa(i), strings.Repeat("v", 4000))
	}
	for pattern, complete := range map[string]bool{"*": false, "7": true} {
		v := c.Do("CAIRN.KEYS", "SCAN", "0", strconv.FormatUint(keys.CursorEnd, 10), "MATCH", pattern, "PAYLOADS")
		next, examined, found := v.Elems[1].Int(), v.Elems[3].Int(), len(v.Elems[11].Elems)
		if (next == int64(keys.CursorEnd)) != complete || complete && (examined != n || found != 1) {
			t.Errorf("MATCH %s: got %d of %d keys and cursor %d", pattern, found, examined, next)
		}
	}
}

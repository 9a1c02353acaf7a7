package server

import (
	"fmt"
	"strings"
	"testing"
)

// jsonRows returns an array of n objects, each with a string of size bytes.
func jsonRows(n, size int) string {
	rows := make([]string, n)
	for i := range rows {
		rows[i] = fmt.Sprintf(`{"n":%d,"s":"%s"}`, i, strings.Repeat("x", size))
	}
	return "[" + strings.Join(rows, ",") + "]"
}

// TestJSONStreamedReplies checks that the reads of a large document need little memory, and return
// the data as of their start.
func TestJSONStreamedReplies(t *testing.T) {
	t.Parallel()
	srv := start(t, drivers["loops"])
	c := srv.dial()
	small := jsonRows(40, 900)
	expect(t, c, "JSON.MSET {d}a $ "+jsonRows(1500, 900)+" {d}b $ "+small, "+OK")
	for _, line := range []string{
		"JSON.GET {d}a INDENT - NEWLINE ~ $[*].s $[-1]", "JSON.RESP {d}a $[*]", "JSON.OBJKEYS {d}a $..*", "JSON.MGET {d}b {d}a $",
	} {
		checkStreamedReply(t, srv, c, line)
	}
	if testing.Short() {
		return
	}
	large := jsonRows(2000, 4<<10)
	expect(t, c, "JSON.SET {d}a $ "+large, "+OK")
	reader := stall(t, srv, "JSON.MGET {d}a {d}b .", 1)
	if n := srv.unsent(); n > 2<<20 {
		t.Errorf("%d bytes are pending", n)
	}
	expect(t, c, "JSON.ARRTRIM {d}a . 0 0", ":1")
	expect(t, c, "JSON.CLEAR {d}b", ":1")
	if v, err := reader.Receive(); err != nil || len(v.Elems) != 2 || v.Elems[0].Text != large || v.Elems[1].Text != small {
		t.Errorf("got %.100s, %v", v, err)
	}
}

func TestJSONGetRejectsFormat(t *testing.T) {
	t.Parallel()
	c := start(t, drivers["loops"]).dial()
	expect(t, c, "JSON.SET d $ []", "+OK")
	for _, args := range []string{"FORMAT STRING", "format expand1 $", "$ FORMAT EXPAND"} {
		expect(t, c, "JSON.GET d "+args, "-ERR the FORMAT option of JSON.GET is not supported")
	}
	expect(t, c, "JSON.GET d format", "-ERR Path does not exist")
}

// TestJSONMovesToWorker checks that a request that exceeds the limits of the event loop takes effect
// once, and emits its events once.
func TestJSONMovesToWorker(t *testing.T) {
	t.Parallel()
	srv := start(t, drivers["loops"])
	c, subscriber := srv.dial(), srv.dial()
	expect(t, c, "JSON.SET d $ "+jsonRows(200, 1), "+OK")
	expect(t, c, "CONFIG SET notify-keyspace-events Kd", "+OK")
	do(t, subscriber, "SUBSCRIBE __keyspace@0__:d")
	expect(t, c, "JSON.MSET d $[0].added 1 d $[*].s true", "+OK")
	expect(t, c, "JSON.NUMINCRBY d [*].n 1", `$"200"`)
	expect(t, c, "JSON.NUMINCRBY d $[0].s 1", `$"[null]"`)
	expect(t, c, "JSON.GET d $[?($[?(@.n==200)]&&@.n==1)]", `$"[{\"n\":1,\"s\":true,\"added\":1}]"`)
	expect(t, c, "JSON.FORGET d $[1:]", ":199")
	for _, want := range []string{"json.mset", "json.mset", "json.numincrby", "json.del"} {
		if v, err := subscriber.Receive(); err != nil || len(v.Elems) != 3 || v.Elems[2].Text != want {
			t.Fatalf("got %s (%v), want the event %s", v, err, want)
		}
	}
}

package handlers

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestExecRunsTheQueue(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	c := commandtest.Connect(t, n)
	c.Expect("+OK", "MULTI")
	c.Expect("+QUEUED", "SET", "a", "1")
	c.Expect("+QUEUED", "INCR", "a")
	c.Expect("+QUEUED", "INCRBY", "a", "x")
	c.Expect("+QUEUED", "SELECT", "3")
	c.Expect("+QUEUED", "GET", "a")
	c.Expect(`*[+OK :2 -ERR value is not an integer or out of range +OK $null]`, "EXEC")
	c.Expect("$null", "GET", "a")
	c.Expect("+OK", "SELECT", "0")
	c.Expect(`$"2"`, "GET", "a")
	c.Expect("-ERR EXEC without MULTI", "EXEC")
	c.Expect("-ERR DISCARD without MULTI", "DISCARD")
}

func TestFailedTransactions(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	c := commandtest.Connect(t, n)
	for _, bad := range [][]string{{"NOSUCH"}, {"GET"}, {"CLIENT", "NOSUCH"}, {"SAVE"}} {
		c.Expect("+OK", "MULTI")
		if v := c.Do(bad...); !v.IsError() {
			t.Errorf("%q is queued: %s", bad, v)
		}
		c.Expect("+QUEUED", "SET", "a", "1")
		c.Expect("-EXECABORT Transaction discarded because of previous errors.", "EXEC")
	}
	c.Expect("$null", "GET", "a")
	c.Expect("+OK", "MULTI")
	c.Expect("-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command", "EXEC", "x")
	c.Expect("-ERR EXEC without MULTI", "EXEC")
	c.Expect("+OK", "MULTI")
	c.Expect("-ERR MULTI calls can not be nested", "MULTI")
	c.Expect("-ERR WATCH inside MULTI is not allowed", "WATCH", "a")
	c.Expect("+OK", "DISCARD")
}

// TestLargeElements checks that a command with an oversized element fails atomically, whether or
// not the key exists.
func TestLargeElements(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	c := commandtest.Connect(t, n)
	large := strings.Repeat("x", engine.MaxElement+1)
	for _, args := range [][]string{{"RPUSH", "list", "a"}, {"HSET", "hash", "a", "b", "c"}, {"SADD", "set", "a"}, {"ZADD", "zset", "1", "a", "2"}, {"XADD", "stream", "*", "a"}} {
		for range 2 {
			c.Expect("-"+resp.ErrElement, append(slices.Clone(args), large)...)
			c.Do(append(slices.Clone(args), "small")...)
		}
	}
	c.Expect(`*[$"a" $"small" $"a" $"small"]`, "LRANGE", "list", "0", "-1")
	c.Expect(`*[$"a" $"b" $"c" $"small"]`, "HGETALL", "hash")
	c.Expect(":2", "SCARD", "set")
	c.Expect(`*[$"a" $"1" $"small" $"2"]`, "ZRANGE", "zset", "0", "-1", "WITHSCORES")
	c.Expect(":2", "XLEN", "stream")
}

func TestWatch(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		before  [][]string // before WATCH
		watch   []string
		other   [][]string // by another client, between WATCH and MULTI
		aborted bool
	}{
		{"no change", nil, []string{"k"}, nil, false},
		{"written", nil, []string{"k"}, [][]string{{"SET", "k", "1"}}, true},
		{"one of several", nil, []string{"a", "b", "k"}, [][]string{{"SET", "b", "1"}}, true},
		{"another key", nil, []string{"k"}, [][]string{{"SET", "b", "1"}}, false},
		{"deleted", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"DEL", "k"}}, true},
		{"read", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"GET", "k"}}, false},
		{"expiry set", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"EXPIRE", "k", "100"}}, true},
		{"failed write", [][]string{{"SET", "k", "x"}}, []string{"k"}, [][]string{{"INCR", "k"}}, false},
		{"other database", nil, []string{"k"}, [][]string{{"SELECT", "1"}, {"SET", "k", "1"}}, false},
		{"flushed", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"FLUSHALL"}}, true},
		{"absent and flushed", nil, []string{"k"}, [][]string{{"SET", "b", "1"}, {"FLUSHALL"}}, false},
		{"database flushed", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"FLUSHDB"}}, true},
		{"other database flushed", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"SELECT", "1"}, {"SET", "k", "1"}, {"FLUSHDB"}}, false},
		{"flushed, then written", nil, []string{"k"}, [][]string{{"SET", "b", "1"}, {"FLUSHDB"}, {"SET", "k", "1"}}, true},
		{"swapped away", [][]string{{"SET", "k", "1"}}, []string{"k"}, [][]string{{"SWAPDB", "0", "1"}}, true},
		{"swapped in", nil, []string{"k"}, [][]string{{"SELECT", "1"}, {"SET", "k", "1"}, {"SWAPDB", "0", "1"}}, true},
		{"absent and swapped", nil, []string{"k"}, [][]string{{"SWAPDB", "0", "1"}}, false},
		{"swapped, then written", nil, []string{"k"}, [][]string{{"SWAPDB", "0", "1"}, {"SET", "k", "1"}}, true},
		{"swapped, then written elsewhere", nil, []string{"k"}, [][]string{{"SWAPDB", "0", "1"}, {"SELECT", "1"}, {"SET", "k", "1"}}, false},
		{"renamed onto", nil, []string{"k"}, [][]string{{"SET", "b", "1"}, {"RENAME", "b", "k"}}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n := commandtest.StartNode(t, commands)
			c, other := commandtest.Connect(t, n), commandtest.Connect(t, n)
			for _, cmd := range tc.before {
				c.Do(cmd...)
			}
			c.Expect("+OK", append([]string{"WATCH"}, tc.watch...)...)
			for _, cmd := range tc.other {
				other.Do(cmd...)
			}
			c.Expect("+OK", "MULTI")
			c.Expect("+QUEUED", "PING")
			want := "*[+PONG]"
			if tc.aborted {
				want = "*null"
			}
			c.Expect(want, "EXEC")
			if n.Watches.Len() != 0 {
				t.Errorf("%d watches are left", n.Watches.Len())
			}
			c.Expect("+OK", "MULTI")
			c.Expect("*[]", "EXEC")
		})
	}
}

func TestWatchedKeyExpires(t *testing.T) {
	t.Parallel()
	var now atomic.Int64
	now.Store(time.Now().UnixMilli())
	n := commandtest.StartNodeAt(t, commands, func() time.Time { return time.UnixMilli(now.Load()) })
	n.Store.SetActiveExpire(false)
	c := commandtest.Connect(t, n)
	c.Expect("+OK", "SET", "soon", "1", "PX", "20")
	c.Expect("+OK", "WATCH", "soon")
	c.Expect("+OK", "MULTI")
	now.Add(21)
	commandtest.Connect(t, n).Expect(":0", "EXISTS", "soon")
	c.Expect("*null", "EXEC")

	// A key that had already expired when it was watched does not count as changed, whether or not
	// it is deleted in the meantime.
	c.Expect("+OK", "WATCH", "soon")
	n.Store.SetActiveExpire(true)
	poll.Until(t, "the key is removed", func() bool { return n.Store.DBCounts(0).Keys == 0 })
	c.Expect("+OK", "MULTI")
	c.Expect("*[]", "EXEC")
}

func TestUnwatchAndDiscard(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	c, other := commandtest.Connect(t, n), commandtest.Connect(t, n)
	for _, end := range []string{"UNWATCH", "DISCARD", "RESET"} {
		c.Expect("+OK", "WATCH", "k", "k", "j")
		if n.Watches.Len() != 2 {
			t.Fatalf("got %d watches on two keys", n.Watches.Len())
		}
		other.Expect("+OK", "SET", "k", "1")
		if end == "DISCARD" {
			c.Expect("+OK", "MULTI")
		}
		c.Do(end)
		c.Expect("+OK", "MULTI")
		c.Expect("*[]", "EXEC")
	}
	c.Expect("+OK", "WATCH", "k")
	c.Session.Disconnect(c.Node)
	if n.Watches.Len() != 0 {
		t.Error("a closed connection still has watches")
	}
	c.Session.Connect(c.Node, commands)
}

func TestOneClockInExec(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands)
	c := commandtest.Connect(t, n)
	c.Expect("+OK", "MULTI")
	for i := range 50 {
		c.Do("SET", "k"+strconv.Itoa(i), "1", "PX", "100000")
		c.Do("PEXPIRETIME", "k"+strconv.Itoa(i))
	}
	times := map[string]bool{}
	for i, v := range c.Do("EXEC").Elems {
		if i%2 == 1 {
			times[v.Text] = true
		}
	}
	if len(times) != 1 {
		t.Errorf("got %d different expiry times, want 1", len(times))
	}
}

func TestQueueIsBounded(t *testing.T) {
	t.Parallel()
	n := commandtest.StartNode(t, commands, "--client-query-buffer-limit", "1mb")
	c := commandtest.Connect(t, n)
	c.Do("MULTI")
	for range 20 {
		c.Do("SET", "k", strings.Repeat("x", 100_000))
	}
	if !c.Session.CloseAfterReply {
		t.Error("the queue exceeds the limit, but the connection stays open")
	}
	c = commandtest.Connect(t, n)
	for i := range 5000 {
		c.Do("WATCH", "key"+strconv.Itoa(i))
	}
	if !c.Session.CloseAfterReply {
		t.Error("the watched keys exceed the limit, but the connection stays open")
	}
}

package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// largeReplyDrivers is mainDrivers for tests with large replies. With -short it uses one driver,
// because the race detector checks every byte.
func largeReplyDrivers(t *testing.T, fn func(t *testing.T, s setup)) {
	if testing.Short() {
		withDrivers(t, fn, "loops")
		return
	}
	mainDrivers(t, fn)
}

// fillLarge writes n elements of at least size bytes to each key: the hash h, set s, sorted set z,
// list l, string g or stream x.
func fillLarge(t *testing.T, c *wire.Conn, n, size int, keys ...string) {
	t.Helper()
	verbs := map[string]string{"h": "HSET", "s": "SADD", "z": "ZADD", "l": "RPUSH"}
	fill := strings.Repeat("x", size)
	for _, key := range keys {
		switch key {
		case "g":
			do(t, c, fmt.Sprintf("SETRANGE g %d end", n*size))
			continue
		case "x":
			for i := range n {
				do(t, c, fmt.Sprintf("XADD x %d field %s", i+1, fill))
			}
			continue
		}
		for i := 0; i < n; i += 100 {
			args := []string{verbs[key], key}
			for j := i; j < i+100; j++ {
				if key == "h" || key == "z" {
					args = append(args, fmt.Sprint(j))
				}
				args = append(args, fmt.Sprint(j, fill))
			}
			if _, err := c.Must(args...); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestStreamedReply checks that a streamed reply equals the unstreamed one from EXEC, stays in
// order with other replies, and uses little memory.
func TestStreamedReply(t *testing.T) {
	largeReplyDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c := srv.dial()
		fillLarge(t, c, 1100, 1000, "h", "s", "z", "l", "g", "x")
		for _, proto := range []string{"2", "3"} {
			if _, err := c.Must("HELLO", proto); err != nil {
				t.Fatal(err)
			}
			for _, line := range []string{
				"HGETALL h", "HKEYS h", "HVALS h", "SMEMBERS s", "LRANGE l 0 -1", "LRANGE l 7 -9", "GET g", "GETRANGE g 5 -5",
				"ZRANGE z 0 -1", "ZRANGE z 2 -3 REV WITHSCORES", "ZRANGEBYSCORE z (5 1090 LIMIT 3 -1", "ZREVRANGEBYSCORE z +inf 9 WITHSCORES LIMIT 1 1050",
				"XRANGE x - +", "XRANGE x 7 1095", "XREVRANGE x + 3 COUNT 1050", "XREAD STREAMS x 4", "XREAD STREAMS x x 4 5",
				"ZRANGEBYSCORE z 7 7 LIMIT 0 -1", "ZRANGEBYSCORE z 10 7", "ZRANGE z [0 [4 BYLEX",
			} {
				checkStreamedReply(t, srv, c, line)
			}
		}
	})
}

func checkStreamedReply(t *testing.T, srv *testServer, c *wire.Conn, line string) {
	t.Helper()
	send(t, c, "MULTI", line, "EXEC", "PING", line, "SET after "+line[:3], "GET after")
	var replies []wire.Value
	for range 7 {
		v, err := c.Receive()
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		replies = append(replies, v)
		if n := srv.unsent(); n > 64<<20 {
			t.Errorf("%s: %d bytes of replies are pending", line, n)
		}
	}
	if whole := replies[2]; len(whole.Elems) != 1 || !whole.Elems[0].Equal(replies[4]) {
		t.Errorf("%s: %d elements streamed, %.100s", line, len(replies[4].Elems), whole.String())
	}
	if got := replies[6].Text; replies[3].Text != "PONG" || got != line[:3] {
		t.Errorf("%s: the preceding and following replies are %q and %q", line, replies[3].Text, got)
	}
}

var waitingReply = regexp.MustCompile(` obl=[1-9]\d\d`) // more than the header of a reply that has not started

// stall requests a large reply and does not read it. It is the n-th client to do so.
func stall(t *testing.T, srv *testServer, request string, n int) *wire.Conn {
	t.Helper()
	c, other := srv.dial(), srv.dial()
	_ = c.Conn.(*net.TCPConn).SetReadBuffer(256 << 10) // otherwise the kernel would keep growing the buffer
	send(t, c, request)
	poll.Until(t, "the reply is pending", func() bool {
		return len(waitingReply.FindAllString(do(t, other, "CLIENT LIST"), -1)) == n
	})
	return c
}

// TestStalledReader checks that a client that does not read a large reply blocks neither writers of
// its key nor FLUSHALL, and uses little memory. When it resumes reading, it gets the data as of its
// request.
func TestStalledReader(t *testing.T) {
	largeReplyDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--worker-threads", "2")
		srv := start(t, s)
		c := srv.dial()
		const elements = 4000
		fillLarge(t, c, elements, 4<<10, "l")
		var stalled []*wire.Conn
		for n := range 3 {
			stalled = append(stalled, stall(t, srv, "LRANGE l 0 -1", n+1))
		}
		if n := srv.unsent(); n > 4<<20 {
			t.Errorf("%d bytes are pending for three readers", n)
		}
		expect(t, c, "LSET l 1 changed", "+OK")
		expect(t, c, "LTRIM l 0 1", "+OK")
		expect(t, c, "FLUSHALL", "+OK")
		expect(t, c, "DBSIZE", ":0")
		for _, reader := range stalled {
			v, err := reader.Receive()
			if err != nil {
				t.Fatal(err)
			}
			if len(v.Elems) != elements {
				t.Fatalf("%d elements", len(v.Elems))
			}
			for i, e := range v.Elems {
				if !strings.HasPrefix(e.Text, fmt.Sprint(i, "x")) {
					t.Fatalf("element %d is %.20q", i, e.Text)
				}
			}
			expect(t, reader, "PING", "+PONG")
		}
	})
}

// TestSlowReaderOfEachType checks that a reply that is read after all data was deleted equals the
// one from EXEC, including for sparse values and fields with TTLs.
func TestSlowReaderOfEachType(t *testing.T) {
	if testing.Short() {
		t.Skip("compares 100 MB of replies")
	}
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c := srv.dial()
		fillLarge(t, c, 1500, 4<<10, "h", "s", "z", "l", "g", "x")
		for _, line := range []string{
			"HPEXPIRE h 1000000 FIELDS 2 7 1400", "LINSERT l BEFORE nothing x", "LSET l 77 short", "LREM l 1 short", "XDEL x 1200 1201", "XTRIM x MINID 3", "SETRANGE g 500000 middle",
			"SUNIONSTORE all s", "SADD all more", "SADD few one more",
		} {
			do(t, c, line)
		}
		lines := []string{
			"HGETALL h", "LRANGE l 1 -1", "GET g", "ZRANGE z 0 -1 REV WITHSCORES", "XREVRANGE x + -", "XREAD STREAMS x 5",
			"SUNION few s all", "SINTER s all", "SDIFF all few",
		}
		var replies []wire.Value
		var readers []*wire.Conn
		for i, line := range lines {
			send(t, c, "MULTI", line, "EXEC")
			var whole wire.Value
			for range 3 {
				var err error
				if whole, err = c.Receive(); err != nil {
					t.Fatal(line, err)
				}
			}
			replies, readers = append(replies, whole), append(readers, stall(t, srv, line, i+1))
		}
		if n := srv.unsent(); n > int64(len(lines))<<21 {
			t.Errorf("%d bytes are pending for the readers", n)
		}
		expect(t, c, "FLUSHALL", "+OK")
		for i, reader := range readers {
			whole := replies[i]
			if v, err := reader.Receive(); err != nil || len(whole.Elems) != 1 || !v.Equal(whole.Elems[0]) {
				t.Errorf("%s: %d elements, %v", lines[i], len(v.Elems), err)
			}
			expect(t, reader, "PING", "+PONG")
		}
	})
}

// TestStalledReaderClosed checks that the soft output limit and CLIENT KILL close a connection that
// does not read a large reply.
func TestStalledReaderClosed(t *testing.T) {
	largeReplyDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--client-output-buffer-limit", "normal 0 1 1")
		srv := start(t, s)
		c := srv.dial()
		fillLarge(t, c, 4000, 4<<10, "g")
		reader := srv.dial()
		_ = reader.Conn.(*net.TCPConn).SetReadBuffer(256 << 10) // see stall
		send(t, reader, "GET g")
		poll.Until(t, "the reader is closed", func() bool { return srv.node.Stats.ClientOutLimit.Load() == 1 && srv.reserved() == 0 })
		if _, err := c.Must("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0"); err != nil {
			t.Fatal(err)
		}
		killed := stall(t, srv, "GET g", 1)
		if v, err := c.Must("CLIENT", "KILL", "ADDR", killed.LocalAddr().String()); err != nil || v.Text != "1" {
			t.Fatal(v, err)
		}
		poll.Until(t, "the reader is killed", func() bool { return srv.reserved() == 0 })
	})
}

// faultyReads makes reads of the store's files fail.
type faultyReads struct{ on atomic.Bool }

func (f *faultyReads) String() string { return "faulty reads" }

func (f *faultyReads) MaybeError(op errorfs.Op) error {
	if f.on.Load() && op.Kind == errorfs.OpFileReadAt && strings.Contains(op.Path, "store") {
		return errors.New("injected: input/output error")
	}
	return nil
}

// TestStreamedMGETNeedsNoMoreMemory checks that other clients cannot take the memory that an MGET
// needs to complete a reply that it has begun to send.
func TestStreamedMGETNeedsNoMoreMemory(t *testing.T) {
	largeReplyDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c, b := srv.dial(), srv.node.ClientMemory
		values := map[string]string{
			"large":   strings.Repeat("l", 16<<20-100), // leaves the buffer nearly full
			"chunked": strings.Repeat("c", 300<<10),
			"inline":  strings.Repeat("i", types.MaxInline),
		}
		for key, value := range values {
			sendAll(t, c, "SET "+key+" "+value)()
		}
		for _, names := range []string{"large chunked chunked", "large" + strings.Repeat(" inline", 40) + " chunked inline"} {
			reader := stall(t, srv, "MGET "+names, 1)
			var lane budget.Account
			lane.Open(b)
			lane.Reserve(b.Largest())
			taken := b.Pool()*3/2 - (b.Used() - b.Largest()) // any more would cause an eviction
			b.Add(taken)
			v, err := reader.Receive()
			b.Add(-taken)
			lane.Close()
			if err != nil || !slices.EqualFunc(v.Elems, strings.Fields(names), func(e wire.Value, key string) bool { return e.Text == values[key] }) {
				t.Errorf("MGET %.30s: got %d elements and error %v", names, len(v.Elems), err)
			}
			poll.Until(t, "the reply's memory is released", func() bool { return b.Used() < budget.Small })
		}
	})
}

// TestPartialReply checks that a disk error in the middle of a large reply closes the connection,
// because later output would be indistinguishable from the rest of the reply.
func TestPartialReply(t *testing.T) {
	largeReplyDrivers(t, func(t *testing.T, s setup) {
		fault := &faultyReads{}
		s.store = func(o *engine.Options) {
			o.FS, o.CacheBytes, o.RecordCacheBytes = errorfs.Wrap(vfs.NewMem(), fault), 1<<20, 1
		}
		srv := start(t, s)
		c := srv.dial()
		fillLarge(t, c, 2000, 4<<10, "l")
		expect(t, c, "SAVE", "+OK")
		reader := stall(t, srv, "LRANGE l 0 -1", 1)
		send(t, reader, "PING")
		fault.on.Store(true)
		if v, err := reader.Receive(); err == nil && !v.IsError() || errors.Is(err, os.ErrDeadlineExceeded) { // the entire reply may be an error
			t.Errorf("%d elements, %v", len(v.Elems), err)
		}
		poll.Until(t, "the connection is closed", func() bool { return srv.reserved() == 0 })
		fault.on.Store(false)
		expect(t, c, "PING", "+PONG")
	})
}

package handlers_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// live is a server with real sockets and an in-memory store.
type live struct {
	t        testing.TB
	addr     string
	shutdown chan node.Stop // receives SHUTDOWN requests
}

func startLive(t testing.TB, directives ...string) *live {
	t.Helper()
	conf, _, err := config.Load("", append([]string{"--dir", t.TempDir(), "--enable-debug-command", "yes"}, directives...))
	if err != nil {
		t.Fatal(err)
	}
	store, err := engine.Open("data", engine.Options{FS: vfs.NewMem(), RecordCacheBytes: -1, FreeSpaceReserve: 1, MemTableBytes: 1 << 20, CacheBytes: 8 << 20, ExpireFields: types.ExpireFields})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &live{t: t, addr: listener.Addr().String(), shutdown: make(chan node.Stop, 1)}
	srv, err := server.New(server.Options{
		Config: conf, Store: store, RunID: strings.Repeat("b", 40), Version: "1.2.3",
		Listeners: []net.Listener{listener}, OnAbort: func() string { return resp.ErrNoShutdown },
		OnShutdown: func(how node.Stop) <-chan struct{} {
			l.shutdown <- how
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve() }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := srv.Shutdown(ctx); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, server.ErrClosed) {
			t.Error(err)
		}
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func (l *live) dial() *wire.Conn {
	l.t.Helper()
	c, err := wire.Dial(l.addr)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { c.Close() })
	return c
}

func must(t testing.TB, c *wire.Conn, args ...string) wire.Value {
	t.Helper()
	v, err := c.Must(args...)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func expect(t testing.TB, c *wire.Conn, want string, args ...string) {
	t.Helper()
	v, err := c.Do(args...)
	if err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	if v.String() != want {
		t.Errorf("%q: got %s, want %s", args, v, want)
	}
}

// closed checks that the server closed the connection.
func closed(t testing.TB, c *wire.Conn) {
	t.Helper()
	if v, err := c.Receive(); err == nil {
		t.Errorf("got %s, want a closed connection", v)
	}
}

func TestKillClosesConnections(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	me := l.dial()
	expect(t, me, ":0", "CLIENT", "KILL", "TYPE", "normal") // SKIPME by default

	victim := l.dial()
	id := must(t, victim, "CLIENT", "ID").Text
	expect(t, me, ":1", "CLIENT", "KILL", "ID", id)
	closed(t, victim)

	victim = l.dial()
	must(t, victim, "PING")
	expect(t, me, "+OK", "CLIENT", "KILL", victim.LocalAddr().String())
	closed(t, victim)

	for range 5 {
		victim = l.dial()
		must(t, victim, "PING")
	}
	poll.Until(t, "six clients are connected", func() bool { return strings.Count(must(t, me, "CLIENT", "LIST").Text, "\n") == 6 })
	expect(t, me, ":6", "CLIENT", "KILL", "LADDR", l.addr, "SKIPME", "no")
	closed(t, me)
	closed(t, victim)
}

func TestPauseBlocksCommands(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	me, writer := l.dial(), l.dial()
	must(t, me, "SET", "k", "0")
	expect(t, me, "+OK", "CLIENT", "PAUSE", "100000", "WRITE")
	if err := errors.Join(writer.Send("SET", "k", "1"), writer.Flush()); err != nil {
		t.Fatal(err)
	}
	poll.Until(t, "a client is blocked", func() bool { return strings.Contains(must(t, me, "INFO", "clients").Text, "blocked_clients:1\r\n") })
	expect(t, me, `$"0"`, "GET", "k")
	if list := must(t, me, "CLIENT", "LIST").Text; !strings.Contains(list, " flags=b ") {
		t.Errorf("no blocked client in\n%s", list)
	}
	expect(t, me, "+OK", "CLIENT", "UNPAUSE")
	if v, err := writer.Receive(); err != nil || v.String() != "+OK" {
		t.Fatal(v, err)
	}
	expect(t, me, `$"1"`, "GET", "k")

	start := time.Now()
	expect(t, me, "+OK", "CLIENT", "PAUSE", "50")
	expect(t, me, "+PONG", "PING")
	// The deadline is stored in whole milliseconds, as in Redis.
	if took := time.Since(start); took < 49*time.Millisecond {
		t.Errorf("a pause of 50 ms ended after %v", took)
	}
}

func TestReplyModes(t *testing.T) {
	t.Parallel()
	c := startLive(t).dial()
	for _, cmd := range [][]string{
		{"CLIENT", "REPLY", "SKIP"}, {"SET", "k", "1"}, {"GET", "k"},
		{"CLIENT", "REPLY", "OFF"}, {"INCR", "k"}, {"NOSUCH"}, {"INCR", "k"},
		{"CLIENT", "REPLY", "ON"}, {"GET", "k"},
	} {
		if err := c.Send(cmd...); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`$"1"`, "+OK", `$"3"`} {
		if v, err := c.Receive(); err != nil || v.String() != want {
			t.Errorf("got %s (%v), want %s", v, err, want)
		}
	}
}

func TestPasswordIsRequired(t *testing.T) {
	t.Parallel()
	l := startLive(t, "--requirepass", "secret")
	c := l.dial()
	const noAuth = "-NOAUTH Authentication required."
	expect(t, c, noAuth, "PING")
	expect(t, c, noAuth, "GET", "k")
	expect(t, c, noAuth, "MULTI")
	expect(t, c, "-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "wrong")
	expect(t, c, "-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "other", "secret")
	expect(t, c, "-WRONGPASS invalid username-password pair or user is disabled.", "HELLO", "3", "AUTH", "default", "wrong")
	if v, _ := c.Do("HELLO", "3"); !strings.HasPrefix(v.Text, "NOAUTH HELLO must be called") {
		t.Errorf("HELLO without a login: %s", v)
	}
	expect(t, c, "+OK", "AUTH", "secret")
	expect(t, c, "+PONG", "PING")
	expect(t, c, "+RESET", "RESET")
	expect(t, c, noAuth, "PING")
	if v := must(t, c, "HELLO", "3", "AUTH", "default", "secret", "SETNAME", "me"); v.Kind != '%' {
		t.Errorf("HELLO 3: %s", v)
	}
	expect(t, c, `$"me"`, "CLIENT", "GETNAME")
	if stats := must(t, c, "INFO", "stats").Text; !strings.Contains(stats, "acl_access_denied_auth:3\r\n") {
		t.Errorf("want three failed logins in:\n%s", stats)
	}
	must(t, c, "CONFIG", "SET", "requirepass", "")
	expect(t, l.dial(), "+PONG", "PING")
}

func TestSlowlogAndLatency(t *testing.T) {
	t.Parallel()
	c := startLive(t, "--slowlog-log-slower-than", "5000", "--latency-monitor-threshold", "5").dial()
	must(t, c, "CLIENT", "SETNAME", "sleepy")
	must(t, c, "DEBUG", "SLEEP", "0.02")
	v := must(t, c, "SLOWLOG", "GET", "1")
	if len(v.Elems) != 1 {
		t.Fatalf("slow log: %s", v)
	}
	e := v.Elems[0].Elems
	if took := e[2].Int(); took < 20_000 || e[3].String() != `*[$"DEBUG" $"SLEEP" $"0.02"]` || e[4].Text != c.LocalAddr().String() || e[5].Text != "sleepy" {
		t.Errorf("entry: %s", v)
	}
	latest := must(t, c, "LATENCY", "LATEST").Elems
	if !slices.ContainsFunc(latest, func(e wire.Value) bool { return e.Elems[0].Text == "command" && e.Elems[3].Int() >= 20 }) {
		t.Errorf("LATENCY LATEST: %v", latest)
	}
	if n := len(must(t, c, "LATENCY", "HISTORY", "command").Elems); n == 0 {
		t.Error("LATENCY HISTORY is empty")
	}
	must(t, c, "CONFIG", "SET", "slowlog-log-slower-than", "-1") // a preempted RESET would be logged
	expect(t, c, ":1", "LATENCY", "RESET", "command")
	expect(t, c, "+OK", "SLOWLOG", "RESET")
	expect(t, c, ":0", "SLOWLOG", "LEN")
	// The commands of a transaction are logged, but EXEC itself is not.
	must(t, c, "CONFIG", "SET", "slowlog-log-slower-than", "0")
	must(t, c, "MULTI")
	must(t, c, "SET", "k", "v")
	must(t, c, "EXEC")
	must(t, c, "CONFIG", "SET", "slowlog-log-slower-than", "-1")
	text := must(t, c, "SLOWLOG", "GET").String()
	if !strings.Contains(text, `*[$"SET" $"k" $"v"]`) || strings.Contains(text, `"EXEC"`) {
		t.Errorf("slow log: %s", text)
	}
}

// TestCommandLog checks that large requests and replies, including those in scripts and
// transactions, are logged with their size, and that the slow entries are those of SLOWLOG.
func TestCommandLog(t *testing.T) {
	t.Parallel()
	c := startLive(t, "--commandlog-request-larger-than", "1000", "--commandlog-large-reply-max-len", "3").dial()
	must(t, c, "CLIENT", "SETNAME", "porter")
	value := strings.Repeat("v", 1000)
	must(t, c, "SET", "k", value)
	must(t, c, "GET", "k")
	expect(t, c, ":0", "COMMANDLOG", "LEN", "large-reply")
	expect(t, c, "+OK", "CONFIG", "SET", "commandlog-reply-larger-than", "1000")
	e := must(t, c, "COMMANDLOG", "GET", "-1", "LARGE-request").Elems
	if len(e) != 1 || len(e[0].Elems) != 6 {
		t.Fatalf("large requests: %v", e)
	}
	sent := len("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1000\r\n\r\n") + len(value)
	if e := e[0].Elems; e[2].Int() != int64(sent) || e[3].Elems[2].Text != value[:128]+"... (872 more bytes)" || e[4].Text != c.LocalAddr().String() || e[5].Text != "porter" {
		t.Errorf("the entry: %v", e)
	}
	must(t, c, "GET", "k")
	must(t, c, "EVAL", "redis.call('GETEX', KEYS[1]) return 1", "1", "k")
	must(t, c, "MULTI")
	must(t, c, "GETRANGE", "k", "0", "-1")
	must(t, c, "EXEC")
	e = must(t, c, "COMMANDLOG", "GET", "5", "large-reply").Elems
	if len(e) != 3 || e[0].Elems[3].Elems[0].Text != "GETRANGE" || e[0].Elems[2].Int() != int64(len("$1000\r\n\r\n")+len(value)) ||
		e[1].Elems[3].Elems[0].Text != "GETEX" || e[2].Elems[3].Elems[0].Text != "GET" {
		t.Errorf("large replies: %v", e)
	}
	expect(t, c, "+OK", "COMMANDLOG", "RESET", "large-reply")
	expect(t, c, ":0", "COMMANDLOG", "LEN", "large-reply")
	expect(t, c, ":1", "COMMANDLOG", "LEN", "large-request")
	expect(t, c, `*[$"slowlog-max-len" $"128"]`, "CONFIG", "GET", "slowlog-max-len")
	expect(t, c, "+OK", "CONFIG", "SET", "commandlog-slow-execution-max-len", "3")
	expect(t, c, `*[$"slowlog-max-len" $"3"]`, "CONFIG", "GET", "slowlog-max-len")
	must(t, c, "DEBUG", "SLEEP", "0.02")
	must(t, c, "CONFIG", "SET", "commandlog-execution-slower-than", "-1")
	if slow := must(t, c, "COMMANDLOG", "GET", "1", "slow").String(); slow != must(t, c, "SLOWLOG", "GET", "1").String() {
		t.Errorf("slow commands: %s", slow)
	}
	expect(t, c, "-ERR count should be greater than or equal to -1", "COMMANDLOG", "GET", "-2", "slow")
	expect(t, c, "-ERR type should be one of the following: slow, large-request, large-reply", "COMMANDLOG", "LEN", "large")
}

// TestCommandsAreLoggedOnce covers a script that calls a slow command (KEYS) and so runs again on a
// worker. A reply that is never sent must not appear in the large reply log.
func TestCommandsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	c := startLive(t, "--commandlog-reply-larger-than", "1000", "--slowlog-log-slower-than", "-1").dial()
	must(t, c, "SET", "k", strings.Repeat("v", 1000))
	const becomesSlow = "redis.call('GET', KEYS[1]) return redis.call('KEYS', 'none')"
	must(t, c, "EVAL", becomesSlow, "1", "k")
	expect(t, c, ":1", "COMMANDLOG", "LEN", "large-reply")
	must(t, c, "CONFIG", "SET", "slowlog-log-slower-than", "0")
	must(t, c, "EVAL", becomesSlow, "1", "k")
	must(t, c, "MULTI")
	must(t, c, "GET", "k")
	must(t, c, "EXEC")
	must(t, c, "CONFIG", "SET", "slowlog-log-slower-than", "-1")
	expect(t, c, ":3", "COMMANDLOG", "LEN", "large-reply")
	var slow []string
	for _, e := range must(t, c, "SLOWLOG", "GET").Elems {
		slow = append(slow, e.Elems[3].Elems[0].Text)
	}
	if got := strings.Join(slow, " "); got != "GET MULTI EVAL KEYS GET CONFIG" {
		t.Errorf("slow commands, newest first: %s", got)
	}
	for _, line := range []string{"CLIENT REPLY SKIP", "GET k", "CLIENT REPLY OFF", "GET k", "CLIENT REPLY ON"} {
		if err := c.Send(strings.Fields(line)...); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	if v, err := c.Receive(); err != nil || v.String() != "+OK" {
		t.Fatal(v, err)
	}
	expect(t, c, ":3", "COMMANDLOG", "LEN", "large-reply")
}

func TestClientListFields(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	c := l.dial()
	must(t, c, "CLIENT", "SETNAME", "me")
	must(t, c, "CLIENT", "SETINFO", "LIB-NAME", "mylib")
	must(t, c, "CLIENT", "SETINFO", "lib-ver", "1.0")
	must(t, c, "SELECT", "3")
	must(t, c, "WATCH", "k")
	must(t, c, "MULTI")
	must(t, c, "SET", "k", "v")
	other := l.dial()
	line := ""
	poll.Until(t, "the reply is sent", func() bool {
		line = strings.TrimSpace(must(t, other, "CLIENT", "LIST", "ID", "1").Text)
		return strings.Contains(line, " obl=0 ")
	})
	// Redis 7.2's fields, in its order.
	want := regexp.MustCompile(`^id=1 addr=127\.0\.0\.1:\d+ laddr=` + regexp.QuoteMeta(l.addr) + ` fd=-?\d+ name=me age=\d+ idle=\d+ flags=x db=3 ` +
		`sub=0 psub=0 ssub=0 multi=1 qbuf=\d+ qbuf-free=\d+ argv-mem=\d+ multi-mem=\d+ rbs=\d+ rbp=\d+ obl=\d+ oll=0 omem=\d+ tot-mem=\d+ ` +
		`events=r cmd=set user=default redir=-1 resp=2 lib-name=mylib lib-ver=1\.0$`)
	if !want.MatchString(line) {
		t.Errorf("CLIENT LIST:\n%s\nwant\n%s", line, want)
	}
}

func TestShutdownCallsHook(t *testing.T) {
	t.Parallel()
	for args, how := range map[string]node.Stop{
		"SHUTDOWN": {}, "SHUTDOWN SAVE NOW": {Now: true}, "SHUTDOWN NOSAVE FORCE": {NoSave: true},
	} {
		l := startLive(t)
		c := l.dial()
		if err := errors.Join(c.Send(strings.Fields(args)...), c.Flush()); err != nil {
			t.Fatal(err)
		}
		if got := <-l.shutdown; got != how {
			t.Errorf("%s: got shutdown request %+v", args, got)
		}
	}
}

// TestOptimisticLocking increments counters under WATCH while other clients read everything, and
// checks that each successful EXEC counts exactly once.
func TestOptimisticLocking(t *testing.T) {
	t.Parallel()
	l := startLive(t)
	const clients, counters = 8, 3
	rounds := seeds.Cases(150)
	var done sync.WaitGroup
	var mu sync.Mutex
	won := map[string]int{}
	for i := range clients {
		c := l.dial()
		done.Go(func() {
			for j := range rounds {
				key := fmt.Sprint("counter", (i+j)%counters)
				must(t, c, "WATCH", key)
				n, _ := strconv.Atoi(must(t, c, "GET", key).Text)
				must(t, c, "MULTI")
				must(t, c, "SET", key, strconv.Itoa(n+1))
				must(t, c, "INCR", "commits")
				if v := must(t, c, "EXEC"); !v.Null {
					mu.Lock()
					won[key]++
					won["commits"]++
					mu.Unlock()
				}
			}
		})
	}
	observer := l.dial()
	done.Go(func() {
		for range seeds.Cases(50) {
			must(t, observer, "CLIENT", "LIST")
			must(t, observer, "INFO", "everything")
			must(t, observer, "LATENCY", "HISTOGRAM")
			must(t, observer, "MEMORY", "STATS")
		}
	})
	done.Wait()
	for key, n := range won {
		if got := must(t, observer, "GET", key).Text; got != strconv.Itoa(n) {
			t.Errorf("%s: got %s, want %d, the number of successful transactions", key, got, n)
		}
	}
	if won["commits"] == 0 || won["commits"] == clients*rounds {
		t.Logf("%d of %d transactions succeeded: no conflicts were seen", won["commits"], clients*rounds)
	}
}

func TestInfoCounts(t *testing.T) {
	t.Parallel()
	c := startLive(t).dial()
	for _, cmd := range []string{"SET k v", "GET k", "GET k", "GET nokey", "MGET k nokey", "EXISTS nokey", "SET k2 v EX 1000", "INCR k", "GETEX k", "GETDEL nokey"} {
		if _, err := c.Do(strings.Fields(cmd)...); err != nil {
			t.Fatal(err)
		}
	}
	text := must(t, c, "INFO", "everything").Text
	for _, want := range []string{"keyspace_hits:4\r\n", "keyspace_misses:4\r\n", "connected_clients:1\r\n", "total_error_replies:1\r\n",
		"errorstat_ERR:count=1\r\n", "cairn_version:1.2.3\r\n", "redis_version:7.2.4\r\n", "db0:keys=2,expires=1,avg_ttl="} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in INFO", want)
		}
	}
	if i, j := strings.Index(text, "\r\nused_memory:"), strings.Index(text, "\r\nused_memory_"); i < 0 || j < i {
		t.Error("used_memory must come before used_memory_*")
	}
	for _, field := range []string{"used_memory", "used_memory_rss", "total_system_memory", "process_id", "total_net_input_bytes", "total_reads_processed"} {
		if m := regexp.MustCompile("\r\n" + field + `:(\d+)\r\n`).FindStringSubmatch(text); m == nil || m[1] == "0" {
			t.Errorf("%s is missing or zero: %v", field, m)
		}
	}
	if strings.Count(text, "\n") != strings.Count(text, "\r\n") {
		t.Error("a line of INFO ends without CR LF")
	}
	// INFO includes the earlier writes of its own pipeline.
	if err := errors.Join(c.Send("SET", "k3", "v"), c.Send("INFO", "keyspace"), c.Flush()); err != nil {
		t.Fatal(err)
	}
	must2 := func() wire.Value {
		v, err := c.Receive()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	must2()
	if v := must2(); !strings.Contains(v.Text, "db0:keys=3,") {
		t.Errorf("INFO in a pipeline: got %s", v)
	}
}

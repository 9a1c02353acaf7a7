package server

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/network"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	// Many tests wait for a timeout or a disk. The -parallel flag takes precedence.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// testServer is a server with an in-memory store.
type testServer struct {
	*Server
	t    testing.TB
	addr string
	log  *logBuffer
}

// logBuffer collects the server's log output.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// setup configures the server that start creates.
type setup struct {
	portable bool
	store    func(*engine.Options)
	args     []string // directives: "--name", "value", …
	listener net.Listener
	noServe  bool // do not call Serve
	cluster  *cluster.Cluster
	prepare  func(*Server) // runs before Serve
}

func start(t testing.TB, s setup) *testServer {
	t.Helper()
	if s.noServe { // the test turns the first loop itself
		s.args = append([]string{"--io-threads", "1", "--cold-io-threads", "1"}, s.args...)
	}
	conf, _, err := config.Load("", append([]string{"--dir", t.TempDir(), "--enable-debug-command", "yes"}, s.args...))
	if err != nil {
		t.Fatal(err)
	}
	o := engine.DefaultOptions()
	// Memtables count against the cache, so leave space for blocks.
	o.FS, o.CacheBytes, o.MemTableBytes, o.RecordCacheBytes = vfs.NewMem(), 128<<20, 4<<20, 32<<20
	o.FreeSpaceReserve = 1
	o.ExpireFields, o.Spread = types.ExpireFields, types.Spread
	if s.store != nil {
		s.store(&o)
	}
	store, err := engine.Open(conf.Dir(), o)
	if err != nil {
		t.Fatal(err)
	}
	if s.listener == nil {
		if s.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	log := &logBuffer{}
	srv, err := New(Options{
		Config: conf, Store: store, Cluster: s.cluster, RunID: strings.Repeat("a", 40), portable: s.portable,
		Listeners: []net.Listener{s.listener}, Logger: slog.New(slog.NewTextHandler(log, nil)),
		StoreOptions: func() engine.Options { return o },
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.prepare != nil {
		s.prepare(srv)
	}
	ended := make(chan error, 1)
	if s.noServe {
		ended <- ErrClosed
	} else {
		go func() { ended <- srv.Serve() }()
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := srv.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		select {
		case err := <-ended:
			if !errors.Is(err, ErrClosed) {
				t.Errorf("serve: %v", err)
			}
		case <-ctx.Done():
			t.Fatal("Serve did not return")
		}
		if n := srv.node.Clients.Len(); n != 0 {
			t.Errorf("got %d remaining sessions, want 0", n)
		}
		if n := srv.node.ClientMemory.Used(); n != 0 {
			t.Errorf("got %d reserved bytes, want 0", n)
		}
		if err := srv.Store().Close(); err != nil && s.store == nil {
			t.Errorf("close: %v", err)
		}
		srv, s = nil, setup{} // package testing retains the cleanup functions of parallel tests
	})
	return &testServer{Server: srv, t: t, addr: s.listener.Addr().String(), log: log}
}

func (s *testServer) dial() *wire.Conn {
	s.t.Helper()
	c, err := wire.Dial(s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = c.Close() })
	return c
}

// do runs a command and returns the reply as text.
func do(t testing.TB, c *wire.Conn, line string) string {
	t.Helper()
	v, err := c.Do(strings.Fields(line)...)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return v.String()
}

func expect(t testing.TB, c *wire.Conn, line, want string) {
	t.Helper()
	if got := do(t, c, line); got != want {
		t.Fatalf("%s: got %s, want %s", line, got, want)
	}
}

// allDrivers runs fn on one epoll loop, on three, and on the portable driver. With -short it omits
// the single loop, which has no races that three loops do not have.
func allDrivers(t *testing.T, fn func(t *testing.T, s setup)) {
	if testing.Short() {
		withDrivers(t, fn, "loops", "portable")
		return
	}
	withDrivers(t, fn, "loop", "loops", "portable")
}

// mainDrivers is allDrivers for expensive tests. Only a soak run includes the single loop.
func mainDrivers(t *testing.T, fn func(t *testing.T, s setup)) {
	if soak.Enabled {
		allDrivers(t, fn)
		return
	}
	withDrivers(t, fn, "loops", "portable")
}

// oneDriver is for tests that do not depend on how connections are handled. Only a soak run repeats
// them on the other drivers.
func oneDriver(t *testing.T, fn func(t *testing.T, s setup)) {
	if soak.Enabled {
		allDrivers(t, fn)
		return
	}
	withDrivers(t, fn, "loops")
}

func withDrivers(t *testing.T, fn func(t *testing.T, s setup), names ...string) {
	t.Parallel()
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := drivers[name]
			s.args = slices.Clone(s.args)
			fn(t, s)
		})
	}
}

// newRand returns a generator with the test's next seed. Each goroutine needs its own.
func newRand(t testing.TB) *rand.Rand { return rand.New(rand.NewPCG(seeds.Next(t), 0)) }

var drivers = map[string]setup{
	"loop":     {},
	"loops":    {args: []string{"--io-threads", "3"}},
	"portable": {portable: true},
}

// readToEnd returns the bytes that the server sends until it closes the connection.
func readToEnd(t testing.TB, c net.Conn) string {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	b, err := io.ReadAll(c)
	if err != nil && !strings.Contains(err.Error(), "reset") {
		t.Fatalf("%v after %.200q", err, b)
	}
	return string(b)
}

func TestBasics(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		c := start(t, s).dial()
		expect(t, c, "PING", "+PONG")
		expect(t, c, "SET k v", "+OK")
		expect(t, c, "GET k", `$"v"`)
		expect(t, c, "GET none", "$null")
		expect(t, c, "NOPE a b", "-ERR unknown command 'NOPE', with args beginning with: 'a' 'b' ")
		expect(t, c, "GET", "-ERR wrong number of arguments for 'get' command")
		expect(t, c, "CONFIG NOPE", "-ERR unknown subcommand 'NOPE'. Try CONFIG HELP.")
		expect(t, c, "CONFIG GET", "-ERR wrong number of arguments for 'config|get' command")
		expect(t, c, "MSET a 1 b 2 {c}1 3", "+OK")
		expect(t, c, "DBSIZE", ":4")
		expect(t, c, "FLUSHALL", "+OK")
		expect(t, c, "DBSIZE", ":0")
	})
}

// Replies are in request order however the input is split, and each command sees the writes of
// earlier ones.
func TestPipelineOrder(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		var wg sync.WaitGroup
		for client := range 4 {
			c, random := srv.dial(), newRand(t)
			wg.Go(func() {
				if err := checkPipeline(c, client, random); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	})
}

func checkPipeline(c *wire.Conn, client int, random *rand.Rand) error {
	key := fmt.Sprintf("key%d", client)
	var want []string
	counter := 0
	for range seeds.Cases(3000) {
		switch random.IntN(6) {
		case 0:
			c.Send("PING")
			want = append(want, "+PONG")
		case 1:
			c.Send("GET", key)
			if counter == 0 {
				want = append(want, "$null")
			} else {
				want = append(want, "$"+strconv.Quote(strconv.Itoa(counter)))
			}
		case 2: // runs on a worker
			c.Send("DEBUG", "SLEEP", "0")
			want = append(want, "+OK")
		default:
			counter++
			c.Send("INCR", key)
			want = append(want, fmt.Sprintf(":%d", counter))
		}
		if random.IntN(50) == 0 {
			if err := c.Flush(); err != nil {
				return err
			}
		}
	}
	if err := c.Flush(); err != nil {
		return err
	}
	for i, w := range want {
		v, err := c.Receive()
		if err != nil {
			return fmt.Errorf("reply %d: %w", i, err)
		}
		if v.String() != w {
			return fmt.Errorf("reply %d: %s, want %s", i, v, w)
		}
	}
	return nil
}

// Concurrent increments of the same keys from many connections are not lost.
func TestConcurrentIncrements(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		const clients, each = 8, 300
		var wg sync.WaitGroup
		for range clients {
			c := srv.dial()
			wg.Go(func() {
				for i := range each {
					c.Send("INCR", fmt.Sprintf("n%d", i%3))
					c.Send("MULTI")
					c.Send("INCR", "x")
					c.Send("INCR", "y")
					c.Send("EXEC")
				}
				if err := c.Flush(); err != nil {
					t.Error(err)
				}
				for range each * 5 {
					if v, err := c.Receive(); err != nil || v.IsError() {
						t.Errorf("%v, %v", v, err)
						return
					}
				}
			})
		}
		wg.Wait()
		c := srv.dial()
		expect(t, c, "MGET n0 n1 n2 x y", fmt.Sprintf(`*[$"%[1]d" $"%[1]d" $"%[1]d" $"%[2]d" $"%[2]d"]`, clients*each/3, clients*each))
	})
}

// A slow command blocks only its own connection.
func TestSlowCommandDoesNotBlockOthers(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		slow, other := srv.dial(), srv.dial()
		defer srv.node.Cancel() // ends the sleep
		send(t, slow, "DEBUG SLEEP 600", "PING")
		poll.Until(t, "the slow command runs", func() bool { return runs(srv, "debug") })
		for range 10 {
			expect(t, other, "SET k v", "+OK")
		}
		expectSilence(t, "got a reply during the sleep", slow)
	})
}

func TestTransactions(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		a, b := srv.dial(), srv.dial()
		expect(t, a, "EXEC", "-ERR EXEC without MULTI")
		expect(t, a, "MULTI", "+OK")
		expect(t, a, "SET k 1", "+QUEUED")
		expect(t, a, "INCR k", "+QUEUED")
		expect(t, b, "GET k", "$null")
		expect(t, a, "EXEC", "*[+OK :2]")
		expect(t, a, "WATCH k", "+OK")
		expect(t, b, "SET k 5", "+OK")
		expect(t, a, "MULTI", "+OK")
		expect(t, a, "INCR k", "+QUEUED")
		expect(t, a, "EXEC", "*null")
		expect(t, a, "MULTI", "+OK")
		expect(t, a, "NOPE", "-ERR unknown command 'NOPE', with args beginning with: ")
		expect(t, a, "SET k 9", "+QUEUED")
		expect(t, a, "EXEC", "-EXECABORT Transaction discarded because of previous errors.")
		expect(t, a, "GET k", `$"5"`)
		expect(t, a, "MULTI", "+OK")
		expect(t, a, "KEYS *", "+QUEUED")
		expect(t, a, "FLUSHALL", "+QUEUED")
		expect(t, a, "DBSIZE", "+QUEUED")
		expect(t, a, "EXEC", `*[*[$"k"] +OK :0]`)
	})
}

func TestAuth(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--requirepass", "secret")
		c := start(t, s).dial()
		expect(t, c, "GET k", "-NOAUTH Authentication required.")
		expect(t, c, "NOPE", "-ERR unknown command 'NOPE', with args beginning with: ")
		expect(t, c, "AUTH secret", "+OK")
		expect(t, c, "SET k "+strings.Repeat("v", 20000), "+OK")
	})
}

func TestReplyModes(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		c := start(t, s).dial()
		c.Send("CLIENT", "REPLY", "OFF")
		c.Send("SET", "k", "1")
		c.Send("NOPE")
		c.Send("CLIENT", "REPLY", "ON")
		c.Send("CLIENT", "REPLY", "SKIP")
		c.Send("INCR", "k")
		c.Send("GET", "k")
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"+OK", `$"2"`} {
			if v, err := c.Receive(); err != nil || v.String() != want {
				t.Errorf("%v, %v; want %s", v, err, want)
			}
		}
	})
}

func TestClientPause(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		a, b := srv.dial(), srv.dial()
		expect(t, a, "CLIENT PAUSE 60000 WRITE", "+OK")
		b.Send("GET", "k")
		b.Send("SET", "k", "v")
		b.Send("GET", "k")
		if err := b.Flush(); err != nil {
			t.Fatal(err)
		}
		if v, err := b.Receive(); err != nil || v.String() != "$null" {
			t.Fatalf("%v, %v", v, err)
		}
		expect(t, a, "GET k", "$null")
		expect(t, a, "CLIENT UNPAUSE", "+OK")
		for _, want := range []string{"+OK", `$"v"`} {
			if v, err := b.Receive(); err != nil || v.String() != want {
				t.Errorf("%v, %v; want %s", v, err, want)
			}
		}
		expect(t, a, "CLIENT PAUSE 50", "+OK")
		expect(t, b, "GET k", `$"v"`)
	})
}

// TestClientPauseAndScripts checks that CLIENT PAUSE WRITE allows scripts that declare no-writes
// and pauses all others, however they are called, alone or in MULTI.
func TestClientPauseAndScripts(t *testing.T) {
	const (
		undeclared = "return redis.call('incr', KEYS[1])"
		writes     = "#!lua\n" + undeclared
		reads      = "#!lua flags=no-writes\nreturn redis.call('exists', KEYS[1])"
		library    = `#!lua name=flags
			redis.register_function('writes', function(keys) return redis.call('incr', keys[1]) end)
			redis.register_function{function_name = 'reads', flags = {'no-writes'},
				callback = function(keys) return redis.call('exists', keys[1]) end}`
	)
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		admin := srv.dial()
		load := func(container, code string) string {
			v, err := admin.Must(container, "LOAD", code)
			if err != nil {
				t.Fatal(err)
			}
			return v.Text
		}
		load("FUNCTION", library)
		reading := [][2]string{{"EVAL", reads}, {"EVALSHA", load("SCRIPT", reads)}, {"FCALL", "reads"}}
		writing := [][2]string{
			{"EVAL", writes}, {"EVALSHA", load("SCRIPT", writes)}, {"FCALL", "writes"},
			{"EVAL", undeclared}, {"EVALSHA", load("SCRIPT", undeclared)},
		}
		// send returns once the server has read the call. The returned function waits for it to
		// finish.
		send := func(call [2]string, multi bool) (result func() string) {
			c, requests := srv.dial(), [][]string{{call[0], call[1], "1", "n"}}
			if multi {
				requests = [][]string{{"MULTI"}, requests[0], {"EXEC"}}
			}
			_ = c.Send("PING")
			for _, request := range requests {
				_ = c.Send(request...)
			}
			if err := c.Flush(); err != nil {
				t.Fatal(err)
			}
			receive := func(n int) (v wire.Value) {
				for range n {
					var err error
					if v, err = c.Receive(); err != nil || v.IsError() {
						t.Fatalf("%q: %v, %v", requests, v, err)
					}
				}
				return v
			}
			receive(1)
			return func() string { return receive(len(requests)).String() }
		}

		expect(t, admin, "CLIENT PAUSE 600000 WRITE", "+OK")
		var held []func() string
		for _, call := range writing {
			held = append(held, send(call, false), send(call, true))
		}
		for _, call := range reading {
			if alone, multi := send(call, false)(), send(call, true)(); alone != ":0" || multi != "*[:0]" {
				t.Errorf("%q saw a write during the pause: got %s, in MULTI %s", call, alone, multi)
			}
		}
		expect(t, admin, "GET n", "$null")
		expect(t, admin, "CLIENT UNPAUSE", "+OK")
		for _, result := range held {
			result()
		}
		expect(t, admin, "GET n", fmt.Sprintf(`$"%d"`, len(held)))
	})
}

func TestClientKill(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		a := srv.dial()
		expect(t, a, "PING", "+PONG")
		for _, before := range []string{"PING", "DEBUG SLEEP 0.2"} {
			b := srv.dial()
			id := do(t, b, "CLIENT ID")
			b.Send(strings.Fields(before)...)
			if err := b.Flush(); err != nil {
				t.Fatal(err)
			}
			expect(t, a, "CLIENT KILL ID "+strings.TrimPrefix(id, ":"), ":1")
			readToEnd(t, b)
		}
		poll.Until(t, "the killed clients are removed", func() bool { return srv.node.Clients.Len() == 1 })
	})
}

// A handler panic closes the connection but does not crash the process.
func TestPanic(t *testing.T) {
	t.Parallel()
	for name, s := range drivers {
		t.Run(name, func(t *testing.T) {
			s.prepare = func(srv *Server) {
				row := srv.Commands().Find([]byte("msetnx"))
				run := row.Run
				row.Run = func(c *command.Ctx) {
					run(c)
					panic("injected panic")
				}
			}
			srv := start(t, s)
			a, b := srv.dial(), srv.dial()
			expect(t, b, "SET other 1", "+OK")
			a.Send("SET", "first", "1")
			a.Send("MSETNX", "k", "v")
			a.Send("PING")
			if err := a.Flush(); err != nil {
				t.Fatal(err)
			}
			got := readToEnd(t, a)
			if !strings.Contains(got, "internal error") || strings.Contains(got, "PONG") {
				t.Errorf("%q", got)
			}
			if log := srv.log.String(); !strings.Contains(log, "injected panic") || !strings.Contains(log, "stack=") {
				t.Errorf("log: %s", log)
			}
			expect(t, b, "GET k", "$null")
			expect(t, b, "SET k 2", "+OK")
			expect(t, b, "GET other", `$"1"`)
		})
	}
}

// A client that connects before the server is created waits and is then served.
func TestEarlyClients(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		conf, _, err := config.Load("", []string{"--port", "0"})
		if err != nil {
			t.Fatal(err)
		}
		if l, err := Listen(network.System{}, conf); err != nil || len(l) > 0 {
			t.Errorf("%v, %v without a port", l, err)
		}
		if s.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		c, err := wire.Dial(s.listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Send("SET", "k", "v")
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		start(t, s)
		if v, err := c.Receive(); err != nil || v.String() != "+OK" {
			t.Errorf("%v, %v", v, err)
		}
	})
}

func TestUnixSocket(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		l, err := listenUnix(testnode.SocketPath(t), 0o600, "")
		if err != nil {
			t.Fatal(err)
		}
		s.listener = l
		c := start(t, s).dial()
		expect(t, c, "SET k v", "+OK")
	})
}

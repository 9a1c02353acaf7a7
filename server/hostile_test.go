package server

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// malformed lists requests whose replies must match Redis's byte for byte, until the connection
// closes.
var malformed = []string{
	"*1\r\n$9223372036854775807\r\n", "*3000000000\r\n", "*2147483648\r\n", "*0\r\nPING\r\n", "*-1\r\nPING\r\n",
	"*-10\r\n\r\n\r\nPING\r\n", "*\r\n", "*a\r\n", "*01\r\n", "*+1\r\n", "* 1\r\n", "*1 \r\n", "*9223372036854775808\r\n",
	"*1\r\n$-1\r\n", "*1\r\n$a\r\n", "*1\r\n$\r\n", "*1\r\n$01\r\nx\r\n", "*1\r\n$00\r\n\r\n", "*1\r\n$536870913\r\n",
	"*1\r\nPING\r\n", "*1\r\n:1\r\n", "*1\r\n\r\n", "*2\r\n$4\r\nECHO\r\n*1\r\n", "*1\r\n\xff\r\n",
	"*1\r\n$4\r\nPINGxx*1\r\n$4\r\nPING\r\n", "*1\rx$4\rxPING\r\n",
	"PING\n", "PING\r\n", "\r\n\r\nPING\r\n", "  PING  \r\n", "ping \"\\x41\\n\\\"\" \r\n", "ping 'a\\'b'\r\n", "ping ''\r\n", "ping \"\"\r\n",
	"ping \"a\r\n", "ping 'a\r\n", "ping \"a\"b\r\n", "ping 'a'b\r\n", "ping a\"b c\"\r\n", "ping \"\\x4\"\r\n", "ping \"\\\r\n",
	"*" + strings.Repeat("1", 70000), "*1\r\n$" + strings.Repeat("1", 70000), "*1\r\n" + strings.Repeat("x", 70000), strings.Repeat("x", 70000),
	"nope\r\n", "nope 'a b' c\r\n", "*2\r\n$4\r\nno\r\n\r\n$3\r\na\r\nb\r\n", "nope " + strings.Repeat("x", 200) + " y\r\n",
	"nope " + strings.Repeat("abc ", 60) + "\r\n", strings.Repeat("n", 200) + " a\r\n", "nope \"a\\x00b\" c\r\n", "\"no\\x00pe\" c\r\n", "\"\" a\r\n",
	"get\r\n", "GET a b\r\n", "CONFIG\r\n", "config nope a\r\n", "config get\r\n", "client " + strings.Repeat("x", 200) + "\r\n", "object\r\n", "object nope k\r\n",
	"POST / HTTP/1.1\r\nHost: x\r\n\r\n", "GET / HTTP/1.1\r\n\r\nHost: x\r\nPING\r\n",
	"quit\r\nPING\r\n", "QUIT now\r\n",
	"multi\r\nnope\r\nget\r\nset k v\r\nexec\r\n", "multi\r\nmulti\r\nwatch k\r\nset k v\r\nexec\r\nget k\r\n", "exec\r\ndiscard\r\n", "multi\r\nset k v\r\ndiscard\r\nexec\r\n",
	"multi\r\nexec a\r\nset k v\r\nexec\r\n", "multi\r\n",
	"client reply off\r\nping\r\nclient reply on\r\nping\r\nclient reply skip\r\nping\r\nping\r\n", "client reply skip\r\nnope\r\nping\r\n",
	"client reply off\r\n*1\r\nPING\r\n",
}

// finish sends input, closes the write side, and returns the entire response.
func finish(t testing.TB, addr, input string) string {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = c.Write([]byte(input))
	_ = c.(*net.TCPConn).CloseWrite()
	return readToEnd(t, c)
}

func TestMalformedLikeRedis(t *testing.T) {
	redis := testnode.StartRedis(t)
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		for _, in := range malformed {
			want, got := finish(t, redis.Addr(), "select 3\r\n"+in), finish(t, srv.addr, "select 3\r\n"+in)
			if got != want {
				t.Errorf("%.60q (%d bytes)\ngot  %q\nwant %q", in, len(in), got, want)
			}
		}
	})
}

func TestMalformedUnauthenticated(t *testing.T) {
	redis := testnode.StartRedis(t, "--requirepass", "secret")
	allDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--requirepass", "secret")
		srv := start(t, s)
		for _, in := range []string{"*11\r\n", "*10\r\n$16385\r\n", "ping\r\n", "get\r\n", "nope\r\n", "multi\r\n", "auth x\r\nauth secret\r\nping\r\n", "quit\r\n"} {
			want, got := finish(t, redis.Addr(), in), finish(t, srv.addr, in)
			if got != want {
				t.Errorf("%.60q\ngot  %q\nwant %q", in, got, want)
			}
		}
	})
}

// A peer that sends one byte at a time is answered and uses almost no resources.
func TestByteAtATime(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		c := start(t, s).dial()
		for _, b := range []byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nhello\r\nGET k\r\n") {
			if _, err := c.Write([]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		for _, want := range []string{"+OK", `$"hello"`} {
			if v, err := c.Receive(); err != nil || v.String() != want {
				t.Fatalf("%v, %v; want %s", v, err, want)
			}
		}
	})
}

func TestQueryBufferLimit(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--client-query-buffer-limit", "1mb")
		srv := start(t, s)
		c := srv.dial()
		_, _ = c.Write([]byte("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3000000\r\n"))
		_, _ = c.Write(make([]byte, 2<<20)) // fails if the server has already closed
		if got := readToEnd(t, c); got != "" {
			t.Errorf("%q", got)
		}
		if n := srv.node.Stats.QueryLimit.Load(); n != 1 {
			t.Errorf("query_buffer_limit_disconnections: %d", n)
		}
		expect(t, srv.dial(), "PING", "+PONG")
	})
}

// Input that arrives faster than it is processed stays in the kernel's buffers.
func TestInputIsBounded(t *testing.T) {
	t.Parallel()
	// On a busy machine, the client may pause for longer than the default.
	srv := start(t, setup{prepare: func(s *Server) { s.readAheadDelay = time.Minute }})
	c, other := srv.dial(), srv.dial()
	expect(t, other, "SET big "+strings.Repeat("x", 1<<20), "+OK")
	request := bytes.Repeat([]byte("GET big\r\n"), 1000)
	go func() {
		for range 200 {
			if _, err := c.Write(request); err != nil {
				return
			}
		}
	}()
	for range seeds.Cases(soak.Size(100, 300)) {
		if v, err := c.Receive(); err != nil || len(v.Text) != 1<<20 {
			t.Fatalf("%d bytes, %v", len(v.Text), err)
		}
		srv.node.Clients.Each(func(s *clients.Client) bool {
			if held := s.QueryBuf.Load() + s.QueryFree.Load(); held > 1<<20 {
				t.Errorf("%d bytes of requests are buffered", held)
				return false
			}
			return true
		})
	}
	_ = c.Close()
}

// The output buffered for a peer that never reads is bounded, and other clients are unaffected.
func TestPeerThatNeverReads(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		c, other := srv.dial(), srv.dial()
		expect(t, other, "SET big "+strings.Repeat("x", 1<<20), "+OK")
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			request := bytes.Repeat([]byte("GET big\r\n"), 1000)
			for range 20 { // 20 GB of replies
				if _, err := c.Write(request); err != nil {
					return
				}
			}
		}()
		poll.Until(t, "replies are pending", func() bool { return srv.unsent() > 0 || s.portable })
		for range 100 {
			expect(t, other, "SET k v", "+OK")
		}
		if n := srv.unsent(); n > maxBacklog+4<<20 {
			t.Errorf("%d bytes of replies are pending", n)
		}
		_ = c.Close()
		<-sent
		poll.Until(t, "the connection is closed", func() bool { return srv.node.Clients.Len() == 1 && srv.reserved() == 0 })
	})
}

// A client may send a long pipeline before it reads the first reply.
func TestLongPipelineIsAccepted(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	srv := start(t, setup{})
	c := srv.dial()
	expect(t, c, "SET k "+strings.Repeat("x", 100), "+OK")
	const requests = 400_000 // more requests and replies than socket buffers hold
	_ = c.SetWriteDeadline(time.Now().Add(60 * time.Second))
	if _, err := c.Write(bytes.Repeat([]byte("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"), requests)); err != nil {
		t.Fatal(err)
	}
	for i := range requests {
		if v, err := c.Receive(); err != nil || len(v.Text) != 100 {
			t.Fatalf("reply %d: %d bytes, %v", i, len(v.Text), err)
		}
	}
}

// A reply may exceed the total output budget as long as its client keeps reading.
func TestLargeReplyIsRead(t *testing.T) {
	if testing.Short() {
		t.Skip("renders 300 MB of replies")
	}
	// Test one driver at a time and discard the reply, because touching fresh memory can take ten
	// seconds per gigabyte on a virtual machine.
	for _, name := range soak.Size([]string{"loop"}, []string{"loop", "loops", "portable"}) {
		t.Run(name, func(t *testing.T) {
			c := start(t, drivers[name]).dial()
			const size = 60 << 20
			expect(t, c, fmt.Sprintf("SETRANGE k %d x", size-1), fmt.Sprintf(":%d", size))
			_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
			if _, err := c.Write([]byte("MGET k k k k k\r\nQUIT\r\n")); err != nil {
				t.Fatal(err)
			}
			want := len("*5\r\n") + 5*(len(fmt.Sprintf("$%d\r\n\r\n", size))+size) + len("+OK\r\n")
			if n, err := io.Copy(io.Discard, c); n != int64(want) || err != nil {
				t.Fatalf("%d bytes of %d, %v", n, want, err)
			}
		})
	}
}

// A client that just received a reply is not idle, however long the reply took.
func TestRepliesResetIdleTime(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		srv := start(t, s)
		worker, other := srv.dial(), srv.dial()
		if _, err := worker.Write([]byte("BLPOP jobs 0\r\n")); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the worker blocks", func() bool { return srv.node.Waiters.Any() })
		srv.node.Clients.Each(func(c *clients.Client) bool { c.LastActive.Store(1); return true })
		expect(t, other, "RPUSH jobs 1", ":1")
		if v, err := worker.Receive(); err != nil || len(v.Elems) != 2 {
			t.Fatal(v, err)
		}
		poll.Until(t, "no client counts as idle", func() bool {
			idle := false
			srv.node.Clients.Each(func(c *clients.Client) bool { idle = idle || c.LastActive.Load() == 1; return true })
			return !idle
		})
	})
}

func TestOutputLimits(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]string{"hard": "normal 2mb 0 0", "soft": "normal 0 1mb 1"} {
		t.Run(name, func(t *testing.T) {
			mainDrivers(t, func(t *testing.T, s setup) {
				s.args = append(append(s.args, "--client-output-buffer-limit"), strings.Fields(limit)...)
				srv := start(t, s)
				c, other := srv.dial(), srv.dial()
				expect(t, other, "SET big "+strings.Repeat("x", 1<<20), "+OK")
				_, _ = c.Write(bytes.Repeat([]byte("GET big\r\n"), 100))
				if s.portable && name == "hard" {
					// The portable driver stops running a slow reader's requests, so it buffers
					// little.
					return
				}
				poll.Until(t, "the connection is closed", func() bool { return srv.node.Stats.ClientOutLimit.Load() == 1 })
				expect(t, other, "PING", "+PONG")
			})
		})
	}
}

func TestMaxClients(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		s.args = append(s.args, "--maxclients", "2")
		srv := start(t, s)
		a, b := srv.dial(), srv.dial()
		expect(t, a, "PING", "+PONG")
		expect(t, b, "PING", "+PONG")
		if got := readToEnd(t, srv.dial()); got != "-ERR max number of clients reached\r\n" {
			t.Errorf("%q", got)
		}
		_ = a.Close()
		poll.Until(t, "a connection slot is free", func() bool { return srv.node.Clients.Len() == 1 })
		expect(t, srv.dial(), "PING", "+PONG")
	})
}

func TestProtectedMode(t *testing.T) {
	ip := outsideIP(t)
	l, err := net.Listen("tcp", ip+":0")
	if err != nil {
		t.Fatal(err)
	}
	srv := start(t, setup{listener: l})
	if got := readToEnd(t, srv.dial()); !strings.HasPrefix(got, "-DENIED Redis is running in protected mode") || !strings.HasSuffix(got, "outside.\r\n") {
		t.Errorf("%q", got)
	}
}

// outsideIP returns a non-loopback address of this machine.
func outsideIP(t *testing.T) string {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.To4() != nil && !n.IP.IsLoopback() {
			return n.IP.String()
		}
	}
	t.Skip("this machine has only a loopback interface")
	return ""
}

func TestIdleTimeout(t *testing.T) {
	allDrivers(t, func(t *testing.T, s setup) {
		c := start(t, s).dial()
		begin := time.Now()
		expect(t, c, "CONFIG SET timeout 1", "+OK")
		readToEnd(t, c)
		if took := time.Since(begin); took < 900*time.Millisecond { // load can only lengthen it
			t.Errorf("closed after %v", took)
		}
	})
}

// Thousands of connections use little memory each, and the active ones are served.
func TestManyConnections(t *testing.T) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	n := min(soak.Size(2000, 10_000), (int(limit.Cur)-500)/2) // both ends are in this process
	srv := start(t, setup{args: []string{"--maxclients", "20000"}})
	busy := srv.dial()
	expect(t, busy, "PING", "+PONG")
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	conns := make([]net.Conn, 0, n)
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for i := range n {
		c, err := net.Dial("tcp", srv.addr)
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, c)
		if _, err := c.Write([]byte("SET k v\r\n*2\r\n$3\r\nGE")); err != nil {
			t.Fatal(err)
		}
		if i%1000 == 0 {
			expect(t, busy, "SET busy 1", "+OK")
		}
	}
	poll.Until(t, "all are connected", func() bool { return srv.node.Clients.Len() == n+1 })
	expect(t, busy, "GET busy", `$"1"`)
	runtime.GC()
	runtime.ReadMemStats(&after)
	if each := (int(after.HeapAlloc) - int(before.HeapAlloc)) / n; each > 8<<10 {
		t.Errorf("a connection with a partial request uses %d bytes", each)
	}
	for i := 0; i < n; i += 100 {
		c := &wire.Conn{Conn: conns[i]}
		if _, err := c.Write([]byte("T\r\n$1\r\nk\r\n")); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, len("+OK\r\n$1\r\nv\r\n"))
		_ = conns[i].SetReadDeadline(time.Now().Add(time.Minute))
		for got := 0; got < len(b); {
			k, err := conns[i].Read(b[got:])
			if err != nil {
				t.Fatal(err)
			}
			got += k
		}
		if string(b) != "+OK\r\n$1\r\nv\r\n" {
			t.Fatalf("%q", b)
		}
	}
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

type session struct {
	*Client
	t       *testing.T
	out     strings.Builder
	onPrint func(text string)
}

func (s *session) Write(p []byte) (int, error) {
	if s.onPrint != nil {
		s.onPrint(string(p))
	}
	return s.out.Write(p)
}

func open(t *testing.T, addr string) *session {
	s := &session{t: t}
	s.Client = New(Options{
		Endpoint: wire.Endpoint{Addr: addr, Pin: new(wire.Pin)}, Timeout: time.Minute,
		Format: replyfmt.Text, Stdout: s, Stderr: io.Discard,
	})
	t.Cleanup(s.Close)
	return s
}

// play runs steps of the form "LINE => part of the output or error". The default is "=> OK".
func (s *session) play(steps ...string) {
	s.t.Helper()
	for _, step := range steps {
		line, want, _ := strings.Cut(step, " => ")
		s.out.Reset()
		err := s.runLine(s.t.Context(), line)
		if got := fmt.Sprint(&s.out, err); !strings.Contains(got, cmp.Or(want, "OK")) {
			s.t.Fatalf("%s: got %s", step, got)
		}
	}
}

// awaitClose waits until the client can see that the current node has closed its connection.
func (s *session) awaitClose() {
	poll.Until(s.t, "the connection is closed", func() bool { return !s.isAlive(s.links[s.addr]) })
}

func TestScripts(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCairn(t).Addr()
	for _, c := range []struct{ script, out, err string }{
		{"\ufeffSET k 'a b'\r\n\r\nGET k", "OK\n\"a b\"\n", "<nil>"},
		{"SET long " + strings.Repeat("x", 1<<20) + "\nSTRLEN long", "1048576", "<nil>"},
		{"PING\nquit\nSET never 1", "PONG\n", "<nil>"},
		{"NOSUCH\nPING", "PONG\n", "a command failed"},
		{"MULTI\nINCR k\nEXEC", "1) (error) ERR", "a command failed"},
		{"RPUSH never a\rPING\r", "carriage return", "a command failed"},
		{"SET never a\x00b", "NUL byte", "a command failed"},
		{"MULTI\nSET never 1\nSET k \"open\nEXEC", "EXECABORT", "a command failed"},
		{"MULTI\nSUBSCRIBE a b\nEXEC", "EXECABORT", "a command failed"},
		{"CLIENT REPLY OFF\nPING", "support CLIENT REPLY\nPONG", "a command failed"},
		{"MULTI\nSET never 1", "QUEUED", "without EXEC"},
		{"PING\nSELECT 999\nSET never 1", "out of range", "line 2: SELECT failed"},
		{"WATCH\nMULTI\nSET never 1\nEXEC", "wrong number", "line 1: WATCH failed"},
		{"*2\r\n$4\r\nECHO\r\n$11\r\nSET never 1\r\n", "", "line 1: the input is in the Redis protocol"},
		{"UNSUBSCRIBE a b\nPING", "\"b\"\n3) (integer) 0\nPONG\n", "<nil>"},
		{"HELLO 3\nCLIENT TRACKING ON\nGET k\nSET k 1\nPING\nUNSUBSCRIBE", "OK\nPONG\n1) \"unsubscribe\"", "<nil>"},
	} {
		s := open(t, addr)
		err := s.RunScript(t.Context(), strings.NewReader(c.script))
		if !strings.Contains(s.out.String(), c.out) || !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%.80q: got %q, %v", c.script, &s.out, err)
		}
	}
	s := open(t, addr)
	partial := io.MultiReader(strings.NewReader("SET never trunc"), iotest.ErrReader(io.ErrNoProgress))
	if err := s.RunScript(t.Context(), partial); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("read error: got %v", err)
	}
	s.opts.FromTerminal = true
	s.play("SET never " + strings.Repeat("x", truncatedLine-len("SET never ")) + " => truncated")
	s.play("EXISTS never => 0", "SHUTDOWN => <nil>")
}

// In a cluster of two, the first node has key b, and the second has key a, in slot 15495.
func TestCluster(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	first, second := nodes[0].Addr(), nodes[1].Addr()
	t.Run("settings", func(t *testing.T) {
		for _, n := range nodes {
			open(t, n.Addr()).play("ACL SETUSER ada on >pw ~* +@all -cluster")
		}
		open(t, first).play("SET a 1", "SET b 2", "HELLO 3 AUTH ada pw SETNAME me => proto", "AUTH ada wrong => WRONGPASS",
			"GET a => 1", "ACL WHOAMI => ada", "CLIENT GETNAME => me", "HGETALL {a}h => (empty hash)",
			"RESET => RESET", "GET b => 2", "ACL WHOAMI => default")
	})
	t.Run("script", func(t *testing.T) {
		open(t, first).play(`EVAL "redis.call('INCR', KEYS[1]) return {err='MOVED 15495 `+second+`'}" 1 {a}runs => SCRIPTERROR MOVED`,
			`GET {a}runs => "1"`)
	})
	t.Run("transaction", func(t *testing.T) {
		s := open(t, first)
		s.play("MULTI", "PING => QUEUED", "SET a 5 => QUEUED", "INCR a => QUEUED", "EXEC => 1) PONG\n2) OK\n3) (integer) 6", "SET b 2")
		s.play("MULTI", "SET a 0 => QUEUED", "SET b 0 => MOVED", "EXEC => EXECABORT", "GET a => 6", "GET b => 2")
		s.opts.Scope = ThisNode
		for _, change := range []string{"FLUSHALL", "CONFIG RESETSTAT", "EVAL return 0"} {
			s.play("MULTI", change+" => QUEUED", "GET a => MOVED", "EXEC => EXECABORT")
		}
		s.play("MULTI", "NOSUCH => unknown", "SET a 0 => MOVED", "EXEC => EXECABORT")
	})
	t.Run("watch", func(t *testing.T) {
		s := open(t, first)
		s.play("WATCH a", "SET a 1", "SET b 1", "MULTI", "SET a 2 => QUEUED", "EXEC => (nil)")
		s.play("WATCH a", "WATCH b => MOVED", "MULTI", "SET a 2 => QUEUED", "EXEC => EXECABORT", "GET a => 1")
	})
	t.Run("ask", func(t *testing.T) {
		id := func(n *testnode.Node) string {
			v, _ := n.Do("CLUSTER", "MYID")
			return v.Text
		}
		open(t, first).play("CLUSTER SETSLOT 15495 IMPORTING " + id(nodes[1]))
		s := open(t, second)
		s.play("CLUSTER SETSLOT 15495 MIGRATING "+id(nodes[0]), "SET {a}new 1", "CLUSTER MYID => "+id(nodes[1]),
			"MULTI", "INCR {a}new => QUEUED", "INCR {a}new => QUEUED", "EXEC => 2) (integer) 3")
	})
	t.Run("another cluster", func(t *testing.T) {
		s, other := open(t, first), testnode.StartCairn(t)
		s.play("SET b 1")
		s.Close()
		s.opts.Endpoint.Dialer = func(context.Context, string) (net.Conn, error) { return net.Dial("tcp", other.Addr()) }
		s.play("SET b 2 => another cluster")
	})
	t.Run("unreachable node", func(t *testing.T) {
		s := open(t, first)
		s.opts.Endpoint.Dialer = func(_ context.Context, addr string) (net.Conn, error) {
			if addr == second {
				return nil, syscall.ECONNREFUSED
			}
			return net.Dial("tcp", addr)
		}
		s.addr = second
		s.play("SET b 7")
		s.addr = second
		s.play("FLUSHALL => failed to connect to "+second, "GET b => 7")
	})
}

func TestReconnection(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCairn(t, "--requirepass", "pw").Addr()
	s, admin := open(t, addr), open(t, addr)
	admin.opts.Endpoint.Password = "pw"
	disconnect := func() {
		admin.play("CLIENT KILL TYPE normal => (integer)")
		s.awaitClose()
	}
	s.settings.db = "2"
	s.play("GET k => NOAUTH", "AUTH pw", "CLIENT INFO => db=2", "MULTI", "SELECT 3 => QUEUED", "EXEC")
	disconnect()
	s.play("CLIENT INFO => db=3", "MULTI", "INCR k => QUEUED")
	disconnect()
	s.play("INCR k => QUEUED", "EXEC => connection was lost", "WATCH k")
	disconnect()
	s.play("MULTI", "INCR k => QUEUED", "EXEC => connection was lost", "MULTI", "INCR k => QUEUED", "EXEC => (integer) 1")
}

func TestLostReply(t *testing.T) {
	testnode.Parallel(t)
	proxy := faultproxy.Start(t, testnode.StartCairn(t).Addr())
	loseReply := func(name string) {
		var done atomic.Bool
		proxy.Intercept(func(args []string) faultproxy.Fault {
			if args[0] == name && !done.Swap(true) {
				return faultproxy.LoseReply
			}
			return faultproxy.None
		})
	}
	s := open(t, proxy.Addr)
	loseReply("INCR")
	if err := s.RunScript(t.Context(), strings.NewReader("INCR n\nINCR n\n")); !strings.Contains(fmt.Sprint(err), "line 1") {
		t.Errorf("got %v", err)
	}
	loseReply("MULTI")
	s.play("MULTI => may have been executed", "INCR n => QUEUED", "EXEC => EXECABORT", `GET n => "1"`)
	loseReply("EXEC")
	s.play("MULTI", "INCR n => QUEUED", "EXEC => may have been executed", `GET n => "2"`)

	proxy.Rewrite(func(_ []string, v *wire.Value) { *v = wire.Value{Kind: '-', Text: "MOVED 1 " + proxy.Addr} })
	s.play("GET n => MOVED")
}

func TestTimeouts(t *testing.T) {
	testnode.Parallel(t)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	s := open(t, silent.Addr().String())
	s.opts.Timeout, s.opts.Endpoint.Pin = 20*time.Millisecond, nil
	s.play("SET k v => failed to connect")

	s = open(t, testnode.StartCairn(t).Addr())
	s.play("SET k v")
	s.opts.Timeout = 20 * time.Millisecond
	s.play("BLPOP list 0 => no answer within 20ms")
	s.opts.Timeout = 0
	s.play("PING => PONG")
}

func TestMessages(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartCairn(t).Addr()
	s, other := open(t, addr), open(t, addr)
	for _, protocol := range []string{"2", "3"} {
		s.play("HELLO " + protocol + " => proto")
		for _, line := range []string{"SUBSCRIBE news more", "PSUBSCRIBE n*", "MONITOR"} {
			ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
			s.onPrint = func(text string) {
				if strings.Contains(text, `"hello"`) {
					interrupt()
				} else {
					other.play("PUBLISH news hello => (integer)")
				}
			}
			if err := s.runLine(ctx, line); err != nil || !errors.Is(ctx.Err(), context.Canceled) {
				t.Fatalf("%s: %v\n%s", line, err, &s.out)
			}
			s.onPrint = nil
			s.play("SET k v")
		}
	}
	s.onPrint = func(string) { other.play("CLIENT KILL TYPE pubsub => (integer)") }
	s.play("SUBSCRIBE news => has ended")
}

func TestOutputEqualsRedisCLI(t *testing.T) {
	testnode.Parallel(t)
	program := filepath.Join(filepath.Dir(testnode.Redis8(t)), "redis-cli")
	if _, err := os.Stat(program); err != nil {
		testnode.Missing(t, "%v", err)
	}
	node := testnode.StartCairn(t, "--enable-debug-command", "yes")
	const common = `SET k "a\"\\x07\a\b\n\r\t\x00\x0c<"
MGET k none
ECHO ""
ECHO "a\r\nb"
KEYS none
EVAL "return {1,{},{ok='a'},{1,{2,3}},5,6,7,8,9,{10,11}}" 0
EVAL "return {{map={a={1,2}}},{map={a={1}}},{map={a={map={b={1,2}}}}},{map={a={}}},{map={}},{set={}}}" 0
DEBUG PROTOCOL double
DEBUG PROTOCOL null
DEBUG PROTOCOL set
DEBUG PROTOCOL map
DEBUG PROTOCOL true
DEBUG PROTOCOL verbatim
COMMAND DOCS set
`
	const notJSON = "INFO cluster\nECHO \"\\xff\"\nMULTI\nINCR k\nPING\nEXEC\nNOSUCH\n"
	for flags, format := range map[string]replyfmt.Format{
		"--no-raw -2": replyfmt.Text, "--no-raw -3": replyfmt.Text, "--raw -2": replyfmt.Raw, "--raw -3": replyfmt.Raw, "--json": replyfmt.JSON,
	} {
		s, script := open(t, node.Addr()), common
		if s.opts.Format = format; flags != "--json" {
			script += notJSON
		}
		if !strings.HasSuffix(flags, "-2") {
			s.settings.protocol = "3"
		}
		cmd := exec.Command(program, strings.Fields(fmt.Sprint(flags, " -p ", node.Port))...)
		cmd.Stdin = strings.NewReader(script)
		want, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		want = regexp.MustCompile(`(?m)^\([\d.]+s\)\n`).ReplaceAll(want, nil) // the time of a slow command
		if err := s.RunScript(t.Context(), strings.NewReader(script)); s.out.String() != string(want) {
			t.Errorf("%s: %v; got\n%s\nwant\n%s", flags, err, &s.out, want)
		}
	}
}

// Redis does not mark the errors of scripts.
func TestScriptOnRedisRunsOnce(t *testing.T) {
	testnode.Parallel(t)
	addr := testnode.StartRedis(t).Addr()
	for _, code := range []string{"MOVED", "ASK"} {
		reply := code + " 1 " + addr
		open(t, addr).play(`EVAL "redis.call('INCR', KEYS[1]) return {err=ARGV[1]}" 1 `+code+" '"+reply+"' => SCRIPTERROR "+reply,
			"GET "+code+` => "1"`)
	}
}

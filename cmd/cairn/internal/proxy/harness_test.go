package proxy

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

// testProxy is a proxy in the test's process.
type testProxy struct {
	*Proxy
	addr string
	stop func()
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	return l
}

func startProxy(t *testing.T, seed string, changes ...func(*Options)) *testProxy {
	t.Helper()
	return startProxyOn(t, listen(t), seed, changes...)
}

// startProxyOn also verifies that the proxy has released everything when it stops.
func startProxyOn(t *testing.T, l net.Listener, seed string, changes ...func(*Options)) *testProxy {
	t.Helper()
	o := Options{
		Seeds: []string{seed}, RetryFor: DefaultRetryFor, MaxClients: DefaultMaxClients, Memory: DefaultMemory,
		SpillLimit: DefaultSpillLimit, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
	for _, change := range changes {
		change(&o)
	}
	p, err := New(t.Context(), o)
	check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { p.Serve(ctx, l) })
	t.Cleanup(func() {
		wg.Wait()
		if used, links := p.budget.used.Load()+p.spill.used.Load(), p.stats.links.Load(); used != 0 || links != 0 {
			t.Errorf("the proxy has leaked %d bytes and %d links", used, links)
		}
	})
	return &testProxy{p, l.Addr().String(), cancel}
}

// smallMemory leaves 27 MiB for buffers.
func smallMemory(o *Options) { o.Memory = programBytes + runtimeBytes + 36<<20 }

// awaitSessions also counts the sessions of departed clients.
func (p *testProxy) awaitSessions(t *testing.T, n int) {
	t.Helper()
	poll.Until(t, fmt.Sprint(n, " sessions remain"), func() bool {
		p.sessions.mu.Lock()
		defer p.sessions.mu.Unlock()
		return len(p.sessions.connected)+len(p.sessions.departed) == n
	})
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testClient takes commands as lines of words, in which ~~ stands for a space.
type testClient struct {
	*wire.Conn
	t *testing.T
}

func connect(t *testing.T, addr string) testClient {
	t.Helper()
	c, err := wire.Dial(addr)
	check(t, err)
	c.Timeout = time.Minute
	t.Cleanup(func() { c.Close() })
	return testClient{c, t}
}

func (c testClient) send(lines ...string) {
	for _, line := range lines {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "~~", " ")
		}
		c.Send(args...)
	}
	c.Flush()
}

// closed is the result of receive after the end of the connection.
const closed = "(closed)"

func (c testClient) receive() string {
	v, err := c.Receive()
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
		return "(timeout)"
	} else if err != nil {
		return closed
	}
	return render(v)
}

func render(v wire.Value) string {
	switch {
	case v.Null:
		return "nil"
	case v.IsError():
		return "-" + v.Text
	case !strings.ContainsRune("*%~>", rune(v.Kind)):
		return v.Text
	}
	var parts []string
	for _, e := range v.Elems {
		parts = append(parts, render(e))
	}
	return "[" + strings.Join(parts, " ") + "]"
}

func (c testClient) do(line string) string {
	c.send(line)
	return c.receive()
}

// expect compares the next replies with patterns, in which ... matches any text.
func (c testClient) expect(patterns ...string) bool {
	c.t.Helper()
	for i, pattern := range patterns {
		if got := c.receive(); !matches(got, pattern) {
			c.t.Errorf("reply %d: got %.300q, want %.300q", i+1, got, pattern)
			return false
		}
	}
	return true
}

func matches(text, pattern string) bool {
	prefix, rest, wild := strings.Cut(pattern, "...")
	text, ok := strings.CutPrefix(text, prefix)
	for i := 0; ok && wild && i <= len(text); i++ {
		if matches(text[i:], rest) {
			return true
		}
	}
	return ok && !wild && text == ""
}

// play pipelines steps of the form "request => pattern", separated by newlines or semicolons.
func (c testClient) play(script string) bool {
	c.t.Helper()
	var requests, patterns []string
	for line := range strings.Lines(strings.ReplaceAll(script, ";", "\n")) {
		if request, pattern, ok := strings.Cut(strings.TrimSpace(line), " => "); ok {
			requests, patterns = append(requests, request), append(patterns, pattern)
		}
	}
	c.send(requests...)
	return c.expect(patterns...)
}

// scanAll returns the distinct keys of a complete SCAN.
func (c testClient) scanAll(options ...string) (names []string) {
	c.t.Helper()
	for cursor := "0"; ; {
		v, err := c.Must(append([]string{"SCAN", cursor}, options...)...)
		if err != nil {
			c.t.Error(err)
			return nil
		}
		names = append(names, v.Elems[1].Strings()...)
		if cursor = v.Elems[0].Text; cursor == "0" {
			slices.Sort(names)
			return slices.Compact(names)
		}
	}
}

func slotOfKey(key string) int { return int(keys.Slot([]byte(key))) }

// fakeNode owns all slots, and answers data commands from a script.
type fakeNode struct {
	addr     string
	tooOld   atomic.Bool   // it lacks CAIRN.PROXY
	release  chan struct{} // see held
	mu       sync.Mutex
	replies  []string
	requests []string
}

// These replies make a fakeNode close the connection, or stop responding on all connections.
const disconnect, hang = "(disconnect)", "(hang)"

// held, at the end of a reply, makes a fakeNode receive from its release channel first.
const held = "(held)"

// startFakeNode replaces SELF in the replies with the node's address. The last reply repeats.
func startFakeNode(t *testing.T, replies ...string) *fakeNode {
	l := listen(t)
	t.Cleanup(func() { l.Close() })
	n := &fakeNode{addr: l.Addr().String(), replies: replies, release: make(chan struct{})}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go n.serve(wire.NewConn(conn))
		}
	}()
	return n
}

func (n *fakeNode) serve(c *wire.Conn) {
	defer c.Close()
	for v, err := c.Receive(); err == nil; v, err = c.Receive() {
		switch reply := n.answer(strings.Join(strings.Fields(strings.Join(v.Strings(), " ")), " ")); reply {
		case disconnect:
			closeGracefully(c.Conn)
		case hang:
		default:
			if strings.HasSuffix(reply, held) {
				<-n.release
				reply = strings.TrimSuffix(reply, held)
			}
			_, _ = c.Write([]byte(strings.ReplaceAll(reply, "SELF", n.addr) + "\r\n"))
		}
	}
}

func (n *fakeNode) answer(request string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	reply := n.replies[min(len(n.requests), len(n.replies)-1)]
	switch _, port, _ := net.SplitHostPort(n.addr); {
	case reply == hang && len(n.requests) >= len(n.replies):
	case strings.HasPrefix(request, "CAIRN.PROXY") && !n.tooOld.Load():
		return "+OPEN process"
	case strings.HasPrefix(request, "CAIRN.PROXY"), strings.HasPrefix(request, "CAIRN.IDENTIFY"):
		return "-ERR unknown command"
	case request == "HELLO" || request == "UNWATCH" || request == "CLUSTER INFO":
		return "+OK"
	case request == "CLUSTER SLOTS":
		return fmt.Sprintf("*1\r\n*3\r\n:0\r\n:16383\r\n*3\r\n+127.0.0.1\r\n:%s\r\n+id", port)
	default:
		n.requests = append(n.requests, request)
	}
	return reply
}

func (n *fakeNode) received() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.requests, "; ")
}

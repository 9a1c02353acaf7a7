// Package faultproxy is a RESP proxy for tests that makes chosen commands to a node or a cluster
// fail.
package faultproxy

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Fault is the fate of a command.
type Fault int

// The faults.
const (
	None      Fault = iota
	Reject          // reply with Rejection instead of executing the command
	LoseReply       // execute the command, and close the connection
)

// Rejection is the error reply to a rejected command.
const Rejection = "OOM injected by the test"

// Proxy forwards commands one at a time.
type Proxy struct {
	Addr string // stands for the first node

	ports map[string]string // the proxy's port for that of each node

	mu      sync.Mutex
	decide  func(args []string) Fault
	rewrite func(args []string, reply *wire.Value)
}

// Start runs a proxy for the node at addr until the test ends. For a cluster on 127.0.0.1, pass the
// other nodes too: the proxy then counts the commands to all of them together, and names itself in
// redirections and in the replies to CLUSTER.
func Start(t testing.TB, addr string, others ...string) *Proxy {
	t.Helper()
	p, listeners := &Proxy{ports: map[string]string{}}, map[string]net.Listener{}
	for _, node := range append([]string{addr}, others...) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners[node] = l
		if len(others) > 0 {
			p.ports[portOf(node)] = portOf(l.Addr().String())
		}
	}
	p.Addr = listeners[addr].Addr().String()
	for node, l := range listeners {
		p.serve(t, l, node)
	}
	return p
}

func portOf(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }

func (p *Proxy) serve(t testing.TB, l net.Listener, addr string) {
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				client := wire.NewConn(conn)
				client.Timeout = 0
				defer client.Close()
				defer client.CloseOnDone(t.Context())()
				if server, err := wire.Dial(addr); err == nil {
					defer server.Close()
					p.relay(client, server)
				}
			})
		}
	})
}

// Intercept sets the function that decides on each command; nil forwards all. Calls do not overlap,
// and when Intercept returns, the commands that the previous function has seen are complete.
func (p *Proxy) Intercept(decide func(args []string) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.decide = decide
}

// Rewrite sets a function that may change each reply, so that a node can stand for another server.
func (p *Proxy) Rewrite(rewrite func(args []string, reply *wire.Value)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rewrite = rewrite
}

// FailNth calls run, during which the nth command, counted from 1, suffers a fault. It returns that
// command, or nil if there were fewer. A command for which alwaysReject is true is not counted.
func (p *Proxy) FailNth(n int, fault Fault, alwaysReject func([]string) bool, run func()) (failed []string) {
	p.Intercept(func(args []string) Fault {
		if alwaysReject != nil && alwaysReject(args) {
			return Reject
		}
		if n--; n != 0 {
			return None
		}
		failed = args
		return fault
	})
	run()
	p.Intercept(nil)
	return failed
}

func (p *Proxy) relay(client, server *wire.Conn) {
	for {
		request, err := client.Receive()
		if err != nil {
			return
		}
		reply, ok := p.execute(server, request.Strings())
		if !ok || client.SendRaw(string(appendValue(nil, reply))) != nil || client.Flush() != nil {
			return
		}
		if args := request.Strings(); len(args) > 1 && args[0] == "CAIRN.KEYS" && args[1] == "SNAPSHOT" && !reply.IsError() {
			splice(client, server)
			return
		}
	}
}

// splice relays the bytes of a connection that a command has taken over, until either side closes
// it.
func splice(client, server *wire.Conn) {
	_ = server.SetDeadline(time.Time{})
	var requests sync.WaitGroup
	requests.Go(func() {
		_, _ = io.Copy(server.Conn, client.Reader())
		_ = server.Close()
	})
	_, _ = io.Copy(client.Conn, server.Reader())
	_ = client.Close()
	requests.Wait()
}

func (p *Proxy) execute(server *wire.Conn, args []string) (reply wire.Value, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fault := None
	if p.decide != nil {
		fault = p.decide(args)
	}
	if fault != Reject {
		reply, err := server.Do(args...)
		if reply.IsError() || strings.EqualFold(args[0], "CLUSTER") {
			p.translatePorts(&reply)
		}
		if p.rewrite != nil && err == nil {
			p.rewrite(args, &reply)
		}
		return reply, err == nil && fault == None
	}
	// As on a real node, a rejection aborts an open transaction.
	substitute := "NO-SUCH-COMMAND"
	if strings.EqualFold(args[0], "EXEC") {
		substitute = "DISCARD"
	}
	_, err := server.Do(substitute)
	return wire.Value{Kind: '-', Text: Rejection}, err == nil
}

var loopbackAddr = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// translatePorts replaces the ports of nodes, in addresses and in the nodes of CLUSTER SLOTS.
func (p *Proxy) translatePorts(v *wire.Value) {
	v.Text = loopbackAddr.ReplaceAllStringFunc(v.Text, func(addr string) string {
		return "127.0.0.1:" + cmp.Or(p.ports[portOf(addr)], portOf(addr))
	})
	if len(v.Elems) > 1 && v.Elems[0].Text == "127.0.0.1" {
		v.Elems[1].Text = cmp.Or(p.ports[v.Elems[1].Text], v.Elems[1].Text)
	}
	for i := range v.Elems {
		p.translatePorts(&v.Elems[i])
	}
}

// appendValue encodes a RESP2 value.
func appendValue(p []byte, v wire.Value) []byte {
	switch {
	case v.Null:
		return fmt.Appendf(p, "%c-1\r\n", v.Kind)
	case v.Kind == '$':
		return fmt.Appendf(p, "$%d\r\n%s\r\n", len(v.Text), v.Text)
	case v.Kind != '*':
		return fmt.Appendf(p, "%c%s\r\n", v.Kind, v.Text)
	}
	p = fmt.Appendf(p, "*%d\r\n", len(v.Elems))
	for _, e := range v.Elems {
		p = appendValue(p, e)
	}
	return p
}

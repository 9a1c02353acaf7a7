package lifecycle

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// interceptor returns the reply to a command. forward runs the command on the node at addr.
type interceptor func(addr string, command []string, forward func() wire.Value) wire.Value

// through returns a fixture whose commands pass through intercept, which is called concurrently.
func (f *fixture) through(intercept interceptor) *fixture {
	if f.journal == "" {
		f.journal = f.TempDir()
	}
	proxied := *f
	proxied.access.Dialer = func(ctx context.Context, addr string) (net.Conn, error) {
		node, err := f.access.Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			defer node.Close()
			for requests := bufio.NewReader(server); ; {
				request, err := wire.ReadValue(requests)
				if err != nil {
					return
				}
				reply := intercept(addr, request.Strings(), func() (v wire.Value) {
					v, err = node.Do(request.Strings()...)
					return v
				})
				if err == nil {
					_, err = server.Write(appendReply(nil, reply))
				}
				if err != nil {
					return
				}
			}
		}()
		return addressedConn{client, node.RemoteAddr()}, nil
	}
	return &proxied
}

// addressedConn reports the address of the node behind a pipe.
type addressedConn struct {
	net.Conn
	remote net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.remote }

func appendReply(b []byte, v wire.Value) []byte {
	switch {
	case v.Null:
		return append(b, "$-1\r\n"...)
	case v.Kind == '$':
		return fmt.Appendf(b, "$%d\r\n%s\r\n", len(v.Text), v.Text)
	case v.Kind != '*':
		return fmt.Appendf(b, "%c%s\r\n", v.Kind, v.Text)
	}
	b = fmt.Appendf(b, "*%d\r\n", len(v.Elems))
	for _, e := range v.Elems {
		b = appendReply(b, e)
	}
	return b
}

// reporting returns a fixture in which a node's INFO has the given fields, as name:value.
func (f *fixture) reporting(node string, fields ...string) *fixture {
	return f.through(func(addr string, command []string, forward func() wire.Value) wire.Value {
		reply := forward()
		if addr == node && command[0] == "INFO" {
			reply.Text += strings.Join(fields, "\r\n") + "\r\n"
		}
		return reply
	})
}

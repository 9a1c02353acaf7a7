package node

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Limits of the connections that MIGRATE keeps (Redis: MIGRATE_SOCKET_CACHE_ITEMS,
// MIGRATE_SOCKET_CACHE_TTL).
const (
	maxIdleTargets = 64
	targetIdle     = 10 * time.Second
	// targetChunk is what must be written within one timeout, so that a large value may take
	// several.
	targetChunk = 64 << 10
	// targetLine bounds one reply.
	targetLine = 4 << 10
)

// Target is a connection to a node that keys are sent to. One MIGRATE uses it at a time.
type Target struct {
	addr    string
	conn    net.Conn
	r       *bufio.Reader
	w       *bufio.Writer
	Timeout time.Duration // for each chunk written and each reply read
	DB      int64         // the database that is selected there, -1 for not known
	// HasLogin is set once AUTH has been sent. Such a connection is reused only by a MIGRATE that
	// authenticates again, so no request runs under an earlier request's login.
	HasLogin bool
	expiry   *time.Timer // closes it when it has been idle
}

// errReply: the peer does not speak the protocol.
var errReply = errors.New("malformed reply")

// DialTarget connects to a node.
func (n *Node) DialTarget(ctx context.Context, addr string, timeout time.Duration) (*Target, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := n.dial(ctx, addr, n.isSecure(addr))
	if err != nil {
		return nil, err
	}
	t := &Target{addr: addr, conn: conn, Timeout: timeout}
	t.r = bufio.NewReaderSize(conn, targetLine)
	t.w = bufio.NewWriterSize(chunked{t}, targetChunk)
	return t, nil
}

// chunked gives each chunk that is written its own deadline.
type chunked struct{ t *Target }

func (c chunked) Write(b []byte) (n int, err error) {
	for chunk := range slices.Chunk(b, targetChunk) {
		if err := c.t.conn.SetWriteDeadline(time.Now().Add(c.t.Timeout)); err != nil {
			return n, err
		}
		m, err := c.t.conn.Write(chunk)
		n += m
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// Send puts one command into the buffer.
func (t *Target) Send(args ...[]byte) error {
	var head []byte
	head = append(strconv.AppendInt(append(head, '*'), int64(len(args)), 10), "\r\n"...)
	for _, a := range args {
		head = append(strconv.AppendInt(append(head, '$'), int64(len(a)), 10), "\r\n"...)
		if _, err := t.w.Write(head); err != nil {
			return err
		}
		if _, err := t.w.Write(a); err != nil {
			return err
		}
		head = append(head[:0], "\r\n"...)
	}
	_, err := t.w.Write(head)
	return err
}

// Receive reads the reply of a command that answers +OK or an error, whose text it returns.
func (t *Target) Receive() (refusal string, err error) {
	if t.r.Buffered() == 0 {
		if err := t.conn.SetReadDeadline(time.Now().Add(t.Timeout)); err != nil {
			return "", err
		}
	}
	line, err := t.r.ReadSlice('\n')
	switch {
	case err != nil:
		return "", err
	case bytes.HasPrefix(line, []byte("-")):
		return string(bytes.TrimRight(line[1:], "\r\n")), nil
	case bytes.HasPrefix(line, []byte("+")):
		return "", nil
	}
	return "", errReply
}

// Flush sends what is in the buffer.
func (t *Target) Flush() error { return t.w.Flush() }

// Finish waits until nothing that was sent can be run by the target any more. Told that nothing
// more comes, the target hangs up when it has run what it got; to close the connection here would
// leave open when, and whether, the target runs that.
func (t *Target) Finish(ctx context.Context) {
	defer t.Close()
	defer context.AfterFunc(ctx, t.Close)()
	conn := t.conn
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn() // TLS can't go on after a write that was broken off
	}
	_ = conn.SetDeadline(time.Time{})
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	_, _ = io.Copy(io.Discard, conn)
}

// Close ends the connection.
func (t *Target) Close() { _ = t.conn.Close() }

// TimedOut reports whether err is a deadline that has passed.
func TimedOut(err error) bool {
	ne := net.Error(nil)
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &ne) && ne.Timeout()
}

// Targets keeps the connections that no MIGRATE uses.
type Targets struct {
	mu     sync.Mutex
	idle   []*Target // the one used last at the end
	closed bool
}

// Take returns an idle connection to addr, or nil if there is none. Only a caller that will
// authenticate gets one with HasLogin.
func (p *Targets) Take(addr string, authenticates bool) *Target {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.idle) - 1; i >= 0; i-- {
		t := p.idle[i]
		if t.addr == addr && (authenticates || !t.HasLogin) && t.expiry.Stop() {
			p.idle = slices.Delete(p.idle, i, i+1)
			return t
		}
	}
	return nil
}

// Keep takes a connection back.
func (p *Targets) Keep(t *Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		t.Close()
		return
	}
	if len(p.idle) == maxIdleTargets {
		p.idle[0].expiry.Stop()
		p.idle[0].Close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	p.idle = append(p.idle, t)
	t.expiry = time.AfterFunc(targetIdle, func() { p.expire(t) })
}

func (p *Targets) expire(t *Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.idle, t); i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	t.Close()
}

// Forget closes the idle connections to addr: when one of them is broken, so are likely the others.
func (p *Targets) Forget(addr string) {
	for t := p.Take(addr, true); t != nil; t = p.Take(addr, true) {
		t.Close()
	}
}

// Len is the number of idle connections.
func (p *Targets) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.idle)
}

func (p *Targets) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, t := range p.idle {
		t.expiry.Stop()
		t.Close()
	}
	p.idle = nil
}

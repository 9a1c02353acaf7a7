package simnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

const (
	// window is the number of unread bytes at which a write blocks.
	window = 4 << 20
	// sendBuffer is the number of unsent bytes at which a write to a throttled link blocks. They
	// are sent even if the writer crashes.
	sendBuffer      = 8 << 10
	throttledPacket = 2 << 10
)

// listener implements net.Listener.
type listener struct {
	host    *Host
	local   netip.AddrPort
	backlog []*conn
	closed  bool
	changed signal
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.local) }

func (l *listener) Accept() (net.Conn, error) {
	n := l.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, opError("accept", "tcp", net.ErrClosed)
		}
		n.wait(&l.changed, time.Time{}, nil)
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	if l.closed {
		return
	}
	for _, c := range l.backlog {
		c.close(syscall.ECONNRESET)
	}
	l.closed, l.backlog = true, nil
	delete(l.host.listeners, l.local.Port())
	l.changed.notify()
}

// conn is one end of a stream. It implements net.Conn.
type conn struct {
	host          *Host
	local         netip.AddrPort
	peer          *conn
	in            *queue
	writeDeadline time.Time
	writeClosed   bool
}

func (h *Host) newConn(local netip.AddrPort) *conn {
	c := &conn{host: h, local: local, in: h.net.newQueue(h.ip, true)}
	h.conns[c] = struct{}{}
	return c
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer.local) }

func (c *conn) Read(b []byte) (int, error) {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	p, err := c.in.head()
	if err == nil {
		err = p.end
	}
	if err != nil {
		return 0, opError("read", "tcp", err)
	}
	read := 0
	for read < len(b) && len(c.in.arrived) > 0 && c.in.arrived[0].end == nil {
		n := copy(b[read:], c.in.arrived[0].data)
		c.in.consume(n)
		read += n
	}
	return read, nil
}

func (c *conn) Write(b []byte) (int, error) {
	n, out := c.host.net, c.peer.in
	n.mu.Lock()
	defer n.mu.Unlock()
	for written := 0; ; {
		if err := c.writable(); err != nil {
			return written, opError("write", "tcp", err)
		}
		size := len(b) - written
		capacity, retry := out.capacity(c.host.ip)
		if !out.closed {
			size = min(size, capacity)
		}
		if size > 0 {
			out.send(packet{from: c.local, data: bytes.Clone(b[written : written+size])})
		}
		if written += size; written == len(b) {
			return written, nil
		}
		if size == 0 {
			n.wait(&out.changed, earliest(retry, c.writeDeadline), nil)
		}
	}
}

// writable returns the error with which a write fails. A write to a closed peer succeeds until the
// end of the stream has arrived.
func (c *conn) writable() error {
	now := time.Now()
	c.in.deliver(now)
	switch arrived := c.in.arrived; {
	case c.in.closed:
		return net.ErrClosed
	case expired(c.writeDeadline, now):
		return os.ErrDeadlineExceeded
	case c.writeClosed, len(arrived) > 0 && arrived[len(arrived)-1].end != nil && c.peer.in.closed:
		return syscall.EPIPE
	}
	return nil
}

func (c *conn) Close() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.close(io.EOF)
	return nil
}

// CloseWrite ends the outgoing direction only, like the method of net.TCPConn.
func (c *conn) CloseWrite() error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.writeClosed = true
	c.peer.in.send(packet{from: c.local, end: io.EOF})
	return nil
}

// close closes this end. The peer's reads fail with end once they have returned all data.
func (c *conn) close(end error) {
	if c.in.closed {
		return
	}
	c.in.close()
	c.peer.in.send(packet{from: c.local, end: end})
	delete(c.host.conns, c)
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // never fails
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.in.setDeadline(t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.host.net.mu.Lock()
	defer c.host.net.mu.Unlock()
	c.writeDeadline = t
	if c.peer.in.bytes >= window || c.peer.in.drained.After(time.Now()) {
		c.peer.in.changed.notify()
	}
	return nil
}

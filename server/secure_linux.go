package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/server/config"
)

// secure is the TLS of a connection that an event loop serves. The loop moves what is encrypted
// between the socket and in and out; tls.Conn reads and writes there and never waits. While a
// goroutine has the connection, for the handshake or when it has been taken over, nc is the socket.
type secure struct {
	conn *tls.Conn
	nc   net.Conn
	in   []byte  // has come from the socket
	out  *[]byte // the socket has not taken it yet; nil for nothing
	sent int     // of out
	// ahead is how many bytes of replies out holds: they count as sent when it is empty.
	ahead int
	fresh bool // nothing has been read since the handshake, which may have read too much
	eof   bool
	ended bool // the peer has said that nothing more comes
}

// errNothing is what tls.Conn meets when it has read everything. It is temporary, so that tls.Conn
// goes on when there is more.
type errNothing struct{}

func (errNothing) Error() string   { return "nothing has come" }
func (errNothing) Timeout() bool   { return true }
func (errNothing) Temporary() bool { return true }

// outputs are buffers for secure.out.
var outputs = sync.Pool{New: func() any { return new([]byte) }}

// transport is the net.Conn that tls.Conn sees.
type transport struct{ *secure }

func (t transport) Read(b []byte) (int, error) {
	switch {
	case len(t.in) > 0:
		n := copy(b, t.in)
		t.in = t.in[n:]
		return n, nil
	case t.nc != nil:
		return t.nc.Read(b)
	case t.eof:
		return 0, io.EOF
	}
	return 0, errNothing{}
}

func (t transport) Write(b []byte) (int, error) {
	if t.nc != nil {
		return t.nc.Write(b)
	}
	if t.out == nil {
		t.out = outputs.Get().(*[]byte)
	}
	if len(*t.out) > maxUnsent {
		return 0, errUnsent
	}
	*t.out = append(*t.out, b...)
	return len(b), nil
}

func (t transport) Close() error {
	if t.nc != nil {
		return t.nc.Close()
	}
	return nil
}

func (t transport) LocalAddr() net.Addr  { return t.nc.LocalAddr() }
func (t transport) RemoteAddr() net.Addr { return t.nc.RemoteAddr() }

func (t transport) SetDeadline(at time.Time) error {
	return errors.Join(t.SetReadDeadline(at), t.SetWriteDeadline(at))
}

func (t transport) SetReadDeadline(at time.Time) error {
	if t.nc == nil { // nothing waits
		return nil
	}
	return t.nc.SetReadDeadline(at)
}

func (t transport) SetWriteDeadline(at time.Time) error {
	if t.nc == nil {
		return nil
	}
	return t.nc.SetWriteDeadline(at)
}

// read gives the reader what has come. chunk is memory for what is encrypted, plain for a record.
func (s *secure) read(fd int, into reader, chunk, plain []byte) (total int, errno unix.Errno) {
	n, errno := rawRead(fd, chunk)
	if errno != 0 && !(errno == unix.EAGAIN && s.fresh) {
		return 0, errno
	}
	s.fresh = false
	s.in, s.eof = chunk[:max(n, 0)], n == 0 && errno == 0
	for {
		n, err := s.conn.Read(plain)
		if n > 0 {
			into.Filled(copy(into.Space(n), plain[:n]))
			total += n
		}
		switch {
		case err == nil:
			continue
		case total > 0 && errors.As(err, new(errNothing)):
			return total, 0
		case errors.As(err, new(errNothing)):
			return 0, unix.EAGAIN
		case total > 0: // the loop ends the connection behind the replies
			s.ended = true
			return total, 0
		case err == io.EOF:
			return 0, 0
		}
		return 0, unix.EPROTO
	}
}

// reader is what secure.read fills: a resp.Reader.
type reader interface {
	Space(least int) []byte
	Filled(n int)
}

const (
	// maxRecord is the greatest plain text of a TLS record.
	maxRecord = 16 << 10
	// encryptAtOnce is how much of the replies is encrypted before the socket gets it.
	encryptAtOnce = 4 * maxRecord
	// maxUnsent bounds secure.out. Replies never reach it, but tls.Conn also answers key update
	// requests, which a peer can send without authenticating or reading.
	maxUnsent = 2 * encryptAtOnce
)

var errUnsent = errors.New("too many unsent TLS records")

// write sends replies as rawWrite does. What the socket has taken a part of does not count yet; the
// next call has to begin with the same bytes.
func (s *secure) write(fd int, b []byte) (total int, errno unix.Errno) {
	for total < len(b) {
		if s.ahead == 0 {
			part := b[total:min(total+encryptAtOnce, len(b))]
			if _, err := s.conn.Write(part); err != nil {
				return total, unix.EPIPE
			}
			s.ahead = len(part)
		}
		if errno = s.flush(fd); errno != 0 {
			if total > 0 {
				errno = 0
			}
			return total, errno
		}
		total += s.ahead
		s.ahead = 0
	}
	return total, 0
}

// flush sends out.
func (s *secure) flush(fd int) unix.Errno {
	if s.out == nil {
		return 0
	}
	for s.sent < len(*s.out) {
		n, errno := rawWrite(fd, (*s.out)[s.sent:])
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 {
			return errno
		}
		s.sent += n
	}
	*s.out = (*s.out)[:0]
	outputs.Put(s.out)
	s.out, s.sent = nil, 0
	return 0
}

// end tells the peer that nothing more comes, if the socket takes that at once.
func (s *secure) end(fd int) {
	if s.ahead == 0 {
		_ = s.conn.CloseWrite()
		_ = s.flush(fd)
	}
}

// receiveFrom reads from a connection's socket into its reader.
func (l *loop) receiveFrom(c *conn) (int, unix.Errno) {
	if c.secure != nil {
		return c.secure.read(c.fd, &c.reader, l.chunk(), l.record[:])
	}
	n, errno := rawRead(c.fd, c.reader.Space(0))
	if n > 0 {
		c.reader.Filled(n)
	}
	return n, errno
}

// chunk is the loop's memory for what is still encrypted.
func (l *loop) chunk() []byte {
	if l.encrypted == nil {
		l.encrypted = make([]byte, inputBuffer)
	}
	return l.encrypted
}

// sendTo writes replies to a connection's socket.
func (c *conn) sendTo(b []byte) (int, unix.Errno) {
	if c.secure != nil {
		return c.secure.write(c.fd, b)
	}
	return rawWrite(c.fd, b)
}

// shakeHands agrees with a client on the keys, on a goroutine of its own, and gives the connection
// to its loop. Nothing is kept of a client that does not get so far but its socket.
func (l *loop) shakeHands(ln *listener, fd int) {
	target := l.driver.pick()
	if !l.srv.meet() {
		_ = unix.Close(fd)
		return
	}
	go func() {
		defer l.srv.met()
		s, err := l.srv.handshake(fd)
		if err != nil {
			l.srv.log.Debug("a client has not agreed on TLS", "err", err)
			return
		}
		target.welcome(ln, s)
	}()
}

// handshake takes over the descriptor.
func (s *Server) handshake(fd int) (*secure, error) {
	file := os.NewFile(uintptr(fd), "connection "+strconv.Itoa(fd))
	nc, err := net.FileConn(file) // with a descriptor of its own
	_ = file.Close()
	if err != nil {
		return nil, err
	}
	sec := &secure{nc: nc, fresh: true}
	sec.conn = config.TLSServer(transport{sec}, s.tls.config())
	_ = nc.SetDeadline(time.Now().Add(handshakeTime))
	ctx, cancel := context.WithCancel(s.node.Context())
	defer cancel()
	if err := sec.conn.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return sec, nil
}

// welcome makes a connection of a socket whose handshake is done.
func (l *loop) welcome(ln *listener, s *secure) {
	fd, err := ownDescriptor(s.nc)
	remote := s.nc.RemoteAddr()
	_ = s.nc.Close()
	s.nc = nil
	if err != nil {
		l.srv.log.Error("a connection could not be accepted", "err", err)
		return
	}
	c := l.newConn(fd)
	c.secure = s
	if l.enter(ln, c, remote) {
		c.Certified(l.srv.node, l.srv.certified(s.conn.ConnectionState()))
		l.post(message{c: c, kind: adopted})
	}
}

// ownDescriptor duplicates the descriptor of a connection, which stays non-blocking.
func ownDescriptor(nc net.Conn) (fd int, err error) {
	raw, err := nc.(*net.TCPConn).SyscallConn()
	if err != nil {
		return -1, err
	}
	inner := raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(err, inner)
}

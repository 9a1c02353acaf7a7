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

// tlsState is the TLS layer of a connection served by an event loop. The loop moves ciphertext
// between the socket and the buffers in and out. tls.Conn reads and writes only those buffers, so
// it never blocks. While a dedicated goroutine owns the connection (during the handshake or after a
// takeover), nc is the socket.
type tlsState struct {
	conn *tls.Conn
	nc   net.Conn
	in   []byte  // ciphertext read from the socket
	out  *[]byte // ciphertext not yet written; nil if none
	sent int     // bytes of out already written
	// ahead is the number of plaintext reply bytes in out. They count as sent once out is drained.
	ahead int
	fresh bool // no read since the handshake, which may have buffered application data
	eof   bool
	ended bool // the peer has ended the TLS stream
}

// errNoInput is returned to tls.Conn when the input buffer is empty. It is temporary, so that
// tls.Conn can continue when more data arrives.
type errNoInput struct{}

func (errNoInput) Error() string   { return "no input available" }
func (errNoInput) Timeout() bool   { return true }
func (errNoInput) Temporary() bool { return true }

// outputs pools the buffers for tlsState.out.
var outputs = sync.Pool{New: func() any { return new([]byte) }}

// transport is the net.Conn underneath tls.Conn.
type transport struct{ *tlsState }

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
	return 0, errNoInput{}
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
	if t.nc == nil { // I/O never blocks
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

// read decrypts the available input into the reader. chunk is scratch space for ciphertext, and
// plain for one decrypted record.
func (s *tlsState) read(fd int, into reader, chunk, plain []byte) (total int, errno unix.Errno) {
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
		case total > 0 && errors.As(err, new(errNoInput)):
			return total, 0
		case errors.As(err, new(errNoInput)):
			return 0, unix.EAGAIN
		case total > 0: // the loop closes the connection after sending the replies
			s.ended = true
			return total, 0
		case err == io.EOF:
			return 0, 0
		}
		return 0, unix.EPROTO
	}
}

// reader is the part of resp.Reader that tlsState.read uses.
type reader interface {
	Space(least int) []byte
	Filled(n int)
}

const (
	// maxRecord is the maximum plaintext size of a TLS record.
	maxRecord = 16 << 10
	// encryptBatch is the number of reply bytes encrypted before each socket write.
	encryptBatch = 4 * maxRecord
	// maxUnsent bounds tlsState.out. Replies never reach this limit, but tls.Conn also answers key
	// update requests, which a peer can send without authenticating or reading.
	maxUnsent = 2 * encryptBatch
)

var errUnsent = errors.New("too many unsent TLS records")

// write encrypts and sends replies, like rawWrite. A partially written batch is not counted in
// total, and the next call must start with the same bytes.
func (s *tlsState) write(fd int, b []byte) (total int, errno unix.Errno) {
	for total < len(b) {
		if s.ahead == 0 {
			part := b[total:min(total+encryptBatch, len(b))]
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

// flush writes out to the socket.
func (s *tlsState) flush(fd int) unix.Errno {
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

// closeWrite sends close_notify if the socket accepts it without blocking.
func (s *tlsState) closeWrite(fd int) {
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

// chunk returns the loop's scratch buffer for ciphertext.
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

// startHandshake performs the TLS handshake in a new goroutine and then passes the connection to a
// loop. Until the handshake completes, the client is not registered and holds only its socket.
func (l *loop) startHandshake(ln *listener, fd int) {
	target := l.driver.pick(l.x.store)
	if !l.srv.beginHandshake() {
		_ = unix.Close(fd)
		return
	}
	go func() {
		defer l.srv.endHandshake()
		s, err := l.srv.handshake(fd)
		if err != nil {
			l.srv.log.Debug("TLS handshake failed", "err", err)
			return
		}
		target.adoptTLS(ln, s)
	}()
}

// handshake performs the server side of the TLS handshake. It takes ownership of fd.
func (s *Server) handshake(fd int) (*tlsState, error) {
	file := os.NewFile(uintptr(fd), "connection "+strconv.Itoa(fd))
	nc, err := net.FileConn(file) // duplicates the descriptor
	_ = file.Close()
	if err != nil {
		return nil, err
	}
	sec := &tlsState{nc: nc, fresh: true}
	sec.conn = config.TLSServer(transport{sec}, s.tls.config())
	_ = nc.SetDeadline(time.Now().Add(handshakeTimeout))
	ctx, cancel := context.WithCancel(s.node.Context())
	defer cancel()
	if err := sec.conn.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return sec, nil
}

// adoptTLS creates a connection for a socket whose handshake is complete.
func (l *loop) adoptTLS(ln *listener, s *tlsState) {
	fd, err := dupDescriptor(s.nc)
	remote := s.nc.RemoteAddr()
	_ = s.nc.Close()
	s.nc = nil
	if err != nil {
		l.srv.log.Error("failed to accept TLS connection", "err", err)
		return
	}
	c := l.newConn(fd)
	c.secure = s
	if l.register(ln, c, remote) {
		c.InitTLS(l.srv.node, l.srv.certificateUser(s.conn.ConnectionState()))
		l.post(message{c: c, kind: msgAdopt})
	}
}

// dupDescriptor duplicates a connection's file descriptor, which stays non-blocking.
func dupDescriptor(nc net.Conn) (fd int, err error) {
	raw, err := nc.(*net.TCPConn).SyscallConn()
	if err != nil {
		return -1, err
	}
	inner := raw.Control(func(old uintptr) { fd, err = unix.FcntlInt(old, unix.F_DUPFD_CLOEXEC, 0) })
	return fd, errors.Join(err, inner)
}

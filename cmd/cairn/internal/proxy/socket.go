package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// lingerTimeout is how long a closing connection waits for the client to close its side.
const lingerTimeout = 250 * time.Millisecond

// peerState is the kernel's view of the other end of a connection, regardless of unread
// input. A field is zero if the system does not report it.
type peerState struct {
	closed bool // it sends no more
	reset  bool // it reads no more either
	// quiet is the time since data last arrived.
	quiet, roundTrip time.Duration
}

func peerOf(conn net.Conn) (p peerState) {
	withDescriptor(conn, func(fd int) { p = readPeerState(fd) })
	return p
}

// isQuiet reports whether a connection is open and has nothing to read.
func isQuiet(conn net.Conn) (quiet bool) {
	supported := withDescriptor(conn, func(fd int) { quiet = wouldBlock(fd) })
	return quiet || !supported
}

func wouldBlock(fd int) bool {
	_, _, err := syscall.Recvfrom(fd, make([]byte, 1), syscall.MSG_PEEK)
	return errors.Is(err, syscall.EAGAIN)
}

// awaitReadable returns once a read from a socket would not block.
func awaitReadable(conn net.Conn) {
	if socket, ok := socketOf(conn).(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Read(func(fd uintptr) bool { return !wouldBlock(int(fd)) })
		}
	}
}

// withDescriptor calls fn unless conn is closed. It reports whether conn is a socket.
func withDescriptor(conn net.Conn, fn func(fd int)) bool {
	socket, ok := socketOf(conn).(syscall.Conn)
	if !ok {
		return false
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { fn(int(fd)) })
	}
	return true
}

// resetOnClose makes Close release the local port at once, and discard unsent data.
func resetOnClose(conn net.Conn) {
	if c, ok := socketOf(conn).(*net.TCPConn); ok {
		_ = c.SetLinger(0)
	}
}

// closeGracefully discards unread requests first. They would make the kernel reset the connection,
// which can destroy the last replies.
func closeGracefully(conn net.Conn) {
	closeWrite(conn)
	socket := socketOf(conn)
	_ = socket.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, socket)
	_ = socket.Close()
}

func closeWrite(conn net.Conn) {
	if c, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = c.CloseWrite()
	}
}

// socketOf returns the connection below TLS, which can be closed without blocking.
func socketOf(conn net.Conn) net.Conn {
	if c, ok := conn.(*tls.Conn); ok {
		return c.NetConn()
	}
	return conn
}

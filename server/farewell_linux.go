package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// closeSocket closes c's socket, and removes it from the epoll set.
func (l *loop) closeSocket(c *conn) {
	orderly := c.hasFarewell || c.finish && c.hungUp.Load() // discarded requests may be unread
	if !orderly || c.pending() > 0 || c.eof {
		_ = unix.Close(c.fd)
		return
	}
	if socket, err := l.detachSocket(c); err == nil {
		l.srv.linger(socket)
	}
}

// hasQueuedOutput reports whether a TCP socket has output that the peer has not acknowledged.
func hasQueuedOutput(socket net.Conn) bool {
	tcp, ok := socket.(*net.TCPConn)
	if !ok {
		return false
	}
	queued := 0
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { queued, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) })
	}
	return queued > 0
}

package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

type listener struct {
	file   *os.File
	fd     int
	local  net.Addr
	secure bool      // clients use TLS
	resume time.Time // out of descriptors: accepting is suspended until this time
}

// listen registers a listener's file descriptor with the loop.
func (l *loop) listen(ln net.Listener) error {
	filer, ok := ln.(interface{ File() (*os.File, error) })
	if !ok {
		return fmt.Errorf("listener of type %T has no file descriptor", ln)
	}
	file, err := filer.File() // duplicates the descriptor
	if err != nil {
		return err
	}
	fd := int(file.Fd())
	if err := unix.SetNonblock(fd, true); err != nil {
		return os.NewSyscallError("fcntl", err)
	}
	l.listeners = append(l.listeners, &listener{file: file, fd: fd, local: ln.Addr(), secure: isSecure(ln)})
	return l.ctl(unix.EPOLL_CTL_ADD, fd, 0, unix.EPOLLIN)
}

// accept accepts new connections and distributes them across the loops.
func (l *loop) accept(ln *listener) {
	for range maxAccepts {
		fd, sa, err := unix.Accept4(ln.fd, unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC)
		switch {
		case err == unix.EAGAIN:
			return
		case err == unix.EINTR || err == unix.ECONNABORTED:
			continue
		case outOfDescriptors(err):
			l.srv.log.Error("failed to accept connection: out of resources; retrying", "err", err)
			_ = l.ctl(unix.EPOLL_CTL_DEL, ln.fd, 0, 0)
			ln.resume = l.now.Add(cronEvery)
			return
		case err != nil:
			l.srv.log.Error("accept failed", "err", err)
			return
		}
		l.openConn(ln, fd, sa)
	}
}

// openConn creates a connection for an accepted socket.
func (l *loop) openConn(ln *listener, fd int, sa unix.Sockaddr) {
	remote := address(sa)
	if remote != nil {
		setTCPOptions(fd, l.srv.conf.TCPKeepAlive())
	}
	if ln.secure {
		l.startHandshake(ln, fd)
		return
	}
	target := l.driver.pick(l.x.store)
	c := target.newConn(fd)
	l.dateAccepted(c)
	if !target.register(ln, c, remote) {
		return
	}
	if target == l {
		l.adopt(c)
	} else {
		target.post(message{c: c, kind: msgAdopt})
	}
}

// newConn returns a new connection owned by l.
func (l *loop) newConn(fd int) *conn {
	c := &conn{fd: fd}
	c.FD = fd
	c.driver, c.Conn = l.driver, c
	c.loop.Store(l)
	c.Kill = func() {
		if c.killed.CompareAndSwap(false, true) {
			c.detached.kill()
			c.loop.Load().post(message{c: c, kind: msgKill})
		}
	}
	return c
}

// register registers a connection with the server, or rejects it with Redis's error and closes it.
func (l *loop) register(ln *listener, c *conn, remote net.Addr) bool {
	local := ln.local
	if remote != nil {
		if sa, err := unix.Getsockname(c.fd); err == nil {
			local = address(sa)
		}
	}
	if rejection := l.srv.register(c, local, remote); rejection != "" {
		_, _ = c.sendTo([]byte("-" + rejection + "\r\n"))
		_ = unix.Close(c.fd)
		return false
	}
	return true
}

// adopt registers a connection with this loop.
func (l *loop) adopt(c *conn) {
	for c.fd >= len(l.conns) {
		l.conns = append(l.conns, make([]*conn, max(64, len(l.conns)))...)
	}
	l.gen = max(l.gen+1, 1) // 0 means that no loop has adopted the connection
	c.gen = l.gen
	l.conns[c.fd] = c
	l.open++
	c.events = unix.EPOLLIN
	if err := l.ctl(unix.EPOLL_CTL_ADD, c.fd, c.gen, c.events); err != nil {
		l.srv.log.Error("failed to register connection with epoll", "err", err)
		l.close(c)
		return
	}
	if c.killed.Load() {
		l.close(c)
		return
	}
	if c.Mailbox.Load() != nil { // messages may have arrived while it moved
		l.mail = append(l.mail, c)
	}
	// Requests may have arrived with the end of the handshake, or before the shutdown began.
	if c.secure != nil || l.draining {
		l.read(c)
	}
}

// address converts a socket address to a net.Addr. It returns nil for a Unix socket.
func address(sa unix.Sockaddr) net.Addr {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return &net.TCPAddr{IP: net.IP(sa.Addr[:]), Port: sa.Port}
	case *unix.SockaddrInet6:
		return &net.TCPAddr{IP: net.IP(sa.Addr[:]), Port: sa.Port}
	}
	return nil
}

// setTCPOptions disables Nagle's algorithm and configures keepalive to detect dead peers within
// about twice keepAlive (Redis: anetKeepAlive). Errors are ignored because neither is essential.
func setTCPOptions(fd int, keepAlive time.Duration) {
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1)
	if keepAlive <= 0 {
		return
	}
	seconds := max(int(keepAlive/time.Second), 1)
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, seconds)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, max(seconds/3, 1))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 3)
}

// outOfDescriptors reports whether an accept error is one that clears when other connections close.
func outOfDescriptors(err error) bool {
	return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM)
}

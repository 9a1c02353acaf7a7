package server

import (
	"net"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// release detaches a connection whose replies have been sent and runs its Takeover function in a
// new goroutine.
func (l *loop) release(c *conn) {
	if c.pending() > 0 { // the peer is not reading
		l.close(c)
		return
	}
	l.conns[c.fd] = nil
	l.open--
	c.removed = true
	nc, err := l.detachSocket(c)
	if err != nil {
		l.srv.log.Error("failed to detach connection from the event loop", "client", c.Addr, "err", err)
		l.srv.unregister(c)
		return
	}
	if c.secure != nil {
		c.secure.nc = nc
		nc = c.secure.conn
	}
	c.detached.adopt(nc)
	l.srv.replicas.Go(func() {
		defer l.srv.unregister(c)
		defer nc.Close()
		l.srv.takeover(c, nc)
	})
}

// detachSocket converts c's socket for use by a goroutine. It closes c.fd, even if it fails.
func (l *loop) detachSocket(c *conn) (net.Conn, error) {
	_ = l.ctl(unix.EPOLL_CTL_DEL, c.fd, 0, 0)
	file := os.NewFile(uintptr(c.fd), "connection "+strconv.Itoa(c.fd))
	defer file.Close()
	return net.FileConn(file) // duplicates the descriptor
}

package server

import (
	"net"
	"sync"
	"time"
)

// takeover runs the session's Takeover function, which serves the connection until it closes.
func (s *Server) takeover(c *conn, nc net.Conn) {
	_ = nc.SetDeadline(time.Time{}) // the driver may have set one
	s.node.UnsubscribeAll(&c.Client)
	c.Memory.Close()
	c.Takeover(nc)
}

// detachedConn is a connection that has been detached from its loop. CLIENT KILL closes it from
// another goroutine.
type detachedConn struct {
	mu     sync.Mutex
	nc     net.Conn
	killed bool
}

// adopt sets the underlying connection, and closes it immediately if it was already killed.
func (t *detachedConn) adopt(nc net.Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nc = nc
	if t.killed {
		_ = nc.Close()
	}
}

func (t *detachedConn) kill() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.killed = true
	if t.nc != nil {
		_ = t.nc.Close()
	}
}

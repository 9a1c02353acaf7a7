package server

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/command"
)

// A request can always be in flight when a node closes a connection. The farewell lets a proxy
// repeat it elsewhere: it is the last line on the connection, and guarantees that no unanswered
// request has run or will run.

const farewellLine = "-" + command.FarewellCode + " the node is closing this connection; unanswered requests have not run\r\n"

const (
	// lingerQuiet is how long a socket stays open after its last input.
	lingerQuiet = 100 * time.Millisecond
	// lingerTimeout keeps an unresponsive proxy from delaying a shutdown.
	lingerTimeout = 5 * time.Second
)

// owesReply reports whether a proxy is waiting for a request that has started to take effect.
func (c *conn) owesReply() bool {
	return c.Proxied.Load() && c.Awaiting() != nil && !c.suspended() && !c.AwaitsQuery()
}

// appendFarewell appends the farewell if c is due one, and reports whether it did. The caller must
// not run further requests.
func (c *conn) appendFarewell() bool {
	if !c.Proxied.Load() || c.hasFarewell || c.killed.Load() {
		return false
	}
	if c.pending() > 0 || c.Revocable() || c.owesReply() || c.InMessage() || c.ReplyOff {
		return false
	}
	c.Out.Buf = append(c.Out.Buf, farewellLine...)
	c.hasFarewell, c.CloseAfterReply = true, true // no message may follow
	return true
}

// lingering tracks the sockets that Server.linger has yet to close.
type lingering struct {
	sync.WaitGroup
	sockets atomic.Int64 // they count toward maxclients
}

// linger closes a socket once the peer has received all output. A closed socket answers input with
// a reset, which destroys the output that is still queued.
func (s *Server) linger(socket net.Conn) {
	s.lingering.sockets.Add(1)
	s.lingering.Go(func() {
		defer s.lingering.sockets.Add(-1)
		defer socket.Close()
		closeWrite(socket)
		ctx, cancel := context.WithTimeout(s.node.Context(), lingerTimeout)
		defer cancel()
		for ctx.Err() == nil {
			_ = socket.SetReadDeadline(time.Now().Add(lingerQuiet))
			if n, err := io.Copy(io.Discard, socket); !isTimeout(err) || n == 0 && !hasQueuedOutput(socket) {
				return
			}
		}
	})
}

func closeWrite(nc net.Conn) {
	if half, ok := nc.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}

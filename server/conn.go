package server

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// How large replies and groups may become before they are settled and sent.
const (
	// outputBurst is how many bytes of replies a connection renders before they are sent.
	outputBurst = 256 << 10
	// unauthenticatedBurst replaces outputBurst and outputBacklog until a connection authenticates.
	unauthenticatedBurst = 4 << 10
	// unauthenticatedTimeout is how long such a connection may leave replies unread.
	unauthenticatedTimeout = 2 * time.Second
	// outputBacklog is how many bytes may wait for a reader that lags behind; beyond, its requests
	// wait too. It is generous for clients that send a long pipeline before they read the first
	// reply.
	outputBacklog = 64 << 20
	// outputBudget bounds the waiting replies of all connections together: beyond, only what has been
	// rendered is kept, and of the connections that have taken nothing for readerPatience the one with
	// most waiting is closed; beyond replyLimit the one with most waiting of all.
	outputBudget   = 256 << 20
	readerPatience = 5 * time.Second
	// inputBuffer is how much a connection reads at once.
	inputBuffer = 64 << 10
	// keepOutput is how large a reply buffer may be to be used again.
	keepOutput = 64 << 10
)

// conn is a client: its session, the requests that it has sent and the replies that wait. It has
// one owner at a time: the loop, a worker, its goroutine, or the goroutine that serves its wait for
// keys (see node.Waiters). Only killed may be touched by others.
type conn struct {
	command.Session
	reader resp.Reader
	sent   int // bytes of Out.Buf that the socket has taken

	// group are the replies since the first that depends on the open group: they must not be sent
	// if its commit fails. unstable are those since the first that depends on what the log may
	// still lose: the barrier.
	group, unstable revocable
	barrier         engine.Offset
	store           *engine.Store // that the barrier is an offset of
	// owed: the unstable replies also wait for replicas (replication-acks).
	owed bool
	// everAuthenticated survives RESET, so that replies queued before it keep their limits.
	everAuthenticated bool

	// leased: the rendered replies stand only if the node is still inside its lease, or was when it
	// gave it up.
	leased    bool
	wait      <-chan struct{} // what the next request waits for after the verdict delayed
	killed    atomic.Bool
	more      bool              // requests may be left in the reader although the socket has nothing new
	softSince time.Time         // since when the soft output limit is exceeded
	fetches   engine.FetchGroup // see the verdict cold
	fetched   bool              // the next request has had its fetch
	counted   int64             // what Server.outgoing counts for this connection

	home   home
	nc     net.Conn     // of the portable driver
	woken  chan verdict // likewise: how a wait for keys ended
	taking bool         // likewise: what takes the connection over serves it from here on
	netMail
	taken takenConn
	epollConn
}

// revocable is a run of rendered replies, up to the last, that may have to be taken back.
type revocable struct {
	joined  bool
	start   int          // in Out.Buf
	replies int          // how many error replies take their place
	told    command.Told // where begins what was published since
}

// pending is the number of reply bytes that wait to be sent.
func (c *conn) pending() int { return len(c.Out.Buf) - c.sent }

// replied counts one reply.
func (c *conn) replied() {
	switch {
	case c.group.joined:
		c.group.replies++
	case c.unstable.joined:
		c.unstable.replies++
	}
}

// fail replaces a run of replies by errors.
func (c *conn) fail(p *revocable, text string) {
	if !p.joined {
		return
	}
	c.Messages.Forget(p.told)
	foreign := c.Foreign(p.start)
	c.Out.Buf = c.Out.Buf[:p.start]
	for range p.replies {
		c.Out.Error(text)
	}
	c.KeepForeign(foreign)
}

// committed moves the group's replies to those that wait for the log.
func (c *conn) committed() {
	if c.unstable.joined {
		c.unstable.replies += c.group.replies
	} else {
		c.unstable = c.group
	}
	c.group = revocable{}
}

// final makes all rendered replies final, and tells what was published with them.
func (c *conn) final() {
	c.allFinal()
	c.Messages.Release()
}

func (c *conn) allFinal() {
	c.group, c.unstable, c.leased, c.owed = revocable{}, revocable{}, false, false
}

// mayReply reports whether the rendered replies may be sent: see cluster.MayReply. It is asked when
// they are committed and assured, right before the first write of them: what they say has happened
// inside the lease then. What the socket does not take at once is sent later without a further
// look, as if it had been on its way for longer.
func (s *Server) mayReply(c *conn) bool {
	s.node.Events.Release()
	if !c.leased {
		return true
	}
	if !s.node.Cluster.MayReply() {
		s.log.Warn("the lease ended before a reply was sent; the connection is closed", "client", c.Addr)
		c.Messages.Forget(command.Told{})
		return false
	}
	return true
}

// ran ends what lasts until the next command has been run.
func (c *conn) ran(cmd *command.Command) {
	if cmd.Name != "asking" {
		c.endAsking()
	}
}

// endAsking ends what ASKING began, after the next command or the transaction that it began.
func (c *conn) endAsking() {
	if !c.InMulti {
		c.Asking = false
	}
}

// cut ends the connection at once.
func (c *conn) cut() verdict {
	c.killed.Store(true)
	return ended
}

// until has the next request wait.
func (c *conn) until(wait <-chan struct{}) verdict {
	c.wait = wait
	return delayed
}

// setLimits brings the reader up to date with the configuration and the session.
func (c *conn) setLimits(n *node.Node) {
	c.reader.Limits = resp.Limits{
		MaxBulk:       n.Config.ProtoMaxBulkLen(),
		QueryBuffer:   n.Config.ClientQueryBufferLimit(),
		Authenticated: c.Authenticated(n),
	}
	c.everAuthenticated = c.everAuthenticated || c.reader.Limits.Authenticated
}

// burst returns how many bytes of replies the connection may render before they are sent.
func (c *conn) burst() int {
	if !c.everAuthenticated {
		return unauthenticatedBurst
	}
	return outputBurst
}

// publishBuffers tells CLIENT LIST how much memory the connection holds.
func (c *conn) publishBuffers() {
	used := c.reader.Buffered()
	c.SetBuffers(int64(used), int64(c.reader.Cap()-used), int64(c.pending()))
}

// count keeps the sum of all connections' waiting replies.
func (s *Server) count(c *conn) {
	if n := int64(c.pending()); n != c.counted {
		s.outgoing.Add(n - c.counted)
		c.counted = n
	}
}

// took counts one write, of which the client has taken n bytes. That keeps it from being idle, as
// sending requests does.
func (s *Server) took(c *conn, n int, now time.Time) {
	c.LastActive.Store(now.UnixMilli())
	s.node.Stats.NetOutput.Add(uint64(n))
	s.node.Stats.Writes.Add(1)
}

// mayContinue reports whether a connection whose replies wait may run further requests.
func (s *Server) mayContinue(c *conn) bool {
	n := c.pending()
	return n == 0 || c.everAuthenticated && n < outputBacklog && s.outgoing.Load() < outputBudget
}

// overLimit reports whether the waiting replies exceed client-output-buffer-limit.
func (s *Server) overLimit(c *conn, now time.Time) bool {
	n := c.waitingFor()
	if n == 0 {
		c.softSince = time.Time{}
		return false
	}
	limit := s.outputLimit(c)
	if limit.Hard > 0 && n > limit.Hard {
		return true
	}
	switch {
	case limit.Soft == 0 || n <= limit.Soft:
		c.softSince = time.Time{}
	case c.softSince.IsZero():
		c.softSince = now
	default:
		return now.Sub(c.softSince) > limit.SoftFor
	}
	return false
}

// protocolError answers what the reader could not parse; the connection is closed afterwards.
func (s *Server) protocolError(c *conn, err error) {
	if errors.Is(err, resp.ErrQueryBuffer) {
		s.node.Stats.QueryLimit.Add(1)
		s.log.Warn("client reached the query buffer limit", "client", c.Addr, "bytes", c.reader.Buffered())
		return
	}
	s.log.Debug("protocol error", "client", c.Addr, "err", err)
	if !c.ReplyOff && !c.ReplySkip {
		c.Out.Error("ERR " + err.Error())
	}
}

// open registers a connection whose transport stands. It returns the error reply for one that must
// not be served.
func (s *Server) open(c *conn, local, remote net.Addr) (refusal string) {
	c.Unix = remote == nil || remote.Network() == "unix"
	c.LAddr = local.String()
	c.Addr = c.LAddr + ":0" // as Redis shows the peers of a Unix socket
	if !c.Unix {
		c.Addr = remote.String()
	}
	switch {
	case s.node.Clients.Len() >= s.conf.MaxClients():
		s.node.Stats.RejectedConnections.Add(1)
		return resp.ErrMaxClients
	case s.conf.ProtectedMode() && s.node.Users.Default().Rights().NoPass && !c.Unix && !loopback(remote):
		s.node.Stats.RejectedConnections.Add(1)
		return resp.ErrProtectedMode
	}
	s.limitReplies(c)
	c.Connect(s.node)
	c.setLimits(s.node)
	return ""
}

// forget undoes open.
func (s *Server) forget(c *conn) {
	s.outgoing.Add(-c.counted)
	c.counted = 0
	s.orphaned(c)
	c.Disconnect(s.node)
}

func loopback(a net.Addr) bool {
	ap, err := netip.ParseAddrPort(a.String())
	return err == nil && ap.Addr().Unmap().IsLoopback()
}

// idleTooLong reports whether timeout closes the connection.
func (s *Server) idleTooLong(c *conn, now time.Time) bool {
	timeout := s.conf.Timeout()
	return timeout > 0 && now.UnixMilli()-c.LastActive.Load() > timeout.Milliseconds() && !c.mayIdle()
}

// mayIdle reports whether the connection is exempt from timeout. An import connection is, like the
// link of a replica, because it is idle whenever its source is.
func (c *conn) mayIdle() bool { return c.Listens() || c.Monitoring || c.State().ImportSource }

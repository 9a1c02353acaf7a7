package server

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/keymigrate"
	"github.com/cairndb/cairn/server/internal/stats"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// Limits on buffered input and output.
const (
	// outputBurst is the number of reply bytes that a connection renders before sending them.
	outputBurst = command.StreamChunk
	// unauthenticatedBurst replaces outputBurst and maxBacklog until a connection authenticates.
	unauthenticatedBurst = 4 << 10
	// unauthenticatedTimeout is how long an unauthenticated client may leave replies unread.
	unauthenticatedTimeout = 2 * time.Second
	// lowMemoryBurst replaces outputBurst while the memory budget is overdrawn.
	lowMemoryBurst = 16 << 10
	// maxBacklog is the number of reply bytes buffered for a slow reader before its requests are
	// paused, if the budget allows. It is generous because some clients send a long pipeline before
	// they read the first reply, and the replies to writes are smaller than the requests.
	maxBacklog = 64 << 20
	// inputBuffer is the size of a socket read.
	inputBuffer = 64 << 10
	// maxReusedOutput is the largest reply buffer that is always eligible for reuse.
	maxReusedOutput = 64 << 10
)

// conn is a client connection: its session, unprocessed requests and unsent replies. It has one
// owner at a time: the event loop, a worker, its own goroutine, or the goroutine that serves it
// while it is blocked on keys (see clients.Waiters). Other goroutines may access only its atomic
// fields.
type conn struct {
	command.Session
	reader resp.Reader
	input  inputQueue // follows the contents of reader
	sent   int        // bytes of Out.Buf written to the socket

	// group covers the replies starting at the first one that depends on the open commit group.
	// They must not be sent if the commit fails. unstable covers the replies starting at the first
	// one that must wait until the log is stable (see engine.Store.Stable) up to the offset
	// barrier.
	group, unstable revocable
	barrier         engine.Offset
	store           *engine.Store // the store that barrier refers to
	// needsAcks is set if the unstable replies also wait for replicas.
	needsAcks bool
	// everAuthenticated survives RESET, so that replies queued before it keep their limits.
	everAuthenticated bool

	// leased is set if the rendered replies depend on the lease: they are valid only if the node
	// still holds the lease, or has just released it for a handover; see mayReply.
	leased     bool
	wait       <-chan struct{}     // after the verdict delayed, blocks the next request
	asked      keymigrate.Redirect // see awaitRedirect
	killed     atomic.Bool
	more       bool              // the reader may hold requests even if the socket has no new data
	softSince  time.Time         // when the soft output limit was first exceeded
	fetches    engine.FetchGroup // see the verdict cold
	fetched    diskRead          // the last read that was fetched for the next request
	attempts   int               // of the next request; see maxAttempts
	collisions int               // of the next request; see maxCollisions
	// awaitsClient is set while the connection cannot progress without its client; see evict.go.
	awaitsClient atomic.Bool

	arrival     arrival     // of the buffered requests
	suspension  suspension  // of the next request
	hungUp      atomic.Bool // the client has closed its write side; input may still be unread
	hasFarewell bool        // the output ends with the farewell

	driver      connDriver
	nc          net.Conn      // portable driver only
	woken       chan verdict  // portable driver only: result of blocking on keys
	interrupted chan struct{} // portable driver only: notified when the client is killed
	takingOver  bool          // portable driver only: pass the connection to Session.Takeover
	retired     bool          // portable driver only: see netDriver.retire
	peer        *peerWatch    // portable driver only: set while a request waits
	writeWatch  writeWatch    // portable driver only
	netMail
	detached detachedConn
	epollConn
}

// revocable is a suffix of the rendered replies that may have to be replaced with errors.
type revocable struct {
	joined  bool
	start   int                 // offset in Out.Buf
	replies int                 // number of replies, each replaced by one error
	counted int                 // replies that are already errors, and counted in INFO errorstats
	notices command.MessageMark // position of the first notice published since start
}

// pending returns the number of unsent reply bytes.
func (c *conn) pending() int { return len(c.Out.Buf) - c.sent }

// replied counts one reply.
func (c *conn) replied(isError bool) {
	p := &c.group
	if !p.joined {
		if p = &c.unstable; !p.joined {
			return
		}
	}
	p.replies++
	if isError {
		p.counted++
	}
}

// fail replaces each reply in p with an error. A request counts once in INFO errorstats, under its
// first error.
func (c *conn) fail(n *node.Node, p *revocable, text string) {
	if !p.joined {
		return
	}
	c.Messages.Rollback(p.notices)
	foreign := c.ExtractReceived(p.start)
	c.Out.Buf = c.Out.Buf[:p.start]
	for range p.replies {
		c.Out.Error(text)
	}
	for ; p.counted < p.replies; p.counted++ {
		n.Stats.CountError([]byte(text))
	}
	c.RestoreReceived(foreign)
}

// committed moves the commit group's replies to the unstable range.
func (c *conn) committed() {
	if c.unstable.joined {
		c.unstable.replies += c.group.replies
		c.unstable.counted += c.group.counted
	} else {
		c.unstable = c.group
	}
	c.group = revocable{}
}

// finalize makes all rendered replies irrevocable and releases the messages published with them.
func (c *conn) finalize() {
	c.clearRevocable()
	c.Messages.Release()
}

func (c *conn) clearRevocable() {
	c.group, c.unstable, c.leased, c.needsAcks = revocable{}, revocable{}, false, false
}

// mayReply reports whether the rendered replies may be sent; see cluster.MayReply. It is called
// once they are committed and safe to send, just before their first write, which proves that their
// effects happened within the lease. Bytes that the socket does not accept immediately are sent
// later without another check; that is equivalent to network delay.
func (s *Server) mayReply(c *conn) bool {
	s.node.Events.Release()
	if !c.leased {
		return true
	}
	if !s.node.Cluster.MayReply() {
		s.log.Warn("lease expired before a reply was sent; closing the connection", "client", c.Addr)
		c.Messages.Rollback(command.MessageMark{})
		return false
	}
	return true
}

// endReply completes a request whose reply starts at Out.Buf[start].
func (c *conn) endReply(start int, args [][]byte) {
	c.suspension.wait = nil
	c.Memory.Finish()
	c.FinishReply(start)
	if len(c.Out.Buf) > start {
		c.replied(c.Out.Buf[start] == '-')
	}
	if c.Messages != nil {
		c.finishMessages(start)
		c.EndCaching(args)
	}
}

// afterCommand clears the session state that applies only to the next command.
func (c *conn) afterCommand(cmd *command.Command) {
	if cmd.Name != "asking" {
		c.endAsking()
	}
}

// endAsking clears ASKING after the next command, or after the transaction that it starts.
func (c *conn) endAsking() {
	if !c.InMulti {
		c.Asking = false
	}
}

// abort marks the connection to be closed immediately.
func (c *conn) abort() verdict {
	c.killed.Store(true)
	return ended
}

// delayUntil delays the next request until wait is closed.
func (c *conn) delayUntil(wait <-chan struct{}) verdict {
	c.wait = wait
	return delayed
}

// setLimits updates the reader's limits from the configuration and the session.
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
	switch {
	case !c.everAuthenticated:
		return unauthenticatedBurst
	case c.Memory.Budget().Overdrawn():
		return lowMemoryBurst
	}
	return outputBurst
}

// publishBuffers records the connection's buffer sizes for CLIENT LIST.
func (c *conn) publishBuffers() {
	used := c.reader.Buffered()
	c.SetBuffers(int64(used)+c.input.size(), int64(c.reader.Cap()-used), int64(c.pending()))
}

// setAwaitsClient sets awaitsClient. The flag is set only if the connection can hold memory.
func (c *conn) setAwaitsClient(awaits bool) {
	if awaits = awaits && (c.Memory.Reserved() > 0 || c.Messages != nil); awaits != c.awaitsClient.Load() {
		c.awaitsClient.Store(awaits)
	}
}

// recordRead accounts for a socket read of n bytes.
func (c *conn) recordRead(shard *stats.Shard, n int, now time.Time) {
	c.LastActive.Store(now.UnixMilli())
	shard.Add(stats.NetInput, uint64(n))
	shard.Add(stats.Reads, 1)
}

// recordWrite accounts for a socket write of n bytes. Like a request, a write resets the client's
// idle time.
func (c *conn) recordWrite(shard *stats.Shard, n int, now time.Time) {
	c.LastActive.Store(now.UnixMilli())
	c.input.stalled = c.input.stalled && n == 0
	shard.Add(stats.NetOutput, uint64(n))
	shard.Add(stats.Writes, 1)
}

// mayContinue reports whether c may run more requests, given its unsent replies. Input that was
// queued because of them waits for all of them, because the budget cannot let both grow.
func (s *Server) mayContinue(c *conn) bool {
	n, b := int64(c.pending()), s.node.ClientMemory
	return n == 0 || c.everAuthenticated && n < maxBacklog && !c.input.awaitsReader && !b.Overdrawn() && !c.Memory.BlocksOthers()
}

// overLimit reports whether c's unsent output exceeds client-output-buffer-limit.
func (s *Server) overLimit(c *conn, now time.Time) bool {
	n := c.outputSize()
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

// protocolError reports a parse error to the client. The caller then closes the connection.
func (s *Server) protocolError(c *conn, err error) {
	if errors.Is(err, resp.ErrQueryBuffer) {
		s.node.Stats.QueryLimit.Add(1)
		s.log.Warn("client reached the query buffer limit", "client", c.Addr, "bytes", c.reader.Buffered())
		return
	}
	s.log.Debug("protocol error", "client", c.Addr, "err", err)
	text := "ERR " + err.Error()
	s.node.Stats.CountError([]byte(text))
	if !c.ReplyOff && !c.ReplySkip {
		c.Out.Error(text)
	}
}

// register adds an established connection to the node. If the connection must be rejected, it
// returns the error reply.
func (s *Server) register(c *conn, local, remote net.Addr) (rejection string) {
	c.Unix = remote == nil || remote.Network() == "unix"
	c.LAddr = local.String()
	c.Addr = c.LAddr + ":0" // Redis's format for Unix socket peers
	if !c.Unix {
		c.Addr = remote.String()
	}
	switch {
	case s.node.Clients.Len()+int(s.lingering.sockets.Load()) >= s.conf.MaxClients():
		s.node.Stats.RejectedConnections.Add(1)
		return resp.ErrMaxClients
	case s.conf.ProtectedMode() && s.node.Users.Default().Permissions().NoPass && !c.Unix && !loopback(remote):
		s.node.Stats.RejectedConnections.Add(1)
		return resp.ErrProtectedMode
	}
	c.Connect(s.node, s.o.Commands)
	c.setLimits(s.node)
	return ""
}

// unregister undoes register.
func (s *Server) unregister(c *conn) {
	s.publishOrphans(c)
	c.Disconnect(s.node)
}

func loopback(a net.Addr) bool {
	ap, err := netip.ParseAddrPort(a.String())
	return err == nil && ap.Addr().Unmap().IsLoopback()
}

// idleTooLong reports whether c has been idle for longer than the timeout directive allows.
func (s *Server) idleTooLong(c *conn, now time.Time) bool {
	timeout := s.conf.Timeout()
	return timeout > 0 && now.UnixMilli()-c.LastActive.Load() > timeout.Milliseconds() && !c.mayIdle()
}

// mayIdle reports whether the connection is exempt from the idle timeout. Like a replication link,
// an import connection is exempt because it is idle whenever its source is.
func (c *conn) mayIdle() bool { return c.Subscribed() || c.Monitoring || c.State().ImportSource }

package server

import (
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/budget"
)

// A large reply is streamed to the client in chunks while it is rendered, so that it needs only one
// chunk of memory. The command iterates over the data as of its start. When the first chunk is
// full, the command releases its locks, including the one that prevents the store from being
// replaced (see node.Node.PinStore). From then on, an error cannot be reported to the client, so it
// closes the connection instead.
//
// A slow client blocks only its own worker, and the pool lets another worker run in its place. A
// client that reads less than one chunk in chunkTimeout is disconnected, because the open iterator
// prevents data deleted in the meantime from being reclaimed. If maxSlowReaders clients are already
// waiting, the one that has waited longest is disconnected.

const (
	// chunkTimeout is the time allowed for sending one chunk, unless client-output-buffer-limit
	// sets a soft limit for normal clients.
	chunkTimeout = time.Minute
	// chunkPollInterval is the longest single wait for the socket to become writable.
	chunkPollInterval = 100 * time.Millisecond
	// maxSlowReaders limits the streamed replies that may wait for their clients at the same time.
	// Each holds a thread and a chunk.
	maxSlowReaders = 256
)

// replyStream is a reply that is sent in chunks.
type replyStream struct {
	x       *executor
	c       *conn
	txn     *engine.Txn // nil if the reply comes from a spool
	begin   int         // offset of the reply in c.Out.Buf
	began   bool        // the locks are released and the preceding replies have been sent
	aborted bool        // the connection must be closed
	done    bool        // the handler has returned
}

// newReplyStream returns a replyStream if a request running on a worker should be streamed, and nil
// otherwise. The verdict "full" means that earlier replies must be sent first.
func (x *executor) newReplyStream(c *conn, n *footprint) (*replyStream, verdict) {
	if !x.blocking || n.queue != nil || n.cmd.Flags&command.StreamsReply == 0 || c.ReplyOff || c.ReplySkip {
		return nil, proceed
	}
	long := func(k keyAt) bool {
		rec, large := x.txn.Large(k.in(x.store))
		large = large || n.cmd.Flags&command.Expands != 0 && n.cmd.ValueWeight(&rec) > command.MaxWeight
		return large && n.cmd.TakesLong(n.args, rec) || rec.ID != 0 && !n.cmd.MayTakeLong()
	}
	// If a command has no Long function, as with MGET, only its handler knows whether the reply is
	// large. Its keys are checked here only if the commit group already contains requests, because
	// streaming would then force an early commit.
	if (n.cmd.MayTakeLong() || len(x.members) > 0) && !slices.ContainsFunc(n.keys, long) {
		return nil, proceed
	}
	if len(x.members) > 0 { // the commit group must be committed first
		if v := x.beforeSlow(c); v != proceed {
			return nil, v
		}
	}
	return &replyStream{x: x, c: c, txn: x.txn, begin: len(c.Out.Buf)}, proceed
}

// callStreaming is like call, for a streamed reply. It returns ended if the connection must be
// closed.
func (x *executor) callStreaming(p *replyStream, cmd *command.Command, args [][]byte) (took time.Duration, v verdict) {
	defer p.end()
	took = x.callWith(p.c, cmd, args, x.txn, nil, p.arm)
	p.done = true
	if err := x.ctx.PartialReplyErr; err != nil && !p.aborted {
		x.srv.log.Error("failed to complete a streamed reply; closing the connection", "client", p.c.Addr, "command", cmd.Name, "err", err)
		p.abort()
	}
	if p.aborted {
		return took, p.c.abort()
	}
	return took, proceed
}

// arm enables streaming. Handlers call it through command.Ctx.
func (p *replyStream) arm() { p.txn.OnStep(p.spill) }

// spill sends the rendered output once it fills a chunk. It is called during the handler's
// iteration.
func (p *replyStream) spill() {
	if len(p.c.Out.Buf) < p.begin+outputBurst {
		return
	}
	start := time.Now()
	c := p.c
	switch {
	case p.aborted:
	case !p.began && !p.txn.Detach():
		p.txn.OnStep(nil)
		return
	default:
		if !p.began {
			p.x.node.UnpinStore()
			p.began = true
			c.Memory.Begin(budget.Final)
			p.aborted = !p.x.waitToStream(c)
		}
		if p.aborted = p.aborted || !p.send(); p.aborted {
			p.abort()
			p.txn.Abort()
		}
	}
	p.clear()
	p.x.ctx.WriteWait += max(time.Since(start), 1)
}

// abort drops the rest of the reply and marks the connection to be closed.
func (p *replyStream) abort() {
	p.aborted = true
	p.c.killed.Store(true)
	p.clear()
}

// clear discards the buffered part of the reply, which has been sent or never will be.
func (p *replyStream) clear() {
	p.x.ctx.BytesSent += len(p.c.Out.Buf) - p.begin
	p.c.Out.Buf = p.c.Out.Buf[:p.begin]
	p.c.sent = p.begin
}

// waitToStream waits until the rendered output is safe to send, and reports whether it may be sent.
func (x *executor) waitToStream(c *conn) bool {
	if x.waitSendable(x.srv.node.Context(), x.store, c) != "" || !x.srv.mayReply(c) {
		return false
	}
	x.srv.awaitSync(x.srv.finalizeAndSync(c))
	return true
}

// end undoes the effects of spill. It also runs during a panic, in which case the client has
// received a partial reply and is disconnected.
func (p *replyStream) end() {
	p.txn.OnStep(nil)
	if !p.began {
		return
	}
	if !p.done {
		p.c.killed.Store(true)
	}
	p.txn.Attach()
	p.x.node.PinStore()
	p.x.serving = p.x.node.Serving()
}

// send writes all pending output to the socket. It returns false if the connection must be closed.
func (p *replyStream) send() bool {
	c, s := p.c, p.x.srv
	limit := chunkTimeout
	if l := s.conf.ClientOutputLimit(config.ClassNormal); l.Soft > 0 {
		limit = l.SoftFor
	}
	began, written, waiting := time.Now(), 0, false
	defer func() {
		if waiting {
			c.setAwaitsClient(false)
			s.slow.remove(c)
			p.x.setWaiting(false)
		}
	}()
	for c.pending() > 0 {
		if p.shouldAbort() {
			return false
		}
		n, err := c.driver.push(c, chunkPollInterval)
		if err != nil {
			return false
		}
		c.sent += n
		if written += n; written >= outputBurst {
			began, written = time.Now(), 0
		}
		c.recordWrite(s.node.Stats.Shared, n, time.Now())
		if c.pending() == 0 {
			break
		}
		if !waiting {
			waiting = true
			c.setAwaitsClient(true)
			if p.txn != nil {
				p.txn.Pause()
			}
			s.slow.add(c)
			p.x.setWaiting(true)
			c.publishBuffers()
		}
		if time.Since(began) > limit {
			s.node.Stats.ClientOutLimit.Add(1)
			s.log.Warn("client is reading a large reply too slowly; closing the connection", "client", c.Addr, "bytes", c.pending())
			return false
		}
	}
	return true
}

// slowConns lists the connections that have a chunk waiting for the client, oldest first.
type slowConns struct {
	limit int // maximum length of conns
	mu    sync.Mutex
	conns []*conn
}

// add appends c. If the list is full, it first kills the oldest connection.
func (s *slowConns) add(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) == s.limit {
		s.conns[0].killed.Store(true)
		s.conns = slices.Delete(s.conns, 0, 1)
	}
	s.conns = append(s.conns, c)
}

func (s *slowConns) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns = slices.DeleteFunc(s.conns, func(o *conn) bool { return o == c })
}

// shouldAbort reports whether the store or the node is closing, or the connection was killed.
func (p *replyStream) shouldAbort() bool {
	select {
	case <-p.x.store.Closing():
		return true
	case <-p.x.srv.node.Context().Done():
		return true
	default:
		return p.c.killed.Load()
	}
}

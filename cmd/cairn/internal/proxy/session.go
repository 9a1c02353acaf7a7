package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const (
	outputBuffer = 16 << 10
	minRead      = 4 << 10
	// maxIdleInput is the largest input buffer that a session keeps between requests.
	maxIdleInput = 32 << 10
	maxBulk      = 512 << 20 // the default of proto-max-bulk-len
	// memoryWait is how long a large request waits for others to release memory.
	memoryWait       = 5 * time.Second
	handshakeTimeout = 10 * time.Second
)

// session serves one client.
type session struct {
	*Proxy
	id int64
	// Canceling ctx closes all connections of the session.
	ctx    context.Context
	abort  context.CancelCauseFunc
	client *client
	in     resp.Reader
	// protected is set if the client may connect only while the default user has a password.
	protected bool

	// outMu is held by the session's goroutine, except while it waits between two replies. Pub/sub
	// messages are written then.
	outMu sync.Mutex
	out   *bufio.Writer

	settings
	links []*link
	home  int // selects the primary for anyNode
	// denied is a replyError after which no further request may start.
	denied  error
	orphans *orphanedWrites

	round        *round // nil if no requests are waiting to be sent
	transaction  *transaction
	watch        *watch
	subscription *subscription

	usage                       usage
	inputMemory, settingsMemory account
	scratch                     account // released after each round or other request
	spool                       spool
	lookup                      command.LookupCache
	lastRoute                   *route
	keys                        []int
}

func newSession(running, draining context.Context, p *Proxy, conn net.Conn) *session {
	s := &session{Proxy: p, id: p.stats.connections.Add(1)}
	s.home = int(s.id % math.MaxInt32)
	s.ctx, s.abort = context.WithCancelCause(running)
	s.usage.budget = &p.budget
	s.client = newClient(draining, conn, &s.usage)
	s.client.watchStalls(s.ctx, p.o.stallTimeout, func() { s.abort(errStalled) })
	context.AfterFunc(s.ctx, func() {
		_ = socketOf(conn).Close()
		s.client.leave()
		s.client.stopWatching()
	})
	s.out = bufio.NewWriterSize(s.client, outputBuffer)
	s.in.Limits.MaxBulk = maxBulk
	s.inputMemory.usage, s.settingsMemory.usage, s.scratch.usage = &s.usage, &s.usage, &s.usage
	remote, ok := conn.RemoteAddr().(*net.TCPAddr)
	s.protected = !p.o.Unprotected && ok && !remote.IP.IsLoopback()
	return s
}

func (s *session) run() {
	s.outMu.Lock()
	err := s.serve()
	if s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	if err != nil && !errors.Is(err, errClientGone) {
		s.stats.droppedClients.Add(1)
		s.o.Logger.Warn("closing a client connection", "client", s.client.conn.RemoteAddr().String(), "err", err)
	}
	_ = s.client.conn.SetWriteDeadline(time.Now().Add(stallTimeout))
	s.dropState()
	_ = s.out.Flush()
	s.in, s.round = resp.Reader{}, nil
	s.inputMemory.resize(0)
	s.scratch.resize(0)
	s.client.close()
	s.abort(nil)
	s.release()
}

// dropState returns the session to the state of a new connection.
func (s *session) dropState() {
	s.endSubscription()
	s.dropLinks()
	s.endTransaction()
	s.settings, s.orphans = settings{}, nil
	s.settingsMemory.resize(0)
}

func (s *session) dropLinks() {
	for len(s.links) > 0 {
		s.drop(s.links[0])
	}
}

func (s *session) serve() (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("internal error: %v\n%s", r, debug.Stack())
		}
	}()
	if conn, ok := s.client.conn.(*tls.Conn); ok {
		ctx, cancel := context.WithTimeout(s.client.gone, handshakeTimeout)
		defer cancel()
		if conn.HandshakeContext(ctx) != nil {
			s.stats.failedHandshakes.Add(1)
			return nil
		}
	}
	if s.connect(); s.denied != nil {
		return s.fail(s.denied)
	}
	for err == nil && s.denied == nil {
		if err = s.read(); err == nil {
			err = s.serveBuffered()
		}
	}
	return err
}

// connect opens a first link, if it can, to learn whether the client has to log in.
func (s *session) connect() {
	v := s.cluster.view.Load()
	for range v.Shards {
		if addr := s.target(v, anyNode); !s.cluster.isSilent(addr) {
			if _, err := s.linkTo(addr, clock()); err == nil || isReplyError(err) {
				return
			}
		}
		s.home++
	}
}

// read sends the pending replies and waits for more input.
func (s *session) read() error {
	if err := s.out.Flush(); err != nil {
		return err
	}
	if s.in.Cap() > maxIdleInput {
		s.in.Shrink()
	}
	// A short request overdraws the budget instead, because later ones may depend on it, as on SELECT.
	if !s.reserveInput() && s.in.Announced() > minRead {
		if s.in.Skip() {
			return nil
		}
		_ = s.fail(errMemory)
		return errMemory
	}
	s.outMu.Unlock()
	defer s.outMu.Lock()
	n, err := s.client.Read(s.in.Space(minRead))
	s.in.Filled(n)
	return err
}

// reserveInput charges the memory that the next read may need.
func (s *session) reserveInput() bool {
	if s.in.Buffered() == 0 { // no request has started, or it is being skipped
		s.inputMemory.resize(int64(s.in.Cap()))
		return true
	}
	need := s.in.Peak()
	for deadline := clock() + memoryWait; !s.inputMemory.resize(need); {
		// Sessions that hold much memory could wait for each other.
		if need > s.budget.unreserved() || s.inputMemory.size > s.budget.limit/16 || clock() > deadline ||
			wake.Sleep(s.client.gone, 5*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// serveBuffered answers all complete requests in the input buffer.
func (s *session) serveBuffered() error {
	var count int64
	defer func() { s.stats.requests.Add(count) }()
	for ; s.denied == nil; count++ {
		if trusted := s.login != loginRequired; trusted != s.in.Limits.Authenticated {
			s.in.Limits.Authenticated = trusted
			s.client.loggedIn.Store(trusted)
		}
		args, ok, err := s.in.Next()
		switch {
		case ok:
			err = s.dispatch(args)
		case err == nil:
			return s.runRound()
		case errors.Is(err, resp.ErrSkipped):
			err = s.rejectRequest(errMemory)
		default:
			if err := s.fail(replyError("ERR " + err.Error())); err != nil {
				return err
			}
			return errClientGone
		}
		if err != nil {
			if err = s.fail(err); err != nil {
				return err
			}
		}
		if s.round == nil {
			s.releaseScratch()
		}
	}
	return s.runRound()
}

// fail writes a replyError after the replies to all earlier requests. It returns any other error.
func (s *session) fail(err error) error {
	if !isReplyError(err) {
		return err
	}
	if err := s.runRound(); err != nil {
		return err
	}
	s.stats.countError(err)
	_, err = s.out.Write(errorReply(err.Error()))
	return err
}

// releaseScratch ends the use of a request's arguments and buffered replies.
func (s *session) releaseScratch() {
	for _, l := range s.links {
		l.sending.Wait()
	}
	if cap(s.keys) > maxRound {
		s.keys = nil
	}
	s.scratch.resize(0)
}

// reply writes a small reply in the client's protocol.
func (s *session) reply(write func(*resp.Writer)) {
	w := resp.Writer{Buf: s.out.AvailableBuffer(), Proto3: s.resp3}
	write(&w)
	s.out.Write(w.Buf)
}

package proxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"runtime/debug"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const (
	outputBuffer = 16 << 10
	minRead      = 4 << 10
	// maxIdleInput is the largest input buffer that a session keeps between requests.
	maxIdleInput = 32 << 10
	maxBulk      = 512 << 20 // the default of proto-max-bulk-len
	// greetingDelay is how long protected mode waits for a login before it checks a silent client.
	greetingDelay    = 100 * time.Millisecond
	handshakeTimeout = 10 * time.Second
)

// session serves one client.
type session struct {
	*Proxy
	id      int64
	ip      netip.Addr
	created time.Duration // a clock value
	// Canceling ctx closes all connections of the session.
	ctx    context.Context
	abort  context.CancelCauseFunc
	detach func() bool
	client *client
	in     resp.Reader
	// protected is set if the client may connect only while the default user has a password.
	protected bool

	// outMu is held by the session's goroutine, except while it waits between two replies. Pub/sub
	// messages are written then, and a subscription can move.
	outMu sync.Mutex
	out   *bufio.Writer

	settings
	links []*link
	home  int // selects the primary for anyNode
	// denied is a replyError after which no further request may start.
	denied     error
	orphans    *orphanedWrites
	recalled   []*link // see releaseWrites
	unanswered unanswered
	abandoned  bool // see abandon
	// idle is set if the session has ended between two requests.
	idle bool

	profileMu sync.Mutex
	profile   profile

	round         *round // nil if no requests are waiting to be sent
	transaction   *transaction
	watch         *watch
	subscription  *subscription
	fence         *fence
	subscribing   bool // since the fence was raised or renewed
	awaitsFences  bool // the last input has not passed awaitFences
	publisherSlot int  // see prepareScript

	usage                       usage
	inputMemory, settingsMemory account
	scratch                     account // released after each round or other request
	spool                       spool
	lookup                      command.LookupCache
	lastRoute                   *route
	unrestricted                unrestricted
	keys                        []int
}

var replyWriters = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, outputBuffer) }}

func newSession(running, draining context.Context, p *Proxy, conn net.Conn) *session {
	s := &session{Proxy: p, id: p.stats.connections.Add(1), created: clock()}
	s.home, s.namespace = int(s.id%math.MaxInt32), p.namespaces[s.userName()]
	s.ctx, s.abort = context.WithCancelCause(running)
	s.usage.budget, s.usage.ctx = &p.budget, s.ctx
	s.client = newClient(draining, conn, s)
	s.client.watchStalls(s.ctx, p.o.stallTimeout, func() { s.abort(errStalled) })
	s.detach = context.AfterFunc(s.ctx, func() {
		_ = socketOf(conn).Close()
		s.client.leave()
	})
	s.out = replyWriters.Get().(*bufio.Writer)
	s.out.Reset(s.client)
	s.in.Limits.MaxBulk = maxBulk
	s.inputMemory.usage, s.settingsMemory.usage, s.scratch.usage = &s.usage, &s.usage, &s.usage
	if remote, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		s.ip = remote.AddrPort().Addr().Unmap()
		s.protected = !p.o.Unprotected && !s.ip.IsLoopback()
	}
	return s
}

func (s *session) run() {
	s.outMu.Lock()
	defer s.outMu.Unlock()
	err := s.serve()
	if s.ctx.Err() != nil {
		err = context.Cause(s.ctx)
	}
	if err != nil && !errors.Is(err, errClientGone) {
		s.stats.droppedClients.Add(1)
		s.o.Logger.Warn("closing a client connection", "client", s.client.conn.RemoteAddr().String(), "err", err)
	}
	_ = s.client.conn.SetWriteDeadline(time.Now().Add(stallTimeout))
	s.dropState(s.idle)
	_ = s.out.Flush()
	s.out.Reset(nil)
	replyWriters.Put(s.out)
	s.in, s.out, s.round = resp.Reader{}, nil, nil
	s.inputMemory.resize(0)
	s.scratch.resize(0)
	s.usage.endTurn()
	s.client.close()
	s.detach()
	s.abort(nil)
	s.client.stopWatching()
	s.release(s)
}

// dropState returns the session to the state of a new connection. idle means that no link has an
// unread reply.
func (s *session) dropState(idle bool) {
	s.lowerFence()
	s.endSubscription()
	if s.watch != nil {
		s.drop(s.watch.link)
	}
	if idle {
		s.keepLinks()
	}
	s.dropLinks()
	s.endTransaction()
	s.settings, s.orphans, s.recalled = settings{}, nil, nil
	s.namespace = s.namespaces[s.userName()]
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
	if err := s.start(); err != nil {
		return s.fail(err)
	}
	for {
		if err := s.serveBuffered(); err != nil || s.denied != nil {
			return err
		}
		if err := s.read(); err != nil {
			s.idle = true
			return err
		}
	}
}

// start reads the first input. Unless that starts with AUTH, it also connects to a node.
func (s *session) start() error {
	var timeout time.Duration
	if s.protected {
		timeout = greetingDelay
	}
	input := s.in.Space(minRead)
	s.inputMemory.resize(int64(s.in.Cap()))
	n, err := s.client.read(input, timeout)
	if s.in.Filled(n); err != nil {
		return err
	}
	const auth = "\r\n$4\r\nauth\r\n"
	if n >= 2+len(auth) && (input[1] == '2' || input[1] == '3') && bytes.EqualFold(input[2:][:len(auth)], []byte(auth)) {
		s.login = loginRequired
	} else {
		s.connect()
	}
	return s.denied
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
	s.publishProfile()
	if err := s.out.Flush(); err != nil {
		return err
	}
	if s.in.Cap() > maxIdleInput {
		s.in.Shrink()
	}
	if !s.reserveInput() {
		if s.in.Skip() {
			return nil
		}
		_ = s.fail(errMemory)
		return errMemory
	}
	if s.fence != nil || s.subscription != nil {
		return s.readFenced()
	}
	return s.readUnlocked()
}

func (s *session) readUnlocked() error {
	s.outMu.Unlock()
	defer s.outMu.Lock()
	n, err := s.client.read(s.in.Space(minRead), 0)
	s.in.Filled(n)
	return err
}

// reserveInput charges the memory that the next read may need.
func (s *session) reserveInput() bool {
	if s.in.Buffered() == 0 { // no request has started, or it is being skipped
		s.inputMemory.resize(int64(s.in.Cap()))
		return true
	}
	// A short request overdraws the budget, because later ones may depend on it, as on SELECT.
	if s.in.Announced() <= minRead {
		s.inputMemory.resize(s.in.Peak())
		return true
	}
	return s.inputMemory.await(s.in.Peak())
}

// serveBuffered answers all complete requests in the input buffer.
func (s *session) serveBuffered() error {
	var count int64
	defer func() { s.stats.requests.Add(count) }()
	s.awaitsFences = true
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
	if s.scratch.resize(0); s.transaction == nil {
		s.usage.endTurn()
	}
}

// reply writes a small reply in the client's protocol.
func (s *session) reply(write func(*resp.Writer)) {
	w := resp.Writer{Buf: s.out.AvailableBuffer(), Proto3: s.resp3}
	write(&w)
	s.out.Write(w.Buf)
}

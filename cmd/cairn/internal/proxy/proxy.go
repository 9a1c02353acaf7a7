// Package proxy presents a cluster as one standalone server.
//
// Each client has a session: one goroutine, and its own connections (links) to the nodes. The nodes
// therefore enforce users, databases, transactions and blocking. A session maintains these
// invariants:
//
//   - A request that may write is sent again only if a node has rejected it without executing it. If
//     its outcome is unknown, the session ends (retry.go).
//   - A request is not sent again after a later write for its slot may have executed (round.go).
//   - No write starts after its client has given up (departure.go).
//   - Blocking pops keep their order when they move to another node (arrival.go).
//   - Replies are streamed. Everything that has to be buffered is charged to a budget (budget.go).
//   - A link carries another session's requests only if both have the same settings (batch.go),
//     or after the node has reset it (pool.go).
//   - A link carries requests only to the cluster that the proxy first saw (membership.go).
//
// A function that returns an error ends the session, unless the error is a replyError.
package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Defaults and limits of Options.
const (
	DefaultRetryFor   = 20 * time.Second
	DefaultMaxClients = 2000
	DefaultMemory     = 256 << 20
	DefaultSpillLimit = 1 << 30
	MinMemory         = 64 << 20
)

const (
	// drainTimeout is how long running requests may take after a shutdown has started.
	drainTimeout = 5 * time.Second
	// maxRejecting limits the excess connections that are being sent an error.
	maxRejecting   = 64
	maxIdleWorkers = 64
)

// Options configures a Proxy.
type Options struct {
	// Seeds are the nodes that are contacted first, and again if no known node responds.
	Seeds []string
	// Access connects to the nodes. Its credentials are used only to read the topology.
	Access wire.Access
	// TLS, if set, is required of clients.
	TLS *tls.Config
	// RetryFor is how long a request waits for an unavailable shard.
	RetryFor   time.Duration
	MaxClients int
	// Memory is the limit for the whole process in bytes, at least MinMemory. See also HeapLimit.
	Memory int64
	// SpillLimit is the space in bytes for the temporary files of long pipelines.
	SpillLimit int64
	// Namespaces maps users to the prefixes of their keys.
	Namespaces map[string]remote.Namespace
	// SplitTransactions lists the users whose transactions may run as one per slot.
	SplitTransactions []string
	// Unprotected admits remote clients even if the default user has no password.
	Unprotected bool
	// NoBatching sends each request on its own client's link; see batch.go.
	NoBatching bool
	Logger     *slog.Logger

	embedded     bool          // see Embed
	stallTimeout time.Duration // for tests
}

// Proxy serves the clients of one cluster.
type Proxy struct {
	o          Options
	commands   *commands
	cluster    *cluster
	budget     budget
	spill      spillSpace
	pool       pool
	fences     fences
	arrivals   arrivals
	sessions   registry
	namespaces map[string]*namespace // by user
	scripts    scriptCache
	stats      stats
}

// New reads the topology from a seed. The caller must call Serve or Close.
func New(ctx context.Context, o Options) (*Proxy, error) {
	p := &Proxy{o: o, commands: newCommands()}
	p.o.stallTimeout = cmp.Or(o.stallTimeout, stallTimeout)
	p.o.Access.Pin = cmp.Or(o.Access.Pin, new(wire.Pin))
	if o.Access.Rotates() {
		p.o.Access.Source = newPasswordCache(o.Access.Source)
	}
	p.budget.limit, p.budget.turn, p.budget.evict = bufferLimit(o.Memory), make(chan struct{}, 1), p.sessions.evict
	p.spill.limit, p.spill.logger = o.SpillLimit, o.Logger
	p.pool.idle, p.sessions.connected = map[string][]*link{}, map[int64]*session{}
	p.fences.init()
	p.arrivals.queues = map[waitKey]*waitQueue{}
	p.namespaces = map[string]*namespace{}
	for user, prefix := range o.Namespaces {
		p.namespaces[user] = newNamespace(prefix)
	}
	p.cluster = newCluster(&p.o, &p.stats)
	if err := p.cluster.refresh(ctx, ""); err != nil {
		p.Close()
		return nil, fmt.Errorf("failed to read the topology: %w", err)
	}
	return p, nil
}

// Close releases a proxy that is not serving.
func (p *Proxy) Close() {
	p.closeIdle(0)
	p.cluster.close()
	p.fences.sockets.close()
}

// Serve accepts clients until ctx is done. It then lets running requests finish, and closes l and
// the proxy.
func (p *Proxy) Serve(ctx context.Context, l net.Listener) {
	defer p.Close()
	draining, drain := context.WithCancel(ctx)
	running, abort := context.WithCancel(context.WithoutCancel(ctx))
	var background, sessions sync.WaitGroup
	background.Go(func() { p.cluster.run(running) })
	background.Go(func() { p.expireLinks(running) })
	if passwords, ok := p.o.Access.Source.(*passwordCache); ok {
		go passwords.run(running) // not awaited, because a read from a stalled mount cannot be canceled
	}
	context.AfterFunc(draining, func() { _ = l.Close() })

	workers := &workers{running: &sessions, next: make(chan *session)}
	rejecting := make(chan struct{}, maxRejecting)
	for conn := p.accept(ctx, l); conn != nil; conn = p.accept(ctx, l) {
		s, err := p.admit(running, draining, conn)
		if err == nil {
			workers.run(s)
			continue
		}
		p.stats.rejectedClients.Add(1)
		rejecting <- struct{}{}
		sessions.Go(func() {
			reject(conn, err)
			<-rejecting
		})
	}

	drain()
	close(workers.next)
	defer time.AfterFunc(drainTimeout, abort).Stop()
	sessions.Wait()
	abort()
	background.Wait()
}

// workers reuses goroutines, because growing a stack is a twentieth of a short session's cost.
type workers struct {
	running *sync.WaitGroup
	idle    atomic.Int32
	next    chan *session
}

func (w *workers) run(s *session) {
	select {
	case w.next <- s:
		return
	default:
	}
	w.running.Go(func() {
		for s != nil {
			s.run()
			if s = nil; w.idle.Add(1) <= maxIdleWorkers {
				s = <-w.next
			}
			w.idle.Add(-1)
		}
	})
}

// accept returns the next connection, or nil once l is closed.
func (p *Proxy) accept(ctx context.Context, l net.Listener) net.Conn {
	for {
		conn, err := l.Accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil:
			p.o.Logger.Warn("failed to accept a connection; retrying", "err", err)
			wake.Sleep(ctx, time.Second)
		case p.o.TLS != nil:
			return tls.Server(conn, p.o.TLS)
		default:
			return conn
		}
	}
}

func reject(conn net.Conn, reason error) {
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write(errorReply(reason.Error()))
	closeGracefully(conn)
}

// Package proxy presents a cluster as one standalone server.
//
// Each client has a session: one goroutine, and its own connections (links) to the nodes. The nodes
// therefore enforce users, databases, transactions and blocking. A session maintains these
// invariants:
//
//   - A request that may write is sent again only if a node has rejected it without executing it. If
//     its outcome is unknown, the session ends (retry.go).
//   - A request is not sent again after a later write for its slot may have executed (round.go).
//   - Replies are streamed. Everything that has to be buffered is charged to a budget (budget.go).
//   - A link carries another session's requests only if both have the same settings (batch.go).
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
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// Defaults and limits of Options.
const (
	DefaultRetryFor   = 20 * time.Second
	DefaultMaxClients = 2000
	DefaultMemory     = 256 << 20
	MinMemory         = 64 << 20
)

const (
	// drainTimeout is how long running requests may take after a shutdown has started.
	drainTimeout = 5 * time.Second
	// maxRejecting limits the excess connections that are being sent an error.
	maxRejecting = 64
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
	// Unprotected admits remote clients even if the default user has no password.
	Unprotected bool
	// NoBatching sends each request on its own client's link; see batch.go.
	NoBatching bool
	Logger     *slog.Logger

	stallTimeout time.Duration // for tests
}

// Proxy serves the clients of one cluster.
type Proxy struct {
	o        Options
	commands *commands
	cluster  *cluster
	budget   budget
	scripts  scriptCache
	stats    stats
}

// New reads the topology from a seed. The caller must call Serve or Close.
func New(ctx context.Context, o Options) (*Proxy, error) {
	p := &Proxy{o: o, commands: newCommands()}
	p.o.stallTimeout = cmp.Or(o.stallTimeout, stallTimeout)
	p.o.Access.Pin = cmp.Or(o.Access.Pin, new(wire.Pin))
	if o.Access.Rotates() {
		p.o.Access.Source = newPasswordCache(o.Access.Source)
	}
	p.budget.limit = bufferLimit(o.Memory)
	p.cluster = newCluster(&p.o, &p.stats)
	if err := p.cluster.refresh(ctx, ""); err != nil {
		p.Close()
		return nil, fmt.Errorf("failed to read the topology: %w", err)
	}
	return p, nil
}

// Close releases a proxy that is not serving.
func (p *Proxy) Close() { p.cluster.close() }

// Serve accepts clients until ctx is done. It then lets running requests finish, and closes l and
// the proxy.
func (p *Proxy) Serve(ctx context.Context, l net.Listener) {
	defer p.Close()
	draining, drain := context.WithCancel(ctx)
	running, abort := context.WithCancel(context.WithoutCancel(ctx))
	var background, sessions sync.WaitGroup
	background.Go(func() { p.cluster.run(running) })
	if passwords, ok := p.o.Access.Source.(*passwordCache); ok {
		go passwords.run(running) // not awaited, because a read from a stalled mount cannot be canceled
	}
	context.AfterFunc(draining, func() { _ = l.Close() })

	rejecting := make(chan struct{}, maxRejecting)
	for conn := p.accept(ctx, l); conn != nil; conn = p.accept(ctx, l) {
		s, err := p.admit(running, draining, conn)
		if err == nil {
			sessions.Go(s.run)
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
	defer time.AfterFunc(drainTimeout, abort).Stop()
	sessions.Wait()
	abort()
	background.Wait()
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

func (p *Proxy) admit(running, draining context.Context, conn net.Conn) (*session, error) {
	if p.stats.clients.Load() >= int64(p.o.MaxClients) {
		return nil, replyError(resp.ErrMaxClients)
	}
	if !p.budget.take(connBytes(sessionBytes, p.o.TLS), p.budget.forAdmission()) {
		return nil, errMemory
	}
	p.stats.clients.Add(1)
	return newSession(running, draining, p, conn), nil
}

// release undoes admit.
func (p *Proxy) release() {
	p.budget.give(connBytes(sessionBytes, p.o.TLS))
	p.stats.clients.Add(-1)
}

func reject(conn net.Conn, reason error) {
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_, _ = conn.Write(errorReply(reason.Error()))
	closeGracefully(conn)
}

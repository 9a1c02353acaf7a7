package keymigrate

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// Limits for MIGRATE's connection cache (Redis: MIGRATE_SOCKET_CACHE_ITEMS,
// MIGRATE_SOCKET_CACHE_TTL).
const (
	maxIdleTargets = 64
	targetIdle     = 10 * time.Second
)

// Target is a connection to the target of MIGRATE. Only one command uses it at a time.
type Target struct {
	*wire.Conn
	addr string
	DB   int64 // the database selected on the target; -1 if unknown
	// HasLogin is set once AUTH has been sent. Such a connection is reused only by a MIGRATE that
	// authenticates again, so no request runs under an earlier request's login.
	HasLogin bool
	// NoTransfers is set if the target has rejected CAIRN.TRANSFER.
	NoTransfers bool
	// Denied logs that the ACL of the target denies it.
	Denied sync.Once
	expiry *time.Timer // closes the connection after targetIdle
}

// Dial connects to a target.
func (m *Manager) Dial(addr string, timeout time.Duration) (*Target, error) {
	ctx, cancel := context.WithTimeout(m.ctx, timeout)
	defer cancel()
	conn, err := m.o.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	t := &Target{Conn: wire.NewConn(conn), addr: addr}
	t.Timeout = timeout
	return t, nil
}

// TimedOut reports whether err is a timeout.
func TimedOut(err error) bool {
	ne := net.Error(nil)
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.As(err, &ne) && ne.Timeout()
}

// Targets is a pool of idle MIGRATE connections.
type Targets struct {
	mu     sync.Mutex
	idle   []*Target // most recently used last
	closed bool
}

// Take returns an idle connection to addr, or nil if there is none. Only a caller that will
// authenticate gets one with HasLogin.
func (p *Targets) Take(addr string, authenticates bool) *Target {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := len(p.idle) - 1; i >= 0; i-- {
		t := p.idle[i]
		if t.addr == addr && (authenticates || !t.HasLogin) && t.expiry.Stop() {
			p.idle = slices.Delete(p.idle, i, i+1)
			return t
		}
	}
	return nil
}

// Put returns a connection to the pool.
func (p *Targets) Put(t *Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = t.Close()
		return
	}
	if len(p.idle) == maxIdleTargets {
		p.idle[0].expiry.Stop()
		_ = p.idle[0].Close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}
	p.idle = append(p.idle, t)
	t.expiry = time.AfterFunc(targetIdle, func() { p.expire(t) })
}

func (p *Targets) expire(t *Target) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.idle, t); i >= 0 {
		p.idle = slices.Delete(p.idle, i, i+1)
	}
	_ = t.Close()
}

// CloseIdle closes the idle connections to addr. If one of them is broken, the others probably are
// too.
func (p *Targets) CloseIdle(addr string) {
	for t := p.Take(addr, true); t != nil; t = p.Take(addr, true) {
		_ = t.Close()
	}
}

// Len returns the number of idle connections.
func (p *Targets) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.idle)
}

func (p *Targets) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, t := range p.idle {
		t.expiry.Stop()
		_ = t.Close()
	}
	p.idle = nil
}

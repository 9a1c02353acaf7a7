package proxy

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/cairndb/cairn/engine/wake"
)

// The links of a session that ends between two requests serve later sessions. A session dials only
// if the node has no idle link, so reuse never raises the number of connections.
//
// A node checks every client's login. Only after that may the session skip the handshake on a link
// that already has its settings.

const (
	idleTimeout = 5 * time.Second
	// loginLifetime is how long a node's acceptance of a login also holds for an identical one that
	// another node has accepted.
	loginLifetime = 100 * time.Millisecond
	// maxPoolSearch limits the idle links that are compared with a session.
	maxPoolSearch = 64
)

// tenant is equal for sessions whose handshakes are the same.
type tenant struct {
	settings unique.Handle[string]
	ip       netip.Addr
}

// pool holds the idle links by address, oldest first.
type pool struct {
	mu   sync.Mutex
	idle map[string][]*link
}

// keepLinks moves the session's links to the pool. They must have no unread replies, and no
// transaction or watched keys.
func (s *session) keepLinks() {
	owner, now := tenant{s.identity(), s.ip}, clock()
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.links = slices.DeleteFunc(s.links, func(l *link) bool {
		if l.unverified != nil || l.halfClosed.Load() || l.farewell ||
			s.stats.idleLinks.Load()*connBytes(linkBytes, s.o.Access.TLS) > s.budget.limit/16 || !l.detach() {
			return false
		}
		l.tenant, l.used, l.writes, l.scripts = owner, now, writeState{}, nil
		l.smallWrites = s.client.smallWrites
		l.interchangeable.Store(false)
		s.pool.idle[l.addr] = append(s.pool.idle[l.addr], l)
		s.stats.idleLinks.Add(1)
		return true
	})
}

// takeIdle returns an open link that owner has used, or else, if orAny is set, another one.
func (s *session) takeIdle(addr string, owner tenant, orAny bool) *link {
	for {
		l := s.pool.take(addr, owner, orAny)
		if l == nil {
			return nil
		}
		s.stats.idleLinks.Add(-1)
		if l.node.silentSince.Load() == 0 && l.isUsable(clock()) {
			l.detach = context.AfterFunc(s.ctx, l.abort)
			s.stats.reusedLinks.Add(1)
			return l
		}
		s.closeLink(l)
	}
}

func (p *pool) take(addr string, owner tenant, orAny bool) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idle[addr]
	at, found := len(idle)-1, orAny && len(idle) > 0
	for i := at; i >= max(0, len(idle)-maxPoolSearch); i-- {
		if idle[i].tenant == owner && idle[i].loggedIn {
			at, found = i, true
			break
		}
	}
	if !found {
		return nil
	}
	l := idle[at]
	p.idle[addr] = slices.Delete(idle, at, at+1)
	return l
}

// acquire returns a link that has the client's user and settings, and is not in s.links.
func (s *session) acquire(addr string) (*link, error) {
	if s.denied != nil {
		return nil, s.denied
	}
	owner := tenant{s.identity(), s.ip}
	if l := s.takeIdle(addr, owner, true); l != nil {
		if s.login == loggedIn && l.loggedIn && l.tenant == owner && clock()-l.loginAt < loginLifetime {
			return l, nil
		}
		err := s.handshake(l)
		if err == nil {
			return l, nil
		}
		if s.drop(l); isReplyError(err) || errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, err
		}
	}
	return s.dial(addr)
}

// resumeLogin tries a new client's AUTH on an idle link that the same request has logged in, which
// saves the handshake. It returns that link if the node accepts the request.
func (s *session) resumeLogin(args [][]byte) *link {
	if len(s.links) > 0 || s.login == loggedIn {
		return nil
	}
	wanted := settings{auth: args}
	l := s.takeIdle(s.target(s.cluster.view.Load(), anyNode), tenant{wanted.identity(), s.ip}, false)
	if l == nil {
		return nil
	}
	if s.protected && clock()-l.greeted > refreshInterval { // the default password may have been removed
		if s.handshake(l) == nil {
			s.links = append(s.links, l)
		} else {
			s.drop(l)
		}
		return nil
	}
	s.client.smallWrites = l.smallWrites // a short connection would never qualify for batches
	if l.interchangeable.Store(true); !s.repeatLogin(l, args) {
		s.drop(l)
		return nil
	}
	l.interchangeable.Store(false)
	l.loginAt = clock()
	s.links = append(s.links, l)
	return l
}

// repeatLogin reports whether a node still accepts the AUTH of a link's last tenant.
func (s *session) repeatLogin(l *link, args [][]byte) bool {
	if !s.mayBatch() || s.hasNewPassword(args) || sizeOf(args) > maxCopied {
		return s.repeatSetting(l, args) == nil
	}
	o := &op{args: args, slot: anyNode}
	sh := &share{link: l, ops: []*op{o}, done: new(sync.WaitGroup)}
	sh.done.Add(1)
	if l.node.batches.join(batchKey{tenant: l.tenant, logins: true}, sh, sizeOf(args)); sh.leads {
		runtime.Gosched()
		l.node.batches.seal(sh.batch)
		sh.batch.run()
	}
	sh.done.Wait()
	return o.err == nil && !o.reply.isError()
}

// expireLinks closes links that stay idle, until ctx is done.
func (p *Proxy) expireLinks(ctx context.Context) {
	for wake.Sleep(ctx, idleTimeout/5) == nil {
		p.closeIdle(idleTimeout)
	}
}

// closeIdle closes the links that have been in the pool for the given time.
func (p *Proxy) closeIdle(age time.Duration) {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	for addr, idle := range p.pool.idle {
		n := 0
		for ; n < len(idle) && clock()-idle[n].used >= age; n++ {
			p.stats.idleLinks.Add(-1)
			p.closeLink(idle[n])
		}
		if p.pool.idle[addr] = slices.Delete(idle, 0, n); n == len(idle) {
			delete(p.pool.idle, addr)
		}
	}
}

package proxy

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/cairndb/cairn/server/resp"
)

// registry holds all sessions.
type registry struct {
	mu        sync.Mutex
	connected map[int64]*session
	// departed holds, oldest first, the busy sessions whose clients have closed their side. They do
	// not count towards Options.MaxClients, and end early if other clients need their resources.
	departed []*session
}

func (p *Proxy) admit(running, draining context.Context, conn net.Conn) (*session, error) {
	if p.stats.clients.Load() >= int64(p.o.MaxClients) {
		return nil, replyError(resp.ErrMaxClients)
	}
	r := &p.sessions
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.departed) > p.o.MaxClients || p.budget.used.Load() > p.budget.unreserved() {
		r.evictLocked()
	}
	if !p.budget.take(connBytes(sessionBytes, p.o.TLS), p.budget.forAdmission()) {
		return nil, errMemory
	}
	s := newSession(running, draining, p, conn)
	r.connected[s.id] = s
	p.stats.clients.Add(1)
	return s, nil
}

// evict reports whether it has ended a session whose client has left.
func (r *registry) evict() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.evictLocked()
}

func (r *registry) evictLocked() bool {
	i := slices.IndexFunc(r.departed, func(s *session) bool { return !s.unanswered.isShared() })
	if i >= 0 {
		r.departed[i].abort(errClientGone)
		r.departed = slices.Delete(r.departed, i, i+1)
	}
	return i >= 0
}

// depart is idempotent.
func (p *Proxy) depart(s *session) {
	r := &p.sessions
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.connected[s.id] != nil {
		delete(r.connected, s.id)
		r.departed = append(r.departed, s)
		p.stats.clients.Add(-1)
	}
}

// release undoes admit.
func (p *Proxy) release(s *session) {
	p.budget.give(connBytes(sessionBytes, p.o.TLS))
	p.depart(s)
	r := &p.sessions
	r.mu.Lock()
	defer r.mu.Unlock()
	r.departed = slices.DeleteFunc(r.departed, func(other *session) bool { return other == s })
}

// sorted returns the sessions of connected clients, by ascending ID.
func (r *registry) sorted() []*session {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.connected), func(a, b *session) int { return cmp.Compare(a.id, b.id) })
}

package node

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
)

// Cut is a connection's pause of writes.
type Cut struct {
	Most    time.Duration
	until   steadyTime
	Ended   context.Context // when it has run out, too
	release context.CancelFunc
	Reign   cluster.Reign
}

// BeginCut holds writes back for a session, which has no more than one cut: a new one takes the old
// one's place.
func (r *Clients) BeginCut(session uint64, most time.Duration) *Cut {
	until := time.Now().Add(most)
	c := &Cut{Most: most, until: steadily(until)}
	c.Ended, c.release = context.WithDeadline(context.Background(), until)
	p := &r.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := p.cuts[session]; old != nil {
		old.release()
	}
	if p.cuts == nil {
		p.cuts = make(map[uint64]*Cut)
	}
	p.cuts[session] = c
	p.combine()
	return c
}

// EndCut lets go what a session's cut holds back. It returns nil if there is none, and reports
// whether the cut has lasted until now.
func (r *Clients) EndCut(session uint64) (c *Cut, lasted bool) {
	p := &r.pause
	p.mu.Lock()
	defer p.mu.Unlock()
	if c = p.cuts[session]; c == nil {
		return nil, false
	}
	lasted = steadily(time.Now()) < c.until
	c.release()
	delete(p.cuts, session)
	p.ended()
	return c, lasted
}

// Cutting returns a context that ends with one of the cuts that hold writes back now, nil if there
// is none.
func (r *Clients) Cutting() context.Context {
	if r.pause.until.Load() == 0 {
		return nil
	}
	r.pause.mu.Lock()
	defer r.pause.mu.Unlock()
	for _, c := range r.pause.cuts {
		if c.Ended.Err() == nil {
			return c.Ended
		}
	}
	return nil
}

package clients

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cluster"
)

// Cut is a write pause that one connection holds in order to take a backup that is consistent
// across shards.
type Cut struct {
	MaxDuration time.Duration
	until       monotime
	Ended       context.Context // canceled when the cut ends or expires
	release     context.CancelFunc
	Term        cluster.PrimaryTerm
}

// BeginCut pauses writes on behalf of a session. A session has at most one cut; a new one replaces
// the old.
func (p *Pauses) BeginCut(session uint64, maxDuration time.Duration) *Cut {
	until := time.Now().Add(maxDuration)
	c := &Cut{MaxDuration: maxDuration, until: p.monotime(until)}
	c.Ended, c.release = context.WithDeadline(context.Background(), until)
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

// EndCut ends a session's cut and resumes the writes that it paused. It returns nil if there is no
// cut. unexpired reports whether the cut had not yet expired.
func (p *Pauses) EndCut(session uint64) (c *Cut, unexpired bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c = p.cuts[session]; c == nil {
		return nil, false
	}
	unexpired = p.monotime(time.Now()) < c.until
	c.release()
	delete(p.cuts, session)
	p.ended()
	return c, unexpired
}

// Cutting returns the context of one of the active cuts, or nil if there is none.
func (p *Pauses) Cutting() context.Context {
	if p.until.Load() == 0 {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.cuts {
		if c.Ended.Err() == nil {
			return c.Ended
		}
	}
	return nil
}

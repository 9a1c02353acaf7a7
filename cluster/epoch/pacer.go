package epoch

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// changePacer enforces a full lease between two configuration changes, and between the start of a
// leader's term and its first change. Only a removal may happen earlier. See "Lease safety" and
// "Removing voters in quick succession" in the package comment.
type changePacer struct {
	mu   sync.Mutex
	term uint64
	// since is the time of the last change, or of the start of the term. settled is set once all
	// leases from before that time have expired.
	since   time.Duration
	settled bool
	busy    bool
	changed bool // the voters have changed in this term
}

// begin reports whether a configuration change may start now. If ok is true, the caller must call
// end.
func (p *changePacer) begin(term uint64, now time.Duration) (since time.Duration, settled, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy {
		return 0, false, false
	}
	if p.term != term {
		p.term, p.since, p.settled, p.changed = term, now, false, false
	}
	p.busy = true
	return p.since, p.settled, true
}

// end records whether the earlier leases had expired, and whether the voters may have changed.
func (p *changePacer) end(now time.Duration, settled, changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy, p.settled = false, settled && !changed
	if changed {
		p.since, p.changed = now, true
	}
}

// unchangedInTerm reports whether the voters are unchanged in the current term.
func (p *changePacer) unchangedInTerm() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.changed
}

// paced runs change unless another change is in progress or this node is not the leader. change
// reports whether the voters may have changed.
func (g *Group) paced(m *member, change func(early bool) bool) {
	term, leads := m.leads()
	if !leads {
		return
	}
	since, settled, ok := m.pacer.begin(term, g.o.Clock.Now())
	if !ok {
		return
	}
	if elapsed := g.o.Clock.Now() - since; !settled && elapsed >= g.longestLease() {
		longest, err := g.askLongestLease(g.ctx, m)
		settled = err == nil && elapsed >= longest
	}
	changed := change(!settled)
	m.pacer.end(g.o.Clock.Now(), settled, changed)
}

// errEarly is returned if a voter cannot be removed until a lease has elapsed.
var errEarly = errors.New("epoch: the voters can't be changed yet")

// removeVoter removes a voter from the Raft configuration.
func (g *Group) removeVoter(m *member, node slotmap.NodeID, early bool) error {
	if early {
		longest, err := g.askLongestLease(g.ctx, m)
		m.grantMu.Lock()
		defer m.grantMu.Unlock()
		if err != nil || m.fsm.since(&m.fsm.replaced) < longest {
			return errEarly
		}
		g.longest.note(g.o.Clock.Now(), longest) // the remaining voters may not know of that lease
	}
	return m.await(func(r *raft.Raft) raft.Future {
		return r.RemoveServer(raft.ServerID(node), 0, g.o.Election)
	})
}

// awaitStableVoters waits until a primary may be granted, and blocks early voter removals until
// done is called.
func (g *Group) awaitStableVoters(ctx context.Context, m *member, r *Request) (done func(), err error) {
	for {
		m.grantMu.RLock()
		var wait time.Duration
		if r.Strict {
			wait, err = g.untilVotersStable(ctx, m)
		}
		if err == nil && wait <= 0 {
			return m.grantMu.RUnlock, nil
		}
		m.grantMu.RUnlock()
		if err == nil {
			err = wake.Sleep(ctx, wait)
		}
		if err != nil {
			return nil, err
		}
	}
}

// untilVotersStable returns how long a lease from before the last early removal may remain valid.
func (g *Group) untilVotersStable(ctx context.Context, m *member) (time.Duration, error) {
	f := m.fsm
	if f.since(&f.removed) >= maxLease {
		return 0, nil
	}
	longest, err := g.askLongestLease(ctx, m)
	if longest > f.lease { // by which removals were classified, so any of them may have been early
		return longest - f.since(&f.removed), err
	}
	return longest - f.since(&f.removedEarly), err
}

// changeTimes records when the entries that affect pacing were last applied. A member observes each
// one after it was committed, never before.
type changeTimes struct {
	// replaced is when a primary that may still hold its lease was replaced.
	replaced atomic.Int64
	// removed is when a voter was removed, and removedEarly when that happened less than a lease
	// after the previous change.
	removed, removedEarly atomic.Int64
	changed               time.Duration // last configuration change
}

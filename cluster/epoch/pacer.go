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
	mu        sync.Mutex
	term      uint64
	notBefore time.Duration
	busy      bool
	changed   bool // the voters have changed in this term
}

// begin reports whether a configuration change may start now, and whether it would be early. If ok
// is true, the caller must call end.
func (p *changePacer) begin(term uint64, now, lease time.Duration) (ok, early bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.term != term {
		p.term, p.notBefore, p.changed = term, now+lease, false
	}
	if p.busy {
		return false, false
	}
	p.busy = true
	return true, now < p.notBefore
}

// end records the earliest time for the next change.
func (p *changePacer) end(notBefore time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy, p.changed, p.notBefore = false, p.changed || notBefore > 0, max(p.notBefore, notBefore)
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
	ok, early := m.pacer.begin(term, g.o.Clock.Now(), g.o.Lease)
	if !ok {
		return
	}
	notBefore := time.Duration(0)
	if change(early) {
		notBefore = g.o.Clock.Now() + g.o.Lease
	}
	m.pacer.end(notBefore)
}

// errEarly is returned if a voter cannot be removed until a lease has elapsed.
var errEarly = errors.New("epoch: the voters can't be changed yet")

// removeVoter removes a voter from the Raft configuration.
func (g *Group) removeVoter(m *member, node slotmap.NodeID, early bool) error {
	if early {
		m.grantMu.Lock()
		defer m.grantMu.Unlock()
		if m.fsm.since(&m.fsm.replaced) < g.o.Lease {
			return errEarly
		}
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
		wait := g.o.Lease - m.fsm.since(&m.fsm.removedEarly)
		if !r.Strict || wait <= 0 {
			return m.grantMu.RUnlock, nil
		}
		m.grantMu.RUnlock()
		if err := wake.Sleep(ctx, wait); err != nil {
			return nil, err
		}
	}
}

// changeTimes records when the entries that affect pacing were last applied. A member observes each
// one after it was committed, never before.
type changeTimes struct {
	// replaced is when a primary that may still hold its lease was replaced.
	replaced atomic.Int64
	// removedEarly is when a voter was removed less than a lease after the previous change.
	removedEarly atomic.Int64
	changed      time.Duration // last configuration change
}

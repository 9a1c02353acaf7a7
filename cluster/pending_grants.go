package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// pendingGrant is a slot assignment that this node has acknowledged but the Raft group has not yet
// granted.
//
// redis-cli --cluster reshard moves slots one at a time, and for each sends SETSLOT NODE to the new
// owner, the old owner and every other primary. A grant must wait for a quorum of voters to sync,
// and then for the table to reach the replying node. SETSLOT NODE therefore replies immediately if
// the slot is marked as migrating and has no keys left on its old owner, and the new owner requests
// one grant for all such slots. The grant is pending until this node's table contains it. In the
// meantime:
//
//   - The old and the new owner block commands for the slot, so no key can be added to it.
//   - Commands that show or change slot ownership block, so that a client that has received the
//     reply never reads the old ownership from the same node.
//
// The Raft group remains the authority, and nothing is lost if the request never reaches it: the
// marks stay in place for another SETSLOT NODE or redis-cli --cluster fix. If the grant is late,
// the old owner requests it too.
type pendingGrant struct {
	to    slotmap.NodeID
	since time.Time
	known chan struct{} // closed when the grant arrives or is abandoned
	// arrived unblocks commands on the new owner. departure is the hold on the old owner. Both are
	// nil on other nodes.
	arrived   func()
	departure *topology.Hold
}

const (
	// pendingGrantTimeout is how long other nodes and commands wait for a pending grant.
	pendingGrantTimeout = time.Second
	// oldOwnerDelay is how long the old owner waits before requesting the grant itself, unless a
	// command is waiting for the slot. It checks every pendingGrantPoll.
	oldOwnerDelay    = 300 * time.Millisecond
	pendingGrantPoll = 20 * time.Millisecond
	// slowGrant is the age at which a pending grant starts to delay further replies. If the grant
	// still does not arrive, each reply waits for its own grant and reports the Raft group's
	// errors.
	slowGrant = 500 * time.Millisecond
	// batchDelayPerNode and maxBatchDelay determine the delay between two grants, during which
	// slots are batched, because every grant costs work on all nodes. A command that starts waiting
	// for a slot ends the delay.
	batchDelayPerNode = 10 * time.Millisecond
	maxBatchDelay     = 250 * time.Millisecond
)

// mustRequest reports whether this node is responsible for requesting the grant.
func (a *pendingGrant) mustRequest() bool { return a.arrived != nil || a.departure != nil }

// pendingGrants tracks the pending grants and requests them in batches.
type pendingGrants struct {
	env
	group *groupClient
	// wanted signals that a command is waiting for a pending grant.
	wanted chan struct{}

	mu         sync.Mutex
	bySlot     map[uint16]*pendingGrant
	requesting bool // request is running
}

func newPendingGrants(e env, group *groupClient) *pendingGrants {
	return &pendingGrants{env: e, group: group, wanted: make(chan struct{}, 1), bySlot: make(map[uint16]*pendingGrant)}
}

// expedite ends the delay before the next request.
func (p *pendingGrants) expedite() { wake.Notify(p.wanted) }

// finish removes a slot's pending grant and unblocks the waiting commands. For a departure, the
// Raft group's decision must be known. The caller must hold mu.
func (p *pendingGrants) finish(slot uint16) {
	a := p.bySlot[slot]
	if a == nil {
		return
	}
	delete(p.bySlot, slot)
	if a.arrived != nil {
		a.arrived()
	}
	if a.departure != nil {
		p.table.Views().Release(a.departure)
	}
	close(a.known)
}

// finishAll abandons all pending grants, for a node that leaves its cluster.
func (p *pendingGrants) finishAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for slot := range p.bySlot {
		p.finish(slot)
	}
}

// finishArrived finishes the pending grants that the view reflects.
func (p *pendingGrants) finishArrived(t *topology.Table) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finishArrivedLocked(t)
}

func (p *pendingGrants) finishArrivedLocked(t *topology.Table) {
	for slot, a := range p.bySlot {
		if t.Owner(slot) == a.to || !a.mustRequest() && time.Since(a.since) > pendingGrantTimeout {
			p.finish(slot)
		}
	}
}

// assign assigns a slot ahead of the Raft group's grant, if the slot's marks allow it. It blocks
// only in count, which returns the number of keys that this node has in the slot.
func (p *pendingGrants) assign(slot uint16, to slotmap.NodeID, count func() (int64, error)) (ok bool, err error) {
	t := p.table.Lock()
	assigned, side := t.Assigned(slot, to), t.SideOf(slot, to)
	p.table.Unlock()
	if assigned {
		return true, nil // the grant has already arrived
	}
	if p.overdue() != nil {
		return false, nil
	}
	views := p.table.Views()
	a := &pendingGrant{to: to, since: time.Now(), known: make(chan struct{})}
	switch side {
	case topology.NoSide:
		return false, nil
	case topology.NewOwner:
		a.arrived = views.Expect(singleSlot(slot))
	case topology.OldOwner:
		a.departure = views.Suspend(singleSlot(slot))
		if keys, err := count(); err != nil || keys != 0 {
			views.Release(a.departure)
			return false, err
		}
	case topology.ThirdParty:
	}
	p.add(slot, a)
	return true, nil
}

func (p *pendingGrants) add(slot uint16, a *pendingGrant) {
	t := p.table.Lock()
	defer p.table.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finish(slot)
	p.bySlot[slot] = a
	p.finishArrivedLocked(t) // the grant may have arrived in the meantime
	if p.bySlot[slot] != nil && a.mustRequest() && !p.requesting {
		p.requesting = true
		p.tasks.Go(p.request)
	}
}

// overdue returns a grant requested by this node that has been pending for longer than slowGrant,
// or nil.
func (p *pendingGrants) overdue() *pendingGrant {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range p.bySlot {
		if a.mustRequest() && time.Since(a.since) > slowGrant {
			return a
		}
	}
	return nil
}

// awaitOverdue waits for overdue grants. This is cheaper than falling back to one grant per reply,
// because a few batched grants cover all acknowledged slots.
func (p *pendingGrants) awaitOverdue() {
	timedOut := time.After(pendingGrantTimeout)
	for a := p.overdue(); a != nil; a = p.overdue() {
		select {
		case <-a.known:
		case <-timedOut:
			return
		case <-p.tasks.WaitContext().Done():
			return
		}
	}
}

// request requests grants for the slots that this node has acknowledged, until none are left.
func (p *pendingGrants) request() {
	wanted := false
	for ctx := p.tasks.Context(); ctx.Err() == nil; {
		set, to, more := p.due(wanted)
		pause := pendingGrantPoll
		switch {
		case !more:
			return
		case set.Len() > 0:
			began := time.Now()
			p.complete(set, to, p.group.grantSlots(set, to, true))
			nodes := time.Duration(len(p.table.View().Nodes()))
			pause = min(nodes*batchDelayPerNode, maxBatchDelay) - time.Since(began)
		}
		select {
		case <-p.wanted:
			wanted = true
		case <-time.After(pause):
			wanted = false
		case <-ctx.Done():
		}
	}
}

// due returns the slots to request now for one node. wanted is set if a command is waiting for one.
// more is false if this node has nothing left to request.
func (p *pendingGrants) due(wanted bool) (set *slotmap.Set, to slotmap.NodeID, more bool) {
	t := p.table.Lock()
	defer p.table.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	set = new(slotmap.Set)
	for slot, a := range p.bySlot {
		if !a.mustRequest() {
			continue
		}
		switch side := t.SideOf(slot, a.to); {
		case side != topology.NewOwner && side != topology.OldOwner:
			p.finish(slot) // the marks were cleared, or another node has become the owner
			continue
		case side == topology.OldOwner && !wanted && time.Since(a.since) < oldOwnerDelay:
		case to == "" || to == a.to:
			to = a.to
			set.Add(slot)
		}
		more = true
	}
	p.requesting = more
	return set, to, more
}

// complete finishes the requested grants with the Raft group's result.
func (p *pendingGrants) complete(set *slotmap.Set, to slotmap.NodeID, err error) {
	if err != nil {
		p.log.Warn("cluster: failed to grant slots assigned by SETSLOT; they stay open until you run redis-cli --cluster fix", "slots", set.Ranges(), "node", to, "err", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for slot, a := range p.bySlot {
		if !set.Has(slot) || a.to != to {
			continue
		}
		if a.departure != nil && mayBeGranted(err) {
			p.group.releaseWhenResolved(a.departure)
			a.departure = nil
		}
		p.finish(slot)
	}
}

// waiter implements Cluster.PendingGrants.
func (p *pendingGrants) waiter(slot *uint16) (wait func(context.Context)) {
	t := p.table.Lock()
	defer p.table.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.finishArrivedLocked(t)
	var known []<-chan struct{}
	for s, a := range p.bySlot {
		if slot == nil || s == *slot {
			known = append(known, a.known)
		}
	}
	if len(known) == 0 {
		return nil
	}
	p.expedite()
	return func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, pendingGrantTimeout)
		defer cancel()
		p.group.refresh()
		for _, ch := range known {
			select {
			case <-ch:
			case <-ctx.Done():
				return
			}
		}
	}
}

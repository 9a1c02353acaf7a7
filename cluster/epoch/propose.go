package epoch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

var (
	// ErrLeaderUnreachable means that no leader was found in time. The request was not submitted.
	ErrLeaderUnreachable = errors.New("epoch: the Raft leader is unreachable")
	// ErrUnknown means that the request was submitted and may still be granted. Propose the same ID
	// again to learn the outcome.
	ErrUnknown = errors.New("epoch: the outcome is unknown")
)

const (
	maxRequest    = 1 << 20
	retryInterval = 20 * time.Millisecond
)

// Propose submits a request to the Raft group and waits for the decision. It may be called on any
// node. A retry with the same ID, whether by Propose or by the caller, is not granted twice. A
// rejection is returned as a *RejectedError.
func (g *Group) Propose(ctx context.Context, r Request) (Result, error) {
	if r.ID == (RequestID{}) {
		r.ID = NewRequestID()
	}
	r.Seen = max(r.Seen, g.o.Seen())
	r.InSync = sorted(r.InSync)
	body := appendRequest(nil, &r)
	if len(body) > maxRequest {
		return Result{}, rejection(Malformed)
	}
	mayHaveApplied := false
	for hint := slotmap.NodeID(""); ; {
		res, next, state := g.tryPropose(ctx, &r, body, hint)
		switch state {
		case tryDone:
			return res, res.Err()
		case tryUnknown:
			mayHaveApplied = true
		case tryElsewhere:
		}
		if hint = next; hint != "" {
			// No backoff is needed: each attempt takes a round trip, and an attempt that followed a
			// wrong hint does not return another hint.
			continue
		}
		select {
		case <-time.After(retryInterval):
			continue
		case <-ctx.Done():
		case <-g.ctx.Done():
		}
		if mayHaveApplied {
			return Result{}, fmt.Errorf("%w: %w", ErrUnknown, context.Cause(ctx))
		}
		return Result{}, fmt.Errorf("%w: %w", ErrLeaderUnreachable, context.Cause(ctx))
	}
}

type tryState int

const (
	tryDone tryState = iota
	tryElsewhere
	tryUnknown
)

// tryPropose makes one attempt: locally if this node is the leader, otherwise on the hinted node
// or, without a hint, on each possible leader.
func (g *Group) tryPropose(ctx context.Context, r *Request, body []byte, hint slotmap.NodeID) (Result, slotmap.NodeID, tryState) {
	if m := g.activeMember(); m != nil && m.isLeader() {
		res, err := g.commit(ctx, m, r, body)
		switch {
		case err == nil:
			return res, "", tryDone
		case !errors.Is(err, raft.ErrNotLeader):
			return Result{}, "", tryUnknown
		}
	}
	state := tryElsewhere
	for _, to := range g.leaders(hint) {
		if ctx.Err() != nil {
			break
		}
		limit := g.o.Election
		if r.Op == OpSlots {
			limit += 2 * g.longestLease() // the leader may first wait for a lease to expire
		}
		try, cancel := context.WithTimeout(ctx, limit)
		b, err := g.peers.call(try, to, callPropose, body)
		cancel()
		d := newDecoder(b)
		switch code := d.Byte(); {
		case err != nil || code == answerUnknown:
			state = tryUnknown
		case code == answerDone:
			if res := d.result(); !d.Failed() {
				return res, "", tryDone
			}
			state = tryUnknown
		case code == answerNotLeader:
			if id := d.id(); id != "" && id != to && id != hint && id != g.o.Self {
				return Result{}, id, state
			}
		}
	}
	return Result{}, "", state
}

// leaders returns the nodes that may be the leader, most likely first.
func (g *Group) leaders(hint slotmap.NodeID) []slotmap.NodeID {
	var ids []slotmap.NodeID
	add := func(id slotmap.NodeID) {
		if id != "" && id != g.o.Self && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	if hint != "" {
		return []slotmap.NodeID{hint}
	}
	if m := g.activeMember(); m != nil {
		add(m.leader())
	}
	for _, id := range g.Table().Voters {
		add(id)
	}
	if len(ids) == 0 {
		for _, n := range g.view.Load().Nodes {
			if n.Cluster != "" {
				add(n.ID)
			}
		}
	}
	return ids
}

// commit appends a request to this leader's log and waits for the result.
func (g *Group) commit(ctx context.Context, m *member, r *Request, body []byte) (Result, error) {
	if err := g.awaitLeaseExpiry(ctx, m, r); err != nil {
		return Result{}, err
	}
	if r.Op == OpPrimary {
		done, err := g.awaitStableVoters(ctx, m, r)
		if err != nil {
			return Result{}, err
		}
		defer done()
	}
	var f raft.ApplyFuture
	err := m.await(func(r *raft.Raft) raft.Future {
		f = r.Apply(body, g.o.Election)
		return f
	})
	if err != nil {
		return Result{}, err
	}
	res, ok := f.Response().(Result)
	if !ok {
		return Result{}, ErrUnknown
	}
	return res, nil
}

// awaitLeaseExpiry delays a grant of slots that were unassigned from their owner until any lease
// under which the owner may still serve them has expired. By then the owner has either renewed with
// a table that reflects the change or stopped serving.
func (g *Group) awaitLeaseExpiry(ctx context.Context, m *member, r *Request) error {
	if (r.Op != OpSlots || r.Shard == "") && (r.Op != OpPrimary || !r.Strict) {
		return nil
	}
	if _, ok := m.leads(); !ok {
		// Entries committed in earlier terms may not have been applied yet.
		return raft.ErrNotLeader
	}
	if r.Op == OpPrimary {
		return nil // see awaitStableVoters
	}
	t := m.fsm.table.Load()
	free := slices.ContainsFunc(r.Slots, func(at SlotsAt) bool {
		for s := int(at.First); s <= int(at.Last); s++ {
			if t.slots[s].shard == 0 && t.slots[s].epoch != 0 {
				return true
			}
		}
		return false
	})
	if !free {
		return nil
	}
	longest, err := g.askLongestLease(ctx, m)
	if err != nil {
		return err
	}
	wait := longest - m.fsm.sinceUnassigned()
	if wait <= 0 {
		return nil
	}
	return wake.Sleep(ctx, wait)
}

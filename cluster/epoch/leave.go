package epoch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Resetting a voter deletes its log and with it its vote. The voter must be removed from the Raft
// group first, or quorum could be lost without any node having failed.

// Errors returned if a voter cannot be removed. In each case nothing has changed.
var (
	// ErrVoterNeeded means that there is a leader, but it cannot remove the voter yet.
	ErrVoterNeeded = errors.New("epoch: the Raft group still needs this voter")
	// ErrNoMajority means that other voters respond, but too few for a quorum.
	ErrNoMajority = errors.New("epoch: a majority of the voters is unreachable")
	// ErrNoOtherVoter means that no other voter responds.
	ErrNoOtherVoter = errors.New("epoch: no other voter is reachable")
)

// Leave removes this node from the voters.
func (g *Group) Leave(ctx context.Context) error {
	return g.dismiss(ctx, g.o.Self, g.isVoter)
}

// Dismiss removes another node from the voters. Call it before the node is forgotten, because nodes
// that have forgotten it may no longer be able to reach it.
func (g *Group) Dismiss(ctx context.Context, id slotmap.NodeID) error {
	return g.dismiss(ctx, id, func() bool { return has(g.Table().Voters, id) })
}

// isVoter reports whether the Raft group relies on this node's vote. The table is not enough to
// decide this: Raft sends a removed voter the configuration entry, but never notifies it that the
// entry was committed.
func (g *Group) isVoter() bool {
	m := g.member()
	if m == nil || g.Table().Cluster != m.id.cluster && m.abandoned() {
		return false
	}
	servers, err := m.servers()
	if voters := g.Table().Voters; err == nil && len(servers) == 0 {
		// Gossip may deliver the table before Raft delivers a new voter's first entry.
		return len(voters) > 1 && has(voters, g.o.Self)
	}
	return err == nil && len(servers) > 1 && slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.ID == raft.ServerID(g.o.Self)
	})
}

func (g *Group) dismiss(ctx context.Context, id slotmap.NodeID, votes func() bool) error {
	why := ErrNoOtherVoter
	for votes() {
		switch g.requestRemoval(ctx, id) {
		case answerDone:
			return nil
		case answerUnknown:
			why = ErrVoterNeeded
		case answerNotLeader:
			if !errors.Is(why, ErrVoterNeeded) {
				why = ErrNoMajority
			}
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return why
		case <-g.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// requestRemoval asks every possible leader to remove a voter. It returns the leader's response
// code, answerNotLeader if only other nodes responded, or 0 if none did.
func (g *Group) requestRemoval(ctx context.Context, id slotmap.NodeID) (best byte) {
	body := id.Append(nil)
	if m := g.member(); m != nil && m.isLeader() {
		return g.answerLeave(newDecoder(body))[0]
	}
	// The leader may itself wait one election timeout for an unresponsive voter.
	ctx, cancel := context.WithTimeout(ctx, 2*g.o.Election)
	defer cancel()
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	for _, to := range g.leaders("") {
		wg.Go(func() {
			b, err := g.peers.call(ctx, to, callLeave, body)
			if err != nil || len(b) == 0 {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if best == 0 || b[0] != answerNotLeader {
				best = b[0]
			}
			if b[0] != answerNotLeader {
				cancel() // the others cannot be the leader
			}
		})
	}
	wg.Wait()
	return best
}

// answerLeave removes a voter that is about to delete its log.
func (g *Group) answerLeave(d *decoder) []byte {
	node := d.id()
	m := g.member()
	if d.Failed() || node == "" {
		return nil
	}
	if m == nil || !m.isLeader() {
		// A forgotten node may have missed its removal, and cannot connect to the leader. A response
		// on an old connection would make it wait for a quorum indefinitely.
		if g.view.Load().node(node) == nil && !has(g.Table().Voters, node) {
			return nil
		}
		return g.notLeader(m)
	}
	if node == g.o.Self {
		if err := m.transfer(); err != nil {
			return []byte{answerUnknown}
		}
		return g.notLeader(m)
	}
	switch all, reachable, votes := g.others(m, node); {
	case !votes: // the voter does not know yet that it was removed
		return []byte{answerDone}
	case reachable < majority(all):
		g.wake() // wake repair, which removes the voters that have already left
		return []byte{answerUnknown}
	}
	err := errEarly
	g.paced(m, func(early bool) bool {
		err = g.removeVoter(m, node, early)
		return !errors.Is(err, errEarly) // the outcome may be unknown
	})
	switch {
	case errors.Is(err, errEarly):
		return g.leaveLater(m, node)
	case err != nil:
		return []byte{answerUnknown} // the caller retries
	}
	return []byte{answerDone}
}

// canRemove reports whether the reachable voters would form a quorum without node.
func (g *Group) canRemove(m *member, node slotmap.NodeID) bool {
	all, reachable, _ := g.others(m, node)
	return reachable >= majority(all)
}

// others returns the number of voters other than node, how many of them are reachable, and whether
// node is a voter.
func (g *Group) others(m *member, node slotmap.NodeID) (all, reachable int, votes bool) {
	servers, err := m.servers()
	if err != nil {
		return MaxVoters, 0, true
	}
	var (
		wg    sync.WaitGroup
		alive atomic.Int32
	)
	for _, s := range servers {
		if s.ID == raft.ServerID(node) {
			votes = true
			continue
		}
		all++
		wg.Go(func() {
			if g.isReachable(m, s) {
				alive.Add(1)
			}
		})
	}
	wg.Wait()
	return all, int(alive.Load()), votes
}

// isReachable reports whether a voter responds and still has its log. It asks the voter, because
// gossip may not have detected a failure yet.
func (g *Group) isReachable(m *member, s raft.Server) bool {
	id := slotmap.NodeID(s.ID)
	if _, leaves := m.leaving.Load(id); leaves {
		return false
	}
	n := g.view.Load().node(id)
	if id != g.o.Self && (n == nil || !n.Alive) {
		return false
	}
	incarnation, err := g.invite(id, m.id, 0)
	return err == nil && raftAddress(id, incarnation) == s.Address
}

// leaveLater allows a voter to delete its log before it is removed, provided that the others form a
// quorum without it.
func (g *Group) leaveLater(m *member, node slotmap.NodeID) []byte {
	all, reachable, _ := g.others(m, node)
	if reachable < majority(all+1) {
		return []byte{answerUnknown}
	}
	m.leaving.Store(node, true)
	return []byte{answerDone}
}

package epoch

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/hashicorp/raft"
)

// A voter that loses its log, because it is reset, takes its vote along: the group has to be
// without it first, or most of the voters may be lost though no node has failed.

// Why a voter can't be taken out. Nothing has changed then.
var (
	// ErrNeeded: there is a leader, which can't spare the voter yet.
	ErrNeeded = errors.New("epoch: the group can't go on without this voter yet")
	// ErrNoMajority: other voters answer, but too few to decide anything.
	ErrNoMajority = errors.New("epoch: most of the group's voters don't answer")
	// ErrAlone: no other voter answers.
	ErrAlone = errors.New("epoch: no other voter of the group answers")
)

// Leave has the group go on without this node's vote.
func (g *Group) Leave(ctx context.Context) error {
	return g.dismiss(ctx, g.o.Self, g.isVoter)
}

// Dismiss has the group go on without another node's vote. Nodes that have forgotten it may not
// reach it any more, so this comes before.
func (g *Group) Dismiss(ctx context.Context, id slotmap.NodeID) error {
	return g.dismiss(ctx, id, func() bool { return has(g.Table().Voters, id) })
}

// isVoter reports whether the group counts on this node's vote. Raft sends a voter that it takes
// out the entry that says so, but not that it was decided, so the table does not tell.
func (g *Group) isVoter() bool {
	m := g.member()
	if m == nil || g.Table().Cluster != m.id.cluster && m.barren() {
		return false
	}
	servers, err := m.servers()
	if voters := g.Table().Voters; err == nil && len(servers) == 0 {
		// Gossip may bring the table before Raft brings a new voter its first entry.
		return len(voters) > 1 && has(voters, g.o.Self)
	}
	return err == nil && len(servers) > 1 && slices.ContainsFunc(servers, func(s raft.Server) bool {
		return s.ID == raft.ServerID(g.o.Self)
	})
}

func (g *Group) dismiss(ctx context.Context, id slotmap.NodeID, votes func() bool) error {
	why := ErrAlone
	for votes() {
		switch g.askOut(ctx, id) {
		case answerDone:
			return nil
		case answerUnknown:
			why = ErrNeeded
		case answerElse:
			if !errors.Is(why, ErrNeeded) {
				why = ErrNoMajority
			}
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return why
		case <-g.ctx.Done():
			return ErrClosed
		}
	}
	return nil
}

// askOut asks all that may lead to take a voter out, and returns what the leader answers, or
// answerElse if there is none but somebody has answered, or 0.
func (g *Group) askOut(ctx context.Context, id slotmap.NodeID) (best byte) {
	body := id.Append(nil)
	if m := g.member(); m != nil && m.isLeader() {
		return g.answerLeave(&decoder{b: body})[0]
	}
	// Before a leader answers it may wait as long for a voter that does not.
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
			if best == 0 || b[0] != answerElse {
				best = b[0]
			}
			if b[0] != answerElse {
				cancel() // the others can't lead
			}
		})
	}
	wg.Wait()
	return best
}

// answerLeave takes a node that is about to lose its log out of the voters.
func (g *Group) answerLeave(d *decoder) []byte {
	node := d.id()
	m := g.member()
	if d.bad || node == "" {
		return nil
	}
	if m == nil || !m.isLeader() {
		return g.elsewhere(m)
	}
	if node == g.o.Self {
		if err := m.transfer(); err != nil {
			return []byte{answerUnknown}
		}
		return g.elsewhere(m)
	}
	switch all, there, votes := g.others(m, node); {
	case !votes: // it was taken out, and has not heard of that
		return []byte{answerDone}
	case there < majority(all):
		g.wake() // those that have left go first
		return []byte{answerUnknown}
	}
	err := errEarly
	g.paced(m, func(early bool) bool {
		err = g.takeOut(m, node, early)
		return !errors.Is(err, errEarly) // what became of it may be unknown
	})
	switch {
	case errors.Is(err, errEarly):
		return g.leaveLater(m, node)
	case err != nil:
		return []byte{answerUnknown} // the caller asks again
	}
	return []byte{answerDone}
}

// spares reports whether the voters that are there are a majority without a node.
func (g *Group) spares(m *member, node slotmap.NodeID) bool {
	all, there, _ := g.others(m, node)
	return there >= majority(all)
}

// others counts the voters besides a node, and those of them that are there; votes: it is one, too.
func (g *Group) others(m *member, node slotmap.NodeID) (all, there int, votes bool) {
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
			if g.isThere(m, s) {
				alive.Add(1)
			}
		})
	}
	wg.Wait()
	return all, int(alive.Load()), votes
}

// isThere reports whether a voter answers, with its log. Gossip may not have heard yet that it does
// not.
func (g *Group) isThere(m *member, s raft.Server) bool {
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

// leaveLater lets a voter lose its log before it is taken out, if the others have a majority
// without it.
func (g *Group) leaveLater(m *member, node slotmap.NodeID) []byte {
	all, there, _ := g.others(m, node)
	if there < majority(all+1) {
		return []byte{answerUnknown}
	}
	m.leaving.Store(node, true)
	return []byte{answerDone}
}

package epoch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// Electorate is the set of Paxos acceptors that choose the first Raft group.
type Electorate struct {
	Nodes  []slotmap.NodeID
	Quorum int
	// Abstain keeps this node's votes from being counted, because other nodes may not know that it
	// is an elector.
	Abstain bool
	forced  bool // abstentions count: see Force
}

// count returns the number of electors whose vote satisfies ok.
func (e Electorate) count(votes map[slotmap.NodeID]vote, ok func(vote) bool) (n int) {
	for _, id := range e.Nodes {
		if v, voted := votes[id]; voted && (!v.abstains || e.forced) && ok(v) {
			n++
		}
	}
	return n
}

// ErrNoQuorum is returned when too few electors support an attempt to form the group.
var ErrNoQuorum = errors.New("epoch: no quorum for forming the Raft group")

// electionWait is how many election timeouts a Raft group with a majority may take to elect a
// leader.
const electionWait = 5

// Bootstrap forms the group, which adopts the founders' claims. Any number of nodes may call it,
// concurrently and repeatedly: a later call completes the work of one that was interrupted.
func (g *Group) Bootstrap(ctx context.Context, founders []Founder) error {
	if g.Table().Formed() {
		return rejection(AlreadyFormed)
	}
	p, err := g.choose(ctx, func() Electorate { return g.view.Load().Electorate })
	if err != nil {
		return err
	}
	t, err := Form(p.cluster, founders)
	if err != nil {
		return err
	}
	return g.adopt(ctx, p.voters, t)
}

// choose runs one round of Paxos and returns the chosen Raft group.
func (g *Group) choose(ctx context.Context, electorate func() Electorate) (proposal, error) {
	// The first request changes nothing, so a node without a quorum cannot disrupt other founders.
	state, err := g.phase(ctx, electorate(), proposal{})
	if err != nil || state.accepted.final() {
		return state.accepted, err
	}
	b := ballot{round: state.promised.round + 1, cluster: slotmap.NewNodeID()}
	if state, err = g.phase(ctx, electorate(), proposal{ballot: b}); err != nil {
		return proposal{}, err
	}
	var created proposal
	if !g.viable(state.accepted) {
		if state, err = g.phase(ctx, electorate(), proposal{ballot: b, cluster: b.cluster}); err != nil || state.accepted.final() {
			return state.accepted, err
		}
		if created, err = g.create(ctx, b); err != nil {
			return proposal{}, err
		}
	}
	// The election takes seconds, in which the electorate may grow. Both phases use the new
	// electorate.
	e := electorate()
	if state, err = g.phase(ctx, e, proposal{ballot: b}); err != nil || state.accepted.final() {
		return state.accepted, err
	}
	p := state.accepted
	if !g.viable(p) {
		p = created
	}
	if !g.viable(p) {
		return proposal{}, ErrNoQuorum
	}
	p.ballot = b
	if state, err = g.phase(ctx, e, p); state.accepted.final() {
		return state.accepted, nil
	}
	return p, err
}

// phase sends a request to the electors and waits until a quorum has honored it, or one node knows
// the outcome. It returns the highest ballot and the highest proposal among the replies.
func (g *Group) phase(ctx context.Context, e Electorate, request proposal) (highest acceptor, err error) {
	honored := func(v vote) bool { return request.ballot.round == 0 || v.promised == request.ballot }
	settled := func(votes map[slotmap.NodeID]vote) bool {
		return e.count(votes, honored) >= e.Quorum ||
			slices.ContainsFunc(slices.Collect(maps.Values(votes)), func(v vote) bool { return v.accepted.final() })
	}
	votes, err := g.collectVotes(ctx, e.Nodes, request, settled)
	if err != nil {
		return highest, err
	}
	if !settled(votes) {
		return highest, fmt.Errorf("%w: %d of %d electors agree, %d are needed", ErrNoQuorum, e.count(votes, honored), len(e.Nodes), e.Quorum)
	}
	for _, v := range votes {
		if v.promised.compare(highest.promised) > 0 {
			highest.promised = v.promised
		}
		if v.accepted.outranks(highest.accepted) {
			highest.accepted = v.accepted
		}
	}
	return highest, nil
}

// collectVotes sends a request to this node and then to the others in parallel. It returns the
// replies as soon as it has enough of them, or when no more can arrive.
func (g *Group) collectVotes(ctx context.Context, nodes []slotmap.NodeID, request proposal, enough func(map[slotmap.NodeID]vote) bool) (map[slotmap.NodeID]vote, error) {
	own, err := g.vote(request)
	if err != nil {
		return nil, err
	}
	votes := map[slotmap.NodeID]vote{g.o.Self: own}
	type reply struct {
		from slotmap.NodeID
		vote vote
		ok   bool
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	timeout := ballotTimeout
	if request.ballot.round == 0 {
		timeout = queryTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	others := slices.DeleteFunc(slices.Clone(nodes), func(id slotmap.NodeID) bool { return id == g.o.Self })
	replies, body := make(chan reply, len(others)), appendProposal(nil, request)
	for _, id := range others {
		wg.Go(func() {
			b, err := g.peers.call(ctx, id, callBallot, body)
			d := newDecoder(b)
			done := d.Byte() == answerDone
			v := vote{abstains: d.Byte() != 0, acceptor: d.acceptor()}
			replies <- reply{id, v, err == nil && done && !d.Failed()}
		})
	}
	for left := len(others); left > 0 && !enough(votes); left-- {
		if r := <-replies; r.ok {
			votes[r.from] = r.vote
		}
	}
	return votes, nil
}

// These timeouts limit how long an elector may take to reply. An elector syncs a file before it
// replies to a ballot.
const (
	queryTimeout  = 2 * time.Second
	ballotTimeout = 5 * time.Second
)

// FoundingLease is how long a primary may serve without a Raft group after it has called Unformed.
// A new group replaces no primary for foundingGrace, which is longer by the usual lease margin.
const FoundingLease = foundingGrace * serveTenths / 10

// Unformed reports whether no Raft group was chosen before the call: every quorum contains an
// elector that has not accepted a group.
func (g *Group) Unformed(ctx context.Context) bool {
	e := g.view.Load().Electorate
	all := Electorate{Nodes: e.Nodes, forced: true}
	undecided := func(v vote) bool { return !g.viable(v.accepted) }
	blocked := func(votes map[slotmap.NodeID]vote) bool {
		// Abstentions do not matter if at most one elector may have accepted a group. That elector
		// is not a quorum on its own, even if its list of electors is shorter, because that list
		// also includes this node.
		return e.count(votes, undecided) > len(e.Nodes)-e.Quorum ||
			e.Quorum > 1 && all.count(votes, undecided) >= len(e.Nodes)-1
	}
	votes, err := g.collectVotes(ctx, e.Nodes, proposal{}, blocked)
	return err == nil && blocked(votes)
}

// create starts the Raft group that a ballot names. It returns when the group has committed its
// configuration, and therefore no longer depends on this node.
func (g *Group) create(ctx context.Context, b ballot) (proposal, error) {
	incarnation, err := g.joinAsFirstVoter(b)
	if err != nil {
		return proposal{}, err
	}
	m := g.member()
	if m == nil || m.id.incarnation != incarnation {
		return proposal{}, errOtherGroup
	}
	if err := m.bootstrap(g.gather(ctx, m.id, b.round)); err != nil {
		return proposal{}, err
	}
	for g.member() == m {
		if voters := m.fsm.table.Load().Voters; len(voters) > 0 {
			return proposal{cluster: b.cluster, voters: voters}, nil
		}
		if err := wake.Sleep(ctx, retryInterval); err != nil {
			return proposal{}, err
		}
	}
	return proposal{}, errOtherGroup
}

// adopt makes t the first table of its Raft group, unless the group already has a table. It tries
// each voter, because one of them is the leader.
func (g *Group) adopt(ctx context.Context, voters []slotmap.NodeID, t *Table) error {
	body := appendRequest(nil, &Request{ID: NewRequestID(), Op: OpAdopt, Table: t, Seen: g.o.Seen()})
	for g.ctx.Err() == nil {
		for _, id := range voters {
			d := newDecoder(g.proposeAt(ctx, id, body))
			if d.Byte() != answerDone {
				continue
			}
			switch res := d.result(); {
			case d.Failed():
			case res.Outcome == AlreadyFormed:
				return nil
			default:
				return res.Err()
			}
		}
		if now := g.Table(); now.Formed() && now.Generation >= t.Generation {
			return nil
		}
		if err := wake.Sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
	return ErrClosed
}

// proposeAt returns one node's answer to a request, or nil if there is none.
func (g *Group) proposeAt(ctx context.Context, id slotmap.NodeID, body []byte) []byte {
	if id == g.o.Self {
		return g.answerPropose(ctx, body)
	}
	ctx, cancel := context.WithTimeout(ctx, g.o.Election)
	defer cancel()
	answer, _ := g.peers.call(ctx, id, callPropose, body)
	return answer
}

const (
	// minInitialVoters is the number of voters that a Raft group starts with, if there are enough
	// nodes. A group that grew from one voter would pass through two, where losing either is fatal.
	// gatherTimeout limits how long unresponsive nodes are retried.
	minInitialVoters = 3
	gatherTimeout    = 5 * time.Second
)

// gather invites the initial voters, retrying while there are too few. Nodes that do not respond
// may be added later.
func (g *Group) gather(ctx context.Context, id identity, round uint64) map[slotmap.NodeID]uint64 {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	var alive []Node
	for _, n := range g.view.Load().Nodes {
		if n.Alive && n.Cluster == "" {
			alive = append(alive, n)
		}
	}
	wanted := chooseVoters(alive, []slotmap.NodeID{g.o.Self})
	voters := map[slotmap.NodeID]uint64{g.o.Self: id.incarnation}
	for {
		g.inviteAll(wanted, id, round, voters)
		if len(voters) >= min(minInitialVoters, len(wanted)) {
			break
		}
		select {
		case <-time.After(retryInterval):
			continue
		case <-ctx.Done():
		case <-g.ctx.Done():
		}
		break
	}
	accepted := slices.Sorted(maps.Keys(voters))
	accepted = slices.DeleteFunc(accepted, func(n slotmap.NodeID) bool { return n == g.o.Self })
	for len(voters) > MaxVoters || len(voters)%2 == 0 {
		delete(voters, accepted[len(accepted)-1])
		accepted = accepted[:len(accepted)-1]
	}
	return voters
}

// inviteAll invites the nodes in wanted that are not yet in voters, and adds those that accept.
func (g *Group) inviteAll(wanted []slotmap.NodeID, id identity, round uint64, voters map[slotmap.NodeID]uint64) {
	var (
		mu sync.Mutex
		wg sync.WaitGroup
	)
	asked := slices.DeleteFunc(slices.Clone(wanted), func(n slotmap.NodeID) bool {
		_, ok := voters[n]
		return ok
	})
	for _, node := range asked {
		wg.Go(func() {
			if inc, err := g.invite(node, id, round); err == nil {
				mu.Lock()
				voters[node] = inc
				mu.Unlock()
			}
		})
	}
	wg.Wait()
}

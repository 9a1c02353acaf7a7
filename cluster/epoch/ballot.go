package epoch

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// This file is the acceptor's side of the single-decree Paxos instance that chooses a cluster's
// first Raft group. form.go has the proposer.

// ballot is a Paxos proposal number. The cluster ID, which is random for each attempt, breaks ties
// and names the Raft group that the founder creates if no other one was accepted.
type ballot struct {
	round   uint64
	cluster slotmap.NodeID
}

func (b ballot) compare(other ballot) int {
	return cmp.Or(cmp.Compare(b.round, other.round), cmp.Compare(b.cluster, other.cluster))
}

// finalRound marks a proposal that is known to be chosen. It outranks every ballot.
const finalRound = math.MaxUint64

// proposal names a running Raft group. Only the chosen one is ever given a table.
//
// A proposal without voters is a placeholder. Before a founder takes voters from the groups of
// earlier ballots, it has the electors accept a placeholder, so that no later founder revives one
// of those groups.
type proposal struct {
	ballot  ballot
	cluster slotmap.NodeID // empty for no proposal
	voters  []slotmap.NodeID
}

func (p proposal) final() bool { return p.ballot.round == finalRound }

// outranks orders proposals by ballot, and a placeholder before its replacement.
func (p proposal) outranks(other proposal) bool {
	return cmp.Or(p.ballot.compare(other.ballot), cmp.Compare(len(p.voters), len(other.voters))) > 0
}

// viable reports whether a proposal names a Raft group that has, or may get, a table.
func (g *Group) viable(p proposal) bool {
	return p.final() || len(p.voters) > 0 && !g.votersForgotten(p.voters)
}

// acceptor is a node's durable Paxos state.
type acceptor struct {
	promised ballot
	accepted proposal
}

// vote is an acceptor's reply: its state after the request.
type vote struct {
	acceptor
	abstains bool // see Electorate.Abstain
}

// vote serves all three requests of the protocol. A zero ballot only reads the state, a ballot
// without a proposal is Paxos's prepare, and a ballot with a proposal is Paxos's accept.
func (g *Group) vote(p proposal) (vote, error) {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if g.ctx.Err() != nil {
		return vote{}, ErrClosed
	}
	if chosen, ok := g.chosen(); ok {
		return vote{accepted: chosen}, nil
	}
	if err := g.promise(p); err != nil {
		return vote{}, err
	}
	return vote{g.acceptor, g.view.Load().Electorate.Abstain || g.ballotLost}, nil
}

// promise records a request unless its ballot is outdated. g.memberMu is held.
func (g *Group) promise(p proposal) error {
	if g.openFailed.Load() {
		return errors.New("epoch: this node cannot open its Raft log, which may hold a table")
	}
	order := p.ballot.compare(g.acceptor.promised)
	accept := p.cluster != "" && p.outranks(g.acceptor.accepted)
	if p.ballot.round == 0 || order < 0 || order == 0 && !accept {
		return nil
	}
	next := acceptor{p.ballot, g.acceptor.accepted}
	if accept {
		next.accepted = p
	}
	if err := g.dir.write(ballotFile, appendAcceptor(nil, next)); err != nil {
		return err
	}
	g.acceptor = next
	return nil
}

// chosen returns the Raft group whose table this node has, either applied or still in its log. The
// log must be checked between a restart and the next leader election, because an older release
// forms a group without ballots, and the log is then the only evidence of that group.
func (g *Group) chosen() (proposal, bool) {
	final := ballot{round: finalRound}
	if t := g.Table(); t.Formed() {
		return proposal{final, t.Cluster, t.Voters}, true
	}
	m := g.member()
	if m == nil || m.knownEmpty() {
		return proposal{}, false
	}
	servers, err := m.servers()
	voters := serverIDs(servers)
	return proposal{final, m.id.cluster, voters}, err != nil || !g.votersForgotten(voters)
}

// Unfinished reports whether this node is a voter in an attempt to form the Raft group that, as far
// as it knows, has produced no table. If the member is being replaced, Unfinished returns false
// instead of waiting.
func (g *Group) Unfinished() bool {
	if !g.memberMu.TryLock() {
		return false
	}
	defer g.memberMu.Unlock()
	_, chosen := g.chosen()
	return !chosen && g.member() != nil
}

func serverIDs(servers []raft.Server) []slotmap.NodeID {
	var ids []slotmap.NodeID
	for _, s := range servers {
		ids = append(ids, slotmap.NodeID(s.ID))
	}
	return sorted(ids)
}

// votersForgotten reports whether a majority of a Raft group's voters were removed with CLUSTER
// FORGET. Such a group never elects a leader again. No remaining node has the group's table; if one
// had it, this node would be following that node.
func (g *Group) votersForgotten(voters []slotmap.NodeID) bool {
	v, known := g.view.Load(), 0
	for _, id := range voters {
		if v.node(id) != nil {
			known++
		}
	}
	return v.node(g.o.Self) != nil && known < majority(len(voters))
}

// joinAsFirstVoter makes this node a first voter of the Raft group that a ballot names, and returns
// its incarnation. An outdated ballot is rejected, so that a deposed founder cannot take voters
// away from the chosen group.
func (g *Group) joinAsFirstVoter(b ballot) (uint64, error) {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if _, ok := g.chosen(); ok {
		return 0, errOtherGroup
	}
	if err := g.promise(proposal{ballot: b}); err != nil {
		return 0, err
	}
	if g.acceptor.promised != b {
		return 0, errOtherGroup
	}
	return g.becomeMember(b.cluster, 0)
}

func (g *Group) answerBallot(d *decoder) []byte {
	p := d.proposal()
	if d.Failed() {
		return nil
	}
	v, err := g.vote(p)
	if err != nil {
		if g.ctx.Err() == nil {
			g.o.Logger.Warn("failed to vote on forming the Raft group", "err", err)
		}
		return []byte{answerRefused}
	}
	return appendAcceptor([]byte{answerDone, bit(v.abstains, 1)}, v.acceptor)
}

// The encodings, on the wire and in ballotFile:
//
//	ballot:   round(uvarint) cluster(20)
//	proposal: ballot cluster(20) n(uvarint) n × voter(20)
//	acceptor: promised(ballot) accepted(proposal)

func appendBallot(b []byte, v ballot) []byte {
	return v.cluster.Append(binary.AppendUvarint(b, v.round))
}

func appendProposal(b []byte, p proposal) []byte {
	return appendIDs(p.cluster.Append(appendBallot(b, p.ballot)), p.voters)
}

func appendAcceptor(b []byte, a acceptor) []byte {
	return appendProposal(appendBallot(b, a.promised), a.accepted)
}

func (d *decoder) ballot() ballot     { return ballot{d.Uvarint(), d.id()} }
func (d *decoder) proposal() proposal { return proposal{d.ballot(), d.id(), d.ids()} }
func (d *decoder) acceptor() acceptor { return acceptor{d.ballot(), d.proposal()} }

// loadAcceptor restores the Paxos state. If it is lost, the node abstains, because it may have
// voted. That matters only until the group has a table.
func (g *Group) loadAcceptor() error {
	g.ballotLost = g.dir.exists(corruptBallotFile)
	body, err := g.readCorrected(ballotFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil && !errors.Is(err, ErrCorrupt) {
		return err
	}
	d := newDecoder(body)
	if a := d.acceptor(); err == nil && !d.Failed() {
		g.acceptor = a
		return nil
	}
	g.ballotLost = true
	g.o.Logger.Error("the ballot is corrupt and was moved aside; this node will abstain from forming a Raft group", "to", g.dir.join(corruptBallotFile))
	return g.o.FS.Rename(g.dir.join(ballotFile), g.dir.join(corruptBallotFile))
}

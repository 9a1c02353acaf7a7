package epoch

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

const (
	// tick is the leader's polling interval while it has pending work. idleInterval applies
	// otherwise.
	tick         = 100 * time.Millisecond
	idleInterval = time.Second
)

// runLoop calls poll until the Group is closed: when woken, when the table changes, and after the
// delay that poll returned.
func (g *Group) runLoop(poke <-chan struct{}, poll func() time.Duration) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		_, changed := g.changed()
		timer.Reset(poll())
		select {
		case <-poke:
		case <-changed:
		case <-timer.C:
		case <-g.ctx.Done():
			return
		}
	}
}

// lead does the leader's work that must not wait for voter repair: it opens the term and replaces
// failed primaries.
func (g *Group) lead() {
	running := newFailoverSet()
	defer running.wait()
	g.runLoop(g.wakeLead, func() time.Duration {
		m := g.member()
		if m == nil {
			return idleInterval
		}
		m.adjustTimeouts()
		if m.isLeader() {
			m.open(g.o.Election)
			if _, opened := m.leads(); !opened || !g.o.Manual && g.replaceDead(m, running) {
				return tick
			}
		}
		return idleInterval
	})
}

// replaceDead starts a failover for every shard whose primary has failed, and reports whether there
// are any.
func (g *Group) replaceDead(m *member, running *failoverSet) (found bool) {
	t, v := m.fsm.table.Load(), g.view.Load()
	if !t.Formed() || t.YieldedTo != "" || v.node(g.o.Self) == nil {
		return false
	}
	for _, s := range t.Shards {
		if g.mustReplace(s) {
			found = true
			running.start(s.ID, func() { g.failover(m, t, s) })
		}
	}
	return found
}

// repair runs on the leader. It moves the voter set toward the result of planVoters, and
// yields to another Raft group if necessary.
func (g *Group) repair() {
	loggedTerm := uint64(0)
	// Consecutive configuration changes are one lease apart.
	pause := max(tick, min(idleInterval, g.Lease()/5))
	g.runLoop(g.wakeRepair, func() time.Duration {
		m := g.member()
		g.saveSuccessor()
		g.reopenIfFailed(m)
		if m == nil {
			g.replaceSoleVoter()
			return pause
		}
		g.leaveObsoleteGroup(m)
		term, ok := m.leads()
		if !ok {
			return pause
		}
		if loggedTerm != term {
			loggedTerm = term
			g.o.Logger.Info("this node is the Raft leader", "term", term)
		}
		g.dissolveIfOutranked(m)
		g.paced(m, func(early bool) bool { return g.repairOne(m, early) })
		return pause
	})
}

// leaveObsoleteGroup leaves m's Raft group in three cases: it has yielded to a group that this node
// now follows, it was recovered without this member, or it was abandoned while another group was
// formed.
func (g *Group) leaveObsoleteGroup(m *member) {
	into, t := m.fsm.table.Load().YieldedTo, g.Table()
	outdated := t.Cluster == m.id.cluster && t.Generation > m.id.generation || g.latestGeneration(m.id.cluster) > m.id.generation
	abandoned := t.Formed() && t.Cluster != m.id.cluster && g.o.Clock.Now()-m.openedAt > g.Lease() && m.abandoned()
	if !outdated && !abandoned && (into == "" || t.Cluster != into) {
		return
	}
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if g.member() != m {
		return
	}
	if err := g.leaveMember(); err != nil {
		g.o.Logger.Warn("failed to leave an obsolete Raft group", "err", err)
	}
	if err := g.forgetMember(); err != nil {
		g.o.Logger.Warn("failed to leave an obsolete Raft group", "err", err)
	}
}

// dissolveIfOutranked dissolves this Raft group if gossip has found one that takes precedence.
func (g *Group) dissolveIfOutranked(m *member) {
	t := m.fsm.table.Load()
	if !t.Formed() || t.YieldedTo != "" || t.Granted {
		return
	}
	for _, n := range g.view.Load().Nodes {
		if n.Cluster != "" && n.Alive && yields(t.Cluster, t.Granted, n.Cluster, n.Granted) {
			g.o.Logger.Info("dissolving the Raft group in favor of another one", "cluster", t.Cluster, "to", n.Cluster)
			r := &Request{ID: NewRequestID(), Op: OpDissolve, Cluster: n.Cluster, Released: n.Granted}
			_, _ = g.commit(g.ctx, m, r, appendRequest(nil, r)) // the next tick retries
			return
		}
	}
}

// repairOne makes at most one configuration change and reports whether it did. If early is set, it
// only removes voters. Until the voters have changed in the current term, it does not remove a
// voter early based on gossip alone, because a new leader may not have learned of all nodes yet.
func (g *Group) repairOne(m *member, early bool) bool {
	v, t := g.view.Load(), m.fsm.table.Load()
	if v.node(g.o.Self) == nil || !t.Formed() || t.YieldedTo != "" {
		return false
	}
	servers, err := m.servers()
	if err != nil {
		return false
	}
	current := serverIDs(servers)
	changes := planVoters(v, current, g.o.DeadVoterTimeout)
	if len(current) == MaxVoters && g.settling() {
		changes = slices.DeleteFunc(changes, func(c change) bool { return c.reason == "spread" || c.reason == "surplus" })
	}
	for _, s := range servers {
		if n := v.node(slotmap.NodeID(s.ID)); n != nil && n.Alive && n.ID != g.o.Self {
			if inc, err := g.invite(n.ID, m.id, 0); err == nil && raftAddress(n.ID, inc) != s.Address {
				// The node may be added again later with its new log. See Voter.Fresh.
				changes = slices.Insert(changes, 0, change{node: n.ID, reason: "lost its log"})
			}
		}
	}
	for _, id := range current {
		if _, left := m.leaving.LoadAndDelete(id); left {
			changes = slices.Insert(changes, 0, change{node: id, reason: "left"})
			break
		}
	}
	if early && m.pacer.unchangedInTerm() {
		changes = slices.DeleteFunc(changes, func(c change) bool { return c.reason != "left" })
	}
	possible := slices.IndexFunc(changes, func(c change) bool {
		return c.add || c.node == g.o.Self || g.canRemove(m, c.node)
	})
	if possible < 0 || !m.isLeader() || early && changes[possible].add {
		return false
	}
	return g.change(m, changes[possible], early)
}

func (g *Group) change(m *member, c change, early bool) bool {
	var err error
	switch {
	case c.add:
		incarnation, refused := g.invite(c.node, m.id, 0)
		if refused != nil {
			return false
		}
		err = m.await(func(r *raft.Raft) raft.Future {
			return r.AddVoter(raft.ServerID(c.node), raftAddress(c.node, incarnation), 0, g.o.Election)
		})
	case c.node == g.o.Self:
		// A leader does not remove itself. It transfers leadership, and the next leader removes it.
		err = m.transfer()
	default:
		err = g.removeVoter(m, c.node, early)
	}
	switch {
	case errors.Is(err, errEarly):
		return false
	case err != nil:
		g.o.Logger.Warn("failed to change the voters", "add", c.add, "node", c.node, "reason", c.reason, "err", err)
		return true // the change may have been applied
	}
	g.o.Logger.Info("voters changed", "add", c.add, "node", c.node, "reason", c.reason)
	return true
}

// invite prepares a node to become a voter and returns the incarnation of its log. round is that of
// the founder's ballot, or 0 if the Raft group has a table.
func (g *Group) invite(node slotmap.NodeID, id identity, round uint64) (uint64, error) {
	if node == g.o.Self {
		return id.incarnation, nil
	}
	ctx, cancel := context.WithTimeout(g.ctx, g.o.Election)
	defer cancel()
	body := binary.AppendUvarint(id.cluster.Append(nil), id.generation)
	b, err := g.peers.call(ctx, node, callInvite, binary.AppendUvarint(body, round))
	if err != nil {
		return 0, err
	}
	d := newDecoder(b)
	if d.Byte() != answerDone {
		return 0, errOtherGroup
	}
	incarnation := d.Uvarint()
	if d.Failed() {
		return 0, errEncoding
	}
	return incarnation, nil
}

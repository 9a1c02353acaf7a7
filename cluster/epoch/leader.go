package epoch

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/hashicorp/raft"
)

const (
	// tick is how often the leader looks at its work while there is some, rest the same when
	// nothing calls for it.
	tick = 100 * time.Millisecond
	rest = time.Second
)

// each calls look until the group is closed: when its work may have changed, and after the time
// that it returned.
func (g *Group) each(poke <-chan struct{}, look func() time.Duration) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		_, changed := g.changed()
		timer.Reset(look())
		select {
		case <-poke:
		case <-changed:
		case <-timer.C:
		case <-g.ctx.Done():
			return
		}
	}
}

// lead does the leader's work that must not wait for the repair of voters: it opens its term, and
// replaces dead primaries.
func (g *Group) lead() {
	running := newRunning()
	defer running.wait()
	g.each(g.poke, func() time.Duration {
		m := g.member()
		if m == nil {
			return rest
		}
		m.spare(m.isLeader())
		if m.isLeader() {
			m.open(g.o.Election)
			if _, opened := m.leads(); !opened || !g.o.Manual && g.replaceDead(m, running) {
				return tick
			}
		}
		return rest
	})
}

// replaceDead starts a failover for every shard whose primary has failed, and reports whether there
// are any.
func (g *Group) replaceDead(m *member, running *running) (any bool) {
	t, v := m.fsm.table.Load(), g.view.Load()
	if !t.Formed() || t.Into != "" || v.node(g.o.Self) == nil {
		return false
	}
	for _, s := range t.Shards {
		if g.mustReplace(s) {
			any = true
			running.start(s.ID, func() { g.failover(m, t, s) })
		}
	}
	return any
}

// repair keeps the voters as planVoters wants them while this node leads, and gives way to another
// group if it has to.
func (g *Group) repair() {
	told := uint64(0)
	// A change of the voters follows a lease after the last one.
	pause := max(tick, min(rest, g.o.Lease/5))
	g.each(g.mend, func() time.Duration {
		m := g.member()
		g.revive(m)
		if m == nil {
			return pause
		}
		g.shed(m)
		term, ok := m.leads()
		if !ok {
			return pause
		}
		if told != term {
			told = term
			g.o.Logger.Info("this node leads the group of epochs", "term", term)
		}
		g.giveWay(m)
		g.paced(m, func(early bool) bool { return g.repairOne(m, early) })
		return pause
	})
}

// shed leaves a group that has given way, once this node follows the other, one that was recovered
// without this member, and one that has come to nothing while another one was formed.
func (g *Group) shed(m *member) {
	into, t := m.fsm.table.Load().Into, g.Table()
	outdated := t.Cluster == m.id.cluster && t.Generation > m.id.generation
	vain := t.Formed() && t.Cluster != m.id.cluster && g.o.Clock.Now()-m.began > g.o.Lease && m.barren()
	if !outdated && !vain && (into == "" || t.Cluster != into) {
		return
	}
	g.life.Lock()
	defer g.life.Unlock()
	if g.member() != m {
		return
	}
	if err := g.leaveMember(); err != nil {
		g.o.Logger.Warn("leaving a dissolved group", "err", err)
	}
	if err := g.forgetMember(); err != nil {
		g.o.Logger.Warn("leaving a dissolved group", "err", err)
	}
}

// giveWay dissolves this group if gossip has found one that goes before it.
func (g *Group) giveWay(m *member) {
	t := m.fsm.table.Load()
	if !t.Formed() || t.Into != "" || t.Granted {
		return
	}
	for _, n := range g.view.Load().Nodes {
		if n.Cluster != "" && n.Alive && yields(t.Cluster, t.Granted, n.Cluster, n.Granted) {
			g.o.Logger.Info("the group gives way to another one", "cluster", t.Cluster, "to", n.Cluster)
			r := &Request{ID: NewRequestID(), Op: OpDissolve, Cluster: n.Cluster, Released: n.Granted}
			_, _ = g.commit(g.ctx, m, r, appendRequest(nil, r)) // the next tick tries again
			return
		}
	}
}

// repairOne changes one thing about the voters, and reports whether it did. Early it only takes
// voters out, and none by gossip's word alone at the beginning of a term: a new leader may not have
// heard of all nodes yet.
func (g *Group) repairOne(m *member, early bool) bool {
	v, t := g.view.Load(), m.fsm.table.Load()
	if v.node(g.o.Self) == nil || !t.Formed() || t.Into != "" {
		return false
	}
	servers, err := m.servers()
	if err != nil {
		return false
	}
	current := serverIDs(servers)
	changes := planVoters(v, current, g.o.Patience)
	for _, s := range servers {
		if n := v.node(slotmap.NodeID(s.ID)); n != nil && n.Alive && n.ID != g.o.Self {
			if inc, err := g.invite(n.ID, m.id, 0); err == nil && raftAddress(n.ID, inc) != s.Address {
				// With its new log the node may come later: see Voter.Fresh.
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
	if early && m.pace.fresh() {
		changes = slices.DeleteFunc(changes, func(c change) bool { return c.reason != "left" })
	}
	possible := slices.IndexFunc(changes, func(c change) bool {
		return c.add || c.node == g.o.Self || g.spares(m, c.node)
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
		err = m.ask(func(r *raft.Raft) raft.Future {
			return r.AddVoter(raft.ServerID(c.node), raftAddress(c.node, incarnation), 0, g.o.Election)
		})
	case c.node == g.o.Self:
		// The next leader removes this node.
		err = m.transfer()
	default:
		err = g.takeOut(m, c.node, early)
	}
	switch {
	case errors.Is(err, errEarly):
		return false
	case err != nil:
		g.o.Logger.Warn("can't change the voters", "add", c.add, "node", c.node, "reason", c.reason, "err", err)
		return true // whether it was done or not is unknown
	}
	g.o.Logger.Info("voters changed", "add", c.add, "node", c.node, "reason", c.reason)
	return true
}

// invite makes a node ready to be a voter and returns the incarnation of its log. Round is that of
// the founder's ballot, or 0 if the group has a table. Older releases ignore it.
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
	d := &decoder{b: b}
	if d.byte() != answerDone {
		return 0, errStranger
	}
	incarnation := d.uvarint()
	if d.bad {
		return 0, errEncoding
	}
	return incarnation, nil
}

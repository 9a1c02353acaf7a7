package epoch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// recoverMargin is added to the epoch of a recovered Raft group, because the last grants by the
// lost voters may be unknown.
const recoverMargin = 1000

// Recover rebuilds the Raft group from this node's state after a permanent loss of quorum. This
// node becomes the only voter, and other nodes rejoin automatically. Decisions known only to the
// lost voters are lost. Those voters must not return where they reach no survivor, because they
// could make conflicting grants until they learn of the new generation (superseded.go).
func (g *Group) Recover(ctx context.Context) error {
	if g.SupersededBy() != 0 && g.survey(ctx) {
		return ErrSuperseded
	}
	return g.recoverFrom(ctx, empty())
}

// recoverFrom is Recover with a table to use if this node has none.
func (g *Group) recoverFrom(ctx context.Context, fallback *Table) error {
	base := g.Table()
	if !base.Formed() {
		base = fallback
	}
	g.recoverMu.Lock()
	defer g.recoverMu.Unlock()
	defer g.recovering.Store(false)
	if err := g.claimRecovery(ctx, base); err != nil {
		return err
	}
	return g.startGeneration(ctx, fallback)
}

// startGeneration makes this node the only voter of the next generation.
func (g *Group) startGeneration(ctx context.Context, fallback *Table) error {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	t := g.Table()
	if m := g.member(); m != nil {
		if m.leader() != "" && !m.knownEmpty() {
			return errors.New("epoch: the Raft group has a leader: there is nothing to recover")
		}
		id := m.id
		if err := g.leaveMember(); err != nil {
			return err
		}
		folded, err := g.foldLog(id)
		if errors.Is(err, ErrCorrupt) {
			folded, err = m.fsm.table.Load(), g.setAside(g.dir.memberDir(id), err)
		}
		if err != nil {
			return err
		}
		if folded.Formed() && (!t.Formed() || folded.Newer(t)) {
			t = folded
		}
	}
	if !t.Formed() {
		t = fallback
	}
	if !t.Formed() {
		return rejection(NotFormed)
	}
	seed := *t
	seed.Generation = max(seed.Generation, g.latestGeneration(seed.Cluster)) + 1
	seed.Granted = true
	seed.Epoch = max(seed.Epoch, g.o.Seen()) + recoverMargin
	id := identity{cluster: seed.Cluster, generation: seed.Generation, incarnation: rand.Uint64()}
	if err := g.enter(id, false); err != nil {
		return err
	}
	m := g.member()
	if err := m.bootstrap(map[slotmap.NodeID]uint64{g.o.Self: id.incarnation}); err != nil {
		return err
	}
	return g.adopt(ctx, []slotmap.NodeID{g.o.Self}, &seed)
}

// Force forms the Raft group without a quorum of the electors, at an operator's request. The
// candidates that respond replace the electorate, so concurrent calls on connected nodes form one
// group. If a group was chosen before and its voters are lost, Force starts its next generation,
// which supersedes it when they return. The risk is the same as for Recover.
func (g *Group) Force(ctx context.Context, founders []Founder, candidates []slotmap.NodeID) error {
	votes, err := g.collectVotes(ctx, candidates, proposal{}, func(map[slotmap.NodeID]vote) bool { return false })
	if err != nil {
		return err
	}
	survivors := Electorate{Nodes: slices.Sorted(maps.Keys(votes)), Quorum: majority(len(votes)), forced: true}
	p, generation := g.groupOfUnreachableNodes()
	if p.cluster == "" {
		if p, err = g.choose(ctx, func() Electorate { return survivors }); err != nil {
			return err
		}
	}
	t, err := Form(p.cluster, founders)
	if err != nil {
		return err
	}
	if len(p.voters) > 0 {
		try, cancel := context.WithTimeout(ctx, electionWait*g.o.Election)
		defer cancel()
		if err := g.adopt(try, p.voters, t); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	t.Generation = generation
	return g.recoverFrom(ctx, t)
}

// groupOfUnreachableNodes returns a Raft group that only unreachable nodes have reported, and its
// generation.
func (g *Group) groupOfUnreachableNodes() (p proposal, generation uint64) {
	for _, n := range g.view.Load().Nodes {
		switch {
		case n.Cluster == "":
		case n.Alive:
			return proposal{}, 0
		case p.cluster == "" || n.Generation > generation:
			p.cluster, generation = n.Cluster, n.Generation
		}
	}
	return p, generation
}

// foldLog applies every entry in a member's log, including those not known to be committed, and
// returns the table. It does not modify the log.
func (g *Group) foldLog(id identity) (_ *Table, err error) {
	m, err := openMember(&g.o, g.dir.memberDir(id), id, func(*Table) {})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, m.close()) }()
	at, err := m.restore()
	if err != nil {
		return nil, err
	}
	last, err := m.log.LastIndex()
	if err != nil {
		return nil, err
	}
	for at++; at <= last; at++ {
		var l raft.Log
		if err := m.log.GetLog(at, &l); err != nil {
			return nil, fmt.Errorf("epoch: read entry %d: %w", at, err)
		}
		if l.Type == raft.LogCommand {
			m.fsm.Apply(&l)
		}
	}
	return m.fsm.table.Load(), nil
}

// restore loads the newest snapshot and returns its index, or 0 if there is none.
func (m *member) restore() (uint64, error) {
	all, err := m.snaps.List()
	if err != nil || len(all) == 0 {
		return 0, err
	}
	meta, rc, err := m.snaps.Open(all[0].ID)
	if err != nil {
		return 0, err
	}
	return meta.Index, m.fsm.Restore(rc)
}

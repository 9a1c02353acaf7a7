package epoch

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// follow long-polls a voter to keep the table up to date while Raft does not deliver it.
func (g *Group) follow() {
	failed := 0
	for g.ctx.Err() == nil {
		t, changed := g.changed()
		m := g.member()
		if m != nil && m.hasActiveTable() && m.isFollowing(2*g.o.Election) {
			g.pause(changed, g.o.Election)
			continue
		}
		from := g.sources(t)
		if len(from) == 0 {
			g.pause(changed, g.o.Election)
			continue
		}
		if !g.followFrom(from[failed%len(from)], t) {
			failed++
			g.pause(nil, min(retryInterval<<min(failed/len(from), 5), g.o.Election))
		}
	}
}

func (g *Group) pause(changed <-chan struct{}, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C:
	case <-g.ctx.Done():
	}
}

// sources returns the nodes to follow, in order of preference: nodes with a later generation (or
// with any table, if this node has none), the voters, and other nodes with this table.
func (g *Group) sources(t *Table) []slotmap.NodeID {
	var later, voters, others []slotmap.NodeID
	for _, id := range t.Voters {
		if id != g.o.Self {
			voters = append(voters, id)
		}
	}
	if n := len(voters); n > 0 { // spread the followers across the voters
		first := int(g.o.Self.Append(nil)[0]) % n
		voters = slices.Concat(voters[first:], voters[:first])
	}
	for _, n := range g.view.Load().Nodes {
		switch {
		case n.ID == g.o.Self || n.Cluster == "" || slices.Contains(voters, n.ID):
		case !t.Formed() || n.Cluster == t.Cluster && n.Generation > t.Generation || yields(t.Cluster, t.Granted, n.Cluster, n.Granted):
			later = append(later, n.ID)
		case n.Cluster == t.Cluster:
			others = append(others, n.ID)
		}
	}
	if !t.Formed() && len(later) > 0 {
		return later // the other voters of a Raft group without a table cannot help
	}
	return slices.Concat(later, voters, others)
}

// followFrom long-polls another node for a newer table. It returns false if that node is not a
// usable source.
func (g *Group) followFrom(id slotmap.NodeID, t *Table) bool {
	ctx, cancel := context.WithTimeout(g.ctx, followTimeout+2*g.o.Election)
	defer cancel()
	return g.pullTable(ctx, id, t, t)
}

// pullTable requests a table newer than base from another node, which may wait for one, and
// publishes it. t is this node's current table.
func (g *Group) pullTable(ctx context.Context, id slotmap.NodeID, base, t *Table) bool {
	b, err := g.peers.call(ctx, id, callFollow, followRequest(base))
	if err != nil || len(b) == 0 {
		return false
	}
	if b[0] != answerDone {
		return b[0] == answerNoNewerTable
	}
	newer, err := decodeTable(b[1:])
	if err != nil {
		return false
	}
	if m := g.memberOf(newer.Cluster, newer.Generation); m != nil && m.mayHavePassed(newer) {
		return false
	}
	if _, outvoted := g.outvoted.Load(id); outvoted && !g.Confirmed(ctx, newer) {
		return false
	}
	if t.Formed() && !g.Table().Formed() {
		return false // this node was reset during the call
	}
	g.publish(newer)
	return true
}

func followRequest(base *Table) []byte { return append(appendVersion(nil, base), bit(base.Granted, 1)) }

func appendVersion(b []byte, t *Table) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(t.Cluster.Append(b), t.Generation), t.Version)
}

// AwaitAt waits until another node's table reaches version, which this node's table has already
// reached.
func (g *Group) AwaitAt(ctx context.Context, id slotmap.NodeID, version uint64) {
	t := g.Table()
	before := &Table{Cluster: t.Cluster, Generation: t.Generation, Granted: t.Granted, Version: version - 1}
	g.pullTable(ctx, id, before, t)
}

// Refresh fetches the leader's table and returns the newest table known afterwards.
func (g *Group) Refresh(ctx context.Context) *Table {
	if m := g.member(); m == nil || !m.isLeader() {
		g.fetch(ctx, g.Table().Version+1)
	}
	return g.Table()
}

// fetch asks each possible leader once for its table, until this node's table reaches version.
func (g *Group) fetch(ctx context.Context, version uint64) {
	for _, id := range g.leaders("") {
		if g.Table().Version >= version || ctx.Err() != nil {
			return
		}
		try, cancel := context.WithTimeout(ctx, g.o.Election)
		g.pullTable(try, id, empty(), g.Table())
		cancel()
	}
}

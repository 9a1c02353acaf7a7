package epoch

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A voter that has lost its state must not keep voting as if it had promised nothing, so it rejoins
// under a new identity. The leader detects that the node no longer has the known incarnation,
// removes that voter and adds the new one. Both changes need a quorum of the other voters
// (voters.go).

// resume reopens the member from this node's previous run. If the log is missing or corrupt, the
// node has no member until the leader invites it. If the disk is full, resume is retried later.
func (g *Group) resume() error {
	id, ok, err := g.dir.loadIdentity()
	if errors.Is(err, ErrCorrupt) {
		return g.setAside(g.dir.join(identityFile), err)
	}
	if err != nil || !ok {
		return err
	}
	dir := g.dir.memberDir(id)
	if _, err := g.o.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		g.o.Logger.Warn("the Raft log is missing; this node will rejoin as a new voter")
		return nil
	}
	switch err := g.enter(id, true); {
	case err == nil || errors.Is(err, ErrClosed):
		return err
	case errors.Is(err, ErrCorrupt):
		return g.setAside(dir, err)
	default:
		g.openFailed.Store(true)
		g.o.Logger.Error("failed to open the Raft log; this node will not vote until it succeeds", "err", err)
		return nil
	}
}

// setAside moves corrupt state out of the way and keeps it for inspection.
func (g *Group) setAside(path string, why error) error {
	aside := g.dir.join(corruptDir)
	g.o.Logger.Error("the Raft state is corrupt and was moved aside; this node will rejoin as a new voter", "err", why, "to", aside)
	return errors.Join(g.o.FS.RemoveAll(aside), g.o.FS.Rename(path, aside))
}

// discardMember stops a running member whose state is corrupt, and sets that state aside.
func (g *Group) discardMember(m *member, why error) {
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if g.member() != m {
		return
	}
	if err := errors.Join(g.leaveMember(), g.setAside(g.dir.memberDir(m.id), why)); err != nil {
		g.o.Logger.Error("failed to move the corrupt Raft state aside", "err", err)
	}
}

// replaceSoleVoter recovers a Raft group whose only voter, this node, has set its log aside, so
// that no leader could invite it. It first collects the tables of all other nodes. If none names
// another voter, no other quorum exists, and every decision that they have acted on is kept.
func (g *Group) replaceSoleVoter() {
	sole := func() bool { return slices.Equal(g.Table().Voters, []slotmap.NodeID{g.o.Self}) }
	v := g.view.Load()
	if !sole() || g.member() != nil || g.openFailed.Load() || g.SupersededBy() != 0 || v.node(g.o.Self) == nil || !g.dir.exists(corruptDir) {
		return
	}
	ctx, cancel := context.WithTimeout(g.ctx, 2*electionWait*g.o.Election)
	defer cancel()
	for _, n := range v.Nodes {
		if n.ID != g.o.Self && !g.pullTable(ctx, n.ID, empty(), g.Table()) {
			return
		}
	}
	if !sole() {
		return
	}
	g.o.Logger.Warn("the only voter has lost its Raft log; rebuilding the Raft group from the newest slot table")
	if err := g.Recover(g.ctx); err != nil && g.ctx.Err() == nil {
		g.o.Logger.Error("failed to rebuild the Raft group", "err", err)
	}
}

// reopenIfFailed reopens this node's member if its log rejects all writes or could not be opened.
func (g *Group) reopenIfFailed(m *member) {
	if m != nil && m.log.corruption.Load() != nil {
		g.discardMember(m, *m.log.corruption.Load())
		return
	}
	if m == nil && !g.openFailed.Load() || m != nil && !m.log.stuck() {
		return
	}
	g.memberMu.Lock()
	defer g.memberMu.Unlock()
	if g.member() != m {
		return
	}
	if m != nil {
		g.o.Logger.Warn("appends to the Raft log keep failing; reopening it")
	}
	g.openFailed.Store(false)
	if err := g.resume(); err != nil && !errors.Is(err, ErrClosed) {
		g.o.Logger.Error("failed to reopen the Raft log", "err", err)
	}
}

package epoch

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Checksums cannot detect a table that was computed wrongly, for example by an older release from a
// corrupt entry. Nodes therefore compare digests (digest.go) in three places:
//
//   - A voter grants no lease to a primary whose table differs from its own (disputes).
//   - Slots are dropped only by a table that a quorum has confirmed (Confirmed).
//   - Every node compares its table with the voters' after it has changed, and replaces it if a
//     quorum agrees on another one (audit).

// auditInterval is the minimum time between two audits.
const auditInterval = time.Second

// verdict is the result of comparing a table with the voters' tables of the same version.
type verdict int

const (
	undecided verdict = iota // no quorum agrees on a digest
	confirmed
	refuted
)

// Confirmed reports whether a quorum of voters has computed the same table as t. It may be false
// for a correct table that they have not reached yet.
func (g *Group) Confirmed(ctx context.Context, t *Table) bool { return g.compare(ctx, t) == confirmed }

// compare asks the voters for their digests. If t is refuted, it notes those that were outvoted.
func (g *Group) compare(ctx context.Context, t *Table) verdict {
	type reply struct {
		voter  slotmap.NodeID
		digest uint64
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	// This is not a deadline, which would also close a slow connection that renewals are using.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer time.AfterFunc(g.o.Election, cancel).Stop()
	replies := make(chan reply, len(t.Voters))
	for _, id := range t.Voters {
		wg.Go(func() { replies <- reply{id, g.askDigest(ctx, id, t)} })
	}
	own, quorum, votes := t.Digest(), majority(len(t.Voters)), make(map[uint64][]slotmap.NodeID)
	for range t.Voters {
		r := <-replies
		if votes[r.digest] = append(votes[r.digest], r.voter); len(votes[own]) >= quorum {
			for _, id := range votes[own] {
				g.outvoted.Delete(id)
			}
			return confirmed
		}
	}
	for digest, voters := range votes {
		if digest != 0 && len(voters) >= quorum {
			for _, id := range votes[own] {
				g.outvoted.Store(id, true)
			}
			return refuted
		}
	}
	return undecided
}

// audit checks this node's table and its member's until the Group is closed. The two differ while
// the member is behind the saved table, or a table from another node.
func (g *Group) audit() {
	var computed, current *Table // the last ones that were confirmed
	for ; g.ctx.Err() == nil; g.pause(nil, auditInterval) {
		if m := g.member(); m != nil {
			if t := m.fsm.table.Load(); t != computed && t.Formed() && g.auditMember(m, t) {
				computed = t
			}
		}
		if t := g.Table(); (t != current || g.diverged.Load()) && t.Formed() && g.auditTable(t) {
			current = t
		}
	}
}

// auditMember sets a member aside if its table is wrong. The voters that refute it are a quorum
// without it.
func (g *Group) auditMember(m *member, t *Table) (ok bool) {
	v := g.compare(g.ctx, t)
	if v == refuted {
		g.setDiverged(true)
		g.discardMember(m, fmt.Errorf("version %d of its slot table differs from the other voters'", t.Version))
	}
	return v == confirmed
}

// auditTable suspends the lease while this node's table is wrong.
func (g *Group) auditTable(t *Table) (ok bool) {
	v := g.compare(g.ctx, t)
	if v != undecided {
		g.setDiverged(v == refuted)
	}
	if v == refuted {
		// A table is only ever replaced by a newer one, which this no-op creates.
		ctx, cancel := context.WithTimeout(g.ctx, electionWait*g.o.Election)
		defer cancel()
		if res, err := g.Propose(ctx, Request{Op: OpOpen}); err == nil {
			g.fetch(ctx, res.Version)
		}
	}
	return v == confirmed
}

func (g *Group) setDiverged(diverged bool) {
	if g.diverged.Swap(diverged) == diverged {
		return
	}
	g.lease.refresh()
	if diverged {
		g.o.Logger.Error("this node's slot table differs from the majority's; it will not serve until it has replaced the table")
	} else {
		g.o.Logger.Info("this node's slot table matches the majority's again")
	}
}

package epoch

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// Concurrent recoveries would start Raft groups of the same generation, and neither would supersede
// the other. Connected nodes therefore exclude each other with Lamport's one-bit algorithm: a node
// sets its claim, proceeds once it sees no other, and withdraws while a lower node ID has one.

// claimRecovery waits until no reachable node is recovering. It returns ErrSuperseded if one has a
// later generation than base. The caller holds recoverMu, and clears recovering afterwards.
func (g *Group) claimRecovery(ctx context.Context, base *Table) error {
	for claim, timeout, began := true, surveyTimeout, time.Now(); ; {
		g.recovering.Store(claim)
		rivals := g.askRivals(ctx, base, timeout)
		if rivals.finished.Load() || g.Table().Generation > base.Generation {
			return ErrSuperseded
		}
		// A node that is only slow may have a claim. It counts as unreachable after a node timeout.
		if left := g.Lease() - time.Since(began); rivals.silent.Load() && left > 0 {
			timeout = max(min(2*timeout, left), surveyTimeout)
		} else if claim && !rivals.lower.Load() && !rivals.higher.Load() {
			return ctx.Err()
		}
		claim = !rivals.lower.Load()
		if err := wake.Sleep(ctx, retryInterval); err != nil {
			return fmt.Errorf("epoch: another node is rebuilding the Raft group: %w", err)
		}
	}
}

// rivalClaims records whether a node with a lower or higher ID has a claim, and whether any has
// finished, or has timed out.
type rivalClaims struct{ lower, higher, finished, silent atomic.Bool }

// askRivals asks the nodes that are alive, and fetches the table of a later generation. Earlier
// releases disconnect.
func (g *Group) askRivals(ctx context.Context, base *Table, timeout time.Duration) *rivalClaims {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var rivals rivalClaims
	var asking sync.WaitGroup
	for _, n := range g.view.Load().Nodes {
		if !n.Alive || n.ID == g.o.Self {
			continue
		}
		asking.Go(func() {
			asked := time.Now()
			switch s, err := g.askState(ctx, n.ID); {
			case err != nil && (ctx.Err() != nil || time.Since(asked) >= surveyTimeout): // a dial times out too
				rivals.silent.Store(true)
			case err != nil:
			case s.table.Cluster == base.Cluster && s.table.Generation > base.Generation:
				rivals.finished.Store(true)
				g.pullTable(ctx, n.ID, base, g.Table())
			case s.recovering && n.ID < g.o.Self:
				rivals.lower.Store(true)
			case s.recovering:
				rivals.higher.Store(true)
			}
		})
	}
	asking.Wait()
	return &rivals
}

package epoch

import (
	"context"
	"errors"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// After a recovery, the lost voters may return with a quorum of the previous generation. A node
// that learns of a later generation is superseded until it has a table of that generation, which it
// never gets if the survivors have forgotten it. A superseded node holds and grants no lease. It
// deletes its Raft log, so that the old quorum cannot form again, even under an older release.
//
// Gossip reports a later generation within seconds, but the old quorum can renew a lease sooner. A
// primary that has been away therefore asks the other nodes before it serves again (mustSurvey).

// ErrSuperseded is returned for a recovery that would create a second cluster.
var ErrSuperseded = errors.New("the cluster was already recovered without this node, and is running")

// surveyTimeout is how long unresponsive nodes can delay a returning primary.
const surveyTimeout = time.Second

// SupersededBy returns the generation that has replaced this node's Raft group, or 0.
func (g *Group) SupersededBy() uint64 {
	t := g.Table()
	if latest := g.latestGeneration(t.Cluster); latest > t.Generation {
		return latest
	}
	return 0
}

// latestGeneration returns the latest generation that has superseded this node in a cluster, or 0.
func (g *Group) latestGeneration(cluster slotmap.NodeID) uint64 {
	if id := g.successor.Load(); id != nil && id.cluster == cluster {
		return id.generation
	}
	return 0
}

// observeGeneration takes note of another node's generation. It does not block.
func (g *Group) observeGeneration(cluster slotmap.NodeID, generation uint64) {
	for {
		t, was := g.Table(), g.successor.Load()
		if cluster != t.Cluster || generation <= max(t.Generation, g.latestGeneration(cluster)) {
			return
		}
		if g.successor.CompareAndSwap(was, &identity{cluster: cluster, generation: generation}) {
			g.lease.refresh()
			g.wake()
			return
		}
	}
}

// survey asks the other nodes for their generations, and reports whether any has a later one.
func (g *Group) survey(ctx context.Context) (later bool) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	t := g.Table()
	generation := g.o.Survey(ctx, t.Cluster)
	g.observeGeneration(t.Cluster, generation)
	return generation > t.Generation
}

// mustSurvey reports whether a lease that this node has just acquired has to wait for a survey. A
// new grant to a node that has been running does not, so an unreachable primary does not delay its
// own failover. The caller must hold k.mu.
func (k *leaseKeeper) mustSurvey(now time.Duration) bool {
	return (k.holder.shard.Epoch == k.heldEpoch || now < k.returningUntil) && now >= k.surveyedUntil
}

// runSurveys performs the surveys that publish requests, until the Group is closed.
func (k *leaseKeeper) runSurveys() {
	for {
		select {
		case <-k.surveyNow:
		case <-k.g.ctx.Done():
			return
		}
		// The result expires, because the process may be paused during the survey.
		until := k.g.o.Clock.Now() + 3*surveyTimeout
		k.g.survey(k.g.ctx)
		k.mu.Lock()
		k.surveyedUntil, k.surveying = until, false
		k.publish()
		k.mu.Unlock()
	}
}

// loadSuccessor restores the result of saveSuccessor.
func (g *Group) loadSuccessor() {
	if body, err := g.readCorrected(supersededFile); err == nil && len(body) == raftHello {
		id := decodeIdentity(body)
		g.savedSuccessor = &id
		g.successor.Store(&id)
	}
}

// saveSuccessor makes it durable that this node is superseded. The next call retries after an
// error. The file has no effect once the saved table has reached its generation.
func (g *Group) saveSuccessor() {
	if g.SupersededBy() == 0 {
		return
	}
	g.saveMu.Lock()
	defer g.saveMu.Unlock()
	if id := g.successor.Load(); id != nil && id != g.savedSuccessor && g.dir.write(supersededFile, id.append(nil)) == nil {
		g.savedSuccessor = id
	}
}

package peers

import (
	"hash/crc64"
	"sync"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Gossip updates can be lost, so probe responses carry a digest of the node's state
// (gossip.Options), and two nodes with different digests exchange their states. If no digests
// arrive, because peers send none or probes succeed only over TCP, states are exchanged
// unconditionally.

const (
	// reconcileInterval is the minimum time between two such exchanges. It is multiplied by
	// sizeFactor, because in a large cluster some update is almost always in flight. maxCompareGap
	// is the maximum time without a comparison. Both are in milliseconds.
	reconcileInterval = 1000
	maxCompareGap     = 3000
)

var digestTable = crc64.MakeTable(crc64.ECMA)

// digestCache holds the digest of the state from which a view was built. Every change to a record
// produces a new view by the next tick.
type digestCache struct {
	view  *topology.View
	epoch uint64
	sum   uint64
}

// antiEntropy decides when to exchange states with a node that responds.
type antiEntropy struct {
	env
	contacts *contacts

	mu    sync.Mutex // acquired before contacts.mu
	cache digestCache
	// lastCompared is when this node's digest was last compared with another node's. lastReconciled
	// is when a comparison last led to an exchange.
	lastCompared, lastReconciled int64
}

// digest returns a checksum that is equal on all nodes with the same state.
func (a *antiEntropy) digest() uint64 {
	t := a.table.Lock()
	defer a.table.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	if view := a.table.View(); a.cache.view != view || a.cache.epoch != t.CurrentEpoch() {
		s := t.State()
		s.Sender = ""
		a.cache = digestCache{view, t.CurrentEpoch(), crc64.Checksum(topology.AppendState(nil, s), digestTable)}
	}
	return a.cache.sum
}

// compared handles the result of a digest comparison.
func (a *antiEntropy) compared(id slotmap.NodeID, same bool) {
	t, now := a.table.Lock(), a.table.Now()
	defer a.table.Unlock()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastCompared = now
	if !same {
		a.reconcile(t, id, now)
	}
}

// reconcileIfOverdue exchanges states with a random node if no digest was compared for
// maxCompareGap.
func (a *antiEntropy) reconcileIfOverdue(t *topology.Table, now int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now-a.lastCompared >= maxCompareGap {
		a.reconcile(t, t.RandomResponsive(), now)
	}
}

// reconcile exchanges states with a node, subject to reconcileInterval. The caller must hold mu.
func (a *antiEntropy) reconcile(t *topology.Table, id slotmap.NodeID, now int64) {
	if now-a.lastReconciled >= reconcileInterval*a.sizeFactor() && t.Knows(id) {
		a.lastReconciled = now
		a.contacts.reachUrgently(t, id, now)
	}
}

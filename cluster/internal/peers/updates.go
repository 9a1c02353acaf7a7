package peers

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/cluster/internal/shared"
	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/wake"
)

// A new version of a node's record is gossiped inside the update itself. If an update lacks the
// record, the receiver has to fetch it. If that were always the case, every change would make each
// node request another node's full state.

// updateQueue holds gossiped records until they are merged in a batch.
type updateQueue struct {
	mu      sync.Mutex
	records map[slotmap.NodeID]topology.RelayedRecord
	ready   chan struct{}
}

func newUpdateQueue() *updateQueue {
	return &updateQueue{records: make(map[slotmap.NodeID]topology.RelayedRecord), ready: make(chan struct{}, 1)}
}

// maxQueuedUpdates limits the queue. Dropped updates are repaired by anti-entropy
// (anti_entropy.go).
const maxQueuedUpdates = topology.MaxNodes

func (q *updateQueue) add(r topology.RelayedRecord) {
	q.mu.Lock()
	defer q.mu.Unlock()
	last, ok := q.records[r.ID]
	if ok && r.Version <= last.Version || !ok && len(q.records) >= maxQueuedUpdates {
		return
	}
	q.records[r.ID] = r
	wake.Notify(q.ready)
}

func (q *updateQueue) take() []topology.RelayedRecord {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := slices.Collect(maps.Values(q.records))
	clear(q.records)
	return all
}

// gossiper runs gossip and connects it to the table.
type gossiper struct {
	env
	updates *updateQueue
	// announced is the last announced version of this node's record.
	announced atomic.Uint64
	// nextRejectionLog is in the table's time, and is guarded by the table's lock.
	nextRejectionLog int64

	lifecycleMu wake.Mutex // held while gossip is started or stopped
	running     atomic.Pointer[gossip.Gossip]
}

// start starts gossip with the given callbacks.
func (g *gossiper) start(o gossip.Options) error {
	g.lifecycleMu.Lock()
	defer g.lifecycleMu.Unlock()
	view := g.table.View()
	if view.Withdrawn() || g.running.Load() != nil {
		return nil
	}
	o.ID, o.NodeTimeout = view.Self().ID, g.nodeTimeout()
	started, err := gossip.Start(o)
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	g.running.Store(started)
	t := g.table.Lock()
	defer g.table.Unlock()
	g.announce(t, t.Self())
	return nil
}

func (g *gossiper) stop() {
	g.lifecycleMu.Lock()
	defer g.lifecycleMu.Unlock()
	if running := g.running.Swap(nil); running != nil {
		_ = running.Close()
	}
}

// unannounced reports whether this node's record has changed since announceOwn.
func (g *gossiper) unannounced(t *topology.Table) bool { return t.Own().Version != g.announced.Load() }

func (g *gossiper) announceOwn(t *topology.Table) {
	if g.unannounced(t) {
		g.announced.Store(t.Own().Version)
		g.announce(t, t.Self())
	}
}

// announce gossips a node's record.
func (g *gossiper) announce(t *topology.Table, id slotmap.NodeID) {
	running := g.running.Load()
	r, known := t.Record(id)
	if running == nil || !known {
		return
	}
	u := gossip.Update{Subject: id, Version: r.Version, Holder: t.Self()}
	if b := topology.AppendRecord(nil, &r); len(b) <= gossip.MaxRecord {
		u.Record = b
	}
	running.Announce(u)
}

// mergeDelay, multiplied by the size factor, is how long updates are batched. They are batched
// because each merge rebuilds the view of all nodes.
const mergeDelay = 10 * time.Millisecond

// mergeLoop merges gossiped records until the cluster is closed.
func (g *gossiper) mergeLoop() {
	for {
		select {
		case <-g.updates.ready:
			g.mergeAndRelay(func(t *topology.Table) (updated []slotmap.NodeID, changed bool) {
				updated = t.MergeRelayed(g.updates.take(), g.table.Now())
				return updated, len(updated) > 0
			})
		case <-g.ctx.Done():
			return
		}
		if factor := g.sizeFactor(); factor > 1 && wake.Sleep(g.ctx, mergeDelay*time.Duration(factor)) != nil {
			return
		}
	}
}

func (g *gossiper) encodeState() []byte {
	return shared.Locked(g.table, func(t *topology.Table) []byte { return topology.AppendState(nil, t.State()) })
}

func (g *gossiper) mergeEncoded(b []byte) {
	s, err := topology.DecodeState(b)
	if err != nil {
		g.log.Debug("cluster: received malformed gossip state", "err", err)
		return
	}
	_ = g.merge(s, false) // logged
}

// rejectionLogInterval limits the warnings about rejected nodes, because exchanges are retried.
const rejectionLogInterval = time.Minute

func (g *gossiper) logRejection(_ *topology.Table, event string, id slotmap.NodeID, err error) {
	if now := g.table.Now(); now >= g.nextRejectionLog {
		g.nextRejectionLog = now + rejectionLogInterval.Milliseconds()
		g.log.Warn(event, "node", id, "err", err)
	}
}

// merge merges a peer's state, unless it returns topology.ErrForeign or topology.ErrOldRelease. met
// is set for CLUSTER MEET.
func (g *gossiper) merge(s *topology.State, met bool) (err error) {
	g.mergeAndRelay(func(t *topology.Table) (updated []slotmap.NodeID, changed bool) {
		now, event := g.table.Now(), "cluster: rejected a node; it can join only after CLUSTER RESET"
		if err = t.CheckCluster(s); err == nil {
			if err = s.CheckRelease(); err == nil {
				return t.MergeState(s, met, now)
			}
			event, updated = "cluster: rejected a node; it can join only after an upgrade", t.MergeSender(s, now)
		}
		if met || t.Knows(s.Sender) {
			g.logRejection(t, event, s.Sender, err)
		}
		return updated, len(updated) > 0
	})
	return err
}

// enoughPeers is the cluster size up to which new nodes are saved to disk before they are
// published. A node that forgot all peers in a crash would be isolated permanently.
const enoughPeers = 16

// mergeAndRelay merges records into the table by calling merge, and gossips the new ones.
func (g *gossiper) mergeAndRelay(merge func(*topology.Table) (updated []slotmap.NodeID, changed bool)) {
	t := g.table.Lock()
	defer g.table.Unlock()
	epoch, known := t.Own().Epoch, t.Len()
	updated, changed := merge(t)
	if !changed {
		return
	}
	t.UpdateHealth(g.table.Now())
	if t.Own().Epoch != epoch || t.Len() != known && known <= enoughPeers {
		_ = g.table.Publish() // logged, and retried by the next save
	} else {
		g.table.PublishDeferred()
	}
	if known == 1 {
		return // the sender has already informed the other nodes
	}
	for _, id := range updated {
		if id != t.Self() {
			g.announce(t, id)
		}
	}
}

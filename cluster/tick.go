package cluster

import (
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

const (
	// tickInterval is the period of run (Redis clusterCron). idleTickInterval applies while the
	// cluster is healthy.
	tickInterval     = 100 * time.Millisecond
	maxTickInterval  = 300 * time.Millisecond // in a large cluster
	idleTickInterval = time.Second
	// saveInterval is the usual time between two deferred saves. Replacing the file takes two
	// syncs and blocks SETSLOT's appends.
	saveInterval = 3 * time.Second
	// offsetInterval is how often this node's log offset is updated in its record. It is multiplied
	// by the size factor, because each update is gossiped to all nodes.
	offsetInterval = 5 * time.Second
)

// run performs periodic work until the cluster is closed.
func (c *Cluster) run() {
	timer := time.NewTimer(tickInterval)
	defer timer.Stop()
	var lastTick, lastSave, lastOffset time.Time
	var hadPeers bool // at lastSave
	for {
		factor := time.Duration(c.View().SizeFactor())
		interval := min(tickInterval*factor, maxTickInterval)
		select {
		case <-c.wakeup:
			if early := interval - time.Since(lastTick); early > 0 {
				timer.Reset(early)
				continue
			}
		case <-timer.C:
		case <-c.tasks.Context().Done():
			return
		}
		lastTick = time.Now()
		rep := c.role.Replicator()
		if rep != nil && c.lease.Group() != nil && time.Since(lastOffset) >= offsetInterval*factor {
			lastOffset = lastTick
			c.recordOffset(rep)
		}
		c.recordLink(rep)
		if idle := c.tick(); idle {
			interval = idleTickInterval
		}
		// After a crash, the saved shard peers decide whether the node may cut a corrupt log.
		if hasPeers := c.View().HasShardPeers(); hasPeers != hadPeers || time.Since(lastSave) >= saveInterval {
			lastSave, hadPeers = time.Now(), hasPeers
			c.table.SaveDeferred()
		}
		timer.Reset(interval)
	}
}

// wake makes run tick without waiting out idleTickInterval.
func (c *Cluster) wake() { wake.Notify(c.wakeup) }

// tick does one round of periodic work. It returns true if further ticks are not expected to change
// anything soon.
func (c *Cluster) tick() (idle bool) {
	if !c.peers.Tick() {
		return false
	}
	t, now := c.table.Lock(), c.table.Now()
	defer c.table.Unlock()
	g := c.lease.Group()
	if g != nil {
		g.Reconcile(t.GroupView(now))
		c.group.updateExclusion(t, g)
		c.failover.restartEmptyCache(t)
		if t.Formed() {
			c.membership.tick(t, now)
		} else {
			c.founder.tick(t, g, now)
		}
	}
	c.group.openFormationGate(t)
	return t.Quiescent() && !c.group.busy() && !c.peers.Busy() && (t.Formed() || g == nil || t.Len() < 2)
}

// recordOffset copies this node's log offset into its record. It reads the offset without the
// table's lock, because a command that is using the store may be waiting for that lock.
func (c *Cluster) recordOffset(rep Replicator) {
	end := rep.End()
	t := c.table.Lock()
	defer c.table.Unlock()
	t.SetOffset(end)
	t.SetMinOffset(c.role.MinOffset())
}

// recordLink records whether this node is a replica without a link, so that every node can answer
// SENTINEL REPLICAS. rep may be nil. Like recordOffset, it calls rep without the table's lock.
func (c *Cluster) recordLink(rep Replicator) {
	var unlinked, unsynced bool
	if v := c.View(); rep != nil && v.Self().Primary != "" {
		link := rep.Status().Link
		unlinked, unsynced = link == nil || !link.Up || !v.Synced(), !v.Synced()
	}
	t := c.table.Lock()
	defer c.table.Unlock()
	t.SetLink(unlinked, unsynced)
}

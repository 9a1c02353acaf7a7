package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// A node can lose its data but keep its nodes.conf, for example if the store's volume is not
// mounted. nodes.conf therefore names a term of the log, and a store without that term is not the
// node's. Such a node knows its role but has none of its shard's data:
//
//   - A replica is not a failover candidate until it has synced with its primary again.
//   - A primary holds no lease, and the Raft group promotes an in-sync replica. If an empty primary
//     served, its replicas would sync from it and lose their data too, so it does not send them its
//     log either.
//   - Without such a replica, the shard waits until the store returns, or until an operator accepts
//     the loss with CLUSTER FAILOVER. A cache accepts it once no member has data.
//
// A node whose log was repaired is treated in the same way, although it keeps the rest of its data.
// If it has no replica, it serves that rest, because an operator has asked for the repair.
//
// nodes.conf records the loss until the node has data again. A node that loses nodes.conf is a new
// node with a new ID. It joins through CLUSTER MEET, and becomes a candidate once it has been
// assigned a primary and has synced with it.

// detectDataLoss checks at startup whether the store that nodes.conf refers to is gone, or back.
func (t *Table) detectDataLoss(was *Saved, p Process) {
	if was == nil {
		return
	}
	named := was.logTerm != "" && slices.Contains(p.Terms, was.logTerm)
	missing := was.logEpoch != 0 && (p.Fresh || was.logTerm != "" && !named)
	switch t.logTerm = was.logTerm; {
	case p.Repaired && (was.lost || was.logEpoch != 0):
		t.SetDataLost()
	case was.missingEpoch != 0 && named:
		t.logEpoch = was.missingEpoch
	case missing || was.lost:
		t.SetDataLost()
		t.missingEpoch = max(was.missingEpoch, was.logEpoch)
	}
	// A single node has no Raft group that could grant it a lease.
	if len(was.records) == 1 && (t.LogRepaired() || t.set.IsCache() || len(t.me().Slots) == 0) {
		t.AcceptDataLoss()
	}
}

// SetDataLost records that this node has none of its shard's data.
func (t *Table) SetDataLost() {
	t.logEpoch, t.me().Lost, t.quarantined = 0, true, false
	t.touch()
}

// SetStoreOutdated records that this node's store is an older state of the one that it last ran
// with. nodes.conf is as old, so no term identifies the missing store.
func (t *Table) SetStoreOutdated() {
	t.missingEpoch, t.logTerm = max(t.logEpoch, 1), ""
	t.SetDataLost()
}

// AcceptDataLoss makes the current store the data of a node that has no Raft group.
func (t *Table) AcceptDataLoss() {
	t.me().Lost, t.missingEpoch = false, 0
	t.touch()
}

// StoreMissing reports whether this node would have its data again if its store returned.
func (t *Table) StoreMissing() bool { return t.missingEpoch != 0 }

// AbandonStore must be saved before a node whose store is missing syncs. The incomplete copy would
// otherwise pass for that store, whose terms it has. Until a primary has accepted the node, that
// store may be the shard's only copy.
func (t *Table) AbandonStore() { t.missingEpoch = 0 }

// disownData records that this node has joined a shard of which its store, even if it is missing
// and returns, is no copy.
func (t *Table) disownData() {
	me := t.me()
	t.logEpoch, t.missingEpoch, me.Unlinked, me.Unsynced = 0, 0, true, true
}

// LogRepaired reports whether this node has lost only a part of its data. It serves the rest if its
// shard has no replicas.
func (t *Table) LogRepaired() bool { return t.DataLost() && !t.StoreMissing() }

// MayRestartEmpty reports whether this node is the primary of a cache whose members have all lost
// their data, and so needs no operator to accept the loss.
func (t *Table) MayRestartEmpty() bool {
	s := t.ShardOf(t.self)
	switch {
	case !t.DataLost() || !t.set.IsCache():
		return false
	case s == nil:
		return !t.Formed() && len(t.peers) == 1
	}
	return s.Primary == t.self && !slices.ContainsFunc(s.Members, func(id slotmap.NodeID) bool {
		return id != t.self && (!t.InContact(id) || !t.peers[id].Lost && !t.peers[id].Unsynced)
	})
}

// SetLogTerm names the latest term that this node has synced, and reports whether nodes.conf
// changed.
func (t *Table) SetLogTerm(id string) bool {
	if t.logEpoch == 0 || id == t.logTerm {
		return false
	}
	t.logTerm = id
	return true
}

// DataLost reports whether this node has lost its data.
func (t *Table) DataLost() bool { return t.me().Lost }

// LogEpoch returns the epoch of the primary whose log this node's log continues, or 0 if the node
// has none of its shard's data.
func (t *Table) LogEpoch() uint64 { return t.logEpoch }

// SamePrimary reports whether this node's log continues its shard's current grant. A replica that
// the Raft group has forgotten still follows the primary of its former shard.
func (t *Table) SamePrimary() bool {
	s := t.ShardOf(t.self)
	if s == nil {
		s = t.ShardOf(t.me().Primary)
	}
	return s != nil && t.logEpoch != 0 && s.Epoch == t.logEpoch
}

// SetLogEpoch records that this node's log continues the epoch of role r, and reports whether that
// changed the table. It does nothing if r is no longer the desired role. The node then has data
// again, or has become primary without it.
func (t *Table) SetLogEpoch(r Role) bool {
	at, me := max(r.Epoch, 1), t.me()
	if t.logEpoch == at || t.PrimaryOf(t.self) != r.Primary || t.epochOf(me) != r.Epoch {
		return false
	}
	if t.logEpoch == 0 {
		t.logTerm = "" // of another store
	}
	t.logEpoch, t.missingEpoch = at, 0
	t.quarantined = t.Quarantined() // a promotion ends the quarantine
	if me.Lost {
		me.Lost = false
		t.touch()
	}
	return true
}

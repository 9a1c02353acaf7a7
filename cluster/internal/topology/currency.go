package topology

import (
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// This file keeps the evidence from which package policy decides whether a replica's copy is recent
// enough for an election.

// Tracking is the part of a Record that concerns the lag of replicas.
type Tracking struct {
	// Reported is unset if an older release has written or forwarded the record.
	Reported bool
	// Tracks is set if the node runs without replication-acks. Only then can Final be set.
	Tracks bool
	// MinOffset is the offset that a replica needs to be elected after the record's Epoch. Its log
	// must continue MinLogEpoch or a later one, because an earlier history may have other writes
	// there.
	MinOffset, MinLogEpoch uint64
	// Final is set if the node has shut down, and MinOffset covers all writes that it acknowledged.
	Final bool
}

// IsCache reports whether the operator accepts the loss of any writes in a failover.
func (s Settings) IsCache() bool { return s.ReplicationAcks == 0 && s.ValidityFactor == 0 }

// BoundsLag reports whether replies wait only for the in-sync replicas that exceed the lag limit.
func (s Settings) BoundsLag() bool { return s.ReplicationAcks == 0 && s.ValidityFactor != 0 }

// hasGossip reports whether a node's record comes from one of its processes, not from nodes.conf.
func (t *Table) hasGossip(id slotmap.NodeID) bool {
	p := t.peers[id]
	return p != nil && p.Version != 0
}

// InContact reports whether a node is alive, and has been heard from since this node started.
func (t *Table) InContact(id slotmap.NodeID) bool { return t.alive(id) && t.hasGossip(id) }

// minOffset is the Tracking.MinOffset of one epoch. A later primary may have another history.
// nodes.conf keeps it, because a restarted primary's record replaces its final one, possibly while
// an election is waiting for a candidate.
type minOffset struct{ epoch, offset, logEpoch uint64 }

// syncedOffset is the highest MinOffset that a node has gossiped in its latest term as a primary.
// Unlike the node's record, it survives the node's restart from a disk snapshot.
type syncedOffset struct {
	shard         slotmap.NodeID
	epoch, offset uint64
	// lost is set if the node has since announced the loss of its data. It may then continue with a
	// shorter log. Until it does, the offset still applies to its replicas.
	lost bool
}

// raiseSynced updates synced from the record. A new epoch alone keeps the offset, because an
// election can give one to a restored node.
func (p *peer) raiseSynced() {
	was := p.synced
	switch {
	case p.Lost:
		p.synced.lost = true
	case p.Primary != "" || p.MinOffset == 0:
	case was.lost || p.Shard != was.shard || p.Epoch > was.epoch:
		p.synced = syncedOffset{shard: p.Shard, epoch: p.Epoch, offset: p.MinOffset}
	case p.Epoch == was.epoch:
		p.synced.offset = max(was.offset, p.MinOffset)
	}
}

// SyncedBy returns an offset that a node has synced if it was in its shard's in-sync set, or its
// primary, and the epoch in which it did. The offset is 0 if none is known.
func (t *Table) SyncedBy(id slotmap.NodeID) (at, off uint64) {
	s := t.ShardOf(id)
	if s == nil {
		return 0, 0
	}
	for _, member := range s.Members {
		p := t.peers[member]
		if p != nil && p.synced.shard == s.ID && p.synced.epoch > at && (member != id || !p.synced.lost) {
			at, off = p.synced.epoch, p.synced.offset
		}
	}
	return at, off
}

// SetMinOffset raises the Tracking.MinOffset of an epoch in which this node is the primary. It
// never exceeds the argument of SetOffset.
func (t *Table) SetMinOffset(at, off uint64) {
	if me := t.me(); !me.Final && me.Epoch == at {
		t.minOffset = minOffset{at, min(max(off, me.MinOffset), me.Offset), me.MinLogEpoch}
		if off > 0 {
			t.minOffset.logEpoch = at
		}
		t.syncMinOffset()
	}
}

// SetFinalOffset records the offset that covers all writes of this node, which is shutting down.
// wroteIn is the epoch of the last term that this process has started, or 0.
func (t *Table) SetFinalOffset(off, wroteIn uint64) {
	me := t.me()
	t.minOffset, me.Final = minOffset{me.Epoch, off, max(wroteIn, me.MinLogEpoch)}, true
	t.syncMinOffset()
	t.touch()
}

// syncMinOffset updates this node's record.
func (t *Table) syncMinOffset() {
	me, m := t.me(), minOffset{}
	if !me.Lost && me.Epoch == t.minOffset.epoch {
		m = t.minOffset
	}
	if m.offset != me.MinOffset || m.logEpoch != me.MinLogEpoch {
		me.MinOffset, me.MinLogEpoch = m.offset, m.logEpoch
		t.touch()
	}
}

// Currency reports whether this node's copy is recent enough for an election.
func (t *Table) Currency(st replication.Status) policy.Currency {
	s := t.ShardOf(t.self)
	if s == nil || s.Primary == t.self {
		return policy.Current
	}
	e := policy.Evidence{
		Excluded: !s.Eligible(t.self), LogEpoch: t.logEpoch, Offset: st.Offset, StoppedBehind: t.behind && t.set.BoundsLag(),
	}
	// The final offset of a former primary counts too, in case its successor never served.
	for _, id := range s.Members {
		if p := t.peers[id]; p != nil && p.Shard == s.ID && p.Epoch == s.Epoch {
			e.MinLogEpoch, e.MinOffset = max(e.MinLogEpoch, p.MinLogEpoch), max(e.MinOffset, p.MinOffset)
		}
	}
	return e.Currency()
}

// AwaitsMembership reports whether this node is a replica that the Raft group's table does not list
// as one. Its primary does not wait for it, and no election considers it.
func (t *Table) AwaitsMembership() bool {
	s := t.ShardOf(t.self)
	return t.Formed() && t.isReplica(t.self) && (s == nil || s.Primary == t.self)
}

// MarkStopped records whether this node, which is shutting down, may lack writes that neither the
// in-sync set nor gossip will reveal. announced is the epoch of the primary that has agreed to
// release no write without it, or 0.
func (t *Table) MarkStopped(st replication.Status, announced uint64) {
	s := t.ShardOf(t.self)
	if s == nil || s.Primary == t.self {
		return
	}
	primaryEnded := !t.alive(s.Primary) || t.peers[s.Primary].Final
	t.behind = t.Currency(st) != policy.Current || !primaryEnded && announced != s.Epoch
}

// MarkOutdated records that the node has shut down without saving its latest table, which may have
// included MarkStopped.
func (s *Saved) MarkOutdated() {
	if s != nil {
		s.behind = true
	}
}

// ClearStopped records that this node has caught up, and reports whether nodes.conf changed.
func (t *Table) ClearStopped() bool {
	was := t.behind
	t.behind = false
	return was
}

// ExcludesOnlyForLag reports whether a replica outside the in-sync set merely lacks asynchronous
// writes. Otherwise replication-acks or a key-by-key migration may depend on its exclusion.
func (t *Table) ExcludesOnlyForLag() bool {
	return t.set.ReplicationAcks == 0 && len(t.migrating)+len(t.importing) == 0
}

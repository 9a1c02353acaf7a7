package topology

import (
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// MergeState merges a peer's state and returns the IDs of the updated records. changed is also set
// if the state only confirms the sender's record from nodes.conf. met is set for CLUSTER MEET.
// The state must have passed CheckCluster.
func (t *Table) MergeState(s *State, met bool, now int64) (updated []slotmap.NodeID, changed bool) {
	sender := t.peers[s.Sender]
	confirmed := sender != nil && sender.stored
	updated = t.merge(s, met, now)
	return updated, len(updated) > 0 || confirmed
}

// MergeRelayed merges gossiped records and returns the IDs of those that were new.
func (t *Table) MergeRelayed(all []RelayedRecord, now int64) (updated []slotmap.NodeID) {
	return t.mergeRecords(t.fromMembers(all), now)
}

// WantsRecord reports whether a version of a node's record would be merged.
func (t *Table) WantsRecord(id slotmap.NodeID, version uint64, now int64) bool {
	p := t.peers[id]
	return (p == nil || p.Version < version) && t.bans[id].until <= now
}

// merge merges a peer's state and returns the IDs of the updated records. A sender that is not in
// the table is ignored unless met is set (CLUSTER MEET), so that two clusters never merge by
// accident.
func (t *Table) merge(s *State, met bool, now int64) (updated []slotmap.NodeID) {
	if met {
		delete(t.bans, s.Sender)
		// CLUSTER MEET involves only one member of the cluster. Joined shows the other members that
		// their bans on this node are outdated.
		if len(t.peers) == 1 || t.dropped {
			t.touch()
			t.me().Joined = t.me().Version
		}
		t.dropped = false // CLUSTER MEET readmits a dropped node
	} else if t.peers[s.Sender] == nil {
		return nil
	}
	t.currentEpoch = max(t.currentEpoch, s.CurrentEpoch)
	updated = t.mergeRecords(s.Records, now)
	if p := t.peers[s.Sender]; p != nil {
		p.stored = false
	}
	return updated
}

// mergeRecords merges records received from members and returns the IDs of those that were new.
func (t *Table) mergeRecords(records []Record, now int64) (updated []slotmap.NodeID) {
	for i := range records {
		r := &records[i]
		t.currentEpoch = max(t.currentEpoch, r.Epoch)
		if t.accept(r, now) {
			updated = append(updated, r.ID)
		}
	}
	if len(updated) > 0 {
		t.avoidCollisions()
		t.Recompute(now)
	}
	return updated
}

// accept merges one record and reports whether it changed the table.
func (t *Table) accept(r *Record, now int64) bool {
	if r.ID == t.self {
		return t.acceptOwn(r)
	}
	if b := t.bans[r.ID]; b.until > now && r.Joined <= b.version {
		return false
	}
	delete(t.bans, r.ID)
	p := t.peers[r.ID]
	if p == nil {
		if len(t.peers) >= MaxNodes || r.BusPort == 0 {
			return false
		}
		p = &peer{created: now, liveness: newLiveness(now)}
		t.peers[r.ID] = p
	} else if p.Version >= r.Version {
		restored := r.Identifies && !p.Identifies && p.sameProcess(r)
		p.Identifies = p.Identifies || restored
		return restored
	}
	identifies := r.Identifies || p.Identifies && p.sameProcess(r)
	p.Record, p.Identifies = *r, identifies
	p.raiseSynced()
	t.recordReports(p, now)
	return true
}

// acceptOwn handles a copy of this node's own record. A newer copy dates from before a restart, so
// the current record needs a greater version to replace it.
func (t *Table) acceptOwn(r *Record) bool {
	me := t.me()
	t.suspectDuplicate(r)
	if r.Version < me.Version || r.Version == me.Version && r.Epoch == me.Epoch && slices.Equal(r.Slots, me.Slots) {
		return false
	}
	me.Version = r.Version + 1
	return true
}

// avoidCollisions gives this node a new config epoch if another node has the same one. The node
// with the lexicographically smaller ID changes its epoch (Redis
// clusterHandleConfigEpochCollision).
func (t *Table) avoidCollisions() {
	me := t.me()
	if t.Formed() || me.Primary != "" {
		return
	}
	for _, p := range t.peers {
		if p.Primary == "" && p.ID != t.self && p.Epoch == me.Epoch && t.self < p.ID {
			t.bumpEpoch()
			return
		}
	}
}

// RelayedRecord is a record and the node that relayed it.
type RelayedRecord struct {
	Record
	By slotmap.NodeID
}

// fromMembers returns the records that were relayed by a known node or describe one.
func (t *Table) fromMembers(all []RelayedRecord) (records []Record) {
	for i := range all {
		if h := &all[i]; t.peers[h.By] != nil || t.peers[h.ID] != nil {
			records = append(records, h.Record)
		}
	}
	return records
}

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
		completed := p.Version == r.Version && p.complete(r)
		relabeled := p.mergeHostLabel(r)
		return p.mergeStorage(r) || completed || relabeled
	}
	was := p.Record
	p.Record = *r
	if was.Nonce == r.Nonce && was.Version != 0 { // same process, so same release
		p.Ballots, p.MaxFormat = r.Ballots || was.Ballots, max(r.MaxFormat, was.MaxFormat)
		p.mergeStorage(&was)
		p.mergeHostLabel(&was)
		if !r.Reported {
			p.Tracks = was.Tracks
		}
	}
	t.recordReports(p, now)
	return true
}

// complete restores the fields that an older release dropped when it forwarded the record. It takes
// them from another copy of the same version, and reports whether any field was missing.
func (p *peer) complete(r *Record) bool {
	missing := p.TLSPort == 0 && r.TLSPort != 0 || !p.Ballots && r.Ballots || p.Zone == "" && r.Zone != ""
	if missing {
		p.TLSPort, p.Ballots = max(p.TLSPort, r.TLSPort), p.Ballots || r.Ballots
		p.Zone = max(p.Zone, r.Zone)
	}
	if p.Nonce == r.Nonce && p.MaxFormat < r.MaxFormat {
		p.MaxFormat, missing = r.MaxFormat, true
	}
	if p.Nonce == r.Nonce && !p.Reported && r.Reported {
		p.Tracking, missing = r.Tracking, true
	}
	return missing
}

// mergeHostLabel adopts the label in another record of the same process if it is more recent, and
// reports whether it was.
func (r *Record) mergeHostLabel(other *Record) bool {
	if r.Nonce != other.Nonce || r.HostLabelChanges >= other.HostLabelChanges {
		return false
	}
	r.HostLabel, r.HostLabelChanges = other.HostLabel, other.HostLabelChanges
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

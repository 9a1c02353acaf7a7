package topology

import (
	"maps"
	"math"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// Table holds a node's knowledge of its cluster and the decision logic based on it. It does no I/O,
// starts no goroutines and reads no clock. Callers pass times in Unix milliseconds, so tests can
// simulate any order of events.
//
// Each node describes itself in a record (record.go). Slot ownership is computed by merging the
// claims of all records (slotmap) and applying the local overrides, which CLUSTER DELSLOTS and
// SETSLOT create on this node until gossip catches up.
type Table struct {
	self  slotmap.NodeID
	peers map[slotmap.NodeID]*peer // includes this node
	// currentEpoch is the greatest epoch seen. New epochs are minted above it.
	currentEpoch uint64
	// bans holds the forgotten nodes, which gossip must not add back.
	bans map[slotmap.NodeID]ban
	// local holds this node's overrides of the claims.
	local map[uint16]override
	// migrating and importing hold the marks set by CLUSTER SETSLOT, with the other node involved.
	migrating, importing map[uint16]slotmap.NodeID
	// marksEpoch is the stamp of the marks. See marks.go.
	marksEpoch uint64

	owners *slotmap.Map // computed by fold
	// grants is the Raft group's table. Once the group is formed, it is the only authority on slots
	// and roles.
	grants *epoch.Table
	shards membership // index of grants by node
	// grouped is set if this node is configured to take part in a Raft group.
	grouped bool
	// promised is the greatest primary epoch that this node has promised, in a failover offer, to
	// reject. logEpoch is the epoch of the primary whose log this node's log continues, or 0 if it
	// has none of its shard's data yet.
	promised, logEpoch uint64
	// logTerm is the ID of a term in this node's log. While the store with that term is missing,
	// missingEpoch is its logEpoch. See data_loss.go.
	logTerm      string
	missingEpoch uint64
	// behind is set if this replica may have missed writes through a graceful shutdown, and has not
	// caught up since. See currency.go.
	behind    bool
	minOffset minOffset
	// quarantined is set if this node must not sync from its primary. See quarantine.go.
	quarantined bool
	// leaving holds the slots that this node may have migrated away (cluster/migrate), or whose
	// data it has yet to drop.
	leaving slotmap.Set
	// successorShard is the shard that took this primary's last slot, if any. retiring is set while
	// the node is about to join it. See retire.go.
	successorShard epoch.ShardID
	retiring       bool
	// slotsCopiedAt is when this node's slots were last copied from the Raft group's table into its
	// record.
	slotsCopiedAt int64
	// desiredPrimary is the primary specified by CLUSTER REPLICATE before the Raft group was
	// formed. dropped is set if the Raft group has removed this node.
	desiredPrimary slotmap.NodeID
	// orphans maps each shard without a live replica to the time at which that was first observed.
	orphans map[epoch.ShardID]int64
	// bootID identifies the machine's current boot, and boot is the marker for nodes.conf.
	// failedBoot is the marker found at an unclean restart. See unclean_restart.go.
	bootID, boot, failedBoot string

	dropped    bool
	set        Settings
	up         health
	duplicates duplicateState
}

// peer is one known node.
type peer struct {
	Record
	synced  syncedOffset
	created int64
	// stored is set if the record was loaded from nodes.conf and has not been confirmed since this
	// node started.
	stored bool
	liveness
}

// ban excludes a forgotten node until the ban expires or the node rejoins with CLUSTER MEET.
type ban struct {
	until   int64
	version uint64 // version of the node's record when it was forgotten
}

// override replaces the claims for one slot until it expires, is confirmed, or the slot is claimed
// at a greater epoch.
type override struct {
	owner slotmap.NodeID // empty if unassigned
	epoch uint64         // epoch of the overridden claim
	until int64          // 0 if it does not expire
}

const (
	banMillis = 60_000
	// overrideMillis is how long DELSLOTS of another node's slot stays in effect. In Redis it lasts
	// until that node's next ping.
	overrideMillis = 2000
)

// New returns the table of a node that knows no other nodes.
func New(self Record, set Settings, now int64) *Table {
	t := &Table{
		self:      self.ID,
		peers:     make(map[slotmap.NodeID]*peer),
		bans:      make(map[slotmap.NodeID]ban),
		local:     make(map[uint16]override),
		migrating: make(map[uint16]slotmap.NodeID),
		importing: make(map[uint16]slotmap.NodeID),
		set:       set,
	}
	t.peers[self.ID] = &peer{Record: self, created: now}
	t.currentEpoch = self.Epoch
	t.up.started = now
	t.fold(now)
	return t
}

func (t *Table) me() *peer { return t.peers[t.self] }

// touch increments the version of this node's record.
func (t *Table) touch() {
	t.me().Version++
}

// State returns the state that this node sends to its peers.
func (t *Table) State() *State {
	s := &State{Sender: t.self, CurrentEpoch: t.currentEpoch}
	for _, id := range t.ids() {
		s.Records = append(s.Records, t.peers[id].Record)
	}
	return s
}

// OwnState returns the state to send to nodes that are not in the table.
func (t *Table) OwnState() *State {
	return &State{Sender: t.self, CurrentEpoch: t.currentEpoch, Records: []Record{t.Own()}}
}

// CurrentEpoch returns the greatest epoch seen.
func (t *Table) CurrentEpoch() uint64 { return t.currentEpoch }

// Len returns the number of known nodes, including this one.
func (t *Table) Len() int { return len(t.peers) }

// Knows reports whether a node is in the table.
func (t *Table) Knows(id slotmap.NodeID) bool { return t.peers[id] != nil }

// Record returns a known node's record. The caller must not modify its slices.
func (t *Table) Record(id slotmap.NodeID) (r Record, ok bool) {
	if p := t.peers[id]; p != nil {
		return p.Record, true
	}
	return Record{}, false
}

// Owner returns the owner of a slot, or "" if it is unassigned.
func (t *Table) Owner(slot uint16) slotmap.NodeID { return t.owners.Owner(slot) }

func (t *Table) ids() []slotmap.NodeID {
	return slices.SortedFunc(maps.Keys(t.peers), compareID)
}

// bumpEpoch gives this node a config epoch greater than all known epochs.
func (t *Table) bumpEpoch() {
	t.currentEpoch = max(t.currentEpoch, t.maxEpoch()) + 1
	t.me().Epoch = t.currentEpoch
	t.touch()
}

func (t *Table) maxEpoch() uint64 {
	e := t.currentEpoch
	for _, p := range t.peers {
		e = max(e, p.Epoch)
	}
	return e
}

// Recompute updates derived state after a change: slot ownership, and the slots that this node must
// give up.
func (t *Table) Recompute(now int64) {
	t.fold(now)
	t.yield(now)
	t.freezeClaims()
}

// Tick applies time-based changes and reports whether any visible state has changed.
func (t *Table) Tick(now int64) (changed bool) {
	maps.DeleteFunc(t.bans, func(_ slotmap.NodeID, b ban) bool { return now >= b.until })
	if len(t.local) > 0 {
		before := t.owners
		t.Recompute(now)
		changed = before.Assigned() != t.owners.Assigned() || len(t.local) == 0
	}
	if t.Formed() {
		t.yield(now) // an update may have been deferred
	}
	t.expireReports(now)
	changed = t.detect(now) || changed
	return t.UpdateHealth(now) || changed
}

// Quiescent reports whether the cluster is healthy and no timer is about to change anything.
func (t *Table) Quiescent() bool {
	if !t.up.ok || len(t.local) > 0 || len(t.orphans) > 0 || t.desiredPrimary != "" || t.duplicates.suspect != nil {
		return false
	}
	for id, p := range t.peers {
		if id != t.self && (!p.gossipAlive || p.stored || p.suspected || p.connRefused || p.failed || len(p.reports) > 0) {
			return false
		}
	}
	return true
}

// fold computes the owner of each slot.
func (t *Table) fold(now int64) {
	if t.Formed() {
		clear(t.local)
		t.owners = t.granted()
		return
	}
	claims := make([]slotmap.Claim, 0, len(t.peers))
	for _, id := range t.ids() {
		if p := t.peers[id]; len(p.Slots) > 0 {
			claims = append(claims, p.claim())
		}
	}
	claimed := slotmap.Fold(claims...)
	t.expireOverrides(claimed, now)
	if len(t.local) > 0 {
		claimed = slotmap.Fold(t.applyOverrides(claims)...)
	}
	t.owners = claimed
}

// expireOverrides removes the overrides that have expired or that the claims have confirmed or
// superseded.
func (t *Table) expireOverrides(claimed *slotmap.Map, now int64) {
	for slot, e := range t.local {
		confirmed := e.owner != "" && claimed.Owner(slot) == e.owner
		overtaken := claimed.Epoch(slot) > e.epoch && claimed.Owner(slot) != t.self
		expired := e.until != 0 && now >= e.until
		gone := e.owner != "" && t.peers[e.owner] == nil
		if confirmed || overtaken || expired || gone {
			delete(t.local, slot)
		}
	}
}

// applyOverrides removes the overridden slots from other nodes' claims and adds the claims that
// replace them.
func (t *Table) applyOverrides(claims []slotmap.Claim) []slotmap.Claim {
	assigned := make(map[slotmap.NodeID]*slotmap.Set)
	for slot, e := range t.local {
		if e.owner == "" || e.owner == t.self {
			continue
		}
		if assigned[e.owner] == nil {
			assigned[e.owner] = new(slotmap.Set)
		}
		assigned[e.owner].Add(slot)
	}
	out := make([]slotmap.Claim, 0, len(claims)+len(assigned))
	for _, c := range claims {
		if c.Node != t.self {
			set := slotmap.SetOf(c.Slots)
			for slot := range t.local {
				set.Del(slot)
			}
			c.Slots = set.Ranges()
		}
		out = append(out, c)
	}
	for id, set := range assigned {
		out = append(out, slotmap.Claim{Node: id, Epoch: t.currentEpoch, Slots: set.Ranges()})
	}
	return out
}

// yield gives up the claims that this node has lost to others, and clears obsolete marks.
func (t *Table) yield(now int64) {
	me := t.me()
	shard := me.Shard
	t.syncRecord()
	mine := t.owners.SlotsOf(t.self)
	if claimed := slotmap.SetOf(me.Slots); *claimed != *mine && t.mayCopySlots(mine, now) {
		me.Slots = mine.Ranges()
		t.touch()
		if !t.Formed() { // otherwise the grants decide, regardless of claims
			t.fold(now)
		}
	}
	t.updateMarks(me.Shard != shard)
}

// slotCopyInterval is the minimum time, in milliseconds, between two record versions that only copy
// slot changes from the Raft group's table. Each version is gossiped to all nodes, which already
// have the table. Only a joining node relies on the record.
const slotCopyInterval = 3000

// mayCopySlots reports whether this node's record should be updated with its new slots now. Gaining
// the first slot and losing the last are published immediately.
func (t *Table) mayCopySlots(mine *slotmap.Set, now int64) bool {
	if t.Formed() {
		if len(t.me().Slots) > 0 && mine.Len() > 0 && now-t.slotsCopiedAt < slotCopyInterval {
			return false
		}
		t.slotsCopiedAt = now
	}
	return true
}

// Forget validates and applies CLUSTER FORGET.
func (t *Table) Forget(id slotmap.NodeID, now int64) error {
	switch {
	case id == t.self:
		return Reject("I tried hard but I can't forget myself...")
	case t.peers[id] == nil && t.bans[id].until > now:
		return nil
	case t.peers[id] == nil:
		return Reject("Unknown node %s", id)
	case t.PrimaryOf(t.self) == id:
		return Reject("Can't forget my master!")
	}
	t.ban(id, now)
	return nil
}

// ban removes a node and bans it temporarily.
func (t *Table) ban(id slotmap.NodeID, now int64) {
	b := ban{until: now + banMillis, version: math.MaxUint64}
	if p := t.peers[id]; p != nil && p.Version != 0 { // nodes.conf has no versions
		b.version = p.Version
	}
	delete(t.peers, id)
	t.bans[id] = b
	for _, marks := range []map[uint16]slotmap.NodeID{t.migrating, t.importing} {
		maps.DeleteFunc(marks, func(_ uint16, other slotmap.NodeID) bool { return other == id })
	}
	for _, p := range t.peers {
		delete(p.reports, id)
	}
	t.Recompute(now)
}

// Reset leaves the cluster, forgetting all other nodes and all slots. A hard reset also assigns a
// new ID and sets the epoch to 0.
func (t *Table) Reset(hard bool, now int64) {
	me := t.me()
	replica := me.Primary != "" || t.isReplica(t.self)
	me.Slots, me.Suspects = nil, nil
	me.Primary, me.Group, me.Generation, me.Granted = "", "", 0, false
	if me.Shard == "" || replica {
		me.Shard = slotmap.NewNodeID()
	}
	t.grants, t.promised, t.logEpoch, t.desiredPrimary, t.dropped, me.Lost = nil, 0, 0, "", false, false
	t.leaving, t.successorShard = slotmap.Set{}, ""
	t.logTerm, t.missingEpoch = "", 0
	t.quarantined, t.behind, t.minOffset = false, false, minOffset{}
	t.syncMinOffset()
	if hard {
		me.ID, me.Shard = slotmap.NewNodeID(), slotmap.NewNodeID()
		me.Epoch, t.currentEpoch = 0, 0
		t.self = me.ID
		t.duplicates = duplicateState{}
	}
	t.peers = map[slotmap.NodeID]*peer{t.self: me}
	clear(t.local)
	clear(t.migrating)
	clear(t.importing)
	t.marksEpoch = 0
	clear(t.bans)
	t.touch()
	t.fold(now)
}

package cluster

import (
	"maps"
	"math"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// table is everything that a node knows of its cluster, and every decision made
// on it. It does no I/O, starts no goroutine and reads no clock: times are unix
// milliseconds that the caller passes in, so a test can play any order of events.
//
// What one node says about itself is its record (record.go). The slots' owners are the fold of all
// records' claims (slotmap), with the exceptions of local, which CLUSTER DELSLOTS and SETSLOT make
// on this node until the gossip has caught up.
type table struct {
	self  slotmap.NodeID
	peers map[slotmap.NodeID]*peer // this node too
	// currentEpoch is the greatest epoch heard of; new epochs are minted above it.
	currentEpoch uint64
	// bans are the forgotten nodes, which gossip does not bring back.
	bans map[slotmap.NodeID]ban
	// local are this node's exceptions from the claims.
	local map[uint16]exception
	// migrating and importing are the marks of CLUSTER SETSLOT, with the other node.
	migrating, importing map[uint16]slotmap.NodeID

	owners *slotmap.Map // the fold
	// grants is the group's table: once it is formed, it alone decides about slots and roles.
	grants *epoch.Table
	shards membership // the grants', by node
	// grouped: this node will have part in a group.
	grouped bool
	// promised is the greatest epoch of a primary that this node, asked for its offer, will take
	// nothing more from. follows is the epoch of the primary whose log this node's continues; 0: it
	// has nothing of its shard's yet.
	promised, follows uint64
	// leaving are slots that this node may have given away (cluster/migrate), or whose data it has
	// yet to drop.
	leaving slotmap.Set
	// heir is the shard that took the last slot of this node, a primary, empty for none; retiring:
	// the node is about to join that. See heir.go.
	heir     epoch.ShardID
	retiring bool
	// repeatedAt is when this node's record last took over what the group's table says of its
	// slots.
	repeatedAt int64
	// wish is the primary that CLUSTER REPLICATE named before there was a group. dropped: the group
	// has taken this node out.
	wish slotmap.NodeID
	// orphans are the shards whose primary has no live replica, and since when.
	orphans map[epoch.ShardID]int64
	// boot is for nodes.conf: see doubt.go.
	boot    string
	dropped bool
	set     Settings
	up      health
	twins   twins
}

// peer is one known node.
type peer struct {
	record
	created int64
	// stored says that the record is from nodes.conf and nobody has confirmed it since this node
	// started.
	stored bool
	liveness
}

// ban keeps a forgotten node out until it expires, or the node is met again.
type ban struct {
	until   int64
	version uint64 // of the node's record when it was forgotten
}

// exception overrules the claims for one slot until it expires, is confirmed, or a greater epoch
// claims the slot.
type exception struct {
	owner slotmap.NodeID // empty: nobody
	epoch uint64         // of the claim that is overruled
	until int64          // 0: no limit
}

const (
	banMillis = 60_000
	// exceptionMillis is how long DELSLOTS of another node's slot lasts: in Redis, until that
	// node's next ping.
	exceptionMillis = 2000
)

func newTable(self record, set Settings, now int64) *table {
	t := &table{
		self:      self.ID,
		peers:     make(map[slotmap.NodeID]*peer),
		bans:      make(map[slotmap.NodeID]ban),
		local:     make(map[uint16]exception),
		migrating: make(map[uint16]slotmap.NodeID),
		importing: make(map[uint16]slotmap.NodeID),
		set:       set,
	}
	t.peers[self.ID] = &peer{record: self, created: now}
	t.currentEpoch = self.Epoch
	t.up.started = now
	t.fold(now)
	return t
}

func (t *table) me() *peer { return t.peers[t.self] }

// touch makes a new version of this node's own record.
func (t *table) touch() {
	t.me().Version++
}

// state is what this node tells others.
func (t *table) state() *state {
	s := &state{Sender: t.self, CurrentEpoch: t.currentEpoch}
	for _, id := range t.ids() {
		s.Records = append(s.Records, t.peers[id].record)
	}
	return s
}

func (t *table) ids() []slotmap.NodeID {
	return slices.SortedFunc(maps.Keys(t.peers), compareID)
}

// merge takes in a peer's state and says which records were news. A sender that
// is not in the table is ignored, unless it was met (CLUSTER MEET), so that two
// clusters never merge by accident.
func (t *table) merge(s *state, met bool, now int64) (news []slotmap.NodeID) {
	if met {
		delete(t.bans, s.Sender)
		// A meeting involves one member. The others learn from this that their bans are outdated.
		if len(t.peers) == 1 || t.dropped {
			t.touch()
			t.me().Joined = t.me().Version
		}
		t.dropped = false // a dropped node that is met takes part again
	} else if t.peers[s.Sender] == nil {
		return nil
	}
	t.currentEpoch = max(t.currentEpoch, s.CurrentEpoch)
	news = t.takeIn(s.Records, now)
	if p := t.peers[s.Sender]; p != nil {
		p.stored = false
	}
	return news
}

// takeIn takes in records that members have told of, and says which were news.
func (t *table) takeIn(records []record, now int64) (news []slotmap.NodeID) {
	for i := range records {
		r := &records[i]
		t.currentEpoch = max(t.currentEpoch, r.Epoch)
		if t.accept(r, now) {
			news = append(news, r.ID)
		}
	}
	if len(news) > 0 {
		t.avoidCollisions()
		t.conclude(now)
	}
	return news
}

// accept takes in one record and reports whether it was news.
func (t *table) accept(r *record, now int64) bool {
	if r.ID == t.self {
		return t.acceptOwn(r)
	}
	if b := t.bans[r.ID]; b.until > now && r.Joined <= b.version {
		return false
	}
	delete(t.bans, r.ID)
	p := t.peers[r.ID]
	if p == nil {
		if len(t.peers) >= maxNodes || r.BusPort == 0 {
			return false
		}
		p = &peer{created: now, liveness: newLiveness(now)}
		t.peers[r.ID] = p
	} else if p.Version >= r.Version {
		// An older release has passed the record on without the fields that it does not know.
		if p.Version == r.Version && (p.TLSPort == 0 && r.TLSPort != 0 || !p.Ballots && r.Ballots || p.Zone == "" && r.Zone != "") {
			p.TLSPort, p.Ballots = max(p.TLSPort, r.TLSPort), p.Ballots || r.Ballots
			p.Zone = max(p.Zone, r.Zone)
			return true
		}
		return false
	}
	ballots := r.Ballots || p.Ballots && p.Nonce == r.Nonce // a process does not change its release
	p.record, p.Ballots = *r, ballots
	t.hear(p, now)
	return true
}

// acceptOwn handles this node's own record coming back: one that is newer than ours is from before
// a restart, and ours must be made newer to replace it.
func (t *table) acceptOwn(r *record) bool {
	me := t.me()
	t.wonder(r)
	if r.Version < me.Version || r.Version == me.Version && r.Epoch == me.Epoch && slices.Equal(r.Slots, me.Slots) {
		return false
	}
	me.Version = r.Version + 1
	return true
}

// avoidCollisions gives this node a new config epoch when another node has the same: the node with
// the lexicographically smaller ID moves (Redis clusterHandleConfigEpochCollision).
func (t *table) avoidCollisions() {
	me := t.me()
	if t.formed() || me.Primary != "" {
		return
	}
	for _, p := range t.peers {
		if p.Primary == "" && p.ID != t.self && p.Epoch == me.Epoch && t.self < p.ID {
			t.mint()
			return
		}
	}
}

// mint gives this node a config epoch greater than every one known.
func (t *table) mint() {
	t.currentEpoch = max(t.currentEpoch, t.maxEpoch()) + 1
	t.me().Epoch = t.currentEpoch
	t.touch()
}

func (t *table) maxEpoch() uint64 {
	e := t.currentEpoch
	for _, p := range t.peers {
		e = max(e, p.Epoch)
	}
	return e
}

// conclude draws the conclusions from a change: the slots' owners, and the slots that this node
// must give up.
func (t *table) conclude(now int64) {
	t.fold(now)
	t.yield(now)
	t.pledge()
}

// tick lets time pass; it reports whether anything that others see has changed.
func (t *table) tick(now int64) (changed bool) {
	maps.DeleteFunc(t.bans, func(_ slotmap.NodeID, b ban) bool { return now >= b.until })
	if len(t.local) > 0 {
		before := t.owners
		t.conclude(now)
		changed = before.Assigned() != t.owners.Assigned() || len(t.local) == 0
	}
	if t.formed() {
		t.yield(now) // it may have put something off
	}
	t.expireReports(now)
	changed = t.detect(now) || changed
	return t.judge(now) || changed
}

// calm reports whether all is well, so that time alone changes nothing soon.
func (t *table) calm() bool {
	if !t.up.ok || len(t.local) > 0 || len(t.orphans) > 0 || t.wish != "" || t.twins.doubt != nil {
		return false
	}
	for id, p := range t.peers {
		if id != t.self && (!p.answers || p.stored || p.suspected || p.refuses || p.failed || len(p.reports) > 0) {
			return false
		}
	}
	return true
}

// fold decides the owner of each slot.
func (t *table) fold(now int64) {
	if t.formed() {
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
	t.expireExceptions(claimed, now)
	if len(t.local) > 0 {
		claimed = slotmap.Fold(t.overrule(claims)...)
	}
	t.owners = claimed
}

// expireExceptions drops those that the claims have confirmed or overtaken.
func (t *table) expireExceptions(claimed *slotmap.Map, now int64) {
	for slot, e := range t.local {
		confirmed := e.owner != "" && claimed.Owner(slot) == e.owner
		overtaken := claimed.Epoch(slot) > e.epoch && claimed.Owner(slot) != t.self
		late := e.until != 0 && now >= e.until
		gone := e.owner != "" && t.peers[e.owner] == nil
		if confirmed || overtaken || late || gone {
			delete(t.local, slot)
		}
	}
}

// overrule cuts the excepted slots out of the claims of others and adds the claims that take their
// place.
func (t *table) overrule(claims []slotmap.Claim) []slotmap.Claim {
	given := make(map[slotmap.NodeID]*slotmap.Set)
	for slot, e := range t.local {
		if e.owner == "" || e.owner == t.self {
			continue
		}
		if given[e.owner] == nil {
			given[e.owner] = new(slotmap.Set)
		}
		given[e.owner].Add(slot)
	}
	out := make([]slotmap.Claim, 0, len(claims)+len(given))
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
	for id, set := range given {
		out = append(out, slotmap.Claim{Node: id, Epoch: t.currentEpoch, Slots: set.Ranges()})
	}
	return out
}

// yield gives up claims of this node that others have won, and marks that make no sense any more.
func (t *table) yield(now int64) {
	me := t.me()
	t.assume()
	mine := t.owners.SlotsOf(t.self)
	if claimed := slotmap.SetOf(me.Slots); *claimed != *mine && t.mayRepeat(mine, now) {
		me.Slots = mine.Ranges()
		t.touch()
		if !t.formed() { // else the table decides, whatever is claimed
			t.fold(now)
		}
	}
	for slot := range t.migrating {
		if !mine.Has(slot) {
			delete(t.migrating, slot)
		}
	}
	// A node that was killed between the grant and the end of SETSLOT NODE still has the mark. A
	// replica takes no slots (Redis clusterCloseAllSlots).
	replica := t.isReplica(t.self)
	maps.DeleteFunc(t.importing, func(slot uint16, _ slotmap.NodeID) bool { return replica || mine.Has(slot) })
}

// repeatPause is the least time between two versions of a record that differ in what the group's
// table says of its slots, in milliseconds. Every other node is told of each, and has had the table
// by then: only a node that just joins goes by the record.
const repeatPause = 3000

// mayRepeat reports whether this node's record should tell now that it has other slots. Its first
// and its last slot are told at once.
func (t *table) mayRepeat(mine *slotmap.Set, now int64) bool {
	if t.formed() {
		if len(t.me().Slots) > 0 && mine.Len() > 0 && now-t.repeatedAt < repeatPause {
			return false
		}
		t.repeatedAt = now
	}
	return true
}

// forget removes a node and bans it for a while.
func (t *table) forget(id slotmap.NodeID, now int64) {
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
	t.conclude(now)
}

// reset leaves the cluster: no other node, no slot; hard also a new ID and epoch 0.
func (t *table) reset(hard bool, now int64) {
	me := t.me()
	replica := me.Primary != "" || t.isReplica(t.self)
	me.Slots, me.Suspects = nil, nil
	me.Primary, me.Group, me.Generation, me.Granted = "", "", 0, false
	if me.Shard == "" || replica {
		me.Shard = slotmap.NewNodeID()
	}
	t.grants, t.promised, t.follows, t.wish, t.dropped, me.Lost = nil, 0, 0, "", false, false
	t.leaving, t.heir = slotmap.Set{}, ""
	if hard {
		me.ID, me.Shard = slotmap.NewNodeID(), slotmap.NewNodeID()
		me.Epoch, t.currentEpoch = 0, 0
		t.self = me.ID
		t.twins = twins{asking: t.twins.asking}
	}
	t.peers = map[slotmap.NodeID]*peer{t.self: me}
	clear(t.local)
	clear(t.migrating)
	clear(t.importing)
	clear(t.bans)
	t.touch()
	t.fold(now)
}

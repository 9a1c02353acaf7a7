package role

import (
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// inSync is the state machine with which a primary maintains its shard's in-sync set. It reads no
// clock and does no I/O. Times are in milliseconds.
//
// With replication-acks, an acknowledged write survives every failover. The in-sync set, which is
// part of the Raft group's table, lists the replicas that hold every acknowledged write, and the
// Raft group promotes only those. The primary follows these rules:
//
//   - A write is acknowledged when all members of the set have it and the set is at least as large
//     as replication-acks.
//   - A replica leaves the set through a grant, and writes wait for it until the grant is known. A
//     replica stays if the set would become too small, because nothing could be acknowledged
//     without it either.
//   - Writes wait for a replica before it joins the set. It may join once it has reached the offset
//     at which the waiting started, because all writes acknowledged without it precede that offset.
//   - A grant with an unknown outcome may still be committed, so writes wait for the replicas that
//     it would add until the shard's revision changes. A new primary process first commits a grant
//     of its own, which invalidates any outstanding grants of its predecessor.
type inSync struct {
	shard *epoch.Shard // from the table; nil if this node is not a primary
	// knowsAllGrants is set once this process knows of every grant that can still be committed.
	knowsAllGrants bool
	// requested is a grant whose outcome is unknown.
	requested *inSyncGrant
	// outdated is set if a rejection has shown that shard is not the latest revision.
	outdated  bool
	joining   map[slotmap.NodeID]*joining
	returning map[slotmap.NodeID]*returning
	progress  map[slotmap.NodeID]*progress
	// upAt holds the shard's revision when each replica was last seen running.
	upAt    map[slotmap.NodeID]uint64
	lastEnd uint64
}

// inSyncGrant is a request for a new in-sync set, conditional on the shard's epoch and revision.
type inSyncGrant struct {
	shard           epoch.ShardID
	epoch, revision uint64
	set             []slotmap.NodeID
	strict          bool
}

// joining is a replica that writes wait for so that it can join the set.
type joining struct {
	since int64
	// target is the log offset that the replica must reach. It is sampled in the step after the
	// waiting started.
	target uint64
	begun  bool
}

// progress tracks a replica's lag: target was the end of the log at time since, and the replica has
// not reached it yet.
type progress struct {
	target       uint64
	since        int64
	disconnected bool // the replica is disconnected
}

// replicaAt is a connected replica and its acknowledged offset.
type replicaAt struct {
	id     slotmap.NodeID
	stable uint64
}

// inSyncGoals holds replication-acks (want), and how long a replica may lag (maxLag) or be
// disconnected before it leaves the set.
type inSyncGoals struct {
	want                 int
	maxLag, disconnected int64
	// exclude requests the removal of the absent replicas although want is 0. See exclusion.go.
	exclude bool
	absent  []slotmap.NodeID
	// lags classifies each replica's lag, and down lists those that are not running. Both are empty
	// if cluster-replica-validity-factor is 0.
	lags map[slotmap.NodeID]lag
	down []slotmap.NodeID
}

// inSyncRule lists the replicas that writes wait for. If bound is false, every replica counts.
// members is the size of the set.
type inSyncRule struct {
	bound   bool
	wait    []slotmap.NodeID
	members int
}

// learn updates the shard from the table. s is nil if this node is not its primary.
func (m *inSync) learn(s *epoch.Shard) {
	switch {
	case s == nil:
		*m = inSync{}
		return
	case m.shard == nil || m.shard.ID != s.ID || m.shard.Epoch != s.Epoch:
		*m = inSync{joining: make(map[slotmap.NodeID]*joining), progress: make(map[slotmap.NodeID]*progress)}
		m.returning, m.upAt = make(map[slotmap.NodeID]*returning), make(map[slotmap.NodeID]uint64)
	case m.requested != nil && s.Revision != m.requested.revision:
		m.requested, m.knowsAllGrants = nil, true
	}
	m.outdated = m.outdated && s.Revision == m.shard.Revision
	m.shard = s
}

// rejected records that the outstanding request was definitively rejected.
func (m *inSync) rejected() { m.requested, m.outdated = nil, true }

// set returns the replicas that are known to be in sync.
func (m *inSync) set() []slotmap.NodeID {
	if !m.shard.Strict {
		return nil
	}
	return m.shard.InSync
}

// step returns the grant to request, or nil, and the rule for writes from now on. end is the end of
// the log, sampled while the previous step's rule was in effect.
func (m *inSync) step(now int64, g inSyncGoals, end uint64, replicas []replicaAt) (*inSyncGrant, inSyncRule) {
	if m.shard == nil {
		return nil, inSyncRule{bound: true}
	}
	at := make(map[slotmap.NodeID]uint64, len(replicas))
	for _, r := range replicas {
		if m.shard.Has(r.id) && r.id != m.shard.Primary {
			at[r.id] = r.stable
		}
	}
	if g.want == 0 {
		clear(m.joining)
		m.exclude(g, end, at)
		return m.requested, inSyncRule{}
	}
	clear(m.returning)
	ready := m.join(now, g, end, at)
	m.measure(now, end, at)
	m.lastEnd = end
	if m.requested == nil {
		m.choose(now, g, ready)
	}
	return m.requested, m.rule()
}

// join advances the joining replicas and returns those that are ready.
func (m *inSync) join(now int64, g inSyncGoals, end uint64, at map[slotmap.NodeID]uint64) (ready []slotmap.NodeID) {
	for id, j := range m.joining {
		stable, linked := at[id]
		switch {
		case slices.Contains(m.set(), id), !linked, now-j.since > g.maxLag:
			delete(m.joining, id)
		case !j.begun:
			j.begun, j.target = true, end
		case stable >= j.target:
			ready = append(ready, id)
		}
	}
	for id, stable := range at {
		if m.joining[id] == nil && stable >= m.lastEnd && m.lastEnd > 0 && !slices.Contains(m.set(), id) {
			m.joining[id] = &joining{since: now}
		}
	}
	slices.Sort(ready)
	return ready
}

// measure tracks which replicas are keeping up.
func (m *inSync) measure(now int64, end uint64, at map[slotmap.NodeID]uint64) {
	for _, id := range m.set() {
		stable, linked := at[id]
		p := m.progress[id]
		if p == nil || p.disconnected == linked || linked && stable >= p.target {
			m.progress[id] = &progress{target: end, since: now, disconnected: !linked}
		}
	}
}

// choose requests a different set if it is better than the current one.
func (m *inSync) choose(now int64, g inSyncGoals, ready []slotmap.NodeID) {
	set := m.set()
	next := slices.DeleteFunc(slices.Clone(set), func(id slotmap.NodeID) bool {
		p := m.progress[id]
		return p.disconnected && now-p.since >= g.disconnected || !p.disconnected && now-p.since >= g.maxLag
	})
	next = union(next, ready)
	if len(next) < g.want {
		next = union(set, ready)
	}
	switch {
	case !m.shard.Strict && len(next) < g.want:
		// Nothing has been acknowledged yet, so any member may be promoted.
	case !m.knowsAllGrants || !m.shard.Strict || !slices.Equal(next, set):
		m.request(next, true)
	}
}

func (m *inSync) request(set []slotmap.NodeID, strict bool) {
	m.requested = &inSyncGrant{shard: m.shard.ID, epoch: m.shard.Epoch, revision: m.shard.Revision, set: set, strict: strict}
}

// rule returns the replicas that writes must wait for.
func (m *inSync) rule() inSyncRule {
	r := inSyncRule{bound: true}
	if !m.knowsAllGrants || !m.shard.Strict {
		return r
	}
	r.wait, r.members = m.set(), len(m.set())
	if m.requested != nil {
		r.wait, r.members = union(r.wait, m.requested.set), min(r.members, len(m.requested.set))
	}
	for id := range m.joining {
		r.wait = union(r.wait, []slotmap.NodeID{id})
	}
	return r
}

// busy reports whether a change to the set is in progress and should be completed promptly.
func (m *inSync) busy() bool {
	for _, r := range m.returning {
		if r.steps < promptSteps {
			return true
		}
	}
	return m.requested != nil || len(m.joining) > 0
}

func union(a, b []slotmap.NodeID) []slotmap.NodeID {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

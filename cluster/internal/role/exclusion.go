package role

import (
	"maps"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Without replication-acks, a shard has an in-sync set only while a replica is excluded from
// promotion. A key-by-key migration requests that before it continues without a replica, whose
// promotion would bring back the keys that have moved since. Ordinary writes wait for no replica.
//
// The rules of inSync apply, with the migration's waits in the place of writes: they skip a replica
// only while no grant can make it eligible, and resume before it catches up and rejoins. The set is
// dissolved when it contains every replica.

// returning is an excluded replica that the migration waits for again.
type returning struct {
	// target covers everything that was synced without the replica. It is sampled in the step after
	// the waiting resumed.
	target uint64
	begun  bool
}

// exclude requests the next set while replication-acks is 0. at holds the synced offsets of the
// connected replicas.
func (m *inSync) exclude(g inSyncGoals, end uint64, at map[slotmap.NodeID]uint64) {
	maps.DeleteFunc(m.returning, func(id slotmap.NodeID, _ *returning) bool {
		_, linked := at[id]
		return !linked || m.shard.Eligible(id) || slices.Contains(g.absent, id)
	})
	// An election trusts the members of a set whatever the age of their data, and may wait for all
	// of them. Once one replica is excluded, so is every other one that fails.
	excluding := g.exclude || len(m.ineligible()) > 0
	var next []slotmap.NodeID
	for _, id := range m.shard.Members {
		synced, linked := at[id]
		switch r := m.returning[id]; {
		case id == m.shard.Primary, excluding && slices.Contains(g.absent, id):
		case m.shard.Eligible(id):
			next = append(next, id)
		case !linked:
		case r == nil:
			m.returning[id] = new(returning)
		case !r.begun:
			r.begun, r.target = true, end
		case synced >= r.target:
			next = append(next, id)
		}
	}
	switch {
	case m.requested != nil:
	case len(next) == len(m.shard.Members)-1:
		if m.shard.Strict {
			m.request(nil, false)
		}
	case !m.knowsAllGrants || !m.shard.Strict || !slices.Equal(next, m.set()):
		m.request(next, true)
	}
}

// ineligible returns the replicas that the table excludes from promotion.
func (m *inSync) ineligible() []slotmap.NodeID {
	return slices.DeleteFunc(slices.Clone(m.shard.Members), m.shard.Eligible)
}

// excluded returns the replicas that cannot become eligible without the log up to its current end.
func (m *inSync) excluded() []slotmap.NodeID {
	if m.shard == nil || !m.knowsAllGrants || m.outdated || m.requested != nil && !m.requested.strict {
		return nil
	}
	awaited := m.rule().wait
	return slices.DeleteFunc(m.ineligible(), func(id slotmap.NodeID) bool {
		return m.returning[id] != nil || slices.Contains(awaited, id)
	})
}

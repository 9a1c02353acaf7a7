package role

import (
	"maps"
	"slices"

	"github.com/cairndb/cairn/cluster/slotmap"
)

// Without replication-acks, writes wait for no replica, and the table lists an in-sync set only
// while a replica is excluded from elections. That happens in these cases:
//
//   - It lacks writes that are too old to lose (lag.go).
//   - It lacks any write of a primary that shuts down (shutdown.go).
//   - A key-by-key migration continues without it. Its promotion would bring back the keys that
//     have moved since.
//   - It is down while the shard changes, and another replica is excluded. A replica that has shut
//     down takes a newer set that contains it for the final one (policy.Evidence.Recorded).
//
// The rules of inSync apply, with the migration's waits in the place of writes: they skip a replica
// only while no grant can make it eligible, and resume before it catches up and rejoins. The set is
// dissolved when it contains every replica.

// returning is an excluded replica that the migration waits for again.
type returning struct {
	// target covers everything that was synced without the replica. It is sampled in the step after
	// the waiting resumed.
	target uint64
	steps  int
}

// promptSteps is the number of steps for which a returning replica is polled at a short interval.
const promptSteps = 20

// exclude requests the next set while replication-acks is 0. at holds the synced offsets of the
// connected replicas.
func (m *inSync) exclude(g inSyncGoals, end uint64, at map[slotmap.NodeID]uint64) {
	maps.DeleteFunc(m.returning, func(id slotmap.NodeID, _ *returning) bool {
		_, linked := at[id]
		return !linked || m.shard.Eligible(id) || slices.Contains(g.absent, id)
	})
	var next []slotmap.NodeID
	for _, id := range m.shard.Members {
		synced, linked := at[id]
		down := !linked && slices.Contains(g.down, id)
		if !down {
			m.upAt[id] = m.shard.Revision
		}
		switch r := m.returning[id]; {
		case id == m.shard.Primary, g.exclude && slices.Contains(g.absent, id):
		case m.shard.Eligible(id):
			if g.lags[id] != lagExcessive {
				next = append(next, id)
			}
		case !linked:
		case r == nil:
			m.returning[id] = new(returning)
		case r.steps == 0:
			r.steps, r.target = 1, end
		case synced >= r.target && g.lags[id] == lagSmall:
			next = append(next, id)
		default:
			r.steps++
		}
	}
	complete := len(next) == len(m.shard.Members)-1
	if m.shard.Strict {
		next = slices.DeleteFunc(next, func(id slotmap.NodeID) bool { return m.upAt[id] != m.shard.Revision })
	}
	switch {
	case m.requested != nil:
	case complete:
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

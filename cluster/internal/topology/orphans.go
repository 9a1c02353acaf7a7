package topology

import (
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A primary that has slots but no live replica is orphaned: if it fails, its slots become
// unavailable. After a delay, a replica of the primary with the most replicas migrates to it (Redis
// Cluster spec, "Replica migration"; cluster-allow-replica-migration). All replicas make the same
// decision, and only the one with the smallest ID submits the request. The Raft group grants it
// only if neither shard has changed since, so exactly one replica moves.

// orphanDelay is how long, in milliseconds, a primary must have been orphaned (Redis
// CLUSTER_SLAVE_MIGRATION_DELAY).
const orphanDelay = 5000

// Adoption is a planned migration of this replica to another shard. From and To have the revisions
// on which the decision was based.
type Adoption struct{ From, To *epoch.Shard }

// orphaned tracks how long each shard has had no live replica, and returns the first that has
// reached orphanDelay.
func (t *Table) orphaned(now int64) *epoch.Shard {
	var first *epoch.Shard
	since := make(map[epoch.ShardID]int64)
	owners := t.slotOwners()
	for _, s := range t.grants.Shards {
		if !t.hasHealthyData(s, s.Primary) || len(t.liveReplicas(s)) > 0 || !owners[s.Primary] {
			continue
		}
		at, ok := t.orphans[s.ID]
		if !ok {
			at = now
		}
		if since[s.ID] = at; first == nil && now-at >= orphanDelay {
			first = s
		}
	}
	t.orphans = since
	return first
}

// Adopt returns the migration of this replica to an orphaned primary, or nil if it should stay.
func (t *Table) Adopt(now int64) *Adoption {
	if !t.Formed() {
		return nil
	}
	to, from := t.orphaned(now), t.ShardOf(t.self)
	if to == nil || from == nil || from.Primary == t.self || !t.up.ok || !t.set.ReplicaMigration || t.desiredPrimary != "" {
		return nil
	}
	// The primary must keep enough replicas for the migration barrier and for replication-acks.
	if keep := max(t.set.MigrationBarrier, t.set.ReplicationAcks, 1); len(t.linkedReplicas(from)) <= keep {
		return nil
	}
	if t.donor() != t.self {
		return nil
	}
	return &Adoption{from, to}
}

// donor returns the replica that should migrate: of those that their shards can spare, the one with
// the smallest ID in the shards with the most linked replicas.
func (t *Table) donor() (donor slotmap.NodeID) {
	maxReplicas := 0
	for _, s := range t.grants.Shards {
		linked, members := t.linkedReplicas(s), t.Members(s)
		for _, id := range linked {
			if len(linked) < maxReplicas || len(linked) == maxReplicas && id > donor {
				break
			}
			if ok, _ := policy.MayErase(members, string(id), policy.Migration); ok {
				maxReplicas, donor = len(linked), id
			}
		}
	}
	return donor
}

func (t *Table) alive(id slotmap.NodeID) bool {
	p := t.peers[id]
	return p != nil && (id == t.self || !p.failed && !p.connRefused && !p.suspected)
}

// liveReplicas returns a shard's live replicas in ascending order.
func (t *Table) liveReplicas(s *epoch.Shard) (live []slotmap.NodeID) {
	for _, id := range s.Members {
		if id != s.Primary && t.alive(id) {
			live = append(live, id)
		}
	}
	return live
}

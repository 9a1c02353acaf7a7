package topology

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/policy"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// A primary that has slots but no live replica is orphaned: if it fails, its slots become
// unavailable. After a delay, a spare replica of another primary migrates to it (Redis Cluster
// spec, "Replica migration"; cluster-allow-replica-migration). All replicas choose the same one,
// and only that one submits the request. The Raft group grants it only if neither shard has changed
// since, so exactly one replica moves.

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
	if t.donor(t.peers[to.Primary]) != t.self {
		return nil
	}
	return &Adoption{from, to}
}

// donor returns the replica that should migrate to a primary, or "". Of those that their shards can
// spare, it prefers one in another zone, then on another host, then from a shard with the most
// linked replicas, then with the smallest ID.
func (t *Table) donor(primary *peer) slotmap.NodeID {
	type spare struct {
		id               slotmap.NodeID
		shared, replicas int
	}
	var spares []spare
	for _, s := range t.grants.Shards {
		linked, members := t.linkedReplicas(s), t.Members(s)
		if len(linked) <= max(t.set.MigrationBarrier, t.set.ReplicationAcks, 1) {
			continue
		}
		for _, id := range linked {
			if ok, _ := policy.MayErase(members, string(id), policy.Migration); ok {
				spares = append(spares, spare{id, sharedDomains(t.peers[id], primary), len(linked)})
			}
		}
	}
	if len(spares) == 0 {
		return ""
	}
	return slices.MinFunc(spares, func(a, b spare) int {
		return cmp.Or(cmp.Compare(a.shared, b.shared), cmp.Compare(b.replicas, a.replicas), cmp.Compare(a.id, b.id))
	}).id
}

// sharedDomains counts the failure domains, zone and host, that two nodes have in common.
func sharedDomains(a, b *peer) (count int) {
	if a.Zone == b.Zone {
		count++
	}
	if a.machine() == b.machine() {
		count++
	}
	return count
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

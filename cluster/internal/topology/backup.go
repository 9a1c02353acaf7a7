package topology

import (
	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// OwnsAll reports whether this node owns all slots and there is no Raft group. A single node needs
// no group. In this state, no other node has acknowledged writes.
func (t *Table) OwnsAll() bool {
	return t.grants == nil && t.me().Shard != "" && t.owners.SlotsOf(t.self).Len() == slotmap.Slots
}

// farBehind is the lag, in bytes of log, at which a replica is assumed not to have started
// replicating. It is large because gossiped offsets are a few seconds old.
const farBehind = 1 << 30

// SnapshotNode returns the member that takes the shard's snapshots. The choice is stable, because
// each node has different files. It prefers a replica so that clients are not affected, but skips
// one that is still in its initial sync, or is less healthy than another member.
func (t *Table) SnapshotNode(s *epoch.Shard) slotmap.NodeID {
	primary := t.peers[s.Primary]
	var best *peer
	for _, id := range s.Members {
		p := t.peers[id]
		if id == s.Primary || p == nil || !s.Eligible(id) && p.Unlinked || p.failed || p.suspected || primary != nil && p.Offset+farBehind <= primary.Offset {
			continue
		}
		if best == nil || p.Storage < best.Storage {
			best = p
		}
	}
	if best == nil || primary != nil && primary.Storage < best.Storage {
		return s.Primary
	}
	return best.ID
}

package topology

import (
	"slices"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/replication"
)

// A promoted replica overwrites the other members when they return, so
// cluster-replica-validity-factor bounds the age of the writes that a failover can lose. The time
// during which a node was not running must count too. nodes.conf therefore records, coarsely, when
// the node's data was last up to date.

// minCurrentInterval is the minimum time between two such records. It exceeds the delay with which
// they are saved.
const minCurrentInterval = 5 * time.Second

// validity returns how long a disconnected replica remains a candidate.
func (t *Table) validity() time.Duration {
	return t.set.NodeTimeout*time.Duration(t.set.ValidityFactor) + t.set.PingPeriod
}

func (t *Table) currentInterval() time.Duration { return max(t.validity()/8, minCurrentInterval) }

// MarkCurrent records that this node's data is up to date, and reports whether nodes.conf changed.
func (t *Table) MarkCurrent(now int64) bool {
	if t.set.ValidityFactor == 0 || millis(now-int64(t.currentAt)).Abs() < t.currentInterval() {
		return false
	}
	t.currentAt = uint64(now)
	return true
}

// Outdated reports whether this replica's data is too old for an automatic promotion, although its
// link, which may be nil, has not been down for long.
func (t *Table) Outdated(link *replication.LinkStatus, now int64) bool {
	s := t.ShardOf(t.self)
	switch {
	case s == nil || s.Primary == t.self || t.set.ValidityFactor == 0 || t.currentAt == 0:
		return false
	case s.Strict || t.allCopiesCompete(s): // the election itself finds the latest writes
		return false
	case link != nil && (link.Up || link.Staleness >= 0): // the link's age is exact
		return false
	}
	return millis(now-int64(t.currentAt)) > t.validity()+2*t.currentInterval()
}

// allCopiesCompete reports whether the primary has lost its data and all replicas are candidates.
// No better copy can appear then, however old theirs are.
func (t *Table) allCopiesCompete(s *epoch.Shard) bool {
	return t.alive(s.Primary) && t.peers[s.Primary].Lost && !slices.ContainsFunc(s.Members, func(id slotmap.NodeID) bool {
		return !t.alive(id) || id != s.Primary && t.peers[id].NoFailover
	})
}

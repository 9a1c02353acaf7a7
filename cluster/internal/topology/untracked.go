package topology

import (
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/replication"
)

// A primary of release 0.5 or earlier does not track what its replicas lack. In a shard with such a
// member, a replica estimates that from the time since it was last connected. The time during which
// it was not running must count too, so nodes.conf records, coarsely, when it was last up to date.

// minCurrentInterval is the minimum time between two such records. It exceeds the delay with which
// they are saved.
const minCurrentInterval = 5 * time.Second

func (t *Table) currentInterval() time.Duration { return max(t.set.Validity()/8, minCurrentInterval) }

// MarkCurrent records that this node's data is up to date, and reports whether nodes.conf changed.
// It does so in every shard, because the node may be downgraded.
func (t *Table) MarkCurrent(now int64) bool {
	if t.set.ValidityFactor == 0 || millis(now-int64(t.currentAt)).Abs() < t.currentInterval() {
		return false
	}
	t.currentAt = uint64(now)
	return true
}

// expired returns policy.Evidence.Expired. link may be nil.
func (t *Table) expired(s *epoch.Shard, link *replication.LinkStatus, now int64) bool {
	switch p := t.peers[s.Primary]; {
	case t.tracked || t.set.ValidityFactor == 0 || t.allCopiesCompete(s):
		return false
	case s.Strict && (t.set.ReplicationAcks > 0 || p != nil && p.Unclean): // the set is exact
		return false
	case link != nil && link.Down > t.set.Validity():
		return true
	case link != nil && (link.Up || link.Staleness >= 0): // the link's age is exact
		return false
	}
	return !s.Strict && t.currentAt != 0 && millis(now-int64(t.currentAt)) > t.set.Validity()+2*t.currentInterval()
}

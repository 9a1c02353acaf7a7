package repo

import (
	"math"
	"time"
)

// Around the time of a slot move, a restore reads both shards, because their clocks differ. The
// archive of a drained shard ends when its nodes leave it. From then on it could only contribute an
// empty store, so a restore omits it.

// drainSlack delays that point if the archive ends before the shard lost its last slot. It exceeds
// the difference between two clocks that are both corrected to the storage's.
const drainSlack = int64(5 * time.Second / time.Millisecond)

// findDrained returns, for each line that has lost all of its slots, the time from which restores
// no longer need it.
func (v *view) findDrained() map[string]int64 {
	since := map[string]int64{}
	for i, o := range v.ownerships {
		until := int64(math.MaxInt64)
		if i+1 < len(v.ownerships) {
			until = v.ownerships[i+1].since
		}
		for id, slots := range o.sets {
			if slots.Len() > 0 {
				since[id] = until
			}
		}
	}
	for id, lost := range since {
		switch x := v.lines[id]; {
		case lost == math.MaxInt64:
			delete(since, id)
		case x != nil && len(x.leaves) > 0 && x.leaves[0].wall >= lost:
			since[id] = x.leaves[0].wall + 1
		default:
			since[id] = lost + drainSlack
		}
	}
	return since
}

// isDrained reports whether a restore to the given time omits a line.
func (v *view) isDrained(line string, wall int64) bool {
	since, ok := v.drained[line]
	return ok && wall >= since
}

package lsm

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cairndb/cairn/engine/internal/idle"
	"github.com/cairndb/cairn/engine/wake"
)

// Writes stall by the number of sublevels in level 0, but Pebble compacts it by the number of
// tables that hold one key. The two differ when slots are written in order, as in a restore or a
// migration: each table overlaps only the previous one, and is placed a sublevel above it. Pebble
// sees no reason to compact such a staircase, so the stall would never end.

// FlattenIfNeeded wakes RunFlattener if level 0 has too many sublevels and Pebble is not going to
// reduce them.
func (d *DB) FlattenIfNeeded(m *pebble.Metrics) {
	top := &m.Levels[0]
	if int(top.Sublevels) >= d.flattenAt() && top.FillFactor < 1 && m.Compact.NumInProgress == 0 {
		wake.Notify(d.flatten)
	}
}

// flattenAt returns the number of sublevels that is too many. It is less than half of L0Sublevels,
// at which imports and the sweeper wait. The compaction needs disk space and frees none, so on a
// nearly full disk it starts only at that point.
func (d *DB) flattenAt() int {
	if d.lowSpace() {
		return max(d.o.L0Sublevels/2, 2)
	}
	return max(d.o.L0Sublevels/3, 2)
}

// maxFlattenPause limits the backoff after failures. Each attempt may write gigabytes before it
// reaches a corrupt block or fills the disk.
const maxFlattenPause = 30 * time.Second

// RunFlattener compacts the highest staircase whenever FlattenIfNeeded asks, until stop is closed.
func (d *DB) RunFlattener(stop <-chan struct{}) {
	ctx, cancel := idle.ContextUntil(stop)
	defer cancel()
	for pause := compactionPause; ; {
		select {
		case <-d.flatten:
		case <-ctx.Done():
			return
		}
		sublevels := d.DebugCurrentVersion().L0SublevelFiles
		if len(sublevels) < d.flattenAt() {
			continue
		}
		// A compaction of one table in level 0 includes the whole chain of tables that overlap it.
		// Pebble then also compacts the one table of each lower level that spans the key.
		// CompactionError reports a failure, and the next request retries.
		tables := sublevels[len(sublevels)-1].Iter()
		first := tables.First().Smallest().UserKey
		if d.Compact(ctx, first, append(slices.Clip(first), 0), false) == nil {
			pause = compactionPause
		} else {
			_ = wake.Sleep(ctx, pause)
			pause = min(2*pause, maxFlattenPause)
		}
	}
}

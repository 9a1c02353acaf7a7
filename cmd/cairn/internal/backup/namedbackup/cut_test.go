package namedbackup

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// TestCheckCut checks that a cut must include every shard that owns slots, and both sides of each
// migrating slot.
func TestCheckCut(t *testing.T) {
	t.Parallel()
	shard := func(line, slots, owners string, others int64, open ...repo.OpenSlot) *shardBackup {
		return &shardBackup{position: repo.CutLine{Line: line, Slots: slots, Open: open}, slotMapID: owners, shardCount: others}
	}
	for _, c := range []struct {
		name          string
		shards        []*shardBackup
		good, changed bool
	}{
		{"two shards", []*shardBackup{shard("a", "0-9", "0-1", 2), shard("b", "10-16383", "0-1", 2)}, true, false},
		{"one knows of a newer owner", []*shardBackup{shard("a", "0-9", "0-1", 2), shard("b", "10-16383", "0-2", 2)}, false, false},
		{"a third shard has received slots", []*shardBackup{shard("a", "0-9", "0-2", 3), shard("b", "11-16383", "0-2", 3)}, false, true},
		{"a slot is migrating to a missing shard without slots", []*shardBackup{shard("a", "0-16383", "0-1", 1, repo.OpenSlot{Line: "c"})}, false, true},
		{"the target shard is included", []*shardBackup{shard("a", "0-16383", "0-1", 1, repo.OpenSlot{Line: "c"}), shard("c", "", "0-1", 1)}, true, false},
	} {
		err := (&clusterBackup{shards: c.shards}).checkCut()
		if (err == nil) != c.good || errors.Is(err, errShardChanged) != c.changed {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

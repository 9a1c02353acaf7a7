package admin

import (
	"fmt"
	"strings"
	"testing"
)

func TestStorageWarnings(t *testing.T) {
	t.Parallel()
	const (
		shard = `@ h:1
a h:1@11 myself,master - 0 0 1 connected 0-16383
b h:2@12 slave a 0 0 1 connected
cluster_state:ok
%s
@ h:2
a h:1@11 master - 0 0 1 connected 0-16383
b h:2@12 myself,slave a 0 0 1 connected
cluster_state:ok
master_link_status:up
%s`
		ok    = "engine_health:ok"
		files = "engine_health:corrupt\nengine_corrupt_files:"
		table = files + "store/000007.sst"
	)
	for _, c := range []struct{ primary, replica, health, text string }{
		{ok + "\nengine_corruptions:1", ok, Healthy, Healthy}, // the file is gone
		{table, ok, Degraded, "cairn cluster failover h:2"},
		{"engine_corruptions:1", ok, Degraded, "h:1: corrupt files (see its log)"},
		{table, "master_link_status:down", Degraded, "Restore a backup"},
		{ok, table, Degraded, "cairn cluster replace h:1 h:2 NEW:PORT"},
		{table, table, Degraded, "Keep its data"},
		{files + "log/0.log", ok, Degraded, "run SAVE"},
		{ok, files + "search/000007.sst", Degraded, "delete search/"},
		{"engine_health:unwritable", ok, Degraded, "h:1: its store is unwritable"},
		{ok, "replication_primary_lost_data:1", Degraded, "CLUSTER FAILOVER FORCE"},
	} {
		r := assess(parseNodeStates(t, fmt.Sprintf(shard, c.primary, c.replica)))
		if r.Health != c.health || !strings.Contains(r.String(), c.text) {
			t.Errorf("%q and %q: got\n%s\nwant %s and %q", c.primary, c.replica, r, c.health, c.text)
		}
	}
}

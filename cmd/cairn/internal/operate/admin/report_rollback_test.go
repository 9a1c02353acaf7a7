package admin

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestRollbacksAreReported(t *testing.T) {
	t.Parallel()
	r := assess(parseNodeStates(t, `@ h:1
a h:1@11 myself,master - 0 0 1 connected 0-16383
cluster_state:ok
rollbacks:1
rollback_discarded_keys:12
rollback_saved_keys:10
rollback_deleted_keys:2
rollback_store_wide_changes:1
rollback_incomplete:1
rollback_dir:/d/rollback
rollback_last_file:/d/rollback/1-2-a.rdb`))
	encoded, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"h:1: 1 rollback discarded writes to at least 12 keys, and saved 10 keys in /d/rollback", "2 deletions", "Store-wide",
		"  cairn load /d/rollback/1-2-a.rdb --addr h:1\n", `"discarded_keys":12,"saved_keys":10`, `"health":"healthy"`,
	} {
		if got := r.String() + string(encoded); !strings.Contains(got, want) {
			t.Errorf("got\n%s\nwant %q", got, want)
		}
	}
}

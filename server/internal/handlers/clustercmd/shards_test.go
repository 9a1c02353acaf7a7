package clustercmd

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestTopologyHasAvailabilityZone(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t, "--cluster-enabled", "yes", "--availability-zone", "eu-1a")
	mustDo(t, node, "CLUSTER", "ADDSLOTS", "0")
	for _, sub := range []string{"SLOTS", "SHARDS"} {
		if v, err := node.Do("CLUSTER", sub); err != nil || !strings.Contains(v.String(), `$"availability-zone" $"eu-1a"]`) {
			t.Errorf("CLUSTER %s: %v, %v", sub, v, err)
		}
	}
}

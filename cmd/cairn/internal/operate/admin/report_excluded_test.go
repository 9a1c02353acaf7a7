package admin

import (
	"strings"
	"testing"
)

func TestReportOfASupersededNode(t *testing.T) {
	t.Parallel()
	node := func(addr, id, fields string) string {
		return "@ " + addr + "\n" + strings.Repeat(id, 40) + " " + addr + "@1 myself,master - 0 0 1 connected 0-16383\n" +
			"cluster_id:c1\ncluster_state:fail\ncluster_group_voters:3\n" + strings.ReplaceAll(fields, " ", "\n") + "\n"
	}
	old := node("127.0.0.1:7000", "a", "cluster_excluded:superseded cluster_group_generation:0 cluster_group_applied:90")
	text := assess(parseNodeStates(t, old)).String()
	for _, want := range []string{"ID        c1", "127.0.0.1:7000: superseded", "connect to a node of the recovered cluster"} {
		if !strings.Contains(text, want) || strings.Contains(text, "cairn cluster recover") {
			t.Errorf("want %q, and no advice to recover:\n%s", want, text)
		}
	}
	survivor := node("127.0.0.1:7001", "b", "cluster_group_generation:1 cluster_group_applied:5")
	if got := assess(parseNodeStates(t, old+survivor)).SeenBy; got != "127.0.0.1:7001" {
		t.Errorf("the report shows the view of %s", got)
	}
}

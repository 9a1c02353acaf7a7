package main

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestRebalanceRejects checks that an invalid address is rejected, as by "cairn cluster status".
func TestRebalanceRejects(t *testing.T) {
	testnode.Parallel(t)
	if out := cairn(t, exitUsage, "cluster", "rebalance", "nowhere"); !strings.Contains(out, `invalid address "nowhere"`) {
		t.Errorf("unexpected output:\n%s", out)
	}
}

package main

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestAddNodeWithOtherPassword checks that a rejected login is not reported as an unreachable node.
func TestAddNodeWithOtherPassword(t *testing.T) {
	testnode.Parallel(t)
	seed, added := testnode.StartCluster(t, 1)[0], testnode.StartClusterNodes(t, 1)[0]
	do(t, seed.Port, "ACL", "SETUSER", "op", "on", ">pw", "+@all")
	do(t, added.Port, "CONFIG", "SET", "requirepass", "s3cret")
	for _, addr := range []string{seed.Addr(), "redis://op:pw@" + seed.Addr()} {
		expectOutput(t, exitFailure, "cluster add "+addr+" "+added.Addr()+" --dry-run", "rejects this user or password")
	}
}
